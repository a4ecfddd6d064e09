//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// acceptedBy returns how many mails a provider has taken for its mailboxes.
func acceptedBy(p *Server) int { return len(p.Deliveries()) + p.Queue() }

// The domain's account has a low limit, so its outbound mail has a canary only every ten minutes or so. That
// slows no other route. An outage is still alerted, blamed and closed without waiting for many intervals.
func TestADailyLimitSlowsOnlyItsAccount(t *testing.T) {
	file := edited(File, "imap: mail.tenant.test}", "imap: mail.tenant.test, daily_limit: 300}")
	inBubble(t, file, func(b *bubble) {
		inbound := b.roster().IntervalOf(Inbound)
		interval := b.roster().IntervalOf(Outbound)
		if inbound != 140*time.Second || interval < 9*time.Minute {
			b.Errorf("an inbound canary every %v, and an outbound one every %v", inbound, interval)
		}

		sentIn := func(d time.Duration) int {
			count := func() int { return acceptedBy(b.Outside1) + acceptedBy(b.Outside2) + b.Gateway.Queue() }
			before := count()
			time.Sleep(d)
			return count() - before
		}
		if outbound := sentIn(3 * interval); outbound != 3 {
			b.Errorf("%d outbound canaries in three intervals of health", outbound)
		}

		began := time.Now()
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		b.within(interval+time.Minute, "known", b.state(api.Down, Outbound))
		alert := b.awaitAlert(b.Pager, 1)
		b.Logf("alerted after %v", alert.Opened.Sub(began))
		if text := b.Pager.RecordedCalls()[len(b.Pager.RecordedCalls())-1].Payload; !strings.Contains(string(text), "Acme") {
			b.Errorf("the alert does not name the gateway: %s", text)
		}

		time.Sleep(3 * time.Minute)
		if outbound := sentIn(interval); outbound > 20 {
			b.Errorf("in an interval of the outage, %d canaries on two outbound routes", outbound)
		}

		b.Gateway.Set(mailsim.Normal, mailsim.Out)
		b.Gateway.Release()
		b.within(interval+4*time.Minute, "closed", func() bool { return len(b.of(incident.TransitionClosed, api.SubjectDelivery)) > 0 })
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

// One host watches 50 routes of one provider, whose queue stalls.
func TestManyRoutesDoNotPushAProviderOver(t *testing.T) {
	skipIfShort(t)
	const routes = 50
	file := "routes:\n"
	for i := range routes {
		file += fmt.Sprintf("  r%d: {from: inside, to: inside}\n", i)
	}
	alone, _, _ := strings.Cut(smallFile, "regions:")
	file += edited(alone, "daily_limit: 0", "daily_limit: 5000", "domains:\n  example.test: {account: inside, gateway: acme}\n", "")

	inWorld(t, file, func(b *bubble) {
		host := b.NewHost("eu-west")
		b.Hosts["eu-west"] = host
		b.must(host.WriteConfig(file))
		host.Start()

		const step = 10 * time.Second
		accepted := []int{0}
		watch := func(d time.Duration) {
			for range d / step {
				time.Sleep(step)
				accepted = append(accepted, acceptedBy(b.Tenant))
			}
		}
		watch(3 * time.Minute)
		b.Tenant.Set(mailsim.Hold)
		watch(10 * time.Minute)
		b.Tenant.Set(mailsim.Normal)
		b.Tenant.Release()
		watch(3 * time.Minute)

		const window = int(time.Minute / step)
		most := 0
		for i := range accepted[window:] {
			most = max(most, accepted[i+window]-accepted[i])
		}
		b.Logf("%d mails in the first %v, at most %d in a minute", accepted[1], step, most)
		if most > 30 {
			b.Error("Microsoft 365 would throttle the account")
		}
		if alerts := b.Pager.Incidents(); len(alerts) != 1 {
			b.Errorf("the alerts are %+v, want one", alerts)
		}
	})
}
