//go:build !race

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/internal/wording"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// These tests break the monitor's own parts, one at a time, and faults of the provider that look like that (promises 6 and 7).

const (
	relayHost   = "mail.relay.test"
	testAddress = "canary@" + Domain
	tenantBlock = "550 5.7.705 Access denied, tenant has exceeded threshold"
	fullMailbox = "552 5.2.2 Recipient address rejected: Mailbox is full"
)

// changePassword gives the test mailbox another password at the tenant, or the old one back.
func (b *bubble) changePassword(isChanged bool) {
	b.must(b.Tenant.SetPassword("canary", map[bool]string{true: "another", false: Password}[isChanged]))
}

// fillMailbox makes the tenant refuse all mail to the test mailbox, or ends that.
func (b *bubble) fillMailbox(isFull bool) {
	mode := map[bool]mailsim.Mode{true: mailsim.RcptReply(fullMailbox), false: mailsim.Normal}[isFull]
	b.Tenant.Set(mode, mailsim.In, testAddress)
}

// cutFromServers leaves the hosts all of the network but the tenant and the relay, or ends that.
func (b *bubble) cutFromServers(isCut bool) {
	for _, h := range b.Hosts {
		b.Network.Cut(h.Name, tenantHost, isCut)
		b.Network.Cut(h.Name, relayHost, isCut)
	}
	if isCut {
		b.Tenant.CutIMAP() // else an idle connection hides the fault for up to five minutes
	}
}

// onOneAndThreeHosts plays a tale with the reference file, and with that file for one host. Both have run for a while.
func onOneAndThreeHosts(t *testing.T, tale func(b *bubble)) {
	t.Parallel()
	t.Run("one host", func(t *testing.T) { onALoneHost(t, tale) })
	t.Run("three hosts", func(t *testing.T) {
		inBubble(t, dayFile, func(b *bubble) {
			time.Sleep(10 * time.Minute)
			tale(b)
		})
	})
}

func onALoneHost(t *testing.T, tale func(b *bubble)) {
	onOneHost(t, loneFile, func(b *bubble, _ *Host) {
		time.Sleep(21 * time.Minute)
		tale(b)
	})
}

// wantNobodyBlamed fails the test if there was an incident of delivery, or a minute of downtime.
func (b *bubble) wantNobodyBlamed() {
	b.Helper()
	for _, in := range b.coordinator("eu-west").Incidents() {
		if in.IsDelivery() {
			b.Errorf("got the incident %q, want none", wording.Headline(in))
		}
	}
	for _, service := range allServices {
		if down := b.accountOf(service).Down; down > 0 {
			b.Errorf("%s has %d minutes of downtime, want none", service, down)
		}
	}
}

func (b *bubble) accountOf(service string) api.SLA {
	b.Helper()
	accounts, _ := b.chargedMinutes()
	return accounts[service]
}

// awaitText waits until the chat room has had n messages with a text.
func (b *bubble) awaitText(limit time.Duration, n int, text string) {
	b.Helper()
	b.within(limit, fmt.Sprintf("message %d with %q", n, text), func() bool {
		return len(slices.DeleteFunc(b.Room.Messages(), func(m string) bool { return !strings.Contains(m, text) })) >= n
	})
}

func (b *bubble) hasOpenTicket(kind api.SubjectKind) bool {
	return slices.ContainsFunc(b.coordinator("eu-west").Incidents(), func(in api.Incident) bool {
		return in.Subject.Kind() == kind && in.Closed.IsZero()
	})
}

// wantFewWrongLogins fails the test if fail2ban, with its default settings, would have banned the only host.
func (b *bubble) wantFewWrongLogins() {
	b.Helper()
	times := b.Tenant.WrongLogins()
	for i := 4; i < len(times); i++ {
		if times[i].Sub(times[i-4]) <= 10*time.Minute {
			b.Fatalf("five passwords were refused within ten minutes, want at most four: %v", times[i-4:i+1])
		}
	}
}

