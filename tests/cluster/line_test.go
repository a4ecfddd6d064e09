//go:build !race

package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// The reference file, and a gateway that holds all mail: one alert for both directions.
func TestSilentQueueIsAnOutageAndNothingIsLost(t *testing.T) {
	inWorld(t, File, func(b *bubble) {
		b.startCluster()
		in := b.outageAndBack(5*time.Minute, func() { b.Gateway.Set(mailsim.Hold) }, func() { b.Gateway.Release() }, Inbound, Outbound)
		if got := fmt.Sprint(in.Services); got != fmt.Sprint([]string{Inbound, Outbound}) {
			b.Errorf("the incident has hit %s, want both directions and no internal mail", got)
		}
		if in.Mail.Lost != 0 || in.Mail.Sent == 0 {
			b.Errorf("the account of a held queue: %+v", in.Mail)
		}
		if lowered := b.of(incident.TransitionLowered, api.SubjectDelivery); len(lowered) > 0 || len(b.of(incident.TransitionRecovering, api.SubjectDelivery)) == 0 {
			b.Errorf("want a recovery, and no lowering for the backlog alone: %+v", lowered)
		}
		b.within(10*time.Minute, "one account, with nothing under way, at all coordinators", func() bool {
			accounts := map[api.Mail]bool{}
			for _, c := range b.Coordinators() {
				for _, same := range c.Incidents() {
					if same.ID == in.ID {
						accounts[same.Mail] = true
						in = same
					}
				}
			}
			return len(accounts) == 1 && in.Mail.Sent > 0 && in.Mail.Awaited == 0
		})
	})
}

func TestClosedSubmissionPortsAreAnOutage(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		in := b.outageAndBack(2*time.Minute, b.closeSMTP, b.openSMTP)
		if !strings.Contains(in.VoteTable, "submit/connect") {
			b.Errorf("the drawing does not name the stage:\n%s", in.VoteTable)
		}
	})
}

// Controls that no region can reach, as in a closed network, must not hide an outage.
func TestAnOutageIsSeenWithoutControls(t *testing.T) {
	skipIfShort(t)
	inWorld(t, smallFile, func(b *bubble) {
		b.Network.Isolate("control-1.test", true)
		b.startCluster()
		time.Sleep(8 * time.Minute)
		for _, n := range b.coordinator("eu-west").Status().Nodes {
			if !strings.HasPrefix(fmt.Sprint(n.Troubles), "[{control control-1.test fails: ") {
				b.Errorf("%s: %+v", n.Name, n.Troubles)
			}
		}
		b.outageAndBack(2*time.Minute, b.closeSMTP, b.openSMTP)
	})
}

func TestAlertGoesOutThoughTheFirstCoordinatorDies(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.Tenant.Set(mailsim.Hold)
		b.Pager.SetFault(pagersim.Fault{Status: http.StatusServiceUnavailable})
		b.within(4*time.Minute, "due at one", func() bool { return len(b.of(incident.TransitionLasting, api.SubjectDelivery)) > 0 })
		first := b.of(incident.TransitionLasting, api.SubjectDelivery)[0].node
		b.must(b.Hosts[first].Stop())

		b.Pager.SetFault(pagersim.Fault{})
		b.awaitAlert(b.Pager, 1)
		b.Tenant.Release()
		b.within(30*time.Minute, "closed", b.state(api.Up))
		b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
		b.oneOfEach(b.Pager)
	})
}

// The agents look up the MX in the world's DNS, and a route can reach the tenant past the gateway.
func TestRoutesToTheMXAndPastTheGateway(t *testing.T) {
	const routes = `routes:
  to-mx:  {from: outside-1, to: inside, mx: example.test}
  direct: {from: outside-1, to: inside, recipient: canary@tenant.test}
`
	inBubble(t, smallFile+routes, func(b *bubble) {
		b.DNS.SetMX(Domain)
		b.within(3*time.Minute, "outage", b.state(api.Down, "to-mx"))
		time.Sleep(2 * time.Minute)
		b.within(0, "the others are up", b.state(api.Up, "direct", Internal))
	})
}
