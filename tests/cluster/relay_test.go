//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// relayFile watches the domain with one mailbox and one relay, whose bounces nobody reads.
var relayFile = edited(File,
	"  outside-1: {username: canary@outside-1.test, smtp: mail.outside-1.test, imap: mail.outside-1.test}\n", "",
	"outside-2: {username: canary@outside-2.test, smtp: mail.outside-2.test, imap: mail.outside-2.test}",
	"relay:     {username: canary@relay.test, smtp: mail.relay.test}",
	"[outside-1, outside-2]", "[relay, regions]")

// Its variants.
var (
	twoSendersFile = edited(relayFile, "[relay, regions]", "[relay, outside-1, regions]",
		"domains:", "  outside-1: {username: canary@outside-1.test, smtp: mail.outside-1.test}\ndomains:")
	noSenderFile = edited(relayFile, "[relay, regions]", "[regions]")
)

const (
	anyOfThree  = "relay.test, " + either
	ownHostsToo = "the monitor's own hosts, " + dns + ", " + either
	relayTicket = "Trouble at relay.test: "
	portTicket  = " cannot receive mail"
	blindFor    = "The monitor cannot test "

	ownHostsOrEither = "the monitor's own hosts, " + either

	portLength = 30 * time.Minute // each region must have had its outbound turn, and a ticket waits for five minutes
)

var allRegions = []string{"ap-south", "eu-west", "us-east"}

func closePorts(regions ...string) func(*bubble) {
	return func(b *bubble) {
		for _, region := range regions {
			b.SetPortClosed(b.Hosts[region].Name, true)
		}
	}
}

func both(faults ...func(*bubble)) func(*bubble) {
	return func(b *bubble) {
		for _, fault := range faults {
			fault(b)
		}
	}
}

func stopRelay(b *bubble) { b.must(b.Relay.SetSMTPDown(true)) }

