//go:build !race

package cluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/alerttext"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

// Variants of File.
var (
	bypassFile     = edited(File, "gateway: acme", "gateway: acme, bypass: canary@tenant.test")
	oneOutsideFile = edited(File, "outside: [outside-1, outside-2]", "outside: [outside-1]")
	anyDelayFile   = edited(withMoreMail(File), "alerts: {", "alerts: {slow: 0s, ") // by default, held mail is missing before it is a ticket
)

// withMoreMail lifts a file's daily limits, for the faults that would take hours to show at the default pace.
func withMoreMail(file string) string {
	return strings.ReplaceAll(file, "{username:", "{daily_limit: 0, username:") + "interval: 10s\n"
}

// The suspects, as the alerts name them.
const (
	gateway = "Acme"
	tenant  = "tenant.test"
	either  = gateway + " or " + tenant
	dns     = "the DNS of example.test"
)

// How long a fault lasts.
const (
	outageLength = 12 * time.Minute // a canary must meet it, and an alert waits until mail was blocked for two
	ticketLength = 18 * time.Minute // a ticket waits for five
	blindLength  = 18 * time.Minute // a blind alert for ten

	// unseen is by how much a downtime may be shorter than its fault. Nothing is known between two canaries.
	unseen = 7 * time.Minute
)

// row is a fault on the path, and what must come of it.
type row struct {
	name  string
	file  string        // "": File
	lasts time.Duration // 0: outageLength if it alerts, else ticketLength
	fault func(b *bubble)

	isShort   bool // the gate plays it too
	isPartial bool // it hits some mail by chance, so there may be further tickets

	// suppressed is how long the regions may take to leave an address that the relay suppresses. That time may be recorded too.
	suppressed time.Duration

	alert   []string // how a line of the only alert begins when the fault ends, and further words of it; nil: no alert
	down    named    // the services with downtime
	tickets []string // words of each ticket; there are no others

	suggested string // to whom the Received fields point after the drain; "": not checked
}

// named has the suspects by service.
type named map[string]string

func setGateway(mode mailsim.Mode, selectors ...string) func(*bubble) {
	return func(b *bubble) { b.Gateway.Set(mode, selectors...) }
}

func setTenant(mode mailsim.Mode, selectors ...string) func(*bubble) {
	return func(b *bubble) { b.Tenant.Set(mode, selectors...) }
}

func setOutside(mode mailsim.Mode, selectors ...string) func(*bubble) {
	return func(b *bubble) { b.Outside1.Set(mode, selectors...) }
}

var listed = mailsim.RcptReply("554 5.7.1 Service unavailable; client host blocked using zen.spamhaus.org")

const (
	inboundStops  = "Mail to example.test stops at "
	outboundStops = "Mail from example.test stops at "
	bothStop      = "Mail to and from example.test stops at "
	allStop       = "Mail to, from and within example.test stops at "
	atHandover    = "Acme, or where tenant.test takes it over."
	outsideTicket = "Trouble at outside-1.test: "
	betweenTicket = "Trouble between outside-1.test and Acme: "
)

var tenantGone = []string{allStop + "tenant.test.", "Inbound and internal mail of example.test cannot be read."}

