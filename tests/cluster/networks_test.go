//go:build !race

package cluster

import (
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// withTwoInOneNetwork puts eu-west and us-east into one network. They are then a majority, but no quorum without ap-south.
func withTwoInOneNetwork(file string) string {
	return edited(file,
		"{address: eu-west.monitor.test", "{network: aws, address: eu-west.monitor.test",
		"{address: us-east.monitor.test", "{network: aws, address: us-east.monitor.test")
}

var refuseInbound = setGateway(mailsim.RcptReply("554 5.7.1 service unavailable"), mailsim.In)

// wantNoClaim fails the test if the SLA report has downtime, or offers a claim. It returns the report's accounts.
func (b *bubble) wantNoClaim() map[string]api.SLA {
	b.Helper()
	accounts, _ := b.chargedMinutes()
	for name, a := range accounts {
		if a.Down > 0 || a.Shared > 0 || a.Due != "" {
			b.Errorf("%s has %d minutes of downtime, %d shared minutes and the claim %q, want none", name, a.Down, a.Shared, a.Due)
		}
	}
	return accounts
}

// One network loses its way to the mailbox provider, while the third region's mail arrives throughout.
func TestOneNetworksTroubleIsNoDowntime(t *testing.T) {
	inBubble(t, withTwoInOneNetwork(File)+contracts, func(b *bubble) {
		time.Sleep(20 * time.Minute)
		b.cutFromTenant("eu-west", true)
		b.cutFromTenant("us-east", true)
		time.Sleep(40 * time.Minute)
		b.cutFromTenant("eu-west", false)
		b.cutFromTenant("us-east", false)
		time.Sleep(20 * time.Minute)

		b.wantNoAlert()
		b.wantNoOutage()
		b.wantNoClaim()
	})
}

func stopThirdRegion(b *bubble) { b.must(b.Hosts["ap-south"].Stop()) }

// cutThirdRegionFromServers leaves ap-south in contact with the other hosts, but unable to test.
func cutThirdRegionFromServers(b *bubble) {
	for _, host := range []string{tenantHost, "mail.outside-1.test", "mail.outside-2.test"} {
		b.Network.Cut(b.Hosts["ap-south"].Name, host, true)
	}
}

// The two regions of one network cannot confirm an outage, but somebody must hear of it. The stop lasts beyond the
// hourly attempt to resolve the alerts of the missing host, which have the same key.
func TestAStopThatOnlyOneNetworkCanSeeWakesSomebody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	holdInbound := setGateway(mailsim.Hold, mailsim.In)
	for name, c := range map[string]struct {
		file, service string
		lose, fault   func(*bubble)
	}{
		"the third is off":      {File, Inbound, stopThirdRegion, refuseInbound},
		"the third cannot test": {File, Inbound, cutThirdRegionFromServers, refuseInbound},
		"two mailboxes":         {oneOutsideFile, Inbound, stopThirdRegion, holdInbound},
		"a relay":               {relayFile, Inbound, stopThirdRegion, refuseInbound},
		"eight domains":         {CustomersFile(8), CustomerDomain(3) + "-inbound", stopThirdRegion, holdInbound},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, withTwoInOneNetwork(c.file)+contracts, func(b *bubble) {
				b.must(b.StartCluster(b.Context())) // of eight domains, some wait for their first turn
				time.Sleep(15 * time.Minute)
				unknownAtFirst := b.wantNoClaim()[c.service].Unknown
				c.lose(b)
				time.Sleep(30 * time.Minute)
				b.wantNoAlert()
				b.within(0, "mail is shown as working", b.state(api.Up, c.service))
				b.must(b.coordinator("eu-west").CheckAlerting()) // or the dead-man switch would wake somebody
				if unknown := b.wantNoClaim()[c.service].Unknown - unknownAtFirst; unknown > 0 {
					b.Errorf("%d minutes are unknown while mail arrives, want none", unknown)
				}

				repair := time.Now().Add(time.Hour)
				c.fault(b)
				b.awaitAlerts(18*time.Minute, b.Pager, api.SubjectUnconfirmed, 1, open)
				time.Sleep(time.Until(repair))
				b.awaitAlerts(0, b.Pager, api.SubjectUnconfirmed, 1, open)
				b.within(0, "the monitor says that it cannot tell", b.state(api.NotConfirmed, c.service))

				b.Gateway.Release()
				b.awaitAlerts(15*time.Minute, b.Pager, api.SubjectUnconfirmed, 1, resolved)
				b.oneOfEach(b.Pager)
				if n := b.countMessages("are failing in eu-west and us-east, although"); n == 0 || n > 2 {
					b.Errorf("the room has the alert %d times, want it once, and at most the second coordinator's repeat", n)
				}
				if unknown := b.wantNoClaim()[c.service].Unknown - unknownAtFirst; unknown < 55 || unknown > 70 {
					b.Errorf("%d minutes are unknown, want about the hour of the stop", unknown)
				}
			})
		})
	}
}

