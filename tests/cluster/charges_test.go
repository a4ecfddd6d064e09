//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// contracts give the gateway and the tenant of File a promise each.
const contracts = `providers:
  acme: {sla: {like: mimecast}}
  tenant.test: {sla: {like: microsoft}}
`

// chargedMinutes returns the accounts of the month so far, by "SERVICE" and by "SERVICE at PROVIDER", and their report.
func (b *bubble) chargedMinutes() (accounts map[string]api.SLA, text string) {
	b.Helper()
	all, err := b.coordinator("eu-west").SLA(thisMonth(), "")
	b.must(err)
	if len(all) != len(b.roster().Services) {
		b.Errorf("%d accounts for %d services", len(all), len(b.roster().Services))
	}

	accounts = map[string]api.SLA{}
	for _, a := range all {
		accounts[a.Service] = a
		for _, charge := range a.Charges {
			accounts[a.Service+" at "+charge.Provider] = charge
		}
	}
	return accounts, b.markdown(report.NewSLAReport(thisMonth(), all))
}

func (b *bubble) markdown(d report.Document) string {
	var text strings.Builder
	b.must(d.Markdown(&text))
	b.Log(text.String())
	return text.String()
}

func TestTheSLAChargesTheProviderThatWasNamed(t *testing.T) {
	const gateway, tenant = " at acme", " at tenant.test"
	holdInbound := func(b *bubble) { b.Gateway.Set(mailsim.Hold, mailsim.In) }
	outsideDown := func(b *bubble) { b.Outside1.SetDown(true) }
	withBypass := edited(File, "gateway: acme", "gateway: acme, bypass: canary@tenant.test")
	window := "acme: {maintenance: [{from: '2000-01-01 00:00', until: '2000-01-02 00:00'}], "

	for name, tale := range map[string]struct {
		file  string
		fault func(*bubble)
		want  map[string]string // what the minutes of the fault count as; other accounts have none
		text  string
	}{
		"the gateway holds mail": {
			file: File + contracts, fault: holdInbound, text: "Acme or tenant.test. It is unclear which.",
			want: map[string]string{Inbound: "down", Inbound + gateway: "shared", Inbound + tenant: "shared"},
		},
		"the gateway holds mail, and a route leads past it": {
			file: withBypass + contracts, fault: holdInbound,
			// 20 minutes are 0.045 % of January.
			text: "| 100 % | No | 10 % of the month's fee | no downtime is allowed |",
			want: map[string]string{Inbound: "down", Inbound + gateway: "down, claim"},
		},
		"the tenant is down in the gateway's maintenance": {
			file: File + edited(contracts, "acme: {", window), fault: func(b *bubble) { b.Tenant.SetDown(true) },
			want: map[string]string{
				Inbound: "down", Inbound + gateway: "maintenance", Inbound + tenant: "down",
				Outbound: "down", Outbound + gateway: "maintenance", Outbound + tenant: "down", Internal: "down",
			},
			text: " of the month's 44 minutes used |", // 0.1 % of January, so 20 minutes give no claim
		},
		"an outside provider is down":       {file: File + contracts, fault: outsideDown},
		"the only outside provider is down": {file: edited(File, "outside-1, outside-2", "outside-1") + contracts, fault: outsideDown},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, tale.file, func(b *bubble) {
				const minutes = 20
				time.Sleep(2 * time.Minute)
				tale.fault(b)
				time.Sleep(minutes * time.Minute)
				b.must(b.Heal())
				b.Flush()
				time.Sleep(4 * time.Minute)

				accounts, text := b.chargedMinutes()
				for name, a := range accounts {
					if got := describeCharge(a, minutes); got != tale.want[name] {
						b.Errorf("%s: %q, want %q", name, got, tale.want[name])
					}
					if tale.want == nil && a.Degraded > 0 {
						b.Errorf("%s: %d minutes are degraded", name, a.Degraded)
					}
				}
				if len(accounts) != 7 || !strings.Contains(text, tale.text) {
					b.Errorf("%d accounts, want 7, and a report with %q", len(accounts), tale.text)
				}
			})
		})
	}
}

// describeCharge names the kinds of minutes that an account has. It adds their number if that is more than
// the fault's, or far less.
func describeCharge(a api.SLA, minutes int) string {
	var words []string
	add := func(word string, n int) {
		if n >= minutes*2/3 && n <= minutes {
			words = append(words, word)
		} else if n > 0 {
			words = append(words, fmt.Sprint(n, " ", word))
		}
	}
	add("down", a.Down)
	add("shared", a.Shared)

	if a.Maintenance > 0 {
		words = append(words, "maintenance")
	}
	if a.Due != "" {
		words = append(words, "claim")
	}
	return strings.Join(words, ", ")
}
