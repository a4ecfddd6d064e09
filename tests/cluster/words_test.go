//go:build !race

package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

// These tests read what people are told, with the reference file and default settings (promise 8).

var folded = regexp.MustCompile(`(?s)<details class="card".*?</details>|<head>.*?</head>|<svg.*?</svg>`)

// readUnfolded is readText without the parts that a reader has to open.
func (b *bubble) readUnfolded(path string) string {
	page := htmlTag.ReplaceAllString(folded.ReplaceAllString(b.askAsAnn("eu-west", path, nil), ""), "")
	return strings.Join(strings.Fields(anyTag.ReplaceAllString(page, " ")), " ")
}

func (b *bubble) wantNoText(path string, texts ...string) {
	b.Helper()
	page := b.readText(path)
	for _, text := range texts {
		if strings.Contains(page, text) {
			b.Errorf("%s has %q, want no such text:\n%s", path, text, page)
		}
	}
}

func TestAFaultHasOneNameEverywhere(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		mode       mailsim.Mode
		mail       string
		word       verdict.Condition
		isLost     string // the answer during the fault
		wasLost    string // and after it
		directions [2]string
	}{
		"a hold":       {mailsim.Hold, mailsim.In, verdict.Stuck, "Not known yet", "No ", [2]string{"inbound", "Incoming"}},
		"a total loss": {mailsim.Drop, mailsim.In, verdict.Stuck, "Not known yet", "Not known yet", [2]string{"inbound", "Incoming"}},
		"a held queue": {mailsim.Hold, mailsim.Out, verdict.Stuck, "Not known yet", "No ", [2]string{"outbound", "Outgoing"}},
		"a refusal": {
			mailsim.RcptReply("550 5.3.0 no"), mailsim.Out, verdict.Refused, "Some may need resending", "Some may need resending",
			[2]string{"outbound", "Outgoing"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onALoneHost(t, func(b *bubble) {
				for round := 1; round <= 2; round++ {
					id := fmt.Sprint("delivery/acme/", round)
					b.Gateway.Set(x.mode, x.mail)
					b.awaitAlerts(9*time.Minute, b.Pager, api.SubjectDelivery, round, open)
					time.Sleep(6 * time.Minute)

					fault := fmt.Sprintf("%s mail is %s", x.directions[0], x.word)
					headline := fmt.Sprintf("%s email is %s.", x.directions[1], x.word)
					if summary := b.Pager.Incidents()[round-1].Summary; !strings.Contains(summary, fault) {
						b.Errorf("the alert says %q, want %q", summary, fault)
					}
					b.wantText("/", fault, wording.Capitalize(x.directions[0])+" mail "+string(x.word), "Is mail lost? "+x.isLost)
					b.wantText("/reports/"+id, fault)
					b.wantText("/metrics", fmt.Sprintf(`condition="%s"} 1`, x.word))
					question := "Is email lost? "
					if round == 2 && x.wasLost != "No " { // the page still tells of the first
						question = "Is email lost this time? "
					}
					b.wantText(publicView, headline, question+x.isLost)
					b.wantNoText(publicView, "no need to resend", "inbound", "outbound")
					b.wantNoText("/", "on it", "% uptime", "Incoming")
					if n := strings.Count(b.readUnfolded(publicView), strings.TrimSuffix(headline, ".")); n != 1 {
						b.Errorf("the public view has its headline %d times, want once", n)
					}
					b.Logf("the status page has %d words", len(strings.Fields(b.readUnfolded("/"))))

					b.Gateway.Release()
					b.awaitAlerts(45*time.Minute, b.Pager, api.SubjectDelivery, round, resolved)
					time.Sleep(2 * time.Minute)
					b.wantText("/incidents/"+id, fmt.Sprintf("%s mail was %s", x.directions[0], x.word), "Was mail lost? "+x.wasLost)

					in, _ := b.coordinator("eu-west").Incident(id)
					b.awaitText(0, 1, fmt.Sprintf("The trouble began at %s UTC, and ended at %s UTC. The downtime was %d minutes",
						in.Longest().Start.UTC().Format("15:04"), in.Longest().Recovered.UTC().Format("15:04"), in.Longest().Downtime/time.Minute))
					time.Sleep(70 * time.Minute)
				}
				if b.Room.has("greylisting") {
					b.Error("an alert suggests greylisting for a route that has delivered promptly")
				}
			})
		})
	}
}

func TestNoAcknowledgementIsPublic(t *testing.T) {
	inBubble(t, dayFile, func(b *bubble) {
		const id = "delivery/acme/1"
		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitAlerts(7*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
		time.Sleep(5 * time.Minute)

		_, err := b.coordinator("eu-west").AddRemark(api.Remark{Kind: api.Acknowledged, Incident: id, Author: "joan"})
		b.must(err)
		time.Sleep(time.Second)
		b.coordinator("us-east").AcknowledgeNotification("on-call", "m1", func(api.AlertID) bool { return true }, "", "jane", time.Now())

		// The time is recorded, corrected to a later one, and withdrawn, each at another host.
		first := time.Now().Add(-3 * time.Minute).Truncate(time.Minute)
		for i, at := range []time.Time{first, first.Add(time.Minute), {}} {
			r := api.Remark{Kind: api.ProviderConfirmed, Incident: id, Author: "ann", At: at, Withdraws: at.IsZero()}
			_, err := b.coordinator(allRegions[i]).AddRemark(r)
			b.must(err)
			time.Sleep(15 * time.Second)

			for _, region := range allRegions {
				if in, _ := b.coordinator(region).Incident(id); !in.ProviderConfirmed.Equal(at) {
					b.Errorf("after remark %d, %s has the provider's confirmation at %v, want %v", i+1, region, in.ProviderConfirmed, at)
				}
			}
			b.wantText("/", "Who is on it jane")
			for _, path := range []string{publicView, "/public/", "/public/feed.atom"} {
				b.wantNoText(path, "provider", "working on it", "jane", "joan")
			}
		}
		b.wantText("/reports/"+id, "later corrected or withdrawn", "Nobody has noted whether the provider confirmed")
	})
}

// Midnight in Berlin is 23:00 in London. An outage in that hour once counted in January for one row, and in February for another.
func TestAllRowsOfAReportHaveTheMonthOfTheFilesZone(t *testing.T) {
	newMonth := time.Date(2000, time.January, 31, 23, 0, 0, 0, time.UTC)
	onSavedDay(t, newMonth.Add(-20*time.Minute), func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(time.Until(newMonth.Add(10 * time.Minute)))
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(20 * time.Minute)
		b.Gateway.Release()
		time.Sleep(10 * time.Minute)

		accounts, err := b.coordinator("eu-west").SLA(api.Period{Begin: api.MonthOf(newMonth).Begin, Months: 3}, "")
		b.must(err)
		rows := 0
		for _, whole := range accounts {
			for _, a := range append(whole.Charges, whole) {
				isFebruary := a.From.Equal(newMonth)
				if hasDowntime := a.Down+a.Shared > 0; hasDowntime != (isFebruary && a.Service == Inbound) || !isFebruary && !a.To.Equal(newMonth) {
					b.Errorf("%s at %q, from %v to %v, has %d minutes; want months that meet at %v, and the outage in the second",
						a.Service, a.Provider, a.From, a.To, a.Down+a.Shared, newMonth)
				}
				rows++
			}
		}
		if rows != 14 {
			b.Errorf("got %d rows, want 7 for each of two months", rows)
		}
	})
}
