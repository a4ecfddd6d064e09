//go:build !race

package cluster

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

const (
	publicView   = "/public/domains/" + Domain + "/"
	incidentPage = "/incidents/delivery/acme/1"
)

var anyTag = regexp.MustCompile(`<[^>]*>`)

// readText returns what a page of eu-west says, without its tags.
func (b *bubble) readText(path string) string {
	page := htmlTag.ReplaceAllString(b.askAsAnn("eu-west", path, nil), "")
	return strings.Join(strings.Fields(anyTag.ReplaceAllString(page, " ")), " ")
}

// wantText fails the test unless a page of eu-west has each of the texts.
func (b *bubble) wantText(path string, texts ...string) {
	b.Helper()
	page := b.readText(path)
	for _, text := range texts {
		if !strings.Contains(page, text) {
			b.Errorf("%s lacks %q:\n%s", path, text, page)
		}
	}
}

// readPublicRows returns for each service of Domain whether a region's public page shows it as working.
func (b *bubble) readPublicRows(region string) map[string]bool {
	b.Helper()
	page := b.askAsAnn(region, "/public/domains/"+Domain+"/", nil)

	isUp := map[string]bool{}
	for service, name := range map[string]string{Inbound: "Incoming", Outbound: "Outgoing", Internal: "Internal"} {
		row := regexp.MustCompile(`<tr class="(\w+)">\s*<th scope="row">.*` + name).FindStringSubmatch(page)
		if row == nil {
			b.Fatalf("the public page has no row for %s:\n%s", service, page)
		}
		isUp[service] = row[1] == "up"
	}
	return isUp
}

// wantNoGoodNews fails the test if a coordinator calls a service working at any time during a while.
func (b *bubble) wantNoGoodNews(service string, while time.Duration) {
	b.Helper()
	isNoGoodNews := func(s api.Service) bool { return s.State != api.Up && s.State != api.Recovering }
	for end := time.Now().Add(while); time.Now().Before(end); time.Sleep(5 * time.Second) {
		if !b.IsShownByAll(isNoGoodNews, service) {
			b.Fatalf("%s is called working:\n%s", service, b.drawVotes())
		}
	}
}

// The gateway holds all mail, and two regions take the outbound mail for their own trouble, because their port 25 is closed.
func TestMailThatTooFewRegionsCanJudgeIsNotConfirmed(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		closePorts("us-east", "ap-south")(b)
		b.Gateway.Set(mailsim.Hold)
		b.within(5*time.Minute, "incident", b.state(api.Down, Inbound))
		b.wantNoGoodNews(Outbound, 4*time.Minute)
		b.within(0, "not confirmed", b.state(api.NotConfirmed, Outbound))
		b.within(0, "internal mail works", b.state(api.Up, Internal))

		if !b.Room.has("Internal mail works. It is unknown whether outbound mail works: none has arrived for ") {
			b.Errorf("the room has %q", b.Room.Messages())
		}
		const banner = "It is unknown whether outgoing email works. Internal email works."
		b.wantText(publicView, "Outgoing email unknown", "Incoming email is stuck. "+banner)
		b.wantText("/act/delivery/acme/1", banner)
		b.wantText("/", "Outbound mail unknown", "example.test: inbound mail is stuck. Call Acme first. Mail to example.test is stuck at",
			"If it is not theirs, try relay.test, then tenant.test.")
		b.wantText(incidentPage, "Outbound mail unknown", "Internal mail not affected")
		b.wantText("/metrics", `direction="outbound",provider="acme",state="not_confirmed",condition="unknown"} 1`)
		if isUp := b.readPublicRows("eu-west"); isUp[Inbound] || isUp[Outbound] || !isUp[Internal] {
			b.Errorf("want only internal email to be shown as working: %v", isUp)
		}

		// The held mail arrives in the end, which does not show that it was unaffected.
		for _, h := range b.Hosts {
			b.SetPortClosed(h.Name, false)
		}
		b.Gateway.Release()
		b.awaitResolve()
		b.wantText(incidentPage, "Outbound mail unknown", "Internal mail not affected")
	})
}

// Without an incident, the last votes of two regions whose ports are closed must not keep outbound mail healthy.
func TestOldVotesAreNoGoodNews(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		closePorts("us-east", "ap-south")(b)
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		time.Sleep(5 * time.Minute)

		for range 10 {
			b.wantNoGoodNews(Outbound, time.Minute)
			b.wantText(publicView, "Outgoing email unknown", "It is unknown whether outgoing email works.")
		}
	})
}

// The only host reloads while the gateway holds its outbound mail, and so cannot rule out its own port.
func TestAReloadDoesNotMakeHeldMailHealthy(t *testing.T) {
	file := edited(relayFile, "controls:", "receiver: {name: eu-west.monitor.test}\ncontrols:")
	onOneHost(t, file, func(b *bubble, h *Host) {
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		b.within(5*time.Minute, "a held message", func() bool {
			outcomes, _ := b.countCanaries(Outbound)
			return outcomes[probes.InFlight] > 0
		})
		b.must(h.RequestReload())
		time.Sleep(2 * time.Minute)

		for range 10 {
			b.wantNoGoodNews(Outbound, time.Minute)
			if page := b.readText(publicView); strings.Contains(page, "Outgoing email working") {
				b.Fatal(page)
			}
		}
	})
}
