//go:build integration && linux

package integration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/alerttext"
	"mailquorum/internal/wording"
)

// The suspects, as the alerts name them. init finds the gateway's name by the MX.
const (
	gateway = "gateway.test"
	tenant  = "tenant.test"
	either  = gateway + " or " + tenant
	dns     = "the DNS of customer.test"
)

// The services that init's file gives.
const (
	inbound  = "customer.test-inbound"
	outbound = "customer.test-outbound"
	internal = "customer.test-internal"
)

// Words of the alerts.
const (
	inboundStops  = "Mail to customer.test stops at "
	bothStop      = "Mail to and from customer.test stops at "
	allStop       = "Mail to, from and within customer.test stops at "
	atHandover    = gateway + ", or where " + tenant + " takes it over."
	outsideTicket = "Trouble at outside.test: "
	betweenTicket = "Trouble between outside.test and " + gateway
	mxTicket      = "The MX records of customer.test changed"
	idleTicket    = "No mail to customer.test comes through mx1.gateway.test"
)

// row is a fault on the path, and what must come of it. tests/cluster plays the same table in
// virtual time. Here the rule meets the bounces and Received fields of real servers.
type row struct {
	name                string
	before, fault, mend string // shell commands, in which lab is internet.sh; heal follows mend

	file      string // "": init writes it
	isDefault bool   // the file keeps the pace that init gives it; else it has no daily limits, and sends more
	controls  string // the line of the file; default: three TLS servers
	hasBypass bool
	learns    bool // the regions must first learn which exchangers are usual
	keepsMail bool // every canary arrives in the end
	isPartial bool // it hits some mail by chance, so its downtime and further tickets vary

	hasOneOutside bool // as in the README; else the domain has two outside mailboxes

	alert   []string // words of the only alert; nil: no alert
	down    named    // the services with downtime
	tickets []string // words of each ticket; there are no others

	suggested string // a provider to whom the Received fields point after the drain
}

// named has the suspects by service.
type named map[string]string

var allAtTenant = named{inbound: tenant, outbound: tenant, internal: tenant}

// TestBlame plays the rows that the gate has time for.
func TestBlame(t *testing.T) {
	playRows(t, []row{
		{
			name: "gateway holds inbound mail, bypass", fault: "lab gateway hold in", isDefault: true, hasBypass: true, keepsMail: true,
			alert: []string{inboundStops + gateway + "."}, down: named{inbound: gateway},
		},
		{
			name: "gateway refuses all", fault: "lab gateway answer '550 5.7.1 no'",
			alert: []string{bothStop + gateway + ".", "replies 550 5.7.1"}, down: named{inbound: gateway, outbound: gateway},
		},
		{name: "outside down", fault: "lab outside down", tickets: []string{outsideTicket}},
		{
			name: "gateway holds all mail", fault: "lab gateway hold", keepsMail: true,
			alert: []string{gateway}, down: named{inbound: either, outbound: either}, suggested: gateway,
		},
	})
}

// TestTruthTable plays the other rows.
func TestTruthTable(t *testing.T) {
	playRows(t, slices.Concat(gatewayRows, dnsRows, tenantRows, outsideRows, relayRows, variantRows))
}

var gatewayRows = []row{
	{
		name: "gateway holds inbound mail", fault: "lab gateway hold in", keepsMail: true,
		alert: []string{inboundStops + atHandover, "The MX records are unchanged."}, down: named{inbound: either},
	},
	{
		name: "gateway down", fault: "lab gateway down",
		alert: []string{bothStop + either + "."}, down: named{inbound: either, outbound: either},
	},
	{
		name: "gateway knows no user", fault: "lab gateway answer '550 5.1.1 no' in",
		alert: []string{inboundStops + gateway + ".", "replies 550 5.1.1"}, down: named{inbound: gateway},
	},
	{
		name:  "gateway has dropped the domain",
		fault: "lab gateway set virtual_mailbox_domains=", mend: "lab gateway set virtual_mailbox_domains=customer.test",
		alert: []string{inboundStops + gateway + ".", "Relay access denied"}, down: named{inbound: gateway},
	},
	{
		name: "gateway defers all, bypass", fault: "lab gateway defer", hasBypass: true,
		alert: []string{bothStop + gateway + "."}, down: named{inbound: gateway, outbound: gateway},
	},
	{
		name: "gateway is listed", fault: "lab outside answer '554 5.7.1 blocked using zen.spamhaus.org' gateway",
		tickets: []string{betweenTicket + ": outbound mail of customer.test is refused on the route customer.test-to-outside-1. " +
			"The sending side is on a blocklist: the server mail.outside.test replies 554 5.7.1"},
	},
	{
		name: "gateway junks", fault: "lab gateway junk in",
		tickets: []string{"Inbound mail of customer.test lands in junk"},
	},
	{name: "gateway loses TLS", fault: "lab gateway set smtpd_tls_security_level=none", tickets: []string{"travels further in clear text"}},
	{name: "mx1 SMTP down", fault: "lab mx1 smtp-down", learns: true, tickets: []string{idleTicket}},
	{name: "preferred MX down", before: "lab dns backup", fault: "lab mx1 smtp-down", learns: true, tickets: []string{idleTicket}},
	{
		name: "mx2 holds", fault: "lab mx2 hold in", learns: true, keepsMail: true, isPartial: true,
		alert:   []string{atHandover, "comes through mx2.gateway.test"},
		tickets: []string{" at " + atHandover},
	},
}

