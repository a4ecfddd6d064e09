package health

import (
	"testing"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

func TestTheAliasesOfAnAccountShareATicket(t *testing.T) {
	s := newStage(t)
	s.Roster.Services = nil
	s.Contacts.Routes = map[string]wording.RouteAccounts{"out": {From: "inside"}}
	var votes []wire.Vote
	for i, domain := range []string{"a.test", "b.test", "c.test"} {
		s.Roster.Services = append(s.Roster.Services, roster.Service{
			Name: domain, Path: &roster.Path{Domain: domain, Direction: roster.Outbound}, Routes: []roster.Route{{Name: "out"}},
		})
		s.Verdicts = append(s.Verdicts, &verdict.Verdict{Sender: verdict.SenderKept})
		votes = append(votes, wire.Vote{Service: uint16(i), Opinion: vote.Up})
	}
	for i := range s.Nodes {
		s.Nodes[i].Report.Votes = votes
	}
	s.run(time.Hour)

	s.Verdicts[1].Sender, s.Verdicts[2].Sender = verdict.SenderReplaced, verdict.SenderReplaced
	s.run(time.Hour, "trigger alias/inside/20270306001")

	s.Verdicts[1].Sender, s.Verdicts[2].Sender = verdict.SenderKept, verdict.SenderUnknown
	s.run(time.Hour)

	s.Verdicts[2].Sender = verdict.SenderKept
	s.run(time.Hour, "resolve alias/inside/20270306001")
}
