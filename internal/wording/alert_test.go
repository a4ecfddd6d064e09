package wording

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

func TestTheFirstLineNamesOneFault(t *testing.T) {
	fault := func(domain string, d roster.Direction, c verdict.Condition) MailFault {
		return MailFault{MailFlow: MailFlow{domain, d}, Level: api.LevelOutage, Condition: c, CallFirst: roster.Provider{Name: "acme"}}
	}
	refused, stuck := fault("a.test", roster.Outbound, verdict.Refused), fault("a.test", roster.Inbound, verdict.Stuck)

	for want, faults := range map[string][]MailFault{
		"a.test: outbound mail is refused. Call Acme first.":    {fault("a.test", roster.Inbound, verdict.NotKnown), refused},
		"a.test: inbound mail is stuck. Call Acme first.":       {fault("a.test", roster.Outbound, verdict.PartlyFailing), stuck},
		"Inbound mail is stuck for 2 domains. Call Acme first.": {refused, stuck, fault("b.test", roster.Inbound, verdict.Stuck)},
	} {
		trouble := AlertFacts{Faults: faults}
		if lead, summary := trouble.Lead(), trouble.Alert().Summary; lead != want || strings.Contains(summary, " or ") {
			t.Errorf("the lead is %q and the summary %q, want %q", lead, summary, want)
		}
	}
}

func TestNobodyIsCalledAboutOnesOwnServer(t *testing.T) {
	own := roster.Provider{Kind: roster.Mailbox, Name: "corp.test"}
	text := AlertFacts{
		Contacts: Contacts{OwnServers: map[string]string{"corp.test": "localhost"}},
		Faults: []MailFault{{
			MailFlow: MailFlow{"corp.test", roster.Internal}, Condition: verdict.Refused, IsBlocked: true,
			Cause: vote.Vote{Reason: vote.Unreachable, Error: "connection refused"}, Server: "localhost:2587",
			Suspects: []roster.Provider{own}, CallFirst: own, OwnServer: "localhost",
		}},
	}.Alert().String()

	for part, want := range map[string]bool{
		"Check localhost.": true, `at localhost:2587 is "connection refused"`: true, "Call": false, "support": false,
	} {
		if strings.Contains(text, part) != want {
			t.Errorf("the alert has %q = %t, want %t:\n%s", part, !want, want, text)
		}
	}
}

func TestALateSuspectIsNotInTheTitle(t *testing.T) {
	all := []roster.Provider{{Kind: roster.Outside, Name: "relay.test"}, {Kind: roster.Gateway, Name: "acme"}}
	began := time.Date(2027, 3, 6, 9, 0, 0, 0, time.UTC)
	widened := began.Add(20 * time.Minute)

	for lasted, want := range map[time.Duration]struct{ inTitle, inReport bool }{
		27 * time.Second: {false, false}, 10 * time.Minute: {false, true}, time.Hour: {true, true},
	} {
		in := api.Incident{Subject: "delivery/acme", Services: []string{"a.test-inbound"}, Suspects: all, Closed: widened.Add(lasted)}
		in.Suspicions = []api.Suspicion{{From: began, To: widened, Suspects: all[1:]}, {From: widened, To: in.Closed, Suspects: all}}

		title, cause := Title(in), paragraphOf(IncidentCause(api.Report{Incident: in}, nil)...)
		if strings.Contains(title, "relay") != want.inTitle || strings.Contains(cause, "relay") != want.inReport {
			t.Errorf("with the relay suspected for %v, the report says %q and %q, want %+v", lasted, title, cause, want)
		}
	}
}

func TestMailThatJoinsAnAlertHasItsOwnStart(t *testing.T) {
	onset := time.Date(2027, 3, 6, 9, 0, 0, 0, time.UTC)
	fault := func(d roster.Direction, c verdict.Condition, began time.Time) MailFault {
		return MailFault{MailFlow: MailFlow{"a.test", d}, Level: api.LevelOutage, Condition: c, Onset: began, CallFirst: roster.Provider{Name: "acme"}}
	}
	inbound := fault(roster.Inbound, verdict.Stuck, onset.Add(20*time.Minute))

	for outbound, want := range map[verdict.Condition]string{
		verdict.Refused:       "a.test: outbound mail is refused since 09:00 UTC. Call Acme first. Inbound mail is stuck since 09:20 UTC.",
		verdict.PartlyFailing: "a.test: inbound mail is stuck since 09:20 UTC. Call Acme first. Outbound mail is partly failing since 09:00 UTC.",
		verdict.Stuck: "a.test: inbound and outbound mail is stuck. Call Acme first. " +
			"It began at 09:00 UTC for outbound and 09:20 UTC for inbound mail.",
	} {
		faults := []MailFault{fault(roster.Outbound, outbound, time.Time{}), inbound}
		if got := (AlertFacts{Faults: faults, Onset: onset, Now: onset.Add(25 * time.Minute)}).Alert().Summary; got != want {
			t.Errorf("the summary is %q, want %q", got, want)
		}
	}
}
