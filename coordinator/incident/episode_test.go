package incident

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
)

// regional makes a service fail in the region eu.
func regional(service string, from, to int) fault {
	return during(service, from, to, func(v *verdict.Verdict, now time.Time) {
		v.Regional = []verdict.Share{{Finding: finding(from, now, "eu")}}
	})
}

// untestable makes all regions abstain.
func untestable(service string, from, to int) fault {
	return during(service, from, to, func(v *verdict.Verdict, _ time.Time) {
		v.Up, v.Abstain = 0, v.N
		for i := range v.Ballots {
			v.Ballots[i].Vote = vote.Vote{Opinion: vote.Abstain, Reason: vote.ControlFails}
		}
	})
}

func stuckMailbox(address string, from, to int) fault {
	return during("a", from, to, func(v *verdict.Verdict, now time.Time) {
		v.Mailboxes = append(v.Mailboxes, verdict.Mailbox{
			Finding:   finding(from, now, "us", "eu"),
			Address:   address,
			IsBlocked: true,
		})
	})
}

// expectLastLine checks that the text of the newest transition contains part.
func (s *stage) expectLastLine(part string) {
	s.Helper()
	if line := s.transitions[len(s.transitions)-1].Text; !strings.Contains(line, part) {
		s.Errorf("text of the newest transition at minute %d = %q, want it to contain %q", s.minute-1, line, part)
	}
}

func TestWhenEpisodesOpenAndClose(t *testing.T) {
	for name, c := range map[string]struct {
		faults []fault
		want   []string
	}{
		"short trouble is no ticket": {faults: []fault{regional("a", 0, 5)}},
		"two services share a ticket": {
			faults: []fault{regional("a", 0, 10), regional("b", 8, 20)},
			want:   []string{"5 regional/acme/1 opened", "13 regional/acme/1 joined", "25 regional/acme/1 closed"},
		},
		"a relapse doubles the hold-down": {
			faults: []fault{regional("a", 0, 10), regional("a", 12, 20)},
			want:   []string{"5 regional/acme/1 opened", "30 regional/acme/1 closed"},
		},
		"a monitor that cannot test wakes somebody": {
			faults: []fault{untestable("a", 0, 20)},
			want:   []string{"10 blind/acme/1 opened!", "21 blind/acme/1 closed!"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.runUntil(60, c.faults...)
			s.expect(c.want...)
		})
	}
}

func TestTheTimeInWhichACoordinatorWasStoppedDoesNotCount(t *testing.T) {
	s := newStage(t)
	s.runUntil(5, untestable("a", 0, 60))
	s.minute = 20
	s.runUntil(40, untestable("a", 0, 60))
	s.expect("30 blind/acme/1 opened!")
}

func TestAFurtherMailboxUpdatesTheTicket(t *testing.T) {
	s := newStage(t)
	s.runUntil(20, stuckMailbox("one@a.test", 0, 30), stuckMailbox("two@a.test", 10, 30))
	s.expect("5 mailbox/acme/1 opened", "10 mailbox/acme/1 joined")
	s.expectLastLine("Mail to two@a.test is now failing too.")

	if got, want := s.transitions[1].Impacts[0].Regions, []string{"eu", "us"}; !slices.Equal(got, want) {
		t.Errorf("regions of the impact after a second mailbox has joined = %q, want %q", got, want)
	}
}

func TestRegionalTroubleThatSpreadsIsNotCalledResolved(t *testing.T) {
	s := newStage(t)
	s.runUntil(20, regional("a", 0, 10), blocked("a", 10, 30))
	s.expectLastLine("See the incident delivery/acme/1.")
}

func TestTheTicketOfARemovedServiceSaysSo(t *testing.T) {
	s := newStage(t)
	s.runUntil(9, regional("b", 0, 60))
	s.machine.roster.Services = s.machine.roster.Services[:1]
	s.restart()

	s.runUntil(20)
	s.expect("5 regional/acme/1 opened", "15 regional/acme/1 closed")
	s.expectLastLine("removed from the configuration")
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
