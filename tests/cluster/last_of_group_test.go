//go:build !race

package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// A gateway holds the inbound mail of two domains. The administrator takes the first away from it, and then says so in
// the file. The alert must stay open while the second is held, and be resolved once its mail arrives (promise 4).
func TestTheLastDomainOfAGroupRecovers(t *testing.T) {
	inBubble(t, CustomersFile(2), func(b *bubble) {
		time.Sleep(5 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(15 * time.Minute)
		b.DNS.SetMX("c001.test", tenantHost)
		time.Sleep(15 * time.Minute)

		const line = "account: c001, outside: [outside-1, outside-2]"
		b.edit(line+", gateway: acme", line)
		b.apply()
		time.Sleep(15 * time.Minute)
		if !slices.ContainsFunc(b.Pager.Incidents(), pagersim.Incident.Open) {
			b.Error("no alert is open while the second domain's mail is held")
		}

		b.Gateway.Release()
		b.within(45*time.Minute, "resolve", func() bool {
			return !slices.ContainsFunc(b.Pager.Incidents(), pagersim.Incident.Open)
		})
		b.oneOfEach(b.Pager)
	})
}

// 0.9.0 never resolved that alert. The archive has its three hosts after the story above, an hour after the repair.
func TestAnIncidentThatTheLastReleaseLeftOpenCloses(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2000, time.January, 1, 1, 52, 0, 0, time.UTC)))
		playIn(t, dir, CustomersFile(2), func(b *bubble) {
			b.DNS.SetMX("c001.test", tenantHost)
			b.loadRelease("testdata/left-behind-0.9.0.zip")
			b.startAll()
			if in, _ := b.coordinator(measured).Incident("delivery/acme/1"); in.Alerted.IsZero() || !in.Closed.IsZero() {
				b.Fatalf("the archive has no open alert: %+v", in)
			}

			b.within(10*time.Minute, "resolve", func() bool {
				return slices.ContainsFunc(b.Pager.RecordedCalls(), func(c pagersim.Call) bool {
					return c.Action == "resolve" && c.Key == "mailquorum/demo/delivery/acme/1"
				})
			})
			if woken := b.Pager.Incidents(); slices.ContainsFunc(woken, pagersim.Incident.Open) {
				b.Errorf("the upgrade has woken somebody: %+v", woken)
			}
		})
	})
}