var gatewayRows = []row{
	{name: "healthy", file: bypassFile, fault: func(*bubble) {}},
	{
		name: "holds inbound mail", isShort: true, fault: setGateway(mailsim.Hold, mailsim.In), down: named{Inbound: either},
		alert: []string{inboundStops + atHandover, "with both outside accounts", "Outbound and internal mail work. The MX records are unchanged."},
	},
	{
		name: "holds inbound mail, bypass", file: bypassFile, fault: setGateway(mailsim.Hold, mailsim.In),
		alert: []string{inboundStops + "Acme."}, down: named{Inbound: gateway},
	},
	{
		name: "holds outbound mail", fault: setGateway(mailsim.Hold, mailsim.Out),
		alert: []string{outboundStops + "Acme, or where tenant.test hands it over."}, down: named{Outbound: either},
	},
	{
		name: "down", fault: func(b *bubble) { b.Gateway.SetDown(true) },
		alert: []string{bothStop + either + "."}, down: named{Inbound: either, Outbound: either},
	},
	{
		name: "down, bypass", file: bypassFile, fault: func(b *bubble) { b.Gateway.SetDown(true) },
		alert: []string{bothStop + "Acme."}, down: named{Inbound: gateway, Outbound: gateway},
	},
	{
		name: "refuses all", fault: setGateway(mailsim.RcptReply("550 5.7.1 no")),
		alert: []string{bothStop + "Acme.", "replies 550 5.7.1 no"}, down: named{Inbound: gateway, Outbound: gateway},
	},
	{
		name: "knows no user", fault: setGateway(mailsim.RcptReply("550 5.1.1 no"), mailsim.In),
		alert: []string{inboundStops + "Acme.", "replies 550 5.1.1 no"}, down: named{Inbound: gateway},
	},
	{
		name: "has dropped the domain", fault: setGateway(mailsim.RcptReply("554 5.7.1 Relay access denied"), mailsim.In),
		alert: []string{inboundStops + "Acme.", "Relay access denied"}, down: named{Inbound: gateway},
	},
	{
		name: "filter is dead, bypass", file: bypassFile, fault: setGateway(mailsim.RcptReply("451 4.7.1 Service unavailable - try again later")),
		alert: []string{bothStop + "Acme."}, down: named{Inbound: gateway, Outbound: gateway},
	},
	{
		name: "is listed at one provider", fault: func(b *bubble) { b.Outside1.Set(listed, b.Gateway.IPs()...) },
		tickets: []string{"on a blocklist: the server mail.outside-1.test replies 554 5.7.1 Service unavailable; client host blocked"},
	},
	{
		name: "is listed at both",
		fault: func(b *bubble) {
			b.Outside1.Set(listed, b.Gateway.IPs()...)
			b.Outside2.Set(listed, b.Gateway.IPs()...)
		},
		alert: []string{outboundStops + "Acme.", "on a blocklist", "zen[.]spamhaus[.]org"}, down: named{Outbound: gateway},
	},
	{
		name: "mx1 down", file: withMoreMail(File), lasts: 20 * time.Minute, fault: func(b *bubble) { b.must(b.Gateway[0].SetSMTPDown(true)) },
		tickets: []string{"No mail to example.test comes through mx1.gateway.test"},
	},
	{
		name: "mx1 drops all packets", file: withMoreMail(File), lasts: 20 * time.Minute, isPartial: true, fault: func(b *bubble) { b.Gateway[0].SetDown(true) },
		tickets: []string{"No mail to example.test comes through mx1.gateway.test"},
	},
	{
		name: "mx2 holds", file: anyDelayFile, lasts: 5 * time.Minute, isPartial: true, fault: func(b *bubble) { b.Gateway[1].Set(mailsim.Hold, mailsim.In) },
		tickets: []string{"Mail to example.test is partly failing at " + atHandover},
	},
}

var dnsRows = []row{
	{
		name: "no MX", fault: func(b *bubble) { b.DNS.SetMX(Domain) }, down: named{Inbound: dns},
		alert:   []string{inboundStops + dns + ".", "changed from 10 mx1.gateway.test, 10 mx2.gateway.test to none"},
		tickets: []string{"The MX records of example.test changed"},
	},
	{
		name: "typo", fault: func(b *bubble) { b.DNS.SetMX(Domain, "mx1.gatewya.test") }, down: named{Inbound: dns},
		alert:   []string{inboundStops + dns + ".", "to 10 mx1.gatewya.test"},
		tickets: []string{"The MX records of example.test changed"},
	},
	{
		name: "expired", fault: func(b *bubble) { b.DNS.Expire(Domain) }, down: named{Inbound: dns, Outbound: dns},
		alert:   []string{bothStop + dns + ".", "The bounce says 5.4.4 domain name not found"},
		tickets: []string{"The MX records of example.test changed"},
	},
	{
		name: "leads past the gateway", lasts: 4 * time.Minute, fault: func(b *bubble) { b.DNS.SetMX(Domain, tenantHost) },
		tickets: []string{"changed from 10 mx1.gateway.test, 10 mx2.gateway.test to 10 mail.tenant.test. Mail now bypasses Acme."},
	},
}