var relayRows = []row{
	{name: "healthy", file: relayFile, fault: func(*bubble) {}},
	{
		name: "the gateway holds inbound mail", file: relayFile, isShort: true, fault: setGateway(mailsim.Hold, mailsim.In),
		alert: []string{inboundStops + anyOfThree + "."}, down: named{Inbound: anyOfThree},
	},
	{
		name: "the gateway holds inbound mail, two senders", file: twoSendersFile, fault: setGateway(mailsim.Hold, mailsim.In),
		alert: []string{inboundStops + atHandover}, down: named{Inbound: either},
	},
	{
		name: "the gateway holds inbound mail, bypass", file: edited(relayFile, "gateway: acme", "gateway: acme, bypass: canary@tenant.test"),
		fault: setGateway(mailsim.Hold, mailsim.In), alert: []string{inboundStops + "Acme."}, down: named{Inbound: gateway},
	},
	{
		name: "the gateway holds outbound mail", file: relayFile, fault: setGateway(mailsim.Hold, mailsim.Out),
		alert: []string{outboundStops + "Acme, or where tenant.test hands it over."}, down: named{Outbound: either},
	},
	{
		name: "the gateway holds outbound mail, no sender", file: noSenderFile, fault: setGateway(mailsim.Hold, mailsim.Out),
		alert: []string{outboundStops + ownHostsToo}, down: named{Outbound: ownHostsToo},
	},
	{
		name: "the gateway is down", file: relayFile, fault: func(b *bubble) { b.Gateway.SetDown(true) },
		alert: []string{bothStop + either + "."}, down: named{Inbound: either, Outbound: either},
	},
	{
		name: "the gateway refuses all", file: relayFile, fault: setGateway(mailsim.RcptReply("550 5.7.1 no")), suppressed: 3 * time.Minute,
		alert: []string{bothStop + "Acme.", "replies 550 5.7.1 no"}, down: named{Inbound: gateway, Outbound: gateway},
	},
	{
		name: "the gateway knows no user, and the relay suppresses the address", file: relayFile,
		fault: setGateway(mailsim.RcptReply("550 5.1.1 no"), mailsim.In), alert: []string{inboundStops + anyOfThree + "."}, down: named{Inbound: anyOfThree},
	},
	{
		name: "no MX", file: relayFile, fault: func(b *bubble) { b.DNS.SetMX(Domain) }, down: named{Inbound: dns},
		alert: []string{inboundStops + dns + "."}, tickets: []string{"The MX records of example.test changed"},
	},
	{name: "the tenant holds", file: relayFile, fault: setTenant(mailsim.Hold), alert: []string{allStop + "tenant.test."}, down: allAtTenant},
	{name: "the tenant is down", file: relayFile, fault: func(b *bubble) { b.Tenant.SetDown(true) }, alert: tenantGone, down: allAtTenant},

	{
		name: "the relay is down", file: relayFile, lasts: blindLength, fault: stopRelay,
		alert: []string{blindFor + "inbound mail of example.test,", "trouble at relay.test"}, tickets: []string{relayTicket},
	},
	{
		name: "the relay holds", file: relayFile, lasts: blindLength, isShort: true, fault: func(b *bubble) { b.Relay.Set(mailsim.Hold) },
		alert: []string{blindFor + "inbound mail of example.test,", "trouble at relay.test"}, tickets: []string{relayTicket},
	},
	{name: "the relay holds, two senders", file: twoSendersFile, fault: func(b *bubble) { b.Relay.Set(mailsim.Hold) }, tickets: []string{relayTicket}},
	{
		name: "the relay suppresses the address", file: relayFile, suppressed: 45 * time.Second,
		fault: func(b *bubble) { b.Relay.Suppress("canary@example.test") }, tickets: []string{"The test address gets no mail"},
	},

	{name: "port 25 is closed at one region", file: relayFile, lasts: portLength, fault: closePorts("us-east"), tickets: []string{"us-east" + portTicket}},
	{
		name: "port 25 is closed at all", file: relayFile, lasts: portLength, fault: closePorts(allRegions...),
		alert:   []string{blindFor + "outbound mail of example.test,", "the monitor's own port 25 may be the cause"},
		tickets: []string{"ap-south" + portTicket, "eu-west" + portTicket, "us-east" + portTicket},
	},
	{
		name: "port 25 is closed at one region, and the gateway holds outbound mail", file: relayFile, isPartial: true,
		fault: both(closePorts("us-east"), setGateway(mailsim.Hold, mailsim.Out)),
		alert: []string{outboundStops + "Acme, or where tenant.test hands it over."}, down: named{Outbound: either},
	},
	{
		name: "port 25 is closed at all, and the gateway holds inbound mail", file: relayFile, isPartial: true,
		fault: both(closePorts(allRegions...), setGateway(mailsim.Hold, mailsim.In)),
		alert: []string{inboundStops + anyOfThree + "."}, down: named{Inbound: anyOfThree},
	},
	{
		name: "port 25 is closed at all, and the relay is down", file: relayFile, lasts: portLength, isPartial: true,
		fault: both(closePorts(allRegions...), stopRelay), // no control message can show that the port is closed
		alert: []string{outboundStops + ownHostsOrEither + "."}, down: named{Outbound: ownHostsOrEither},
	},
}

// countCanaries returns how many of a service's canaries have each outcome, in all regions.
func (b *bubble) countCanaries(service string) (outcomes map[probes.Outcome]int, longest time.Duration) {
	outcomes = map[probes.Outcome]int{}
	for _, h := range b.Hosts {
		b.must(h.Parts().Journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
			if c.Service == service {
				outcomes[c.Outcome]++
				if c.SetAside == "" {
					longest = max(longest, c.Latency)
				}
			}
		}))
	}
	return outcomes, longest
}

// noDowntime fails the test if a provider had an incident, or a canary of the service was called lost.
func (b *bubble) noDowntime(service string) {
	b.Helper()
	for _, in := range b.coordinator("eu-west").Incidents() {
		if in.IsDelivery() {
			b.Errorf("an incident: %s", wording.Headline(in))
		}
	}
	if outcomes, _ := b.countCanaries(service); outcomes[probes.Lost] > 0 {
		b.Errorf("canaries are called lost: %v", outcomes)
	}
}

