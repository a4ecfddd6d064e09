//go:build !race

package cluster

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"mailquorum/coordinator"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// One coordinator is away while mail is held for longer than the deadline; then all of it arrives
// late. In the end every coordinator's history agrees with the agents' journals on each canary.
func TestHistoryHoldsTheWholeFleet(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		away := b.Hosts["us-east"]
		b.must(away.Stop())
		b.Tenant.Set(mailsim.Hold)
		time.Sleep(6 * time.Minute) // beyond the deadline
		away.Start()
		time.Sleep(time.Minute)
		b.Tenant.Release()
		until := time.Now()
		time.Sleep(time.Minute)
		late := 0
		b.within(2*time.Minute, "the same in all histories", func() bool {
			late = 0
			for _, h := range b.Hosts {
				n, err := b.missing(h.Parts().History, until, &late)
				if err != nil {
					b.Fatal(err)
				}
				if n > 0 {
					return false
				}
			}
			return true
		})
		if late < 3*2 {
			b.Errorf("%d late canaries of two regions in three histories: nothing was tried", late)
		}
	})
}

// missing counts the canaries sent before until about which the histories know less than the agents.
func (b *bubble) missing(bk *history.History, until time.Time, late *int) (n int, err error) {
	for _, h := range b.Hosts {
		j := h.Parts().Journal
		for rev := int64(0); ; {
			changed, upto, more, e := j.After(rev, 1000)
			err = errors.Join(err, e)
			for _, c := range changed {
				if c.Canary.Sent.After(until) {
					continue
				}
				got, ok, e := bk.FindCanary(c.Canary.ID)
				err = errors.Join(err, e)
				if !ok || got.Outcome != c.Canary.Outcome {
					n++
				}
				if got.Outcome == probes.Late {
					*late++
				}
			}
			if rev = upto; !more {
				break
			}
		}
	}
	return n, err
}

func thisMonth() api.Period {
	now := time.Now().UTC()
	return api.Period{Begin: time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC), Months: 1}
}

// describeHistory returns a coordinator's closed incidents and its SLA report, as people read them.
func (b *bubble) describeHistory(c *coordinator.Coordinator) string {
	b.Helper()
	incidents, err := c.AllIncidents()
	b.must(err)
	accounts, err := c.SLA(thisMonth(), "")
	b.must(err)

	var text strings.Builder
	for _, in := range incidents {
		fmt.Fprintf(&text, "%s: %s; %v to %v; down %v; %s; %d lines\n", in.ID, wording.Title(in), in.Onset, in.Closed, in.Spans, wording.MailSummary(in.Tally), len(in.Timeline))
	}
	for _, a := range accounts { // a report of several domains has no details
		b.must(report.NewSLAReport(thisMonth(), []api.SLA{a}).Markdown(&text))
	}
	return text.String()
}

// awaitSameHistory waits until all coordinators have caught up, have no open incident, and say the same.
// It asks at a moment at which no canary is under way.
func (b *bubble) awaitSameHistory() (history string) {
	b.Helper()
	var diff string
	for range 20 {
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + 45*time.Second)))
		diff = ""
		history = ""
		for region, c := range b.Coordinators() {
			own := b.describeHistory(c)
			if s := c.Status(); s.CatchingUp || len(s.Incidents) > 0 && s.Incidents[0].Closed.IsZero() {
				diff += region + " is catching up, or has an open incident\n"
			}
			history = cmp.Or(history, own)
			diff += gocmp.Diff(history, own)
		}
		if diff == "" {
			return history
		}
		time.Sleep(2 * time.Minute)
	}

	b.Fatalf("the coordinators do not agree:\n%s", diff)
	return ""
}

// pastMinutes returns the periods of a service before a time in which it was not up, with their class.
func (b *bubble) pastMinutes(region, service string, before time.Time) (runs []api.Run) {
	b.Helper()
	accounts, err := b.coordinator(region).SLA(thisMonth(), service)
	b.must(err)
	for _, r := range accounts[0].Runs {
		if r.From.Before(before) {
			r.To = slices.MinFunc([]time.Time{r.To, before}, time.Time.Compare)
			runs = append(runs, r)
		}
	}
	return runs
}

var historySeeds = flag.Int("history-seeds", 1, "how many random tales TestAllKeepTheSameHistory plays")

// Between outages, coordinators go away, lose their databases or get old ones back, and the configuration
// changes. In the end all have the same incidents and the same SLA report, and no past figure has changed.
func TestAllKeepTheSameHistory(t *testing.T) {
	for seed := range uint64(*historySeeds) {
		t.Run(fmt.Sprint("seed-", *firstOf+seed), func(t *testing.T) {
			inBubble(t, smallFile, func(b *bubble) { b.disturbHistory(rand.New(rand.NewPCG(*firstOf+seed, 23))) })
		})
	}
}