var allAtTenant = named{Inbound: tenant, Outbound: tenant, Internal: tenant}

var tenantRows = []row{
	{
		name: "down", down: allAtTenant,
		alert: tenantGone,
		fault: func(b *bubble) {
			b.closeSMTP()
			b.must(b.Tenant.SetIMAPDown(true))
		},
	},
	{
		name: "drops all packets", fault: func(b *bubble) { b.Tenant.SetDown(true) }, down: allAtTenant,
		alert: tenantGone,
	},
	{name: "holds", fault: setTenant(mailsim.Hold), alert: []string{allStop + "tenant.test."}, down: allAtTenant},
	{name: "SMTP down", fault: (*bubble).closeSMTP, alert: []string{allStop + "tenant.test."}, down: allAtTenant},
	{name: "defers after the message", fault: setTenant(mailsim.DeferData), alert: []string{allStop + "tenant.test.", "replies 451 4.7.1"}, down: allAtTenant},
	{
		name: "IMAP down", fault: func(b *bubble) { b.must(b.Tenant.SetIMAPDown(true)) },
		alert: []string{"Mail to and within example.test cannot be read at tenant.test."}, down: named{Inbound: tenant, Internal: tenant},
	},
	{
		name: "holds inbound mail, bypass", file: bypassFile, fault: setTenant(mailsim.Hold, mailsim.In),
		alert: []string{inboundStops + "tenant.test."}, down: named{Inbound: tenant},
	},
	{
		name: "refuses the gateway", fault: func(b *bubble) { b.Tenant.Set(mailsim.RcptReply("550 5.7.51 unknown connector"), b.Gateway.IPs()...) },
		alert: []string{inboundStops + atHandover, "mail.tenant.test replies 550 5.7.51"}, down: named{Inbound: either},
	},
	{
		name: "closes the bypass", file: withMoreMail(bypassFile), lasts: 8 * time.Minute, fault: func(b *bubble) { b.Tenant.Set(mailsim.Reject, b.Network.IP("mail.outside-1.test").String()) },
		tickets: []string{"is refused on the route example.test-bypass"},
	},
	{
		name: "junks", lasts: blindLength, fault: setTenant(mailsim.Junk, mailsim.In),
		tickets: []string{"Inbound mail of example.test lands in junk", "SPF result on route example.test-from-outside-1 changed from pass to fail"},
	},
}

