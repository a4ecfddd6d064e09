//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// A provider can replace an alias in From with the mailbox's own address. The alias's domain is then not tested: its
// SPF, its DKIM and its gateway's rules are never met.

var aliasFile = edited(File, "destinations:\n",
	"  shop.test: {account: inside, address: canary@shop.test, outside: [outside-1, outside-2], gateway: acme}\ndestinations:\n")

func (b *bubble) isToldOfTheAlias() bool {
	return slices.ContainsFunc(b.Room.Messages(), func(text string) bool {
		return strings.Contains(text, SecondDomain) && strings.Contains(text, "alias")
	})
}

const aliasOutbound = SecondDomain + "-outbound"

// wantOnlyAliasUnknown fails the test unless the pages and the figures say that only the alias's outbound mail is not
// known to work.
func (b *bubble) wantOnlyAliasUnknown() {
	b.Helper()
	for _, s := range b.coordinator(measured).Status().Services {
		if isAlias := s.Name == aliasOutbound; isAlias && s.State != api.NotConfirmed || !isAlias && s.State != api.Up {
			b.Errorf("%s is %s", s.Name, s.State)
		}
	}
	if got := b.readPublicHeadline(); !strings.Contains(got, "It is unknown whether outgoing email works") {
		b.Errorf("users read %q", got)
	}
	if page := b.requestPage("/?domain="+SecondDomain, "").String(); !strings.Contains(page, "sender in another domain") {
		b.Errorf("the domain's page does not say why:\n%s", page)
	}

	accounts, _ := b.chargedMinutes()
	if alias, primary := accounts[aliasOutbound], accounts[Domain+"-outbound"]; alias.Up > 0 || primary.Up == 0 {
		b.Errorf("the alias's mail was up for %d minutes, and the other domain's for %d", alias.Up, primary.Up)
	}
}

func TestAnAliasThatIsReplacedIsTold(t *testing.T) {
	skipIfShort(t)
	inWorld(t, aliasFile, func(b *bubble) {
		b.Tenant.ReplacesAliases.Store(true)
		b.Gateway.Set(mailsim.Hold, "from:"+SecondDomain) // so the users of that domain cannot send any mail
		b.startUnproven(aliasFile[:strings.Index(aliasFile, "regions:")])
		time.Sleep(time.Hour)

		b.wantOnlyAliasUnknown()
		if b.Logf("users read %q, and the room %q", b.readPublicHeadline(), b.Room.Messages()); !b.isToldOfTheAlias() {
			b.Fatal("nobody is told that the mail of the alias's domain is sent from another domain")
		}

		b.Gateway.Set(mailsim.Normal, "from:"+SecondDomain)
		b.Tenant.ReplacesAliases.Store(false)
		b.within(time.Hour, "the resolve", func() bool { return len(b.findPosts("resolved: ")) > 0 })
		if len(b.Pager.Incidents()) > 0 || len(b.newTickets()) != 1 {
			b.Errorf("want one ticket, and nobody woken: %q", b.Room.Messages())
		}
		b.awaitAllUp()
	})
}

func TestAnAliasThatIsKeptIsNoNews(t *testing.T) {
	onOneHost(t, aliasFile, func(b *bubble, _ *Host) {
		b.Gateway.Set(mailsim.Alter)
		time.Sleep(30 * time.Minute)
		if news := b.Room.Messages(); len(news) > 0 {
			b.Errorf("somebody is told: %q", news)
		}
	})
}

func TestAReplacedAliasStillAlertsAndIsResolved(t *testing.T) {
	skipIfShort(t)
	inWorld(t, aliasFile, func(b *bubble) {
		b.Tenant.ReplacesAliases.Store(true)
		b.startUnproven(aliasFile[:strings.Index(aliasFile, "regions:")])
		time.Sleep(30 * time.Minute)

		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		time.Sleep(20 * time.Minute)
		b.within(0, "the alias's outage", b.state(api.Down, aliasOutbound))
		b.awaitAlert(b.Pager, 1)
		b.Gateway.Release(mailsim.Out)
		b.within(30*time.Minute, "the resolve", func() bool { return !b.Pager.Incidents()[0].Open() })

		time.Sleep(20 * time.Minute)
		b.wantOnlyAliasUnknown()
		if accounts, _ := b.chargedMinutes(); accounts[aliasOutbound].Down < 10 {
			b.Errorf("the alias's mail was down for %d minutes of a hold of 20", accounts[aliasOutbound].Down)
		}
	})
}
