//go:build !race

package cluster

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

var customers = flag.Int("customers", 15, "how many domains take turns; make turns has 100")

func customerAddress(i int) string { return Customer(i) + "@" + CustomerDomain(i) }

// inboundOfCustomers returns the inbound services of all customers.
func inboundOfCustomers() (services []string) {
	for i := 1; i <= *customers; i++ {
		services = append(services, CustomerDomain(i)+"-inbound")
	}
	return services
}

// Many domains take turns behind one gateway. The last has a team of its own. The outside accounts allow 200
// messages a day for each.
func TestDomainsTakeTurns(t *testing.T) {
	skipIfShort(t)
	last := *customers
	file := edited(withOtherTeam(CustomersFile(last)), "account: "+Customer(last), "alerts: {page: [other-team]}, account: "+Customer(last))
	file = strings.ReplaceAll(file, "{username: canary@outside", fmt.Sprintf("{daily_limit: %d, username: canary@outside", 200*last))
	f, err := config.Parse(config.FileName, []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	ownKnown := f.AlertsWithin(f.Services[0])

	inWorld(t, file, func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		b.playHealthyTurns()
		b.playGatewayOutage()
		b.playOwnOutages(ownKnown)

		for _, m := range b.Room.Messages() {
			if len(m) > 2000 || strings.Contains(m, "cannot test") {
				b.Errorf("a message of %d bytes: %s", len(m), m)
			}
		}
	})
}

// countSent counts the canaries that have left the outside accounts for the customers, or the reverse,
// or have stayed at the tenant. A refused one counts by its bounce.
func (b *bubble) countSent() int {
	return acceptedBy(b.Tenant) + acceptedBy(b.Outside1) + acceptedBy(b.Outside2) + b.Gateway.Queue()
}

// usualPerMinute returns how many canaries a minute the schedule has.
func (b *bubble) usualPerMinute() (n float64) {
	for _, s := range b.roster().Services {
		n += float64(time.Minute) / float64(s.Interval)
	}
	return n
}

func (b *bubble) playHealthyTurns() {
	turn := b.roster().TurnOf(inboundOfCustomers()[0])
	b.within(turn+time.Minute, "all domains up", b.state(api.Up))

	const minutes = 10
	sent := -b.countSent()
	for range minutes * 6 {
		time.Sleep(10 * time.Second)
		if !b.state(api.Up)() {
			b.Fatalf("a result does not stand until the next turn:\n%s", b.drawVotes())
		}
	}
	sent += b.countSent()
	b.Logf("a turn every %v, and %d canaries a minute", turn, sent/minutes)
	if usual := minutes * b.usualPerMinute(); math.Abs(float64(sent)-usual) > usual/10 {
		b.Errorf("%d canaries in %d minutes, want %.0f", sent, minutes, usual)
	}
	b.quiet()
}

// playGatewayOutage wants one alert for each team, whether or not its domain was tried.
func (b *bubble) playGatewayOutage() {
	began := time.Now()
	sent := -b.countSent()
	b.Gateway.Set(mailsim.RcptReply("554 5.7.1 service unavailable"), mailsim.In)
	b.within(3*time.Minute, "all domains down", b.state(api.Down, inboundOfCustomers()...))

	alert := b.awaitAlert(b.Pager, 1)
	b.Logf("alerted after %v: %s", alert.Opened.Sub(began), alert.Summary)
	var tried, all int
	_, extent, _ := strings.Cut(alert.Summary, " for all ")
	if _, err := fmt.Sscanf(extent, "%d domains behind Acme (%d confirmed). Call Acme.", &all, &tried); err != nil || tried > 7 || all != *customers {
		b.Errorf("the alert says: %s", alert.Summary)
	}
	if own := b.awaitAlert(b.OtherTeam, 1).Summary; !strings.HasPrefix(own, CustomerDomain(*customers)+": inbound mail is refused") {
		b.Errorf("the other team's alert must be about its own domain, and says: %s", own)
	}

	time.Sleep(time.Until(began.Add(5 * time.Minute)))
	sent += b.countSent()
	b.Logf("%d canaries in five minutes, of which %.0f were scheduled", sent, 5*b.usualPerMinute())
	if float64(sent) > 5*b.usualPerMinute()+60 {
		b.Errorf("%d canaries in five minutes are a flood", sent)
	}

	b.must(b.Heal())
	b.within(4*time.Minute, "all up again", b.state(api.Up))
	b.awaitResolve()
	b.oneOfEach(b.Pager)
	b.oneOfEach(b.OtherTeam)
}

// playOwnOutages has a silenced domain open an incident. Then two others fail, one after the other.
func (b *bubble) playOwnOutages(knownWithin time.Duration) {
	fail := func(i int) {
		b.Gateway.Set(mailsim.Hold, customerAddress(i))
		b.within(knownWithin, CustomerDomain(i)+" down, as soon as config check says", b.state(api.Down, CustomerDomain(i)+"-inbound"))
	}
	wantAlert := func(pager *pagersim.Server, i int) {
		if alert := b.awaitAlert(pager, 2); !strings.Contains(alert.Summary, CustomerDomain(i)) || strings.Contains(alert.Summary, "confirmed)") {
			b.Errorf("the alert about %s says: %s", CustomerDomain(i), alert.Summary)
		}
	}

	_, err := b.coordinator("eu-west").AddRemark(api.Remark{
		Kind: api.Silence, Author: "test", Services: []string{CustomerDomain(2) + "-inbound"}, From: time.Now(), Until: time.Now().Add(2 * time.Hour),
	})
	b.must(err)
	fail(2)
	fail(*customers)
	wantAlert(b.OtherTeam, *customers)
	if alerts := slices.DeleteFunc(b.Pager.Incidents(), func(p pagersim.Incident) bool { return !p.Open() }); len(alerts) > 0 {
		b.Errorf("the first team is alerted for a silenced domain, or for that of another team: %+v", alerts)
	}

	time.Sleep(10 * time.Minute) // so that it gets an alert of its own
	fail(7)
	wantAlert(b.Pager, 7)
	if !b.state(api.Up, CustomerDomain(1)+"-inbound")() {
		b.Error("a healthy domain is not up")
	}
}
