//go:build !race

// These tests are a small edition of docs/decision.md. The race detector would make
// them ten times slower, and find nothing new.

package sim

import (
	"math"
	"testing"
	"time"
)

func TestSecondsToThePage(t *testing.T) {
	for kind, want := range map[Kind]float64{Refused: PageIfRefused, Silent: PageIfSilent, Unreadable: PageIfRefused} {
		for _, o := range []Options{{Regions: 3}, {Regions: 3, Domain: OwnServers}} {
			if got := UntilPage(o, kind, 20).Mean(ToPage); got < 120 || got > want {
				t.Errorf("%v, %s: %.1f s, want two minutes and at most %g s", o, kind.Name, got, want)
			}
		}
	}
}

func TestADomainWithDailyLimitsPagesWithinMinutes(t *testing.T) {
	for _, domain := range []*Domain{OnMicrosoft, OnWorkspace, GmailOutside} {
		for _, kind := range []Kind{Refused, Silent} {
			if got := UntilPage(Options{Regions: 3, Domain: domain}, kind, 5).Quantile(1, ToPage); got > 300 {
				t.Errorf("%s, %s: up to %.0f s", domain.Name, kind.Name, got)
			}
		}
	}
}

func TestAMinuteAwayNotifiesNobody(t *testing.T) {
	for _, regions := range []int{1, 3, 5} {
		for _, kind := range []Kind{Refused, TimedOut, Held, Unreadable} {
			o := Options{Regions: regions}
			known := 0
			for _, l := range Watch(o, kind, 10, time.Minute, 6*time.Minute) {
				known += l.Incidents
				if l.Pages+l.Blind+l.Tickets > 0 {
					t.Errorf("%v, %s for a minute: %+v", o, kind.Name, l)
				}
			}
			if known == 0 {
				t.Errorf("%v, %s for a minute: no incident", o, kind.Name)
			}

			for _, l := range Watch(o, kind, 3, 4*time.Minute, 6*time.Minute) {
				if l.Pages != 1 {
					t.Errorf("%v, %s for four minutes: %+v", o, kind.Name, l)
				}
			}
		}
	}
}

func TestARealYearRarelyPages(t *testing.T) {
	if testing.Short() {
		t.Skip("make cluster runs it")
	}
	if l := Replay(Options{Regions: 3, World: ReplayedWorld("groupsio")}); l.Pages+l.Blind > 10 || l.Tickets >= 33 || l.Incidents < 50 {
		t.Errorf("the replayed year: %+v", l)
	}
	if l := Healthy(Options{Regions: 1}, 1); l.Pages+l.Blind > 20 {
		t.Errorf("a year of one region: %+v", l)
	}
}

// With `for: 0s` the page goes out as the incident opens.
func TestSecondsToTheIncident(t *testing.T) {
	for _, x := range Targets() {
		x.AtOnce = true
		for kind, want := range map[Kind]float64{Refused: x.Refused, Silent: x.Silent} {
			if got := UntilPage(x.Options, kind, 60).Mean(ToPage); got > 1.06*want { // 6 % for chance
				t.Errorf("%v, %s: %.1f s, want %g s", x, kind.Name, got, want)
			}
		}
	}
	for _, x := range []struct {
		world World
		kind  Kind
		want  float64
	}{{WorldA(), TimedOut, 32}, {WorldA(), ThirdRefused, 51}, {WorldA(), HalfLost, 480}, {WorldB(), Held, 62}} {
		if got := UntilPage(Options{World: x.world, AtOnce: true}, x.kind, 40).Mean(ToPage); got > x.want {
			t.Errorf("world %s, %s: %.1f s, want %g s", x.world.Name, x.kind.Name, got, x.want)
		}
	}
}

