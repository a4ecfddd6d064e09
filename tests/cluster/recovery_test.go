//go:build !race

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/fake/mailsim"
)

var fileWithBypass = edited(File, "gateway: acme", "gateway: acme, bypass: canary@"+TenantDomain)

// TestARecoveryBlamesNobodyElse: the routes' votes end one after the other, and the last ones look like a fault
// of their outside provider. The backlog also looks like slow mail.
func TestARecoveryBlamesNobodyElse(t *testing.T) {
	for _, lag := range []time.Duration{0, 12 * time.Second, 36 * time.Second} {
		t.Run(fmt.Sprint("the second host follows after ", lag), func(t *testing.T) {
			if lag > 0 {
				skipIfShort(t)
			}

			inBubble(t, fileWithBypass, func(b *bubble) {
				b.Gateway.Set(mailsim.Hold)
				b.awaitAlert(b.Pager, 1)

				b.Gateway.Set(mailsim.Normal)
				b.Gateway[0].Release()
				time.Sleep(lag)
				b.Gateway[1].Release()
				time.Sleep(5 * time.Second)

				isOther := func(p roster.Provider) bool { return p.Kind != roster.Gateway }
				for range 240 {
					for _, s := range b.coordinator("eu-west").Status().Services {
						if slices.ContainsFunc(s.Suspects, isOther) || s.State == api.Degraded {
							b.Fatalf("%s is %s, at %v", s.Name, s.State, s.Suspects)
						}
					}
					time.Sleep(time.Second)
				}
			})
		})
	}
}

// Whoever is alerted for the second outage must not take the first one's evidence for it.
func TestASecondIncidentHasItsOwnEvidence(t *testing.T) {
	skipIfShort(t)
	inBubble(t, fileWithBypass, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		if s := b.coordinator("eu-west").Overview().Services[0]; !strings.Contains(s.Regions[0].Reply, "(from outside-") {
			b.Errorf("%s does not say whose queue ID it shows: %q", s.Name, s.Regions[0].Reply)
		}
		b.Gateway.Release()
		b.awaitResolve()

		b.Gateway.Set(mailsim.Reject, mailsim.In)
		if alert := b.awaitAlert(b.Pager, 2); !b.hasPagerHeard("report support delivery/acme/2") {
			b.Errorf("the alert: %s", alert.Summary)
		}

		r, err := b.coordinator("eu-west").Report("delivery/acme/2", "")
		b.must(err)
		for fate, isWanted := range map[api.Fate]bool{api.FateDelayed: false, api.FateFailed: true} {
			if slices.ContainsFunc(r.Lookups, func(l api.Lookup) bool { return l.Fate == fate }) != isWanted {
				b.Errorf("mail that is %s is wanted for support: %v, but it gets %+v", fate, isWanted, r.Lookups)
			}
		}
	})
}

// hasPagerHeard reports whether the summary or the details of an event at the pager contain the text.
func (b *bubble) hasPagerHeard(text string) bool {
	for _, call := range b.Pager.RecordedCalls() {
		if strings.Contains(string(call.Payload), text) {
			return true
		}
	}
	return false
}

// The next internal test message of the region may be 48 minutes away.
func TestARepairedRegionIsSoonShownAsWorking(t *testing.T) {
	t.Parallel()
	for _, lasts := range []time.Duration{time.Minute, 30 * time.Minute} {
		t.Run(fmt.Sprint(lasts, " after its ticket"), func(t *testing.T) {
			inBubble(t, relayFile, func(b *bubble) {
				time.Sleep(5 * time.Minute)
				b.cutFromTenant("ap-south", true)
				b.Tenant.CutIMAP()
				b.within(20*time.Minute, "ticket", func() bool { return b.hasOpenTicket(api.SubjectRegional) })
				time.Sleep(lasts)

				b.cutFromTenant("ap-south", false)
				repaired := time.Now()
				b.within(5*time.Minute, "working", func() bool { return b.IsShownByAll(IsUpEverywhere) })
				b.within(10*time.Minute-time.Since(repaired), "the ticket's end", func() bool { return !b.hasOpenTicket(api.SubjectRegional) })
				b.wantNoAlert()
			})
		})
	}
}
