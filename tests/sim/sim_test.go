//go:build !race

// Nothing here shares memory, and the race detector makes it thirty times slower.

package sim

import (
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/scenario"
)

func init() { debug.SetGCPercent(800) }

// TestTargets plays a few trials of each promise, and allows for their spread. make sim plays 200, and
// allows nothing.
func TestTargets(t *testing.T) {
	const (
		trials = 8
		slack  = 1.6
	)
	targets := slices.Concat(Targets(), TwoAccountTargets(), OneHostTargets(), VariantTargets(), WakingTargets())
	for _, m := range ReadmeMonitors {
		targets = append(targets, m.Targets()...)
	}
	if testing.Short() {
		targets = targets[:2] // the total outages; make stories plays all
	}

	for _, target := range targets {
		t.Run(target.Name, func(t *testing.T) {
			all := target.Play(1, trials)
			if target.Check(all, slack) != nil {
				// A target may allow one alert in 20 trials, which so few cannot measure. These trials still count.
				all = append(all, target.Play(1+trials, 4*trials)...)
			}
			for _, miss := range target.Check(all, slack) {
				t.Error(miss)
			}

			for _, trial := range all {
				// If mail was being lost before, the failures in a row may begin before the fault does.
				if trial.Alerts > 0 && trial.Alerted < 2*time.Minute && !strings.HasPrefix(target.Before, lose) {
					t.Errorf("an alert after %v, before alerts.for", trial.Alerted)
				}
			}
		})
	}
}

// TestDowntime plays a few trials of the faults that take little CPU. Their mean may miss its target by a tenth and a minute.
func TestDowntime(t *testing.T) {
	for i, truth := range Truths {
		if truth.Trials > 0 || truth.IsFigure || testing.Short() && i > 0 {
			continue
		}

		t.Run(truth.Name, func(t *testing.T) {
			if !truth.IsUnseen {
				truth.Least, truth.Most = 0.9*truth.Least-1, 1.1*truth.Most+1
			}
			if in, _ := truth.Play(1, 4); !truth.IsMet(in) {
				t.Errorf("%+v", in)
			}
		})
	}
}

func TestAHealthyMonthIsQuietAndCheap(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}
	y := Healthy("", 1, 30)
	if y.Alerts > 0 || y.Tickets > 1 || y.PerDay("-inbound") > 900 || y.PerDay("") > 1500 {
		t.Errorf("%d alerts, %d tickets; %d inbound messages a day, and %d in all", y.Alerts, y.Tickets, y.PerDay("-inbound"), y.PerDay(""))
	}
}

func TestTheRealIncidentsCanBePlayed(t *testing.T) {
	stories, err := scenario.LoadStories("incidents")
	if err != nil || len(stories) < 36 {
		t.Fatalf("%d stories: %v", len(stories), err)
	}
	if err := PlayIncident(stories[0], 1, 1)[0].Err; err != nil {
		t.Error(err)
	}
}