// failsSPF is the reply of policyd-spf, as a switch of a server.
const failsSPF = "answer '550 5.7.23 Message rejected due to: SPF fail - not authorized' gateway"

var dnsRows = []row{
	{
		name: "SPF broken", fault: "lab outside " + failsSPF, hasOneOutside: true,
		alert: []string{"Check SPF and DKIM.", "mail.outside.test replies 550 5.7.23", "SPF fail"},
		down:  named{outbound: dns},
	},
	{
		name: "no MX", fault: "lab dns no-mx", tickets: []string{mxTicket},
		alert: []string{inboundStops + dns + ".", "to none"}, down: named{inbound: dns},
	},
	{
		name: "MX typo", fault: "lab dns mx1.gatewya.test", tickets: []string{mxTicket},
		alert: []string{inboundStops + dns + ".", "to 10 mx1.gatewya.test"}, down: named{inbound: dns},
	},
	{
		name: "domain expired", fault: "lab dns expired", tickets: []string{mxTicket},
		alert: []string{bothStop + dns + "."}, down: named{inbound: dns, outbound: dns},
	},
}

var tenantRows = []row{
	{
		// Inbound mail "stops" until the scans have timed out, and then it "cannot be read". The alert may come at either time.
		name: "tenant down", fault: "lab tenant down",
		alert: []string{" customer.test stops at " + tenant + ".", "Call " + tenant + "."}, down: allAtTenant,
	},
	{name: "tenant holds", fault: "lab tenant hold", keepsMail: true, alert: []string{allStop + tenant + "."}, down: allAtTenant},
	{
		name: "tenant holds inbound mail", fault: "lab tenant hold in", keepsMail: true,
		alert: []string{tenant}, down: named{inbound: either}, suggested: tenant,
	},
	{name: "tenant SMTP down", fault: "lab tenant smtp-down", alert: []string{allStop + tenant + "."}, down: allAtTenant},
	{name: "tenant defers after the message", fault: "lab tenant defer-data", alert: []string{allStop + tenant + "."}, down: allAtTenant},
}

var outsideRows = []row{
	{name: "outside holds", fault: "lab outside hold", tickets: []string{betweenTicket}},
	{name: "outside holds outbound mail", fault: "lab outside hold out", tickets: []string{betweenTicket}},
	{name: "outside SMTP down", fault: "lab outside smtp-down", tickets: []string{outsideTicket}},
	{name: "outside IMAP down", fault: "lab outside imap-down", tickets: []string{outsideTicket}},
}

func playRows(t *testing.T, rows []row) {
	t.Parallel()
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			r.play(startLab(t))
		})
	}
}

func (r row) play(l *lab) {
	l.Cleanup(func() {
		l.Logf("the room heard:\n%s", strings.Join(l.findNews(""), "\n"))
	})
	l.runLines(r.before)
	c := r.start(l)
	if r.learns {
		c.awaitDeliveries(100) // over twenty inbound canaries in each region
	}
	c.wantNoAlert()

	c.runLines(r.fault)
	if r.alert != nil {
		r.awaitAlert(c, open)
		c.awaitNews(r.severity(), r.alert...)
	}
	if r.down != nil {
		c.awaitDowntime(r.down)
	}
	for _, words := range r.tickets {
		c.awaitNews("warning", words)
	}

	c.runLines(r.mend)
	c.repair()
	c.awaitVotes(vote.Up)
	r.checkOutcome(c)
}

