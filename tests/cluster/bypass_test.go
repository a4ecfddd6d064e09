//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// wantOpenAlerts checks how many alerts the pager has had, and which of them are open.
func (b *bubble) wantOpenAlerts(want ...bool) {
	b.Helper()
	var got []bool
	for _, alert := range b.Pager.Incidents() {
		got = append(got, alert.Open())
	}
	if !slices.Equal(got, want) {
		b.Fatalf("the alerts are open: %v, want %v:\n%s", got, want, strings.Join(b.Room.Messages(), "\n"))
	}
}

func (b *bubble) wantInRoom(text string, want bool) {
	b.Helper()
	if b.Room.has(text) != want {
		b.Errorf("the room has %q: %t, want %t:\n%s", text, !want, want, strings.Join(b.Room.Messages(), "\n"))
	}
}

// The gateway holds inbound mail, and the administrator points the MX past it. That is the remedy, and not a new fault.
func TestGoingPastAFailedGatewayWakesNobody(t *testing.T) {
	inBubble(t, File, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(9 * time.Minute)
		b.DNS.SetMX(Domain, tenantHost)

		// This stands for the time in which the senders still have the old records.
		b.Tenant.Set(mailsim.Hold, b.Network.IP(b.Outside1.Hostname()).String(), b.Network.IP(b.Outside2.Hostname()).String())
		time.Sleep(6 * time.Minute)
		b.restartHosts()
		time.Sleep(4 * time.Minute)
		b.wantOpenAlerts(true)

		b.Tenant.Release()
		time.Sleep(20 * time.Minute)
		b.wantOpenAlerts(false)
		b.wantInRoom("Mail now bypasses", true)
		b.wantInRoom("Check the DNS records", false)
	})
}

// The senders use a mistyped record, while our resolvers still have the old one. The gateway's hold stands for that
// time, in which the bypass clears all other suspects.
func TestAMistypedRecordThatIsSeenLateChargesNoProvider(t *testing.T) {
	inBubble(t, bypassFile+contracts, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(5 * time.Minute)
		b.DNS.SetMX(Domain, "mx1.gatewya.test")
		time.Sleep(10 * time.Minute)

		b.wantOpenAlerts(true)
		b.wantInRoom("mx1.gatewya.test", true)
		account := b.inboundAccountOf(Domain)
		if account.Down < 10 || len(account.Charges) == 0 {
			b.Errorf("%d minutes down with %d contracts, want at least 10 with some", account.Down, len(account.Charges))
		}
		for _, charge := range account.Charges {
			if charge.Down > 0 {
				b.Errorf("%s is charged with %d minutes, want none", charge.Provider, charge.Down)
			}
		}
	})
}

func TestARecordThatWasChangedFirstStaysTheOnlySuspect(t *testing.T) {
	inBubble(t, File, func(b *bubble) {
		for _, typo := range []string{"mx1.gatewya.test", "mx1.gatway.test"} {
			b.DNS.SetMX(Domain, typo)
			time.Sleep(7 * time.Minute)
		}
		b.wantOpenAlerts(true)
		b.wantInRoom("Check the DNS records.", true)
		b.wantInRoom("cannot tell the suspects apart", false)
	})
}

// holdAllCustomers has Acme hold all inbound mail for a while, and returns the customers that the alert names.
func (b *bubble) holdAllCustomers(while time.Duration) (named []string) {
	b.must(b.StartCluster(b.Context()))
	time.Sleep(b.roster().Services[0].Interval + 2*time.Minute)
	b.Gateway.Set(mailsim.Hold, mailsim.In)
	time.Sleep(while)
	b.wantOpenAlerts(true)

	for _, service := range b.coordinator(measured).Incidents()[0].Services {
		name, _, _ := strings.Cut(service, ".")
		named = append(named, name)
	}
	return named
}

// moveToZenith gives customers another gateway, which delivers their new mail. Their earlier mail stays in the queue.
func (b *bubble) moveToZenith(customers []string) {
	for _, name := range customers {
		line := "account: " + name + ", outside: [outside-1, outside-2], gateway: "
		b.edit(line+"acme", line+"zenith")
		b.Gateway.Set(mailsim.Normal, "@"+name+".test")
	}
	b.applyFrom(b.Laptop, setup.Options{Force: true})
}

func (b *bubble) hasZenithHadAnIncident() bool {
	isAtZenith := func(in api.Incident) bool { return in.IsDelivery() && in.Provider == "zenith" }
	return slices.ContainsFunc(b.Regions(), func(region string) bool {
		return slices.ContainsFunc(b.coordinator(region).Incidents(), isAtZenith)
	})
}

func TestMovingTheNamedDomainsEndsNothingAndAccusesNobody(t *testing.T) {
	skipIfShort(t)
	inWorld(t, CustomersFile(7), func(b *bubble) {
		named := b.holdAllCustomers(7 * time.Minute)
		b.moveToZenith(named)
		time.Sleep(5 * time.Minute)
		b.restartHosts()
		time.Sleep(7 * time.Minute)
		b.wantOpenAlerts(true)
		if b.hasZenithHadAnIncident() {
			b.Error("Zenith has an incident, although it delivers all mail")
		}

		// A real outage at the new gateway still alerts.
		for _, name := range named {
			b.Gateway.Set(mailsim.Hold, "@"+name+".test")
		}
		time.Sleep(10 * time.Minute)
		b.wantOpenAlerts(true, true)
		if !b.hasZenithHadAnIncident() {
			b.Error("Zenith has no incident, although it holds all mail")
		}
	})
}

func TestMovingTheNamedDomainsEndsTheAlertIfTheOthersWork(t *testing.T) {
	skipIfShort(t)
	inWorld(t, CustomersFile(7), func(b *bubble) {
		named := b.holdAllCustomers(7 * time.Minute)
		b.moveToZenith(named)
		b.Gateway.Release()
		time.Sleep(10 * time.Minute)
		b.wantOpenAlerts(false)
		if b.hasZenithHadAnIncident() {
			b.Error("Zenith has an incident for the mail that Acme has delivered late")
		}
	})
}

func TestRemovingTheNamedDomainsEndsNothing(t *testing.T) {
	skipIfShort(t)
	inWorld(t, CustomersFile(7), func(b *bubble) {
		for _, name := range b.holdAllCustomers(20 * time.Minute) {
			b.edit("  "+name+": ", "  # "+name+": ", "  "+name+".test: ", "  # "+name+".test: ")
		}
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		view := "/public/domains/" + b.roster().Services[0].Path.Domain + "/"
		for range 12 {
			b.wantNoText(view, "Email works", "working again")
			time.Sleep(time.Minute)
		}
		b.wantOpenAlerts(true)

		b.Gateway.Release()
		time.Sleep(20 * time.Minute)
		b.wantOpenAlerts(false)
	})
}