var outsideRows = []row{
	{name: "down", fault: func(b *bubble) { b.Outside1.SetDown(true) }, tickets: []string{outsideTicket}},
	{name: "SMTP down", fault: func(b *bubble) { b.must(b.Outside1.SetSMTPDown(true)) }, tickets: []string{outsideTicket}},
	{name: "IMAP down", fault: func(b *bubble) { b.must(b.Outside1.SetIMAPDown(true)) }, tickets: []string{outsideTicket}},
	{
		name: "IMAP down, short interval", file: withMoreMail(File), lasts: 7 * time.Minute,
		fault: func(b *bubble) { b.must(b.Outside1.SetIMAPDown(true)) }, tickets: []string{outsideTicket},
	},
	{name: "holds", isShort: true, fault: setOutside(mailsim.Hold), tickets: []string{betweenTicket}},
	{name: "holds outbound mail", fault: setOutside(mailsim.Hold, mailsim.Out), tickets: []string{betweenTicket}},
	{
		name: "down, and the gateway holds",
		fault: func(b *bubble) {
			b.must(b.Outside1.SetSMTPDown(true))
			b.Gateway.Set(mailsim.Hold, mailsim.In)
		},
		alert: []string{inboundStops}, down: named{Inbound: "outside-2.test, " + either}, isPartial: true,
	},
	{
		name: "suspends us, and the gateway holds",
		fault: func(b *bubble) {
			b.Outside1.Set(mailsim.RcptReply("550 5.7.1 account suspended"), mailsim.Out)
			b.Gateway.Set(mailsim.Hold, mailsim.In)
		},
		alert: []string{inboundStops}, down: named{Inbound: "outside-2.test, " + either}, tickets: []string{"outside-1.test refuses to send mail for"},
	},
	{
		name: "both down", lasts: blindLength,
		fault: func(b *bubble) {
			b.Outside1.SetDown(true)
			b.Outside2.SetDown(true)
		},
		alert: []string{"The monitor cannot test inbound and outbound mail of example.test", "trouble at outside-1.test and outside-2.test"}, tickets: []string{outsideTicket},
	},
	{
		// The first test message fails after 2m16s. The ticket comes five or six minutes later, and a blind alert ten.
		name: "the only one is down", file: oneOutsideFile, lasts: 9*time.Minute + 30*time.Second,
		fault: func(b *bubble) { b.Outside1.SetDown(true) }, tickets: []string{outsideTicket},
	},
	{
		name: "the only one holds", file: oneOutsideFile, fault: setOutside(mailsim.Hold, mailsim.Out),
		alert: []string{inboundStops + "outside-1.test, Acme or tenant.test."}, down: named{Inbound: "outside-1.test, Acme or tenant.test"},
	},
}

func TestTruthTable(t *testing.T) {
	t.Parallel()
	tables := map[string][]row{"gateway": gatewayRows, "dns": dnsRows, "tenant": tenantRows, "outside": outsideRows, "with a relay,": relayRows, "afterwards,": suggestionRows}
	for provider, rows := range tables {
		for _, r := range rows {
			t.Run(provider+" "+r.name, func(t *testing.T) {
				if !r.isShort {
					skipIfShort(t)
				}
				inWorld(t, cmp.Or(r.file, File), r.play)
			})
		}
	}
}

func (r row) play(b *bubble) {
	if r.lasts == 0 && r.alert != nil {
		r.lasts = outageLength
	}
	b.startCluster()
	time.Sleep(3 * time.Minute) // the regions learn what is usual
	began := time.Now()
	r.fault(b)
	time.Sleep(cmp.Or(r.lasts, ticketLength))

	r.checkAlert(b)
	r.checkTickets(b)
	if r.alert != nil && len(b.Pager.Incidents()) > 0 {
		b.Logf("alerted after %v", b.Pager.Incidents()[0].Opened.Sub(began))
	}

	b.must(b.Heal())
	b.Flush()
	b.awaitResolve()
	if r.alert != nil {
		b.oneOfEach(b.Pager)
	} else if alerts := b.Pager.Incidents(); len(alerts) > 0 {
		b.Errorf("somebody is alerted: %+v", alerts)
	}
	r.checkDowntime(b)
	r.checkMinutes(b)
	r.checkSuggestion(b)
	if b.Failed() {
		b.Log(strings.Join(b.Room.Messages(), "\n"))
	}
}

// newsOf returns the room's messages of a severity, without reminders. It returns first messages and updates apart.
func (b *bubble) newsOf(severity string) (first, all []string) {
	for _, m := range b.Room.Messages() {
		marks, text, _ := strings.Cut(m, ": ")
		if !strings.Contains(marks, severity) || strings.Contains(text, "and is still open") {
			continue
		}

		all = append(all, text)
		if !strings.Contains(marks, "update") {
			first = append(first, text)
		}
	}
	return first, all
}

