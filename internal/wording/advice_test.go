package wording

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestAnAlertGivesEachFactOnce(t *testing.T) {
	gateway, mailbox := roster.Provider{Kind: roster.Gateway, Name: "gateway.test"}, roster.Provider{Kind: roster.Mailbox, Name: "tenant.test"}
	relay := roster.Provider{Kind: roster.Outside, Name: "relay.test"}
	now := time.Date(2027, 1, 4, 9, 3, 0, 0, time.UTC)
	in := MailFault{
		MailFlow: MailFlow{"example.com", roster.Inbound}, Level: api.LevelOutage, Condition: verdict.Stuck,
		Cause: vote.Vote{Reason: vote.Overdue}, IsBlocked: true, BlockedFor: 2 * time.Minute,
		CallFirst: gateway, Suspects: []roster.Provider{gateway, mailbox}, Regions: []string{"a", "b", "c"}, AllRegions: 3,
	}
	refuse := func(f *MailFault) {
		f.Condition, f.Cause = verdict.Refused, vote.Vote{Reason: vote.BouncedBack, Code: 550, Reply: "550 no"}
	}

	for name, c := range map[string]struct {
		change func(in, out *MailFault)
		once   []string
	}{
		"a plain stop":  {func(_, _ *MailFault) {}, []string{"stuck", "09:00", "tenant.test", "3 of 3", "quarantine"}},
		"a refusal":     {func(in, out *MailFault) { refuse(in); refuse(out) }, []string{"refused", "09:00", "bounce", "550 no"}},
		"another route": {func(in, _ *MailFault) { in.Suspects = []roster.Provider{relay, gateway} }, []string{"relay.test", "tenant.test"}},
		"two symptoms": {
			func(_, out *MailFault) { refuse(out) },
			[]string{"Inbound mail of example.com is stuck.", "Outbound mail of example.com is refused", "550 no", "tenant.test"},
		},
		"two to call": {
			func(_, out *MailFault) {
				refuse(out)
				out.Cause.IsUnauthenticated, out.Level = true, api.LevelDegraded
			},
			[]string{"For inbound mail of example.com, call gateway.test first.", "For outbound mail of example.com, check SPF"},
		},
		"more domains than a summary names": {
			func(in, out *MailFault) { out.Domain, out.Inferred = "example.net", []string{"example.org"} },
			[]string{"stuck", "09:00", "example.com and example.net", "(2 confirmed)"},
		},
	} {
		in, out := in, in
		out.Direction = roster.Outbound
		c.change(&in, &out)
		text := AlertFacts{
			Incident: "delivery/gateway/1", Faults: []MailFault{in, out}, Working: []roster.Direction{roster.Internal},
			IsMXUnchanged: true, Now: now, Onset: now.Add(-3 * time.Minute),
		}.Alert().String()

		for _, fact := range append(c.once, "Call gateway.test first", "queue and logs", "Internal mail works", "report support") {
			if n := strings.Count(text, fact); n != 1 {
				t.Errorf("%s: %q is said %d times:\n%s", name, fact, n, text)
			}
		}
	}
}

func TestOnlyMissingMailMayBeInTheQuarantine(t *testing.T) {
	gateway, dns := roster.Provider{Kind: roster.Gateway, Name: "gateway.test"}, roster.Provider{Kind: roster.DNS, Name: "example.com"}
	for name, c := range map[string]struct {
		change func(*MailFault)
		want   int
	}{
		"one suspect":         {func(*MailFault) {}, 1},
		"two suspects":        {func(f *MailFault) { f.Suspects = append(f.Suspects, dns) }, 1},
		"a share is lost":     {func(f *MailFault) { f.IsBlocked, f.HasLateArrival, f.Condition = false, true, verdict.PartlyFailing }, 1},
		"refused":             {func(f *MailFault) { f.Cause.Reason = vote.BouncedBack }, 0},
		"delayed":             {func(f *MailFault) { f.IsBlocked, f.Condition = false, verdict.Delayed }, 0},
		"stuck after a delay": {func(f *MailFault) { f.HasLateArrival = true }, 0},
		"the MX is gone":      {func(f *MailFault) { f.CallFirst, f.Suspects = dns, []roster.Provider{dns} }, 0},
	} {
		in := MailFault{
			MailFlow: MailFlow{"example.com", roster.Inbound}, Condition: verdict.Stuck, Cause: vote.Vote{Reason: vote.Overdue},
			IsBlocked: true, CallFirst: gateway, Suspects: []roster.Provider{gateway},
		}
		c.change(&in)
		out := in
		out.Direction = roster.Outbound

		text := strings.Join(mailFaults{in, out}.advice(true), "\n")
		if got := strings.Count(text, "quarantine"); got != c.want {
			t.Errorf("%s: the quarantine is named %d times, want %d: %s", name, got, c.want, text)
		}
	}
}

func TestEvidenceReplacesGuesses(t *testing.T) {
	flow := MailFlow{"example.com", roster.Inbound}
	regional := func(cause vote.Vote) Notification {
		return TicketFacts{Mail: MailFlows{flow}}.RegionalTicket([]RegionalFault{{flow, []string{"eu"}, cause}}, 2, 3)
	}

	for _, c := range []struct {
		ticket          Notification
		evidence, guess string
	}{
		{regional(vote.Vote{Reason: vote.Refused, Reply: "554 no PTR"}), "554 no PTR", "usual cause"},
		{regional(vote.Vote{Reason: vote.Unreachable, Stage: probes.StageTLS}), "TLS handshake", "network has trouble"},
		{IdleRegion{Host: "eu", Mail: flow, Reason: vote.ControlFails, Error: "x509: expired"}.Ticket(), "x509: expired", "firewall"},
	} {
		if text := c.ticket.String(); !strings.Contains(text, c.evidence) || strings.Contains(text, c.guess) {
			t.Errorf("want %q without %q:\n%s", c.evidence, c.guess, text)
		}
	}
}

func TestARefusedPasswordComesWithTheProvidersAdviceOnce(t *testing.T) {
	trouble := TicketFacts{Mail: MailFlows{{"example.com", roster.Inbound}}}
	relay := MonitorAccount{Address: "canary@example.net", Provider: "ses", Secret: "relay"}

	for name, c := range map[string]struct {
		refusal AccountRefusal
		want    int
	}{
		"a refused password": {AccountRefusal{Account: relay, IsLogin: true}, 1},
		"a refused message":  {AccountRefusal{Account: relay, Reply: "554 sending is paused"}, 0},
	} {
		first, second := c.refusal, c.refusal
		first.Regions, second.Regions = []string{"eu"}, []string{"us"}
		text := trouble.AccountTicket([]AccountRefusal{first, second}, true).String()
		if got := strings.Count(text, "Mail Manager"); got != c.want {
			t.Errorf("%s has the advice %d times, want %d:\n%s", name, got, c.want, text)
		}
	}
}

func TestAnUnconfirmedAlertGivesTheReply(t *testing.T) {
	refused := RefusedMail{MailFlow: MailFlow{"example.com", roster.Inbound}}
	refused.Cause.Reply = "554 5.7.1 Access denied"
	trouble, regions := TicketFacts{Mail: MailFlows{refused.MailFlow}}, []string{"eu-west"}

	alerts := []Notification{trouble.UnconfirmedAlert(regions, refused), trouble.OneNetworkAlert(regions, refused)}
	for _, n := range alerts {
		if !strings.Contains(strings.Join(n.Details, " "), refused.Cause.Reply) {
			t.Errorf("the reply is missing from %q", n.Details)
		}
	}
}