func (r row) checkOutcome(c *cluster) {
	if r.alert == nil {
		c.wantNoAlert()
	} else {
		r.awaitAlert(c, resolved)
	}

	if r.keepsMail {
		in := c.awaitIncident("delivery/"+gateway+"/1", "is counted", func(in api.Incident) bool { return in.Final && in.Mail.Awaited == 0 })
		if m := in.Mail; m.Delayed == 0 || m.OnTime+m.Delayed != m.Sent {
			c.Errorf("want all mail arrived, and some of it delayed: %+v", m)
		}
	}
	if r.isPartial {
		return
	}

	c.wantCulpritsKept(r.down)
	if r.suggested != "" {
		c.awaitSuggestion(r.suggested)
	}
	for _, ticket := range c.findNews("warning") {
		isWanted := slices.ContainsFunc(r.tickets, func(words string) bool { return strings.Contains(ticket, words) })
		if !isWanted && !strings.Contains(ticket, "update") {
			c.Errorf("a further ticket: %s", ticket)
		}
	}
}

// isBlind reports whether the row's alert says that the monitor is blind, so that nobody has downtime.
func (r row) isBlind() bool { return r.down == nil && !r.isPartial }

func (r row) severity() string {
	if r.isBlind() {
		return "error"
	}
	return "critical"
}

func (r row) awaitAlert(c *cluster, state bool) {
	c.Helper()
	if r.isBlind() {
		awaitOneAlertOf(c.T, c.alerts, api.SubjectBlind, state)
	} else {
		c.awaitOneAlert(state)
	}
}

func (r row) start(l *lab) *cluster {
	if r.file != "" {
		return startCluster(l, r.file, nil)
	}
	return r.startFromInit(l)
}

// startFromInit runs init on the first host, adds two regions and a chat room to its file, and waits until all vote up.
// The speed stays the default. With a higher one, mail counts as overdue after two seconds, which a busy machine can cause.
func (r row) startFromInit(l *lab) *cluster {
	l.Helper()
	c := &cluster{lab: l, dir: room(l), nodes: map[string]*daemon{}}
	c.program = build(l, c.dir)
	file := c.path(config.FileName)
	line := fmt.Sprintf("init --config %s --region %s --pagerduty-key env:KEY --no-controls --deadline %v", file, regions[0], patience)
	const account = " --%[1]suser agent1@%[2]s --%[1]spassword env:PASSWORD --%[1]ssmtp %[3]s --%[1]simap %[3]s"
	line += fmt.Sprintf(account, "", "customer.test", "mail.tenant.test")
	line += fmt.Sprintf(account, "outside-", "outside.test", "mail.outside.test")
	if !r.hasOneOutside {
		line += fmt.Sprintf(account, "outside2-", "second.test", "mail.second.test")
	}
	if r.hasBypass {
		line += " --bypass agent1@tenant.test"
	}
	c.enter(line)
	c.startRegion(regions[0], "--config", file)
	l.awaitStatus(regions[0], "answers", func(api.Status) bool { return true })

	alerts := "page: [on-call, room]\n  ticket: [room]\n"
	if r.isPartial {
		alerts += "  slow: 0s\n"
	}
	more := threeRegions + cmp.Or(r.controls, controls)
	var edits []string
	if !r.isDefault {
		more += "interval: 10s\n"
		edits = []string{"{username:", "{daily_limit: 0, username:"}
	}

	putFile(l.T, c.path(config.SecretsDir, "room"), chatURL)
	c.writeFile(strings.NewReplacer(append(edits,
		"\ndestinations:\n", "\ndestinations:\n  room: {type: slack, allow: "+labAllow+"}\n",
		"page: [on-call]\n", alerts+more,
	)...).Replace(getFile(l.T, file)))
	c.enter("region add --wait " + patience.String())
	for _, region := range regions[1:3] {
		c.joinRegion(region)
	}

	c.enter("apply --wait " + patience.String())
	c.awaitVotes(vote.Up)
	return c
}

// enter runs a command on the first host, and returns its output.
func (c *cluster) enter(line string) string {
	c.Helper()
	cmd := c.command(placeOf(regions[0]), append([]string{c.program}, strings.Fields(line)...)...)
	cmd.Dir = c.dir
	cmd.Env = append(cmd.Env, "PASSWORD="+passwordOf("agent1"), "KEY="+routingKey)
	return mustRun(c, cmd)
}

func (c *cluster) startRegion(region string, args ...string) {
	c.nodes[region] = c.startDaemon(region, c.command(placeOf(region), append([]string{c.program, "run"}, args...)...))
}

func (c *cluster) joinRegion(region string) {
	c.startRegion(region, "--join", c.path(region+".join"), "--config", c.path(region, config.FileName))
}

