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
			v := newVerdict(s.machine.roster, service.Name, func(string) verdict.Ballot {
				return verdict.Ballot{Fresh: true, Vote: vote.Vote{Opinion: vote.Up}}
			})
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

func TestASnapshotMayLackAKindOrHaveAnUnknownOne(t *testing.T) {
	s := newStage(t)
	const snapshot = `{"Episodes": {"regional": {"Epoch": 4}, "route": null, "other": null}}`
	if err := s.machine.Restore([]byte(snapshot)); err != nil {
		t.Fatal(err)
	}
	s.runUntil(5, regional("a", 0, 10))
	s.expect("5 regional/acme/5 opened")
}

// 0.8.0 saved a group under the name of its first service. If that were lost, a domain that remains from the group's
// outage would wake somebody again.
func TestRestoreRenamesTheGroupsOfAnOlderRelease(t *testing.T) {
	s := newStage(t)
	ro := s.machine.roster
	for _, domain := range []string{"c1", "c2"} {
		for suffix, direction := range map[string]roster.Direction{"-in": roster.Inbound, "-out": roster.Outbound} {
			path := &roster.Path{Domain: domain, Direction: direction}
			ro.Services = append(ro.Services, roster.Service{Name: domain + suffix, Provider: "acme", Path: path})
		}
	}
	s.restart()

	const snapshot = `{"Groups": {
		"c1-in": {"AlertNumber": 1, "Past": {"Outage": "2027-03-06T09:05:00Z"}},
		"a": {"AlertNumber": 2}
	}}`
	if err := s.machine.Restore([]byte(snapshot)); err != nil {
		t.Fatal(err)
	}

	want := map[string]groupAlert{
		s.machine.groups["c2-in"]: {Past: past{Outage: minute(5)}, AlertNumber: 1},
		"a":                       {AlertNumber: 2}, // a route's key is still its name
	}
	for _, after := range []string{"the upgrade", "a further restart"} {
		if diff := cmp.Diff(want, s.machine.s.Groups); diff != "" {
			t.Errorf("the groups after %s (-want +got):\n%s", after, diff)
		}
		s.restart()
	}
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

// An alert that another coordinator has left behind is over, so its key must not be used again.
func TestTheNumberOfAnAbandonedAlertIsSkipped(t *testing.T) {
	const twoOutages, twoTickets = "in .x...x", "in a x{6}.{6}x{6}"
	for name, c := range map[string]struct {
		drawing       string
		minute        int
		subject       api.Subject
		skipped, want uint64
	}{
		"after the close":           {twoOutages, 4, "delivery/gate", 7, 8},
		"while an incident is open": {twoOutages, 1, "delivery/gate", 7, 2},
		"a lower number":            {twoOutages, 4, "delivery/gate", 0, 2},
		"an alert of another kind":  {twoOutages, 4, "blind/gate", 7, 2},
		"the highest number":        {twoOutages, 4, "delivery/gate", maxEpoch, maxEpoch + 1},
		"a liar's number":           {twoOutages, 4, "delivery/gate", maxEpoch + 1, 2},
		"a ticket's highest number": {twoTickets, 11, "regional/gate", maxEpoch, maxEpoch + 1},
		"a liar's ticket":           {twoTickets, 11, "regional/gate", maxEpoch + 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, defaults, c.drawing)
			w.playUntil(c.minute)
			w.machine.SkipAlert(api.AlertID{Subject: c.subject, Epoch: c.skipped})
			w.playUntil(w.columns - 1)
			if got := w.transitions[len(w.transitions)-1].Epoch; got != c.want {
				t.Errorf("number of the second incident after skipping %d = %d, want %d", c.skipped, got, c.want)
			}
		})
	}
}

func TestOlderCountersDoNotReplaceNewerOnes(t *testing.T) {
	s := newStage(t)
	s.machine.Merge(wire.IncidentCounters{Provider: "acme", Opened: 4, Closed: 4})
	s.machine.Merge(wire.IncidentCounters{Provider: "acme", Opened: 4, Closed: 3})
	s.runUntil(1, blocked("a", 1, 5))
	s.expect("1 delivery/acme/5 opened")
}

// A close that seems to lie in the future would hide all trouble until then.
func TestAClockThatWasSetBackHidesNoTrouble(t *testing.T) {
	s := newStage(t)
	s.minute = 60
	s.runUntil(70, blocked("a", 61, 65))
	s.restart()

	s.minute, s.transitions = 0, nil
	s.runUntil(6, during("a", 5, 10, slow))
	s.expect("6 delivery/acme/2 opened")
}

func TestACloseFromBeforeTheOnsetDoesNotDateTheIncident(t *testing.T) {
	s := newStage(t)
	s.runUntil(9, blocked("a", 5, 10))
	s.machine.Merge(wire.IncidentCounters{Provider: "acme", Opened: 1, Closed: 1, ClosedAt: minute(2).UnixMilli()})
	s.runUntil(10, blocked("a", 5, 10))
	if n := s.transitions[len(s.transitions)-1]; n.Kind != TransitionClosed || !n.When().Equal(minute(10)) {
		t.Errorf("the last transition is %q at %v, want the close at %v", n.Kind, n.When(), minute(10))
	}
}

// The status page asks while the coordinator is still listening after its start.
func TestARestoredMachineClaimsNothingBeforeItsFirstStep(t *testing.T) {
	w := newWorld(t, defaults, "in .xxx\nin2 .")
	w.playUntil(3)
	w.restart()

	m, service := w.machine, nameService("in2")
	if !m.IsOpen() {
		t.Error("the incident is not open after the restart")
	}
	if m.Verdict(service).N != 0 || m.IsBlind(service) || m.IsUnconfirmed(service) {
		t.Error("a service has a verdict, or is called blind or unconfirmed")
	}
	if text, _, ok := m.Describe(w.transitions[0].Alert, nil, start); ok {
		t.Errorf("the alert is described as %q, want no description", text.Summary)
	}
}

func TestACoordinatorWithAFastClockHidesNoTrouble(t *testing.T) {
	s := newStage(t)
	s.machine.Merge(wire.IncidentCounters{Provider: "acme", Opened: 1, Closed: 1, ClosedAt: minute(60).UnixMilli()})
	s.runUntil(6, during("a", 5, 10, slow))
	s.expect("6 delivery/acme/2 opened")
}

// Both services seem to recover at minute 5. Then a region's late report shows that b has not.
func TestLateObservationsExtendAnOutage(t *testing.T) {
	s := newStage(t)
	s.runUntil(5, blocked("a", 1, 5), blocked("b", 1, 5))
	s.runUntil(8, blocked("a", 1, 5), blocked("b", 1, 8))

	want := []api.Suspicion{{Service: "a", From: minute(1), To: minute(5)}, {Service: "b", From: minute(1), To: minute(8)}}
	if diff := cmp.Diff(want, s.machine.Current().Suspicions); diff != "" {
		t.Errorf("outages of the incident (-want +got):\n%s", diff)
	}
}