func (b *bubble) disturbHistory(random *rand.Rand) {
	outage := func() {
		stop := b.Tenant.SetSMTPDown
		if random.IntN(2) == 0 {
			stop = b.Tenant.SetIMAPDown
		}
		b.must(stop(true))
		time.Sleep(time.Duration(2+random.IntN(3)) * time.Minute)
		b.must(stop(false))
		time.Sleep(5 * time.Minute)
	}

	outage()
	_, err := b.coordinator("eu-west").AddRemark(api.Remark{Kind: api.Maintenance, Author: "ann", Until: time.Now().Add(2 * time.Minute)})
	b.must(err)
	_, err = b.coordinator("us-east").AddRemark(api.Remark{Kind: api.Note, Author: "bob", Incident: "delivery/acme/1", Text: "called them"})
	b.must(err)
	time.Sleep(3 * time.Minute)
	b.awaitSameHistory()
	settled := time.Now().Truncate(time.Minute).Add(-time.Minute)
	want := b.pastMinutes("eu-west", Internal, settled)

	backup := b.TempDir()
	restored := b.Hosts[b.Regions()[random.IntN(3)]]
	b.must(restored.Stop())
	copyDatabases(b, restored.State, backup)
	restored.Start()

	steps := []func(h *Host){
		func(h *Host) { // away during an outage
			b.must(h.Stop())
			outage()
			h.Start()
		},
		func(h *Host) { // wiped
			b.must(h.Stop())
			copyDatabases(b, b.TempDir(), h.State)
			h.Start()
		},
		func(*Host) { // restored
			b.must(restored.Stop())
			copyDatabases(b, backup, restored.State)
			restored.Start()
		},
		func(*Host) {
			b.rewrite(func(file string) string { return strings.Replace(file, "interval: 20s", "interval: 40s", 1) })
			b.apply()
		},
		func(*Host) { // added
			b.rewrite(func(file string) string {
				return file + "  sa-east: {address: sa-east.monitor.test, jobs: coordinator}\n"
			})
			b.must(b.StartCluster(b.Context()))
		},
		func(*Host) { outage() },
	}
	for _, i := range random.Perm(len(steps)) {
		b.Log("step ", i)
		steps[i](b.Hosts[b.Regions()[random.IntN(3)]])
		time.Sleep(3 * time.Minute)
	}

	history := b.awaitSameHistory()
	if len(b.Coordinators()) != 4 || !strings.Contains(history, "delivery/acme/1: ") {
		b.Errorf("%d coordinators agree on:\n%s", len(b.Coordinators()), history)
	}
	for region := range b.Coordinators() {
		if diff := gocmp.Diff(want, b.pastMinutes(region, Internal, settled)); diff != "" || len(want) < 2 {
			b.Errorf("the past at %s was %v; -then +now:\n%s", region, want, diff)
		}
	}
}

// copyDatabases replaces the databases of one directory by those of another.
func copyDatabases(b *bubble, from, to string) {
	old, _ := filepath.Glob(filepath.Join(to, "*.db*"))
	for _, path := range old {
		b.must(os.Remove(path))
	}

	files, _ := filepath.Glob(filepath.Join(from, "*.db*"))
	for _, path := range files {
		content, err := os.ReadFile(path)
		b.must(err)
		b.must(os.WriteFile(filepath.Join(to, filepath.Base(path)), content, 0o600))
	}
}

// A route is removed while its mail is held. All of that is delivered later, when nobody looks for it.
func TestTheMailOfARemovedRouteIsNotLost(t *testing.T) {
	const route = "routes:\n  relay: {from: outside-1, to: outside-2}\n"
	inBubble(t, route+edited(smallFile, "outside-1: {", "outside-1: {daily_limit: 0, "), func(b *bubble) {
		b.Outside1.Set(mailsim.Hold)
		time.Sleep(8 * time.Minute)
		b.edit(route, "")
		b.apply()
		b.Outside1.Release()
		b.awaitSameHistory()

		c := b.coordinator("us-east")
		in, _ := c.Incident("delivery/outside-1.test/1")
		accounts, err := c.SLA(thisMonth(), "relay")
		b.must(err)
		if m, a := in.Mail, accounts[0]; m.Missing+m.Unknown != m.Sent || in.HasBacklog() || m.Abandoned != m.Missing || m.Sent < 20 || a.Count.Lost+a.Count.Awaited > 0 || a.Down < 6 {
			b.Errorf("the incident counts %+v, and the month %+v with %d minutes down", m, a.Count, a.Down)
		}

		var table strings.Builder
		write, err := c.Canaries(in.ID, "")
		b.must(err)
		if b.must(write(&table)); strings.Contains(table.String(), ",lost,") || !strings.Contains(table.String(), ",missing,") {
			b.Errorf("the CSV:\n%s", &table)
		}
	})
}