// runLines runs shell commands, in which lab is internet.sh.
func (l *lab) runLines(lines string) {
	l.Helper()
	l.set("run", "bash", "-ec", `lab() { ./internet.sh "$@"; }; `+lines)
}

// awaitDeliveries waits until the tenant has delivered n mails.
func (l *lab) awaitDeliveries(n int) {
	l.Helper()
	within(l.T, patience, fmt.Sprint(n, " deliveries"), func() string {
		if got := strings.Count(getFile(l.T, l.path("tenant/log/delivery.log")), "stored mail"); got < n {
			return fmt.Sprint(got)
		}
		return ""
	})
}

// findNews returns the room's messages of a severity, oldest first and without reminders.
func (l *lab) findNews(severity string) (texts []string) {
	for _, body := range l.chat.find() {
		var message struct {
			Text        string
			Attachments []struct{ Text, Footer string }
		}
		if err := json.Unmarshal([]byte(body), &message); err != nil {
			l.Fatal(err)
		}

		details := message.Attachments[0]
		if strings.Contains(details.Footer, severity) && !strings.Contains(details.Text, "and is still open") {
			texts = append(texts, details.Footer+": "+message.Text+"\n"+details.Text)
		}
	}
	return texts
}

// awaitNews waits for a message of a severity that holds all these words.
func (l *lab) awaitNews(severity string, words ...string) {
	l.Helper()
	within(l.T, patience, fmt.Sprintf("a %s message with %q", severity, words), func() string {
		if !slices.ContainsFunc(l.findNews(severity), func(text string) bool { return findMissing(alerttext.WhereItStops(text), words...) == "" }) {
			return "none came"
		}
		return ""
	})
}

// awaitDowntime waits until each coordinator has recorded downtime for these services and no other, all of it on these
// suspects. It may be in pieces, because the regions abstain while a busy machine starves them.
func (c *cluster) awaitDowntime(want named) {
	c.Helper()
	for _, region := range c.coordinators() {
		within(c.T, patience, fmt.Sprintf("in %s, the downtime names %v", region, want), func() string {
			incidents, err := fetch[[]api.Incident](c.lab, region, "/api/v1/incidents")
			got := named{}
			for _, in := range incidents {
				for _, d := range in.Suspicions {
					if names := wording.FormatProviders(d.Suspects); got[d.Service] != names {
						got[d.Service] += names
					}
				}
			}

			if err != nil || !maps.Equal(got, want) {
				return fmt.Sprint(got, err)
			}
			return ""
		})
	}
}

// wantCulpritsKept checks the history after the recovery. Real servers drain their queues in fits, which can add a
// downtime, and let the hop before share it. But no other service may have been down, and no downtime may clear the culprit.
func (c *cluster) wantCulpritsKept(want named) {
	c.Helper()
	for _, region := range c.coordinators() {
		incidents, err := fetch[[]api.Incident](c.lab, region, "/api/v1/incidents")
		if err != nil {
			c.Fatal(err)
		}

		first := named{}
		for _, in := range incidents {
			for _, d := range in.Suspicions {
				names := wording.FormatProviders(d.Suspects)
				c.Logf("%s: %s was down from %s for %v, at %s", region, d.Service, d.From.Format("15:04:05.000"), d.To.Sub(d.From), names)
				first[d.Service] = cmp.Or(first[d.Service], names)
				if findMissing(names, strings.Split(want[d.Service], " or ")...) != "" {
					c.Errorf("that clears %s", want[d.Service])
				}
			}
		}
		if !maps.Equal(first, want) {
			c.Errorf("in %s, the downtime begins at %v, want %v", region, first, want)
		}
	}
}

// awaitSuggestion waits until the longest wait points to a provider at each coordinator, and charges nobody.
func (c *cluster) awaitSuggestion(culprit string) {
	c.Helper()
	isSuggested := func(in api.Incident) bool {
		wait, _ := in.LongestWait()
		isCulprit := func(p roster.Provider) bool { return p.Name == culprit }
		return in.Final && in.Attribution == nil && slices.ContainsFunc(wait.PointsTo, isCulprit)
	}

	for _, region := range c.coordinators() {
		within(c.T, patience, fmt.Sprintf("in %s, the Received fields point to %s", region, culprit), func() string {
			incidents, err := fetch[[]api.Incident](c.lab, region, "/api/v1/incidents")
			if err != nil || !slices.ContainsFunc(incidents, isSuggested) {
				return fmt.Sprintf("%+v %v", incidents, err)
			}
			return ""
		})
	}
}
