package wording

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/golden"
	"mailquorum/probes"
)

// sampleNotifications returns those that no simulated story gives. The stories have golden files for the others.
func sampleNotifications(domain, host, company string) []Notification {
	now := time.Date(2026, 12, 26, 7, 40, 0, 0, time.UTC)
	gateway := roster.Provider{Kind: roster.Gateway, Name: company}
	inbound := MailFlow{domain, roster.Inbound}
	trouble := TicketFacts{Mail: MailFlows{inbound}, Since: now.Add(-11 * time.Minute), Now: now}
	in := api.Incident{ID: "delivery/" + company + "/3",
		Subject: api.NewSubject(api.SubjectDelivery, company), Level: api.LevelOutage,
		Services: []string{domain + "-inbound"}, Suspects: []roster.Provider{gateway}, Onset: trouble.Since}
	in.Suspicions = []api.Suspicion{{Service: in.Services[0], From: in.Onset, To: now}}
	minutes := int(now.Sub(in.Onset) / time.Minute)
	in.Spans = []api.Span{
		{Service: in.Services[0], From: in.Onset, To: now, State: api.Down, Minutes: minutes, Down: minutes},
	}
	missed := in
	missed.Closed = now

	silence := SilenceFacts{Mail: MailFlows{{Domain: domain}}, Host: host, Now: now}
	silence.Remark = api.Remark{
		ID:     "ccqjolg3",
		Kind:   api.Silence,
		Author: "ann",
		From:   now,
		Until:  now.Add(2 * time.Hour),
		Text:   "We are moving the MX.",
	}
	ended := silence
	ended.EndedBy = "ann"
	overlapped := silence
	overlapped.IsOverlapped = true

	account := MonitorAccount{Address: "monitor@" + domain, Provider: "microsoft", Secret: "inside"}
	refusal := func(r AccountRefusal) []AccountRefusal {
		r.Account = account
		r.Regions = []string{host}
		return []AccountRefusal{r}
	}
	change := PathChange(vote.Change{
		Kind: vote.ChangedMX,
		Old:  "10 mx.gateway.example",
		New:  "10 mx.tenant.example",
	}, domain, []roster.Provider{gateway})
	testStart, testEnd := TestAlert(trouble.Mail, host, "ann", now)
	tryStart, _ := DestinationTest(host)

	all := []Notification{
		silence.Started(), ended.Ended(), silence.Ended(), overlapped.Ended(), testStart, testEnd, tryStart,
		trouble.ChangeTicket([]string{change}),
		trouble.AccountTicket(refusal(AccountRefusal{IsLogin: true, Reply: "535 5.7.8 Authentication failed"}), true),
		trouble.AccountTicket(refusal(AccountRefusal{
			Reply: "550 5.1.8 Access denied, bad outbound sender",
			Hint:  probes.HintOfRestrictedUser,
		}), false),
		trouble.AccountTicket(refusal(AccountRefusal{IsLogin: true, IsReading: true, IsGone: true}), false),
		trouble.CannotTestAlert(Untestable{Able: 1, Needed: 2, Regions: 3}),
		trouble.CannotTestAlert(Untestable{Needed: 2, Regions: 3, CannotReceive: true}),
		Abandoned(), StillOpen(in),
		HostSilent(host, "connection refused", 2), HostCutOff(host,
			[]string{"eu-west", "us-east"}), KeyUsedTwice(host), DiskFailing(host), HistoryDamaged(host),
		HostSlow(host, "the mailbox inside takes 45 s to read"), PortClosed(host,
			"no outbound test message has ever arrived there", ""),
		CannotDelete("inside", host, "folder INBOX: delete: NO [NOPERM] Permission denied"),
		ConfigRefused(host, "the secret inside is missing"),
		CannotListen(host, []string{
			PortNotOpened("http.metrics_listen", "listen tcp 100.64.0.7:9313: bind: cannot assign requested address"),
		}),
		LoginClosed(host), PostgresAway([]string{host}), PostgresBack(),
		SecretExpiring("inside", now.AddDate(0, 0, 20)), LinkMissing(host, host+".example.net:9311", []string{"eu-west"}),
		DestinationFailing("on-call"), OutageMissed(missed, []string{"on-call"}, time.UTC),
		IncidentDeclared(api.ProviderNotice{Provider: company, Title: "Delays of inbound mail"}, false),
		MonitorTicketOver("no-vote", host),
	}
	for _, reason := range []vote.Reason{
		vote.ControlFails, vote.BadResolver, vote.PortsClosed, vote.BadClock, vote.Starved, vote.NoData,
	} {
		all = append(all, IdleRegion{
			Host:     host,
			Mail:     inbound,
			Reason:   reason,
			Controls: []string{"1.1.1.1", "9.9.9.9"},
			Others:   2,
		}.Ticket())
	}
	return all
}

func TestNotificationsAboutTheMonitor(t *testing.T) {
	var texts []string
	for _, n := range sampleNotifications("example.com", "ap-south", "mimecast") {
		texts = append(texts, n.String()+"\n")
	}
	golden.Check(t, "notifications.txt", strings.Join(texts, "\n"))
}

func TestNoNameMakesASummaryTooLong(t *testing.T) {
	for length := 1; length < 250; length += 31 {
		name := strings.Repeat("ü", length)
		for _, n := range sampleNotifications(name+".example", name, name) {
			if utf8.RuneCountInString(n.Summary) > MaxSummary || utf8.RuneCountInString(n.Title) > MaxLead ||
				!strings.HasSuffix(n.Summary, ".") {
				t.Fatalf("with names of %d characters:\n%s", length, n)
			}
		}
	}
}

func TestAnAlertSaysWhomToCallInItsLead(t *testing.T) {
	for _, length := range []int{3, 20, 32, 240} {
		for _, domains := range []int{1, 2, 3, 100} {
			for providers := 1; providers <= 4; providers++ {
				name := strings.Repeat("x", length)
				trouble := AlertFacts{Provider: roster.Provider{Kind: roster.Gateway, Name: name}, Domains: domains}
				for i := range 3 * domains {
					first := roster.Provider{Kind: roster.Mailbox, Name: fmt.Sprint(name, i%providers)}
					flow := MailFlow{
						fmt.Sprint(name, i/3, ".example"), []roster.Direction{roster.Inbound, roster.Outbound, roster.Internal}[i%3],
					}
					trouble.Faults = append(trouble.Faults,
						MailFault{MailFlow: flow,
							Level:     api.LevelOutage,
							Cause:     vote.Vote{Reason: vote.Refused},
							Condition: verdict.Refused,
							IsBlocked: true,
							Suspects:  []roster.Provider{trouble.Provider, first},
							CallFirst: first})
				}

				summary := []rune(trouble.Alert().Summary)
				lead := string(summary[:min(len(summary), MaxLead)])
				if len(summary) > MaxSummary || !strings.Contains(lead, "is refused") ||
					!strings.Contains(lead, ". Call X") || !strings.Contains(lead, "x0") {
					t.Errorf("%d domains at %d providers: %s", domains, providers, string(summary))
				}
			}
		}
	}
}

func TestAResolveSaysWhereTheMailWaited(t *testing.T) {
	in := api.Incident{Epoch: 1, Closed: time.Unix(1, 0)}
	in.Waits = []api.Wait{{Length: time.Hour, Providers: []roster.Provider{{Kind: roster.Gateway, Name: "mimecast"}}}}
	if got := strings.Join(ResolvedDetails(in, in.Closed), " "); !strings.Contains(got, "two servers of Mimecast") {
		t.Error(got)
	}
}
