package incident

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/verdict"
)

// regional makes a service fail in the region eu.
func regional(service string, from, to int) fault {
	return during(service, from, to, func(v *verdict.Verdict, now time.Time) {
		v.Regional = []verdict.Share{{Finding: finding(from, now, "eu")}}
	})
}

// expectLastLine checks that the text of the newest transition contains part.
func (s *stage) expectLastLine(part string) {
	s.Helper()
	if line := s.transitions[len(s.transitions)-1].Text; !strings.Contains(line, part) {
		s.Errorf("text of the newest transition at minute %d = %q, want it to contain %q", s.minute-1, line, part)
	}
}

func TestDescribeFollowsTheTicket(t *testing.T) {
	s := newStage(t)
	for _, c := range []struct {
		minute int
		want   string
	}{{9, "Trouble in some regions"}, {11, "Closing"}, {20, ""}} {
		s.runUntil(c.minute, regional("a", 0, 10))
		text, _, ok := s.machine.Describe(s.transitions[0].Alert, nil, time.Time{})
		if got, _, _ := strings.Cut(text.Title, ":"); got != c.want {
			t.Errorf("start of the title at minute %d, for trouble until minute 10 = %q, want %q", c.minute, got, c.want)
		}
		if want := c.want != ""; ok != want {
			t.Errorf("Describe knows the ticket at minute %d = %t, want %t", c.minute, ok, want)
		}
	}
}