// The gateway remembers a host that was down, so the canaries that follow wait too, although the port is open again.
func TestMailThatMayHaveMetOurClosedPortIsUnknown(t *testing.T) {
	t.Parallel()
	stop := func(b *bubble) {
		for _, h := range b.Hosts {
			b.must(h.Stop())
		}
	}
	start := func(b *bubble) {
		for _, h := range b.Hosts {
			h.Start()
		}
	}

	for name, closure := range map[string]func(*bubble){
		"all regions restart together": func(b *bubble) {
			b.Gateway.Set(mailsim.Hold, mailsim.Out) // so that canaries are under way
			time.Sleep(20 * time.Second)
			stop(b)
			b.Gateway.Release()
			time.Sleep(20 * time.Second)
			start(b)
		},
		"a firewall closes all ports for three minutes": func(b *bubble) {
			closePorts(allRegions...)(b)
			time.Sleep(3 * time.Minute)
			b.must(b.Heal())
		},
	} {
		t.Run(name, func(t *testing.T) {
			file := edited(relayFile, "inside:    {", "inside:    {daily_limit: 0, ", "gateway: acme", "gateway: acme, interval: 15s")
			inBubble(t, file, func(b *bubble) {
				const backoff = 7 * time.Minute
				b.Gateway[0].SetHostBackoff(backoff)
				b.Gateway[1].SetHostBackoff(backoff)
				time.Sleep(time.Minute)

				closure(b)
				time.Sleep(backoff - time.Minute)
				if outcomes, _ := b.countCanaries(Outbound); outcomes[probes.Unknown] == 0 {
					b.Errorf("the gateway has not stayed away: %v", outcomes)
				}
				b.noDowntime(Outbound)

				time.Sleep(12 * time.Minute)
				b.awaitAllUp()
				b.noDowntime(Outbound)
				if _, longest := b.countCanaries(Outbound); longest > time.Minute {
					b.Errorf("a canary counts with a latency of %v, which it spent waiting for us", longest)
				}
			})
		})
	}
}

func TestAllRegionsRestartTogetherAndStillAlert(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		time.Sleep(5 * time.Minute)
		for _, h := range b.Hosts {
			b.must(h.Stop())
		}
		time.Sleep(time.Minute)
		for _, h := range b.Hosts {
			h.Start()
		}
		b.awaitAllUp()
		b.quiet()

		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		b.within(8*time.Minute, "alert", func() bool { return len(b.Pager.Incidents()) > 0 })

		// A new version of the file closes each port for a moment, which must not end what the regions know.
		for _, h := range b.Hosts {
			b.must(h.Stop())
			h.Start()
		}
		time.Sleep(15 * time.Minute)
		if !b.state(api.Down, Outbound)() {
			b.Errorf("the outage is no longer seen:\n%s", b.drawVotes())
		}
		b.must(b.Heal())
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

// The port is closed from the first day, or the domain's gateway cannot deliver to such a host.
func TestARegionCountsAsAReceiverOnlyAfterItsFirstArrival(t *testing.T) {
	skipIfShort(t)
	file := edited(relayFile[:strings.Index(relayFile, "regions:\n")]+"receiver: {name: eu-west.monitor.test}\n", "name: demo\n", "")
	inWorld(t, file, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		h := b.NewHost("eu-west")
		b.Hosts["eu-west"] = h
		b.must(h.WriteConfig(file))
		h.Start()

		time.Sleep(15 * time.Minute)
		b.noDowntime(Outbound)
		if !b.Room.has(setupTicket) {
			b.Errorf("nobody is told:\n%s", strings.Join(b.Room.Messages(), "\n"))
		}

		b.must(b.Heal())
		b.awaitResolve()
		b.noDowntime(Outbound)
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		b.within(8*time.Minute, "outage", b.state(api.Down, Outbound))
	})
}

