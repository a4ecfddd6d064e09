//go:build !race

package cluster

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

var bothAtEither = named{Inbound: either, Outbound: either}

// suggestionRows are the rows of the truth table in which the regions cannot tell the gateway from the tenant, because no
// route leads past the gateway. The Received fields point to the culprit afterwards, but charge nobody.
var suggestionRows = []row{
	{name: "the gateway held all mail", isShort: true, fault: setGateway(mailsim.Hold), alert: []string{""}, down: bothAtEither, suggested: gateway},
	{
		name: "the gateway held all mail, one outside account", file: oneOutsideFile, fault: setGateway(mailsim.Hold),
		alert: []string{""}, down: named{Inbound: "outside-1.test, " + either, Outbound: "outside-1.test, " + either}, suggested: gateway,
	},
	{
		name: "the gateway held all mail, with a relay", file: relayFile, fault: setGateway(mailsim.Hold),
		alert: []string{""}, down: bothAtEither, suggested: gateway,
	},
	{
		name: "the tenant held inbound mail", fault: setTenant(mailsim.Hold, mailsim.In),
		alert: []string{""}, down: named{Inbound: either}, suggested: tenant,
	},

	// In these, the mail waits at a healthy server.
	{name: "the tenant deferred the gateway", fault: deferGateway, alert: []string{""}, down: named{Inbound: either}, suggested: tenant},
	{name: "the gateway deferred all mail", fault: setGateway(mailsim.Defer), alert: []string{""}, down: bothAtEither, suggested: gateway},
	{
		name: "the gateway was down, and the senders stamp as Gmail does", file: relayFile, fault: stopGatewayBehindGmail,
		alert: []string{""}, down: bothAtEither, suggested: gateway,
	},
}

func stopGatewayBehindGmail(b *bubble) {
	b.Relay.StampEachAttempt()
	b.Tenant.StampEachAttempt()
	b.Gateway.SetDown(true)
}

// checkSuggestion checks that the culprit is among those to whom the Received fields point, at each coordinator.
func (r row) checkSuggestion(b *bubble) {
	if r.suggested == "" {
		return
	}
	for region, c := range b.Coordinators() {
		in, _ := c.Incident("delivery/acme/1")
		if wait, _ := in.LongestWait(); !strings.Contains(wording.FormatProviders(wait.PointsTo), r.suggested) {
			b.Errorf("at %s, the longest wait is %+v, want one that points to %s", region, wait, r.suggested)
		}
	}
}

func deferGateway(b *bubble) { b.Tenant.Set(mailsim.Defer, b.Gateway.IPs()...) }

// TestAPersonNamesTheResponsibleProvider records a provider's admission while one host is down.
func TestAPersonNamesTheResponsibleProvider(t *testing.T) {
	const id, minutes = "delivery/acme/1", 20
	inBubble(t, File+contracts, func(b *bubble) {
		wantCharges := func(atGateway, atTenant string) (history string) {
			b.Helper()
			history = b.awaitSameHistory()
			accounts, _ := b.chargedMinutes()
			for provider, want := range map[string]string{"acme": atGateway, "tenant.test": atTenant} {
				if got := describeCharge(accounts[Inbound+" at "+provider], minutes); got != want {
					b.Errorf("%s: %q, want %q", provider, got, want)
				}
			}
			return history
		}
		decide := func(region, provider string) {
			_, err := b.coordinator(region).AddRemark(api.Remark{Kind: api.Responsible, Incident: id, Provider: provider, Author: "jane", Text: "case 4711"})
			b.must(err)
		}

		time.Sleep(2 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(minutes * time.Minute)
		b.Gateway.Release()
		b.awaitResolve()
		wantCharges("shared", "shared")

		b.kill("ap-south")
		decide("us-east", "Acme")
		time.Sleep(time.Minute)
		b.revive("ap-south")
		time.Sleep(time.Minute)
		if history := wantCharges("down, claim", ""); !strings.Contains(history, "decision") {
			b.Errorf("the SLA report does not say that a person decided:\n%s", history)
		}
		for _, path := range []string{"", "feed.atom", "sla/" + time.Now().Format("2006")} {
			if leak := regexp.MustCompile(`jane|case 4711`).FindString(b.askAsAnn("eu-west", "/public/domains/"+Domain+"/"+path, nil)); leak != "" {
				b.Errorf("the public view %q shows %q", path, leak)
			}
		}

		decide("eu-west", "tenant.test")
		wantCharges("", "down") // its 99.9 % allow 44 minutes in January, where the gateway's 100 % allow none
		if page := b.askAsAnn("eu-west", "/reports/"+id, nil); !regexp.MustCompile(`>Acme</td><td[^>]*>mx\d.gateway.test`).MatchString(page) {
			b.Errorf("the report has dropped the evidence about the gateway:\n%s", page)
		}

		decide("ap-south", "")
		wantCharges("shared", "shared")
	})
}

// TestTheHeadersSuggestAndAPersonDecides plays the reference file, in which three providers are suspected.
func TestTheHeadersSuggestAndAPersonDecides(t *testing.T) {
	const id, minutes = "delivery/acme/1", 20
	const suggestion = "The mail waited at Acme. Either it was stuck there, or tenant.test did not accept it."
	inBubble(t, relayFile+contracts, func(b *bubble) {
		wantText := func(what, text, want string) {
			b.Helper()
			if !strings.Contains(stripTags(text), want) {
				b.Errorf("%s lacks %q:\n%s", what, want, text)
			}
		}
		name := func(provider string) (accounts map[string]api.SLA) {
			b.askAsAnn("us-east", "/act/"+id, url.Values{"kind": {api.Responsible}, "provider": {provider}})
			b.awaitSameHistory()
			accounts, _ = b.chargedMinutes()
			return accounts
		}

		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(minutes * time.Minute)
		b.Gateway.Release()
		b.awaitResolve()
		b.awaitSameHistory()

		page := b.askAsAnn("us-east", "/incidents/"+id, nil)
		wantText("the incident's page", page, suggestion)
		wantText("the report", b.askAsAnn("us-east", "/reports/"+id+"?domain="+Domain, nil), suggestion)
		wantText("the resolve", strings.Join(b.Room.Messages(), "\n"), suggestion)
		if !strings.Contains(page, `<button name="provider" value="acme">`) || !strings.Contains(page, `<option value="relay.test">`) {
			b.Errorf("want a button for the gateway, and the relay among the choices:\n%s", page)
		}

		accounts, text := b.chargedMinutes()
		atGateway := accounts[Inbound+" at acme"]
		wantText("the SLA report", text, fmt.Sprintf(" %% to 100 %% | up to %d min |", atGateway.Shared))
		wantText("the SLA report", text, "mailquorum incidents responsible delivery/acme/1 PROVIDER")
		if got := describeCharge(atGateway, minutes); got != "shared" {
			b.Errorf("before anybody has decided, the gateway's minutes are %q", got)
		}

		if got := describeCharge(name("acme")[Inbound+" at acme"], minutes); got != "down, claim" {
			b.Errorf("after the click, the gateway's minutes are %q", got)
		}

		// If our own relay held the mail, nothing is known about the domain.
		before := accounts[Inbound]
		if after := name("relay.test")[Inbound]; after.Down > 0 || after.Unknown < before.Unknown+before.Down {
			b.Errorf("after the relay was named: %+v", after)
		}
	})
}

func stripTags(page string) string { return regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, "") }