func TestAChangedPasswordIsTriedRarely(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		for round, endsSessions := range []bool{false, true} {
			b.changePassword(true)
			if endsSessions {
				b.Tenant.CutIMAP()
			}
			b.within(12*time.Minute, "the ticket", func() bool { return b.hasOpenTicket(api.SubjectAccount) })
			b.restartHosts()
			time.Sleep(25 * time.Minute)
			b.awaitAlerts(0, b.Pager, api.SubjectBlind, round+1, open)
			b.within(0, "the ticket still open", func() bool { return b.hasOpenTicket(api.SubjectAccount) })

			b.changePassword(false)
			b.within(11*time.Minute, "working mail", func() bool { return b.IsShownByAll(IsUpEverywhere) })
			b.awaitResolve()
			time.Sleep(40 * time.Minute)
		}

		b.wantFewWrongLogins()
		b.wantNobodyBlamed()
		if !b.Room.has("rejects the password of "+testAddress) || !b.Room.has("cannot tell whether real mail works") {
			b.Errorf("want a message about the password, which says that real mail is unknown:\n%s", strings.Join(b.Room.Messages(), "\n"))
		}
	})
}

func TestANewPasswordIsTriedAtOnce(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.changePassword(true)
		b.Tenant.CutIMAP()
		b.within(12*time.Minute, "four refusals", func() bool { return len(b.Tenant.WrongLogins()) >= 4 })

		h := b.Hosts["eu-west"]
		b.must(h.Stop())
		b.must(h.WriteSecret(config.SecretsDir, "inside", secret.New("another")))
		h.Start()
		b.within(time.Minute, "working mail", func() bool { return b.IsShownByAll(IsUpEverywhere) })
	})
}

// A stricter fail2ban bans the host all the same. The host also restarts while it is banned.
func TestABanAfterARefusedPasswordIsNoOutage(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.changePassword(true)
		b.Tenant.CutIMAP()
		b.within(12*time.Minute, "four refusals", func() bool { return len(b.Tenant.WrongLogins()) >= 4 })
		b.cutFromTenant("eu-west", true)
		time.Sleep(20 * time.Minute)
		b.restartHosts()
		time.Sleep(20 * time.Minute)

		b.awaitAlerts(0, b.Pager, api.SubjectBlind, 1, open)
		b.awaitText(0, 1, "it has either banned this host or is down")
		b.wantNobodyBlamed()
	})
}

// Large providers refuse a good login now and then, and their login service fails for some minutes.
func TestAShortRefusalWakesNobody(t *testing.T) {
	onOneAndThreeHosts(t, func(b *bubble) {
		for _, lasts := range []time.Duration{2 * time.Minute, 9 * time.Minute} {
			before := len(b.Tenant.WrongLogins())
			b.changePassword(true)
			b.within(5*time.Minute, "a refusal", func() bool { return len(b.Tenant.WrongLogins()) > before })
			time.Sleep(lasts)
			b.changePassword(false)
			time.Sleep(25 * time.Minute)
		}
		b.wantNoAlert()
		b.wantNobodyBlamed()
	})
}

// The provider restarts, and then refuses every password for a while. The third try is refused, and the fourth is due
// at about the time of the alert that the monitor cannot test.
func TestNobodyIsWokenJustBeforeTheLoginThatWorks(t *testing.T) {
	for _, slow := range []time.Duration{0, SlowestLookup} {
		t.Run(fmt.Sprint("lookups take ", slow), func(t *testing.T) {
			onOneAndThreeHosts(t, func(b *bubble) {
				b.slowDown("lookups", slow, "all")
				b.Tenant.SetReplyTimes(mailsim.ReplyTimes{Login: 2 * time.Second})
				for _, lasts := range []time.Duration{7 * time.Minute, 8 * time.Minute, 9 * time.Minute, 590 * time.Second} {
					b.changePassword(true)
					b.Tenant.CutIMAP()
					time.Sleep(lasts)
					b.changePassword(false)
					time.Sleep(25 * time.Minute)
					b.wantNoAlert()
				}
			})
		})
	}
}