func TestSlowIsNotDown(t *testing.T) {
	pages, lives := 0, 0
	for _, o := range []Options{{Regions: 5}, {Regions: 3}, {Regions: 3, Routes: 5}, {Regions: 3, Routes: 5, Separate: true}} {
		for i, kind := range PartlySlow() {
			o.Seed = uint64(i)
			for _, l := range Watch(o, kind, 5, 0, 12*time.Minute) {
				if pages, lives = pages+l.Pages+l.Blind, lives+1; l.Incidents == 0 && kind.Factor == 45 {
					t.Errorf("%v, %s: no incident", o, kind.Name)
				}
			}
		}
	}
	if 100*pages > lives {
		t.Errorf("%d pages in %d slow spells", pages, lives)
	}
	for _, regions := range []int{3, 5} {
		for _, l := range Watch(Options{Regions: regions}, Slow(1, 15), 5, 0, time.Hour) {
			if l.Incidents != 1 || l.Pages > 1 || l.Changes > 3 {
				t.Errorf("%d regions, all mail slow for an hour: %+v", regions, l)
			}
		}
	}
}

func TestHealthPagesNobody(t *testing.T) {
	sluggish := WorldA()
	sluggish.Median = 60
	for _, o := range []Options{{}, {World: WorldB()}, {Regions: 3, Routes: 2}, {Regions: 3, Age: 2 * time.Hour}, {World: sluggish, Age: 2 * time.Hour}} {
		const years = 0.02
		l := Healthy(o, years)
		if l.Pages+l.Blind > 0 {
			t.Errorf("%v: %+v", o, l)
		}
		if perMinute := float64(l.Canaries) / years / 525960; o.Regions == 0 && o.Age == 0 && perMinute > 5.8 {
			t.Errorf("%.2f canaries a minute", perMinute)
		}
	}
}

// With `for: 0s`, faults that no control sees cause 0.08 pages a year. Voting before the controls have run doubles that.
func TestOurOwnFaultsRarelyPage(t *testing.T) {
	if testing.Short() {
		t.Skip("make cluster runs it")
	}
	o := Options{Regions: 3, Routes: 5, Seed: 1, AtOnce: true}
	if two, one := AroundFaults(o, 2, 200), AroundFaults(o, 1, 5); two == 0 || two > 24 || one > 0 {
		t.Errorf("%d false pages in 200 years after two faults, %d in 5 years after one", two, one)
	}
}

func TestAnOutageIsOneIncidentAndCloses(t *testing.T) {
	for _, kind := range []Kind{Refused, Held} {
		for _, l := range Watch(Options{Regions: 3, Routes: 3, Separate: true}, kind, 5, 5*time.Minute, 25*time.Minute) {
			if l.Incidents != 1 || l.Pages != 1 || l.Services != 3 || l.Closed < 300 {
				t.Errorf("%s: %+v", kind.Name, l)
			}
		}
	}
}

func TestAMinorityOpensNothing(t *testing.T) {
	for _, l := range Watch(Options{Dead: 3}, Refused, 2, 0, 12*time.Minute) {
		if l.Incidents > 0 || l.Blind != 1 {
			t.Errorf("two regions of five: %+v", l)
		}
	}
	calm := WorldA()
	calm.FaultsPerDay, calm.Isolated, calm.Loss, calm.TailShare, calm.Sigma = 0, 0, 0, 0, 0.2
	if l := Healthy(Options{World: calm, Liars: 2}, 0.005); l.Incidents > 0 {
		t.Errorf("two liars of five: %+v", l)
	}
}

// Simulated routes vote only when something can have changed. Agents vote every second.
func TestSleepingChangesNothing(t *testing.T) {
	for _, kind := range []Kind{Refused, Silent} {
		a, b := UntilPage(Options{Routes: 2, AtOnce: true}, kind, 10).Mean(ToPage), UntilPage(Options{Routes: 2, restless: true, AtOnce: true}, kind, 10).Mean(ToPage)
		if math.Abs(a-b) > 0.5 {
			t.Errorf("%s: %.1f s, and %.1f s without sleep", kind.Name, a, b)
		}
	}
}