func TestMailIsLostOnlyIfItsBounceCouldHaveBeenSeen(t *testing.T) {
	t.Parallel()
	readsBounces := edited(relayFile, "domains:", "  spare: {username: canary@relay.test, imap: mail.relay.test}\ndomains:")
	for want, file := range map[probes.Outcome]string{probes.Unknown: relayFile, probes.Lost: readsBounces} {
		t.Run(want.String(), func(t *testing.T) {
			inBubble(t, file, func(b *bubble) {
				b.Gateway.Set(mailsim.Drop, mailsim.In)
				b.awaitAlert(b.Pager, 1)
				time.Sleep(8 * time.Minute)

				outcomes, _ := b.countCanaries(Inbound)
				if outcomes[want] == 0 || outcomes[probes.Unknown]+outcomes[probes.Lost] != outcomes[want] {
					b.Errorf("the outcomes are %v, want the absent ones %v", outcomes, want)
				}
				if !b.state(api.Down, Inbound)() {
					b.Errorf("the outage is no longer seen:\n%s", b.drawVotes())
				}
			})
		})
	}
}

// wantInboundUnharmed checks that the SLA report has no downtime for inbound mail, and calls nearly all of it delivered.
func (b *bubble) wantInboundUnharmed() {
	b.Helper()
	accounts, _ := b.chargedMinutes()
	a := accounts[Inbound]
	if undelivered := a.Count.Failed + a.Count.Missing + a.Count.Lost; a.Down > 0 || undelivered > 1 {
		b.Errorf("%d minutes are down, and the messages are %+v", a.Down, a.Count)
	}
}

func TestTheRelaysOwnTroubleIsNotTheDomains(t *testing.T) {
	t.Parallel()
	for name, play := range map[string]func(*bubble){
		"it is slow": func(b *bubble) {
			b.Relay.Set(mailsim.LateDelivery(150 * time.Second))
			time.Sleep(time.Hour)
			b.wantNoAlert()
		},
		"it refuses our account": func(b *bubble) {
			b.Relay.Set(mailsim.RcptReply("554 5.0.0 Message rejected: Sending paused for this account"))
			time.Sleep(30 * time.Minute)
		},
		"it loses a part": func(b *bubble) {
			for end := time.Now().Add(time.Hour); time.Now().Before(end); {
				b.Relay.Set(mailsim.Drop)
				time.Sleep(1300 * time.Millisecond)
				b.Relay.Set(mailsim.Normal)
				time.Sleep(3 * time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, relayFile, func(b *bubble) {
				time.Sleep(15 * time.Minute)
				play(b)
				b.Relay.Set(mailsim.Normal)
				time.Sleep(15 * time.Minute)

				b.wantInboundUnharmed()
				tickets, _ := b.newsOf("warning")
				if text := strings.Join(tickets, "\n"); !strings.Contains(text, "relay") || strings.Contains(text, "no alert is sent for it") {
					b.Errorf("the tickets are:\n%s", text)
				}
			})
		})
	}
}

// Nobody reads the relay's bounces. Only inbound mail fails, so the other directions have been healthy all along.
func TestStatusDuringAndAfterARefusal(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		domain := func() api.Domain { return b.coordinator("eu-west").Status().Domains()[0] }
		time.Sleep(15 * time.Minute)
		b.Gateway.Set(mailsim.Reject, mailsim.In)
		b.within(10*time.Minute, "the alert", b.isAlerted)
		if state := wording.DomainState(domain()); !strings.Contains(state, "Inbound mail is stuck") {
			b.Errorf("while mail bounces: %s", state)
		}

		b.Gateway.Set(mailsim.Normal, mailsim.In)
		repaired := time.Now()
		b.within(30*time.Minute, "the recovery", b.state(api.Up, Inbound))
		d := domain()
		slices.Reverse(d.Services)
		if d.Since().Before(repaired) {
			b.Errorf("the domain is healthy since %v, and was repaired at %v", d.Since(), repaired)
		}
	})
}