// The first stop spends follow-ups, and the reboot interrupts both regions' failures.
func TestOneNetworksAlertOutlastsARebootAndComesAgainInTime(t *testing.T) {
	inBubble(t, withTwoInOneNetwork(File), func(b *bubble) {
		time.Sleep(12 * time.Minute)
		stopThirdRegion(b)
		time.Sleep(3 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(20 * time.Minute)
		b.reboot("us-east", time.Minute)
		time.Sleep(20 * time.Minute)
		b.awaitAlerts(0, b.Pager, api.SubjectUnconfirmed, 1, open)

		b.Gateway.Release()
		time.Sleep(12 * time.Minute)
		b.oneOfEach(b.Pager)
		refuseInbound(b)
		b.awaitAlerts(16*time.Minute, b.Pager, api.SubjectUnconfirmed, 2, open)
	})
}

// A host without contact to the others abstains, so it has no vote to show that its mail arrives again.
func TestBothNetworksEndTheirUnconfirmedAlertsWhileTheyAreCutApart(t *testing.T) {
	inBubble(t, withTwoInOneNetwork(File), func(b *bubble) {
		b.cutFromPeers("ap-south", true)
		time.Sleep(3 * time.Minute)
		refuseInbound(b)
		time.Sleep(20 * time.Minute)
		b.Gateway.Release()
		time.Sleep(12 * time.Minute)

		b.oneOfEach(b.Pager)
		if closed := b.of(incident.TransitionClosed, api.SubjectUnconfirmed); len(closed) != 3 {
			b.Errorf("%d hosts have closed their incident, want all three", len(closed))
		}
	})
}

// An outage that two networks have confirmed is downtime, and one network is enough to end it.
func TestAnOutageEndsWithoutTheSecondNetwork(t *testing.T) {
	inBubble(t, withTwoInOneNetwork(File)+contracts, func(b *bubble) {
		time.Sleep(15 * time.Minute)
		repair := time.Now().Add(30 * time.Minute)
		refuseInbound(b)
		b.awaitAlerts(6*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
		time.Sleep(2 * time.Minute)
		stopThirdRegion(b)
		time.Sleep(time.Until(repair))
		b.within(0, "the outage goes on", b.state(api.Down, Inbound))

		b.Gateway.Release()
		b.awaitAlerts(10*time.Minute, b.Pager, api.SubjectDelivery, 1, resolved)
		b.oneOfEach(b.Pager)
		if accounts, _ := b.chargedMinutes(); accounts[Inbound+" at acme"].Down < 27 {
			b.Errorf("the gateway is charged with %d minutes, want about 30", accounts[Inbound+" at acme"].Down)
		}
	})
}

// The third region comes back while mail is still refused, and confirms the outage.
func TestTheSecondNetworkConfirmsAnUnconfirmedStop(t *testing.T) {
	inBubble(t, withTwoInOneNetwork(File), func(b *bubble) {
		time.Sleep(15 * time.Minute)
		stopThirdRegion(b)
		refuseInbound(b)
		b.awaitAlerts(18*time.Minute, b.Pager, api.SubjectUnconfirmed, 1, open)

		b.Hosts["ap-south"].Start()
		b.awaitAlerts(10*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
		b.awaitAlerts(5*time.Minute, b.Pager, api.SubjectUnconfirmed, 1, resolved)
	})
}
