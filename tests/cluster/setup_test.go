//go:build !race

package cluster

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

const (
	setupTicket = "is being set up, and does not work yet"
	setupOver   = "the setup is over"
)

// loneFile is the reference file for one host.
var loneFile = relayFile[:strings.Index(relayFile, "regions:\n")] + "receiver: {name: eu-west.monitor.test}\n"

// startUnproven starts a new monitor whose mail does not all work: one host, or three that are admitted by force.
func (b *bubble) startUnproven(file string) {
	b.Helper()
	if strings.Contains(file, "regions:\n") {
		invitations, err := b.Laptop.Invite(b.Context(), setup.InviteOptions{Options: setup.Options{Force: true}})
		b.must(err)
		for _, inv := range invitations {
			b.joinNewHost(inv.Region, inv)
		}
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		return
	}

	h := b.NewHost("eu-west")
	b.Hosts["eu-west"] = h
	b.must(h.WriteConfig(file))
	h.Start()
}

// newTickets returns the tickets that were opened, without their updates and their ends.
func (b *bubble) newTickets() (tickets []string) {
	for _, m := range b.Room.Messages() {
		marks, text, _ := strings.Cut(m, ": ")
		if strings.Contains(marks, "warning") && !strings.Contains(marks, "update") && !strings.Contains(marks, "resolve") {
			tickets = append(tickets, text)
		}
	}
	return tickets
}

// wantSetupTicket fails the test unless the only ticket so far is about a setup, and has these texts.
func (b *bubble) wantSetupTicket(texts ...string) {
	b.Helper()
	tickets := b.newTickets()
	for _, text := range append(texts, setupTicket) {
		if len(tickets) != 1 || !strings.Contains(tickets[0], text) {
			b.Fatalf("want one ticket with %q, got:\n%s", text, strings.Join(tickets, "\n\n"))
		}
	}
}

// wantUnknownUntil fails the test unless each coordinator's account of a service is unknown up to a time, and has no
// other trouble before it.
func (b *bubble) wantUnknownUntil(service string, until time.Time) {
	b.Helper()
	until = until.Truncate(time.Minute)
	for region := range b.Coordinators() {
		runs := b.pastMinutes(region, service, until)
		if len(runs) != 1 || runs[0].State != "unknown" || !runs[0].To.Equal(until) {
			b.Errorf("%s should have only unknown time for %s until %s, and has %+v", region, service, clockTime(until), runs)
		}
	}
}

func (b *bubble) restart(region string) {
	b.Helper()
	b.must(b.Hosts[region].Stop())
	b.Hosts[region].Start()
}

// Whatever is wrong on the first day, it is one ticket, also across a reboot. After the repair, the same fault raises an alert.
func TestASetupThatHasNeverWorkedIsOneTicket(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		file, service, says string
		fault               func(*bubble)
	}{
		"inbound is held":           {relayFile, Inbound, "greylisting", setGateway(mailsim.Hold, mailsim.In)},
		"inbound is held, one host": {loneFile, Inbound, "synchronize its directory", setGateway(mailsim.Hold, mailsim.In)},
		"outbound is held":          {relayFile, Outbound, "have not arrived", setGateway(mailsim.Hold, mailsim.Out)},
		"outbound is refused":       {relayFile, Outbound, "550 5.4.1 no relaying", setTenant(mailsim.RcptReply("550 5.4.1 no relaying"), mailsim.Out)},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.file, func(b *bubble) {
				c.fault(b)
				b.startUnproven(c.file)
				time.Sleep(20 * time.Minute)
				b.wantSetupTicket(c.says)
				b.Log(b.newTickets()[0])

				b.restart("eu-west")
				time.Sleep(20 * time.Minute)
				b.within(0, "no state is claimed", b.state(api.Unknown, c.service))

				repaired := time.Now()
				b.must(b.Heal())
				b.awaitResolve()
				time.Sleep(20 * time.Minute)
				b.quiet()
				b.wantSetupTicket()
				if !b.Room.has(setupOver) {
					b.Error("the ticket has not ended")
				}
				b.wantUnknownUntil(c.service, repaired.Add(-time.Minute)) // a message of the last minute may arrive in time

				c.fault(b)
				b.within(12*time.Minute, "an alert", b.isAlerted)
			})
		})
	}
}

// A gateway that greylists delays the relay's first message, or each one if each has another envelope sender. The setup
// then ends with the tenth, and the lasting delay is a ticket of its own.
func TestGreylistingOnTheFirstDayWakesNobody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		file    string
		mode    mailsim.Mode
		tickets int
	}{
		"the first message":       {relayFile, mailsim.Greylist(5 * time.Minute), 1},
		"every message":           {relayFile, mailsim.LateDelivery(8 * time.Minute), 2},
		"every message, one host": {loneFile, mailsim.LateDelivery(10 * time.Minute), 2},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.file, func(b *bubble) {
				b.Gateway.Set(c.mode, mailsim.In)
				b.startUnproven(c.file)
				time.Sleep(50 * time.Minute)
				b.wantNoAlert()
				if tickets := b.newTickets(); len(tickets) > c.tickets || c.tickets > 1 && !b.Room.has(setupOver) {
					b.Errorf("want %d tickets at most, and the setup to be over:\n%s", c.tickets, strings.Join(b.Room.Messages(), "\n\n"))
				}

				b.Gateway.Set(mailsim.Hold, mailsim.In)
				b.within(90*time.Minute, "an alert", b.isAlerted)
			})
		})
	}
}

