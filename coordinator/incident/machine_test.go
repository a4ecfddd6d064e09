package incident

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// These tests give a machine verdicts that are made by hand. The stories of tests/scenario derive them from test
// messages.

var start = time.Date(2027, 3, 6, 9, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

// stage is the machine of the provider acme, with the services a and b, three regions, and an alert after two minutes.
type stage struct {
	*testing.T
	machine     *Machine
	minute      int // of the next step
	transitions []Transition
}

func newStage(t *testing.T) *stage {
	ro := &roster.Roster{Cluster: "c", Regions: []roster.Region{{Name: "eu"}, {Name: "us"}, {Name: "ap"}}}
	for _, name := range []string{"a", "b"} {
		ro.Services = append(ro.Services, roster.Service{Name: name, Provider: "acme", For: 2 * time.Minute})
	}
	return &stage{T: t, machine: NewMachine(ro, "acme")}
}

// fault changes the verdict on a healthy service.
type fault func(v *verdict.Verdict, now time.Time)

// blocked stops all mail of a service from one minute to another.
func blocked(service string, from, to int) fault {
	return func(v *verdict.Verdict, now time.Time) {
		if v.Service != service || now.Before(minute(from)) {
			return
		}

		b := verdict.Blockage{Finding: finding(from, now, "eu", "us", "ap"), IsCurrent: now.Before(minute(to))}
		if !b.IsCurrent {
			b.Until = minute(to)
			b.Ended = minute(to)
		}
		v.Blockages = append(v.Blockages, b)
	}
}

// during applies a fault to a service from one minute to another.
func during(service string, from, to int, apply fault) fault {
	return func(v *verdict.Verdict, now time.Time) {
		if v.Service == service && !now.Before(minute(from)) && now.Before(minute(to)) {
			apply(v, now)
		}
	}
}

func finding(from int, now time.Time, regions ...string) verdict.Finding {
	cause := vote.Vote{Opinion: vote.Down, Reason: vote.Refused}
	return verdict.Finding{First: minute(from), From: minute(from), Until: now, Regions: regions, Cause: cause}
}

// runUntil steps the machine once a minute, up to and including the last.
func (s *stage) runUntil(last int, faults ...fault) {
	for ; s.minute <= last; s.minute++ {
		now := minute(s.minute)
		var result verdict.Result
		for _, service := range s.machine.roster.Services {
			v := &verdict.Verdict{Service: service.Name, N: 3, Q: 2, Up: 3}
			for _, region := range s.machine.roster.Regions {
				v.Ballots = append(v.Ballots, verdict.Ballot{Region: region, Fresh: true, Vote: vote.Vote{Opinion: vote.Up}})
			}
			for _, apply := range faults {
				apply(v, now)
			}
			if v.Arrived = now; v.IsBlocked() {
				v.Arrived = v.Blockage().From
			}
			result.Verdicts = append(result.Verdicts, v)
		}
		s.transitions = append(s.transitions, s.machine.Step(now, &result)...)
	}
}

func (s *stage) restart() {
	s.Helper()
	snapshot := s.machine.Snapshot()
	s.machine = NewMachine(s.machine.roster, "acme")
	if err := s.machine.Restore(snapshot); err != nil {
		s.Fatal(err)
	}
}

// expect compares all transitions so far. Each reads "MINUTE INCIDENT KIND", with a "!" if it goes to the pager.
func (s *stage) expect(want ...string) {
	s.Helper()
	var got []string
	for _, n := range s.transitions {
		line := fmt.Sprintf("%.0f %s %s", n.At.Sub(start).Minutes(), api.IncidentID(n.Subject, n.Epoch), n.Kind)
		if n.IsAlert {
			line += "!"
		}
		got = append(got, line)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.Fatalf("transitions up to minute %d, as \"MINUTE INCIDENT KIND\" with ! for the pager (-want +got):\n%s",
			s.minute-1, diff)
	}
}

func TestAnOutageAlertsOnceItHasLasted(t *testing.T) {
	s := newStage(t)
	s.runUntil(30, blocked("a", 1, 10))
	s.expect("1 delivery/acme/1 opened", "3 delivery/acme/1 lasting!",
		"10 delivery/acme/1 recovering", "11 delivery/acme/1 closed!")
}

func TestAShortInterruptionIsOnlyRecorded(t *testing.T) {
	s := newStage(t)
	s.runUntil(30, blocked("a", 1, 2))
	s.expect("1 delivery/acme/1 opened", "2 delivery/acme/1 recovering", "3 delivery/acme/1 closed")

	for _, n := range s.transitions {
		if !n.Early {
			t.Errorf("Early of the transition %q in a one-minute outage = false, want true, so that nobody is told", n.Kind)
		}
	}
}

func TestAnOutageThatReturnsIsANewIncidentWithALongerHold(t *testing.T) {
	s := newStage(t)
	s.runUntil(9, blocked("a", 1, 5))
	s.transitions = nil

	s.runUntil(40, blocked("a", 1, 5), blocked("a", 10, 15))
	s.expect("10 delivery/acme/2 opened", "12 delivery/acme/2 lasting!",
		"15 delivery/acme/2 recovering", "25 delivery/acme/2 closed!")
}

// The first alert is still open and has long been acknowledged, so an update of it would wake nobody.
func TestMailThatStopsAgainHoursLaterAlertsAgain(t *testing.T) {
	doubt := func(v *verdict.Verdict, _ time.Time) { v.IsInDoubt = true }

	for name, faults := range map[string][]fault{
		"its mail is slow":                    {blocked("a", 1, 10), during("a", 5, 120, slow)},
		"it is in doubt, and another is slow": {blocked("a", 1, 10), during("a", 5, 120, doubt), during("b", 5, 120, slow)},
	} {
		t.Run(name, func(t *testing.T) {
			for stop := 110; stop < 140; stop++ { // during the delays, during the hold-down after them, and after the close
				s := newStage(t)
				s.runUntil(stop-1, faults...)
				s.transitions = nil

				s.restart()
				s.runUntil(stop+9, append(faults, blocked("a", stop, stop+10))...)
				alerts := slices.DeleteFunc(s.transitions, func(n Transition) bool { return !n.IsAlert })
				if len(alerts) != 1 {
					t.Errorf("alerts for a second outage from minute %d = %d, want 1", stop, len(alerts))
				} else if got, want := alerts[0].At, minute(stop+2); !got.Equal(want) {
					t.Errorf("a second outage from minute %d alerts at %v, want two minutes later, at %v", stop, got, want)
				}
			}
		})
	}
}

func TestRestartsNeitherRepeatNorLoseAnything(t *testing.T) {
	s := newStage(t)
	for i := range 30 {
		s.runUntil(i, blocked("a", 1, 10), regional("b", 1, 10))
		s.restart()
	}
	s.expect("1 delivery/acme/1 opened", "3 delivery/acme/1 lasting!", "6 regional/acme/1 opened",
		"10 delivery/acme/1 recovering", "11 delivery/acme/1 closed!", "15 regional/acme/1 closed")
}

func TestASnapshotMayLackAKindOrHaveAnUnknownOne(t *testing.T) {
	s := newStage(t)
	const snapshot = `{"Episodes": {"regional": {"Epoch": 4}, "route": null, "other": null}}`
	if err := s.machine.Restore([]byte(snapshot)); err != nil {
		t.Fatal(err)
	}
	s.runUntil(5, regional("a", 0, 10))
	s.expect("5 regional/acme/5 opened")
}

func TestADamagedSnapshotIsRefused(t *testing.T) {
	for name, snapshot := range map[string]string{"cut off": `{`, "a null member": `{"Members": [null]}`} {
		t.Run(name, func(t *testing.T) {
			if newStage(t).machine.Restore([]byte(snapshot)) == nil {
				t.Errorf("Restore(%s) = nil, want an error", snapshot)
			}
		})
	}

	const sound = `{"Members": []}`
	if err := newStage(t).machine.Restore([]byte(sound)); err != nil {
		t.Errorf("Restore(%s) = %v, want no error", sound, err)
	}
}

func TestACoordinatorAdoptsTheCountOfEachKind(t *testing.T) {
	sender, receiver := newStage(t).machine, newStage(t).machine
	for i, kind := range Kinds() {
		sender.SkipAlert(api.AlertID{Subject: api.NewSubject(kind, "acme"), Epoch: uint64(10 + i)})
	}

	sent := sender.Counters()
	var received wire.IncidentCounters
	if err := wire.Unmarshal(wire.Marshal(&sent), &received); err != nil {
		t.Fatalf("decoding the incident counters %+v: %v", sent, err)
	}
	if !receiver.Merge(received) {
		t.Fatalf("another coordinator's incident counters %+v are refused, want them accepted", received)
	}

	for i, kind := range episodeKinds {
		want := uint64(11 + i)
		if kind.name == api.SubjectUnconfirmed {
			want = 0
		}
		if got := receiver.s.Episodes[kind.name].Epoch; got != want {
			t.Errorf("count of the kind %q after merging the incident counters = %d, want %d", kind.name, got, want)
		}
	}
}

func TestARecordNumbersTheNextIncidentButLeavesAnOpenOneAlone(t *testing.T) {
	s := newStage(t)
	s.minute = 1
	faults := []fault{blocked("a", 0, 30), regional("b", 0, 10)}
	s.machine.Merge(wire.IncidentCounters{
		Provider: "acme",
		Opened:   3,
		Closed:   3,
		Episodes: map[string]uint64{"regional": 7, "other": 9},
	})
	s.runUntil(7, faults...)

	s.machine.Merge(wire.IncidentCounters{
		Provider: "acme",
		Opened:   20,
		Closed:   20,
		Episodes: map[string]uint64{"regional": 20},
	})
	s.runUntil(20, faults...)
	s.expect("1 delivery/acme/4 opened", "2 delivery/acme/4 lasting!",
		"5 regional/acme/8 opened", "15 regional/acme/8 closed")
}

func TestAMalformedRecordIsRefused(t *testing.T) {
	for name, r := range map[string]wire.IncidentCounters{
		"another provider":        {Provider: "other"},
		"two open incidents":      {Provider: "acme", Opened: 2},
		"more closed than opened": {Provider: "acme", Closed: 1},
		"a huge number":           {Provider: "acme", Opened: maxEpoch + 1, Closed: maxEpoch},
	} {
		t.Run(name, func(t *testing.T) {
			if newStage(t).machine.Merge(r) {
				t.Errorf("the incident counters %+v are accepted, want them refused", r)
			}
		})
	}

	sound := wire.IncidentCounters{Provider: "acme", Opened: maxEpoch, Closed: maxEpoch - 1}
	if !newStage(t).machine.Merge(sound) {
		t.Errorf("the incident counters %+v are refused, want them accepted", sound)
	}
}
