package incident

import (
	"testing"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// The mail of a and b stops, and c of the same group has no turn. Then the finding about b vanishes, as it does when a
// domain that helped to confirm it is removed.
func TestAnOutageThatEndsWithoutAnArrivalIsNoGoodNews(t *testing.T) {
	for _, c := range []struct {
		arrival   int // the minute in which the group's mail last arrived
		isUnknown bool
		line      string
	}{
		{0, true, "It is not known yet whether mail on the route b works again."},
		{10, false, "Mail on the route b is no longer failing."},
	} {
		s := newStage(t)
		ro := s.machine.roster
		ro.Services = append(ro.Services, roster.Service{Name: "c", Provider: "acme"}, roster.Service{Name: "d", Provider: "acme"})
		s.restart()
		s.machine.groups = map[string]string{"a": "a", "b": "a", "c": "a", "d": "d"}

		s.runUntil(15, blocked("a", 1, 60), during("b", 1, 10, blocked("b", 1, 60)),
			func(v *verdict.Verdict, _ time.Time) { v.Latest.Arrival = minute(c.arrival) })

		if _, got := s.machine.LacksEvidence("c"); got != c.isUnknown {
			t.Errorf("with an arrival at minute %d, c lacks evidence: %t, want %t", c.arrival, got, c.isUnknown)
		}
		if _, got := s.machine.LacksEvidence("d"); got {
			t.Error("a service of another group lacks evidence")
		}
		s.expectLastLine(c.line)
	}
}