// The mail has worked, and then stops for good. Nothing that happens to the hosts or the file makes that a setup again.
func TestNothingBeginsASetupAgain(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	wipeAll := func(b *bubble) {
		for _, region := range b.Regions() {
			b.must(b.Hosts[region].Stop())
			b.removeDatabases(region)
		}
	}
	startAll := func(b *bubble) {
		for _, region := range b.Regions() {
			b.Hosts[region].Start()
		}
	}

	for name, c := range map[string]struct {
		file   string
		happen func(*bubble)
	}{
		"the only host loses its databases": {loneFile, both(wipeAll, startAll)},
		"only one host remembers": {relayFile, func(b *bubble) {
			wipeAll(b)
			for _, region := range allRegions[:2] {
				b.must(os.Remove(b.Hosts[region].StatePath("worked")))
			}
			startAll(b)
		}},
		"the relay is replaced": {relayFile, func(b *bubble) {
			b.edit("relay:     {username: canary@relay.test, smtp: mail.relay.test}", "outside-1: {username: canary@outside-1.test, smtp: mail.outside-1.test}",
				"[relay, regions]", "[outside-1, regions]", "gateway: acme", "gateway: mimecast")
			b.applyFrom(b.Laptop, setup.Options{Force: true})
		}},
		"the direction is removed and added again": {relayFile, func(b *bubble) {
			b.edit(" outside: [relay, regions],", "")
			b.applyFrom(b.Laptop, setup.Options{Force: true})
			b.edit("account: inside,", "account: inside, outside: [relay, regions],")
			b.applyFrom(b.Laptop, setup.Options{Force: true})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.file, func(b *bubble) {
				b.startUnproven(c.file)
				b.awaitAllUp()
				b.Gateway.Set(mailsim.Hold, mailsim.In)
				c.happen(b)

				b.within(10*time.Minute, "an alert", func() bool { return len(findAlerts(b.Pager, api.SubjectDelivery)) > 0 })
				time.Sleep(10 * time.Minute)
				if b.Room.has(setupTicket) {
					b.Errorf("a setup has begun again:\n%s", strings.Join(b.newTickets(), "\n\n"))
				}
			})
		})
	}
}

// A domain is added to two that work, and its mail never arrives. That costs the others no uptime, and the gateway's
// outage is still an alert for the teams of all three.
func TestTheAlertOfItsGroupCoversANewDomain(t *testing.T) {
	accounts, domains := "", ""
	for i := 1; i <= 2; i++ {
		accounts += fmt.Sprintf("  %s: {username: %s, smtp: %s, imap: %[3]s}\n", Customer(i), customerAddress(i), tenantHost)
		domains += fmt.Sprintf("  %s: {account: %s, outside: [relay, regions], gateway: acme}\n", CustomerDomain(i), Customer(i))
	}
	all := edited(withOtherTeam(relayFile), "domains:\n", accounts+"domains:\n"+domains, "account: "+Customer(2), "alerts: {page: [other-team]}, account: "+Customer(2))
	others := slices.DeleteFunc(slices.Collect(strings.Lines(all)), func(line string) bool { return strings.Contains(line, Customer(2)) })
	added, working := CustomerDomain(2)+"-inbound", []string{Inbound, CustomerDomain(1) + "-inbound"}

	inBubble(t, strings.Join(others, ""), func(b *bubble) {
		time.Sleep(10 * time.Minute)
		began := time.Now()
		b.Tenant.Set(mailsim.Drop, Customer(2))
		b.must(b.Laptop.WriteConfig(all))
		b.applyFrom(b.Laptop, setup.Options{Force: true})

		time.Sleep(30 * time.Minute)
		b.quiet()
		b.wantSetupTicket(CustomerDomain(2))
		for _, service := range working {
			if runs := b.pastMinutes("eu-west", service, time.Now()); slices.ContainsFunc(runs, func(r api.Run) bool { return r.To.After(began) }) {
				b.Errorf("%s was not always up: %+v", service, runs)
			}
		}

		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.within(10*time.Minute, "all three down", b.state(api.Down, append(working, added)...))
		b.Log(b.awaitAlert(b.Pager, 1).Summary)
		b.Log(b.awaitAlert(b.OtherTeam, 1).Summary)

		b.Gateway.Set(mailsim.Normal, mailsim.In)
		b.Gateway.Release(mailsim.In)
		b.within(10*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() && !b.OtherTeam.Incidents()[0].Open() })
		time.Sleep(20 * time.Minute)
		b.oneOfEach(b.OtherTeam)
		b.wantSetupTicket()
		b.wantUnknownUntil(added, time.Now())
	})
}
