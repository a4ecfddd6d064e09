package health

import (
	"slices"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// stage is the tracker and the outbox of the coordinator "a", in a monitor of three healthy hosts: a, b and c.
type stage struct {
	*testing.T
	View
	now     time.Time
	tracker Tracker
	jobs    []store.Job
}

func newStage(t *testing.T) *stage {
	s := &stage{T: t, now: time.Date(2027, 3, 6, 12, 0, 0, 0, time.UTC)}
	s.Self = "a"
	s.Roster = &roster.Roster{Cluster: "c", Services: []roster.Service{{Name: "mail"}}}
	for _, name := range []string{"a", "b", "c"} {
		n := roster.Node{Name: name, Region: name, Role: roster.Both}
		s.Roster.Nodes = append(s.Roster.Nodes, n)
		s.Nodes = append(s.Nodes, Node{Node: n, Fresh: true, Report: wire.NodeState{Votes: []wire.Vote{{Opinion: vote.Up}}}})
	}
	return s
}

// run steps the tracker for some time, and compares the tickets that it triggers and resolves meanwhile.
func (s *stage) run(d time.Duration, want ...string) {
	s.Helper()
	var got []string
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(10 * time.Second) {
		for _, c := range s.tracker.Step(s.now, s.View, ListTickets(s.jobs, s.Receipts)) {
			s.jobs = append(s.jobs, store.Job{JobID: store.JobID{Alert: c.Alert, Action: c.Action}, Created: c.At})
			got = append(got, string(c.Action)+" "+api.IncidentID(c.Alert.Subject, c.Alert.Epoch))
		}
	}
	if !slices.Equal(got, want) {
		var heard []string
		for _, n := range s.Nodes {
			if n.Fresh {
				heard = append(heard, n.Name)
			}
		}
		s.Fatalf("changes of tickets in the %v before %s, while the hosts %v are heard:\n got %q\nwant %q",
			d, s.now.Format(time.DateTime), heard, got, want)
	}
}

func (s *stage) addReceipt(by string, action store.Action, alert api.AlertID, state store.ReceiptState) {
	id := store.ReceiptID{JobID: store.JobID{Alert: alert, Action: action}, Destination: "pager", Coordinator: by}
	s.Receipts = append(s.Receipts, store.Receipt{ReceiptID: id, State: state, Attempt: 1, At: s.now, Seen: s.now})
}

func TestACauseMustLastAndGetsANewKeyWhenItReturns(t *testing.T) {
	s := newStage(t)
	for range 3 {
		s.Nodes[1].Fresh = false
		s.run(5 * time.Minute)
		s.Nodes[1].Fresh = true
		s.run(10 * time.Second)
	}

	for _, id := range []string{"no-vote/b/20270306001", "no-vote/b/20270306002"} {
		s.Nodes[1].Fresh = false
		s.run(time.Hour, "trigger "+id)
		s.Nodes[1].Fresh = true
		s.run(time.Minute)
		s.run(time.Minute, "resolve "+id)
	}
}

func TestSilenceEndsNoTicketAboutADisk(t *testing.T) {
	s := newStage(t)
	s.Nodes[1].Report.Unjournaled = true
	s.run(time.Hour, "trigger unjournaled/b/20270306001")

	s.Nodes[1].Fresh = false
	s.run(time.Hour, "trigger no-vote/b/20270306001")
	s.Nodes[2].Fresh = false
	s.run(time.Hour, "trigger no-vote/a/20270306001")

	s.Nodes = []Node{s.Nodes[0]} // both are removed
	s.run(time.Hour, "resolve no-vote/a/20270306001", "resolve no-vote/b/20270306001", "resolve unjournaled/b/20270306001")
}

func TestAHostWithoutANetworkLeavesItsTicketToTheOthers(t *testing.T) {
	s := newStage(t)
	s.Nodes[0].Report.Votes[0] = wire.Vote{Opinion: vote.Abstain, Reason: vote.ControlFails}
	s.Nodes[0].Report.Abstains = vote.ControlFails
	s.Nodes[1].Fresh = false
	s.Nodes[2].Fresh = false
	s.run(time.Hour)

	// Once its network works, and it still hears nobody, it opens the ticket itself.
	s.Nodes[0].Report = wire.NodeState{Votes: []wire.Vote{{Opinion: vote.Up}}}
	s.run(time.Hour, "trigger no-vote/a/20270306001")
}

func TestAnotherCoordinatorsTicketIsTakenOver(t *testing.T) {
	s := newStage(t)
	alert := api.AlertID{Cluster: "c", Subject: "no-vote/c", Epoch: 20270301004}
	s.Nodes[2].Fresh = false
	s.addReceipt("b", store.Trigger, alert, store.Sent)
	s.run(time.Hour, "trigger no-vote/c/20270301004")

	s.Nodes[2].Fresh = true
	s.addReceipt("b", store.Resolve, alert, store.Sent)
	s.run(10*time.Second, "resolve no-vote/c/20270301004")
	s.run(time.Hour)
}

func TestFailuresOfOneCoordinatorAreNoRefusal(t *testing.T) {
	s := newStage(t)
	alert := api.AlertID{Cluster: "c", Subject: "delivery/acme", Epoch: 1}
	s.addReceipt("b", store.Trigger, alert, store.Failed)
	s.run(10 * time.Minute)

	s.addReceipt("c", store.Trigger, alert, store.Failed)
	s.run(24*time.Hour, "trigger page-waits/pager/20270306001")
	s.run(time.Hour, "resolve page-waits/pager/20270306001")
}

func TestManyFailingDestinationsShareATicket(t *testing.T) {
	s := newStage(t)
	alert := api.AlertID{Cluster: "c", Subject: "delivery/acme", Epoch: 1}
	for i := range maxRefusalTickets + 1 {
		for _, by := range []string{"b", "c"} {
			s.addReceipt(by, store.Trigger, alert, store.Failed)
			s.Receipts[len(s.Receipts)-1].Destination = "room-" + string(rune('a'+i))
		}
	}
	s.run(10*time.Minute, "trigger page-waits/many/destinations/20270306001")

	for i := range s.Receipts {
		s.Receipts[i].State = store.Sent
	}
	s.run(10*time.Minute, "resolve page-waits/many/destinations/20270306001")
}

func TestAMissedOutageIsATicketForADay(t *testing.T) {
	s := newStage(t)
	for epoch, state := range []store.ReceiptState{store.Failed, store.Sent} {
		alert := api.AlertID{Cluster: "c", Subject: "delivery/acme", Epoch: uint64(epoch + 1)}
		s.addReceipt("b", store.Trigger, alert, store.Failed)
		s.addReceipt("c", store.Trigger, alert, state)
		s.Incidents = append(s.Incidents, api.Incident{
			ID:         api.IncidentID(alert.Subject, alert.Epoch),
			Subject:    alert.Subject,
			Alert:      alert,
			Suspicions: []api.Suspicion{{Service: "mail"}},
			Closed:     s.now,
		})
		s.run(10 * time.Second)
	}

	s.run(24*time.Hour, "trigger missed-outage/delivery/acme/1/20270306001")
	s.run(time.Hour, "resolve missed-outage/delivery/acme/1/20270306001")
}

func TestPostgresIsOneTicketForAllHosts(t *testing.T) {
	s := newStage(t)
	for i := range s.Nodes {
		s.Nodes[i].Report.IsPostgresAway = true
	}
	s.run(4 * time.Minute)
	s.run(time.Hour, "trigger unjournaled/history/postgres/20270306001")

	s.Nodes[0].Report.IsPostgresAway = false
	s.Nodes[1].Report.IsPostgresAway = false
	s.run(time.Hour)

	s.Nodes[2].Report.IsPostgresAway = false
	s.run(time.Hour, "resolve unjournaled/history/postgres/20270306001")
}
