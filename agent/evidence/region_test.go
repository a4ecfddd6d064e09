package evidence

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

var midnight = time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)

// newRegionOf returns a region with one route for each letter, in the service of that name.
func newRegionOf(now time.Time, ro *roster.Roster, name, letters string) *Region {
	var routes []RouteName
	for i, letter := range letters {
		routes = append(routes, RouteName{fmt.Sprint("route-", i), string(letter)})
	}

	g := NewRegion(now, ro, name, routes)
	for i := range routes {
		g.RecordScan(now, i, time.Time{}, nil)
	}
	return g
}

// firstSlots returns when each route sends its first scheduled canary.
func firstSlots(g *Region, now time.Time) (slots []time.Time) {
	for len(slots) < len(g.lanes) {
		for _, due := range g.Step(now).Canaries {
			if due.Purpose == Scheduled {
				slots = append(slots, now)
			}
		}
		now = g.Next()
	}
	return slots
}

func TestSlotsAreStableAndStaggered(t *testing.T) {
	ro := wiretest.NewRoster([]string{"m", "r"}, "a", "b", "c", "d", "e")
	var all []time.Time
	for _, r := range ro.Regions {
		slots := firstSlots(newRegionOf(midnight, ro, r.Name, "mr"), midnight)
		all = append(all, slots...)

		restart := slots[0].Add(-time.Millisecond)
		if again := firstSlots(newRegionOf(restart, ro, r.Name, "mr"), restart); !slices.Equal(again, slots) {
			t.Errorf("after a restart the slots are %v, before they were %v", again, slots)
		}
	}

	slices.SortFunc(all, time.Time.Compare)
	for i := range all[1:] {
		if gap := all[i+1].Sub(all[i]).Round(time.Millisecond); gap != 6*time.Second {
			t.Errorf("ten slots in a minute, but %v after slot %d", gap, i)
		}
	}
}

func TestWhichRoutesConfirm(t *testing.T) {
	const letters = "aabcdddddde"
	ro := wiretest.NewRoster([]string{"a", "b", "c", "d", "e"}, "here")
	g := newRegionOf(midnight, ro, "here", letters)

	for service, want := range map[string]string{"a": "aabcd", "c": "cdddd", "d": "dddddd", "e": "eaabc"} {
		got := ""
		for _, l := range g.services[ro.ServiceIndex(service)].confirming {
			got += l.service.Name
		}
		if got != want {
			t.Errorf("service %s: %s, want %s", service, got, want)
		}
	}
}

func TestConfirmationsAreBounded(t *testing.T) {
	g := newRegionOf(midnight, wiretest.NewRoster([]string{"m"}, "here"), "here", "m")
	askedAt := func(after time.Duration) (sent int) {
		now := midnight.Add(after)
		for i := range 20 {
			g.RecordRequest(now, fmt.Sprint(after, i), 0)
		}
		for _, due := range g.Step(now).Canaries {
			if due.Purpose != Scheduled {
				sent++
			}
		}
		return sent
	}

	got := []int{askedAt(0), askedAt(49 * time.Second), askedAt(51 * time.Second)}
	if want := []int{roster.ConfirmBurst, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("%v canaries at once, after 49 s and after 51 s, want %v", got, want)
	}
}

// While the fault may be its own, a region must not make the others probe.
func TestFailingControlsAskForNoConfirmation(t *testing.T) {
	for passed, want := range map[int][]int{3: {0}, 0: nil} {
		g := newRegionOf(midnight, wiretest.NewRoster([]string{"m"}, "here"), "here", "m")
		g.Local().RecordControls(midnight, passed, 3) // without excusing the failure that follows
		g.RecordOutcome(midnight, 0, Observation{Sent: midnight, Outcome: probes.Failed, Stage: probes.StageConnect})

		if got := g.Step(midnight).Requests; !slices.Equal(got, want) || !g.IsAlert(midnight) {
			t.Errorf("%d controls pass: requests %v, want %v; alert: %v", passed, got, want, g.IsAlert(midnight))
		}
	}
}

// Only a login shows whether logins pass.
func TestWhatSaysThatALoginPasses(t *testing.T) {
	g := newRegionOf(midnight, wiretest.NewRoster([]string{"m"}, "here"), "here", "m")
	for _, c := range []struct {
		err  *probes.Error
		want [2]bool // refused afterwards: without and with an earlier refusal
	}{
		{nil, [2]bool{false, false}},
		{&probes.Error{Stage: probes.StageAuth, Outcome: probes.AuthFailed}, [2]bool{true, true}},
		{&probes.Error{Stage: probes.StageConnect, Outcome: probes.Failed}, [2]bool{false, true}},
		{&probes.Error{Stage: probes.StageAuth, Outcome: probes.Failed}, [2]bool{false, true}},
		{&probes.Error{Stage: probes.StageAuth, Outcome: probes.Throttled}, [2]bool{false, true}},
		{&probes.Error{Stage: probes.StageEnvelope, Outcome: probes.Policy}, [2]bool{false, false}},
		{&probes.Error{Stage: probes.StageData, Outcome: probes.Ambiguous}, [2]bool{false, false}},
	} {
		for i, before := range []bool{false, true} {
			l := g.lanes[0]
			l.isLoginRefused = before
			if g.RecordLogin(0, c.err); l.isLoginRefused != c.want[i] {
				t.Errorf("%v, refused before %v: %v", c.err, before, l.isLoginRefused)
			}
		}
	}
}