func TestASingleRefusedLoginExcusesNoOutage(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.Tenant.RefuseSMTPLogins(true)
		b.within(5*time.Minute, "a refusal", func() bool { return len(b.Tenant.WrongLogins()) > 0 })
		b.closeSMTP()
		b.awaitAlerts(7*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

func TestABrokenPartExcusesNothingElse(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		breakPart func(*bubble)
		mail      string
		service   string
	}{
		"a refused SMTP login, and inbound mail": {func(b *bubble) { b.Tenant.RefuseSMTPLogins(true) }, mailsim.In, Inbound},
		"a full mailbox, and outbound mail":      {func(b *bubble) { b.fillMailbox(true) }, mailsim.Out, Outbound},
	} {
		t.Run(name, func(t *testing.T) {
			onALoneHost(t, func(b *bubble) {
				x.breakPart(b)
				time.Sleep(25 * time.Minute)
				b.Gateway.Set(mailsim.Hold, x.mail)
				b.awaitAlerts(8*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
				time.Sleep(10 * time.Minute)
				if down := b.accountOf(x.service).Down; down < 10 {
					b.Errorf("%s has %d minutes of downtime, want at least 10", x.service, down)
				}
				b.wantFewWrongLogins()
			})
		})
	}
}

func TestAFullMailboxIsATicket(t *testing.T) {
	onOneAndThreeHosts(t, func(b *bubble) {
		for round := 1; round <= 2; round++ {
			b.fillMailbox(true)
			b.within(12*time.Minute, "the ticket", func() bool { return b.hasOpenTicket(api.SubjectAccount) })
			b.awaitAlerts(10*time.Minute, b.Pager, api.SubjectBlind, round, open)
			if summary := b.Pager.Incidents()[round-1].Summary; !strings.Contains(summary, "the test mailbox "+testAddress+" is full") {
				b.Errorf("the alert says %q, want it to name the full mailbox", summary)
			}

			b.fillMailbox(false)
			b.awaitResolve()
			time.Sleep(40 * time.Minute)
		}
		b.wantNobodyBlamed()
	})
}

func TestAMailboxThatWasFullExcusesNoLaterOutage(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.fillMailbox(true)
		time.Sleep(14 * time.Minute)
		b.Tenant.Set(mailsim.Hold, mailsim.In, testAddress)
		b.awaitAlerts(12*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

func TestTheOtherMailboxesGoOnWhileOneIsFull(t *testing.T) {
	withEightMailboxes(t, func(b *bubble) {
		b.Tenant.Set(mailsim.RcptReply(fullMailbox), testAddress)
		b.awaitText(40*time.Minute, 1, "the test mailbox "+testAddress+" is full")
		for range 20 {
			time.Sleep(time.Minute)
			b.within(0, "inbound mail", b.state(api.Up, Inbound))
		}
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitAlerts(8*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

func TestTheTimeInWhichTheOnlyHostIsOffIsUnknown(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{4 * time.Minute, 9 * time.Hour, 50 * time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			onALoneHost(t, func(b *bubble) {
				b.Gateway.Set(mailsim.Hold, mailsim.Out)
				b.awaitAlerts(7*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
				b.kill("eu-west")
				time.Sleep(2 * time.Minute)
				b.Gateway.Release()
				time.Sleep(off - 2*time.Minute)
				b.revive("eu-west")
				time.Sleep(80 * time.Minute) // the gateway's longest pause between two attempts

				b.oneOfEach(b.Pager)
				for _, service := range allServices {
					if a := b.accountOf(service); a.Down > 5 || a.Unknown < int(off.Minutes())-1 {
						b.Errorf("%s has %d minutes down and %d unknown, want at most 5, and at least %v", service, a.Down, a.Unknown, off)
					}
				}
				for _, in := range b.coordinator("eu-west").Incidents() {
					if in.IsDelivery() && in.Mail.Longest > 7*time.Minute {
						b.Errorf("the incident's longest delay is %v, want none that the mail spent waiting for us", in.Mail.Longest)
					}
				}
			})
		})
	}
}

func TestARestartHidesNoOutage(t *testing.T) {
	onOneAndThreeHosts(t, func(b *bubble) {
		for round := 1; round <= 2; round++ {
			b.Gateway.Set(mailsim.Hold, mailsim.Out)
			b.within(7*time.Minute, "the incident", b.state(api.Down, Outbound))
			for _, region := range b.Regions() {
				b.kill(region)
			}
			time.Sleep(40 * time.Second)
			for _, region := range b.Regions() {
				b.revive(region)
			}

			b.awaitAlerts(8*time.Minute, b.Pager, api.SubjectDelivery, round, open)
			b.awaitText(time.Minute, round, "the monitor's own hosts")
			time.Sleep(10 * time.Minute)
			b.Gateway.Release()
			b.awaitResolve()
			if down := b.accountOf(Outbound).Down; down < 11*round {
				b.Errorf("outage %d: %d minutes of downtime so far, want at least %d", round, down, 11*round)
			}
			time.Sleep(40 * time.Minute)
		}
	})
}

func TestALoneHostThatReachesNoMailServerSuspectsItself(t *testing.T) {
	t.Parallel()
	for _, lasts := range []time.Duration{3 * time.Minute, 8 * time.Minute} {
		t.Run(lasts.String(), func(t *testing.T) {
			onALoneHost(t, func(b *bubble) {
				b.cutFromServers(true)
				time.Sleep(lasts)
				b.cutFromServers(false)
				time.Sleep(12 * time.Minute)
				b.wantNoAlert()
				b.wantNobodyBlamed()
			})
		})
	}
}

func TestALoneHostSuspectsItselfAlsoAfterAnOutage(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.Tenant.SetDown(true)
		time.Sleep(5 * time.Minute)
		b.cutFromServers(true)
		b.Tenant.SetDown(false)
		time.Sleep(40 * time.Minute)
		b.cutFromServers(false)
		time.Sleep(10 * time.Minute)

		for _, service := range allServices {
			if down := b.accountOf(service).Down; down > 8 {
				b.Errorf("%s has %d minutes of downtime, want about the 5 of the outage", service, down)
			}
		}
	})
}

func TestHostsThatReachNeitherGraphNorTheRelaySuspectThemselves(t *testing.T) {
	inGraphBubble(t, func(b *bubble, _ *graphFront) {
		cut := func(isCut bool, servers ...string) {
			for _, h := range b.Hosts {
				for _, server := range servers {
					b.Network.Cut(h.Name, server, isCut)
				}
			}
		}

		cut(true, "graph.test", relayHost)
		b.awaitAlerts(25*time.Minute, b.Pager, api.SubjectBlind, 1, open)
		cut(false, "graph.test", relayHost)
		b.awaitResolve()
		b.wantNobodyBlamed()

		cut(true, "graph.test")
		b.awaitAlerts(8*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

func TestALoneHostSeesItsMailboxProviderFail(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.Tenant.SetDown(true)
		b.awaitAlerts(6*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

func TestABlockOfTheTenantIsAnOutage(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]mailsim.Mode{
		"a reply":  mailsim.RcptReply(tenantBlock),
		"a bounce": mailsim.Return("550 5.7.233 Your tenant has exceeded its daily limit for sending email to external recipients"),
	} {
		t.Run(name, func(t *testing.T) {
			onALoneHost(t, func(b *bubble) {
				b.Tenant.Set(mode, mailsim.Out)
				b.awaitAlerts(7*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
				b.awaitText(time.Minute, 1, "which has blocked the whole tenant")
				b.awaitText(0, 1, map[string]string{"a reply": "look for a compromised account", "a bounce": "look for bulk senders"}[name])
				time.Sleep(10 * time.Minute)
				b.Tenant.Release()
				b.awaitResolve()
				time.Sleep(3 * time.Minute)

				if a := b.accountOf(Outbound + " at " + tenant); a.Down > 0 || a.Shared < 10 {
					b.Errorf("the provider has %d minutes down and %d undecided, want none and at least 10", a.Down, a.Shared)
				}
				_, err := b.coordinator("eu-west").AddRemark(api.Remark{Kind: api.Responsible, Incident: "delivery/acme/1", Author: "ann", Provider: "tenant"})
				b.must(err)
				if a := b.accountOf(Outbound + " at " + tenant); a.Down+a.Shared > 0 || b.accountOf(Outbound).Down < 10 {
					b.Errorf("with the tenant responsible, the provider has %d minutes, want none, and the domain must keep its downtime", a.Down+a.Shared)
				}
			})
		})
	}
}

func TestABlockOfOneAccountIsOurs(t *testing.T) {
	t.Parallel()
	for name, block := range map[string]func(*bubble){
		"the test mailbox": func(b *bubble) {
			b.Tenant.Set(mailsim.RcptReply("550 5.1.8 Access denied, bad outbound sender"), mailsim.Out)
		},
		"the relay's own tenant": func(b *bubble) { b.Relay.Set(mailsim.RcptReply(tenantBlock)) },
	} {
		t.Run(name, func(t *testing.T) {
			onALoneHost(t, func(b *bubble) {
				block(b)
				b.awaitAlerts(16*time.Minute, b.Pager, api.SubjectBlind, 1, open)
				b.wantNobodyBlamed()
			})
		})
	}
}

func TestNewLoginsThatFailMakeTheMailboxUnreadable(t *testing.T) {
	onOneAndThreeHosts(t, func(b *bubble) {
		before, _ := b.Tenant.IMAPUse("canary")
		time.Sleep(time.Hour)
		if after, sessions := b.Tenant.IMAPUse("canary"); after-before != 6*len(b.Hosts) || sessions != len(b.Hosts) {
			b.Errorf("in an hour: %d logins and %d sessions, want 6 and 1 for each host", after-before, sessions)
		}

		// One login fails.
		before, _ = b.Tenant.IMAPUse("canary")
		b.Tenant.RefuseIMAPLogins(imap.ResponseCodeUnavailable, "try again later")
		b.within(11*time.Minute, "a login", func() bool { after, _ := b.Tenant.IMAPUse("canary"); return after > before })
		b.Tenant.RefuseIMAPLogins("", "")
		time.Sleep(5 * time.Minute)
		b.wantNobodyBlamed()

		for round := 1; round <= 2; round++ {
			b.Tenant.RefuseIMAPLogins(imap.ResponseCodeUnavailable, "try again later")
			b.awaitAlerts(14*time.Minute, b.Pager, api.SubjectDelivery, round, open)
			b.Tenant.RefuseIMAPLogins("", "")
			b.awaitResolve()
			time.Sleep(40 * time.Minute)
		}
	})
}

func TestACertificateThatExpires(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		isShown := func() bool {
			return strings.Contains(fmt.Sprint(b.coordinator("eu-west").Status().Certificates), "The certificate of "+tenantHost)
		}

		cert, err := b.CA.LeafUntil(time.Now().Add(4*time.Hour), tenantHost) // it has been valid for an hour
		b.must(err)
		b.must(b.Tenant.UseCertificate(cert))
		time.Sleep(3*time.Hour + 25*time.Minute)
		if isShown() {
			b.Error("status warns of a certificate that has more than a tenth of its life left")
		}
		b.within(20*time.Minute, "the warning", isShown)
		if problem := wording.MonitorProblem(b.coordinator("eu-west").Status()); problem != "" {
			b.Errorf("status blames the monitor: %s", problem)
		}

		b.awaitText(40*time.Minute, 1, "certificate of the mailbox's server is not valid")
	})
}

// The first week's trial, with a rule that misses plus addresses.
func TestAHeldPlainAddressIsATicket(t *testing.T) {
	onOneAndThreeHosts(t, func(b *bubble) {
		for round := 1; round <= 2; round++ {
			b.Gateway.Set(mailsim.Hold, testAddress)
			b.awaitText(13*time.Minute, round, "Test messages to "+testAddress+" do not arrive, but those to canary+")
			time.Sleep(10 * time.Minute)
			b.Gateway.Release()
			b.awaitText(3*time.Minute, round, "The usual test address of "+Domain+" is getting mail again")
			time.Sleep(30 * time.Minute)
		}
		if !b.Room.has("suppression list") {
			b.Error("the ticket does not name the relay's suppression list")
		}
	})
}

func TestAMoveByChanceIsTakenBack(t *testing.T) {
	onALoneHost(t, func(b *bubble) {
		b.Gateway.Set(mailsim.Drop, testAddress)
		b.within(5*time.Minute, "a move", func() bool {
			return b.countExcuses(Inbound)["suppressed"] > 0
		})
		b.Gateway.Release()
		time.Sleep(20 * time.Minute)

		var last probes.Canary
		b.must(b.Hosts["eu-west"].Parts().Journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
			if c.Service == Inbound {
				last = c
			}
		}))
		if last.Plus != "" || b.hasTicket() || len(b.countExcuses(Inbound)) > 0 {
			b.Errorf("the mail goes to %s, with the excuses %v and the messages %q; want the plain address, and neither",
				last.To, b.countExcuses(Inbound), b.Room.Messages())
		}
	})
}
