//go:build !race

package cluster

import (
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// The provider is down, works for long enough to close the incident, and is down again. Each incident has an alert, which ends.
func TestASecondOutageIsASecondIncident(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		for i, last := range []bool{false, true} {
			b.closeSMTP()
			b.awaitAlert(b.Pager, i+1)
			b.openSMTP()
			b.within(20*time.Minute, "closed", b.state(api.Up))
			if !last {
				time.Sleep(30 * time.Second)
			}
		}
		b.within(5*time.Minute, "all resolved", func() bool {
			for _, in := range b.Pager.Incidents() {
				if in.Open() {
					return false
				}
			}
			return true
		})
		if n := len(b.Pager.Incidents()); n != 2 {
			b.Errorf("%d alerts, want two", n)
		}
		for node, c := range b.Coordinators() {
			var outages []api.Incident
			for _, in := range c.Incidents() {
				if in.Subject == "delivery/acme" {
					outages = append(outages, in)
				}
			}
			if len(outages) != 2 || outages[0].State != "closed" || outages[0].ID != "delivery/acme/2" || !outages[1].Closed.Before(outages[0].Opened) {
				b.Errorf("%s has %+v", node, outages)
			}
		}
	})
}

// The two faults have no suspect in common, so the second alert is resolved as soon as a first one would be.
func TestADNSFaultAfterAnOutageLeavesThatAlone(t *testing.T) {
	skipIfShort(t)
	inBubble(t, relayFile, func(b *bubble) {
		first := func(region string) api.Incident {
			in, _ := b.coordinator(region).Incident("delivery/acme/1")
			return in
		}

		b.Gateway.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		b.Gateway.Release()
		b.awaitResolve()
		time.Sleep(10 * time.Minute)
		before := first("eu-west")

		b.DNS.SetMX(Domain)
		b.awaitAlert(b.Pager, 2)
		b.must(b.Heal())
		b.Flush()
		b.within(4*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[1].Open() })

		for _, region := range allRegions {
			if after := first(region); before.State != api.IncidentClosed || !gocmp.Equal(before, after) {
				b.Errorf("the first incident was %s, and at %s it has changed:\n%s", before.State, region, gocmp.Diff(before, after))
			}
		}
	})
}
