package health

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// declare adds an incident that Acme has just declared, and returns the name of its ticket.
func (s *stage) declare(id string) string {
	n := api.ProviderNotice{Provider: "acme", ID: id, Title: "Mail is late", Posted: s.now}
	s.Declared = append(s.Declared, Declaration{ProviderNotice: n, IsNews: true})
	s.HasReadFeeds = func(string) bool { return true }
	return api.IncidentID(declaredSubject(n), 1)
}

func TestADeclaredIncidentOutlivesItsFeed(t *testing.T) {
	s := newStage(t)
	ticket := s.declare("a")
	listed := s.Declared
	s.run(6*time.Minute, "trigger "+ticket)

	s.tracker, s.Declared = Tracker{}, nil // a restart, while the feed is down
	s.HasReadFeeds = func(string) bool { return false }
	s.run(24 * time.Hour)

	s.HasReadFeeds = func(string) bool { return true }
	s.run(2*time.Minute, "resolve "+ticket)

	s.Declared = listed
	s.run(24 * time.Hour)
}

func TestACoordinatorWithoutTheFeedLeavesTheTicketOpenForAWeek(t *testing.T) {
	s := newStage(t)
	ticket := s.declare("a")
	s.addReceipt("b", store.Trigger, api.AlertID{
		Cluster: "c",
		Subject: declaredSubject(s.Declared[0].ProviderNotice),
		Epoch:   1,
	}, store.Sent)
	s.Declared = nil

	s.run(time.Hour)
	s.now = s.now.Add(declaredAtMost)
	s.run(2*time.Minute, "resolve "+ticket)
}

func TestOnlyNewsOpensADeclaredTicket(t *testing.T) {
	s := newStage(t)
	s.declare("over")
	s.Declared[0].Ended = s.now
	s.declare("old")
	s.Declared[1].Posted = s.now.Add(-declaredNewsFor)
	s.declare("ours")
	s.Declared[2].IsNews = false
	s.run(time.Hour)

	ticket := s.declare("news")
	s.run(time.Hour, "trigger "+ticket)
}

func TestAFloodOfDeclaredIncidentsIsThreeTicketsADay(t *testing.T) {
	s := newStage(t)
	for hour := range 23 {
		for i := range 5 {
			s.declare(fmt.Sprint(hour, " ", i))
		}
		for range 6 {
			for _, c := range s.tracker.Step(s.now, s.View, ListTickets(s.jobs, nil)) {
				s.jobs = append(s.jobs, store.Job{JobID: store.JobID{Alert: c.Alert, Action: c.Action}, Created: c.At})
			}
			s.now = s.now.Add(10 * time.Minute)
		}
	}
	if len(s.jobs) != maxDeclared {
		t.Errorf("notifications for 115 incidents that one provider declares in 23 hours = %d, want %d",
			len(s.jobs), maxDeclared)
	}
}