func (r row) checkAlert(b *bubble) {
	if r.alert == nil {
		return
	}
	_, texts := b.newsOf("critical")
	if r.down == nil {
		_, texts = b.newsOf("error") // the monitor is blind
	}
	if len(texts) == 0 {
		b.Error("nobody is alerted")
		return
	}

	alert := alerttext.WhereItStops(texts[len(texts)-1])
	if !strings.Contains(alert, "\n"+r.alert[0]) || slices.ContainsFunc(r.alert, func(words string) bool { return !strings.Contains(alert, words) }) {
		b.Errorf("the alert is %q, want %q", alert, r.alert)
	}
}

func (r row) checkTickets(b *bubble) {
	first, all := b.newsOf("warning")
	if len(first) != len(r.tickets) && !r.isPartial {
		b.Errorf("%d tickets, want %d", len(first), len(r.tickets))
	}
	for _, in := range b.coordinator("eu-west").Incidents() {
		if in.Level == api.LevelChange && !strings.Contains(strings.Join(all, "\n"), wording.Headline(in)) {
			b.Errorf("the headline %q does not say what has changed", wording.Headline(in))
		}
	}
	for _, words := range r.tickets {
		says := func(text string) bool {
			return strings.Contains(text, words) || strings.Contains(alerttext.WhereItStops(text), words)
		}
		if !slices.ContainsFunc(all, says) {
			b.Errorf("no ticket says %q", words)
		}
	}
}

// explains reports whether a downtime fits the fault. It may never be longer.
func (r row) explains(downtime time.Duration) bool {
	return downtime <= r.lasts && downtime >= r.lasts-unseen
}

// checkMinutes checks the SLA: a service's own account has all minutes of its downtime, a provider that is
// named alone is charged with them, and several that are named share them.
func (r row) checkMinutes(b *bubble) {
	accounts, err := b.coordinator("eu-west").SLA(thisMonth(), "")
	b.must(err)

	check := func(a api.SLA, what string, minutes int, isWanted bool) {
		// The first success after the repair may fall into the next minute.
		counted := time.Duration(minutes) * time.Minute
		fits := r.explains(counted) || counted == r.lasts+time.Minute
		if isWanted && !fits || !isWanted && minutes > int(r.suppressed.Minutes()) {
			b.Errorf("%s has %d minutes %s at %q, with the suspects %q", a.Service, minutes, what, a.Provider, r.down[a.Service])
		}
	}
	for _, a := range accounts {
		suspects := strings.ToLower(r.down[a.Service])
		check(a, "down", a.Down, suspects != "")
		if r.down == nil && !r.isPartial {
			check(a, "degraded", a.Degraded, false)
		}
		for _, charge := range a.Charges {
			check(charge, "down", charge.Down, suspects == charge.Provider)
			check(charge, "shared", charge.Shared, suspects != charge.Provider && strings.Contains(suspects, charge.Provider))
		}
	}
}

// checkDowntime checks that each coordinator has recorded the length of the fault on the suspects.
func (r row) checkDowntime(b *bubble) {
	for region, c := range b.Coordinators() {
		got := named{}
		for _, in := range c.Incidents() {
			for _, d := range in.Suspicions {
				if d.To.Sub(d.From) < r.suppressed {
					continue
				}
				// If only some mail is late, a few such canaries in a row look like a stop until they arrive.
				if r.isPartial && in.FiguresOf(d.Service).Downtime == 0 {
					continue
				}
				got[d.Service] += wording.FormatProviders(d.Suspects)
				if length := d.To.Sub(d.From); r.down[d.Service] != "" && !r.explains(length) {
					b.Errorf("at %s, %s was down for %v, want %v", region, d.Service, length, r.lasts)
				}
			}
		}
		if !maps.Equal(got, r.down) {
			b.Errorf("at %s, the downtime names %v, want %v: %+v", region, got, r.down, c.Incidents()[0].Suspicions)
		}
	}
}
