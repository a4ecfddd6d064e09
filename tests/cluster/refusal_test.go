//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// unauthenticated is Gmail's reply to a domain whose SPF record or DKIM key is broken: hmailserver/hmailserver#491.
const unauthenticated = "550 5.7.26 The sender is unauthenticated, and must pass either SPF or DKIM"

// smallSetup says how a monitor differs from the README's first one.
type smallSetup struct{ lacksGateway, hasTwoOutside, lacksRemoteMTA bool }

// play lets mail work for a while, causes a fault, and checks 20 minutes later.
func (s smallSetup) play(t *testing.T, fault, check func(b *bubble)) {
	skipIfShort(t)
	file, _ := readFirstSetup(t)
	if s.lacksGateway {
		file = edited(file, ", gateway: mimecast", "")
	}
	if s.hasTwoOutside {
		const account = "  outside-2: {username: canary@outside-2.test, smtp: mail.outside-2.test, imap: mail.outside-2.test}"
		file = edited(edited(file, "[outside-1]", "[outside-1, outside-2]"), "domains:", account+"\ndomains:")
	}

	inWorld(t, file, func(b *bubble) {
		if s.lacksRemoteMTA {
			b.Outside1.OmitRemoteMTA("mail.outside-1.test")
			b.Tenant.OmitRemoteMTA("mail.tenant.test")
			for _, server := range b.Gateway {
				server.OmitRemoteMTA("mail.tenant.test") // as if the tenant had delivered the mail itself
			}
		}
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		fault(b)
		time.Sleep(20 * time.Minute)
		b.Log(strings.Join(b.Room.Messages(), "\n\n"))
		check(b)
	})
}

func (b *bubble) wantInEachPost(texts ...string) {
	b.Helper()
	if len(b.Room.Messages()) == 0 {
		b.Error("the room was told nothing")
	}
	for _, message := range b.Room.Messages() {
		for _, text := range texts {
			if !strings.Contains(message, text) {
				b.Errorf("want %q in:\n%s", text, message)
			}
		}
	}
}

func (b *bubble) wantInNoPost(texts ...string) {
	b.Helper()
	for _, text := range texts {
		if b.Room.has(text) {
			b.Errorf("the room was told %q", text)
		}
	}
}

// wantOnlyCannotTest checks that somebody was woken because the monitor cannot test, and that there is no downtime.
func (b *bubble) wantOnlyCannotTest() {
	b.Helper()
	if b.Room.has(alertMark) || len(b.findPosts("error: ")) == 0 {
		b.Error("want the alert that the monitor cannot test, and no outage")
	}
	accounts, _ := b.chargedMinutes()
	for name, a := range accounts {
		if a.Down+a.Shared > 0 {
			b.Errorf("%s has %d minutes down, and shares %d", name, a.Down, a.Shared)
		}
	}
}

func TestBrokenSPFIsTheDomainsOutage(t *testing.T) {
	t.Parallel()
	for name, setup := range map[string]smallSetup{
		"the README's setup":           {},
		"no gateway":                   {lacksGateway: true},
		"no Remote-MTA":                {lacksRemoteMTA: true},
		"no gateway and no Remote-MTA": {lacksGateway: true, lacksRemoteMTA: true},
		"two receivers":                {hasTwoOutside: true},
		"two receivers and no gateway": {hasTwoOutside: true, lacksGateway: true},
		"two nameless receivers":       {hasTwoOutside: true, lacksRemoteMTA: true},
		"all of these":                 {hasTwoOutside: true, lacksGateway: true, lacksRemoteMTA: true},
	} {
		t.Run(name, func(t *testing.T) {
			setup.play(t, func(b *bubble) {
				b.Outside1.Set(mailsim.RcptReply(unauthenticated), mailsim.In)
				b.Outside2.Set(mailsim.RcptReply(unauthenticated), mailsim.In)
			}, (*bubble).wantOutageOfAuthentication)
		})
	}
}

func TestBrokenSPFCountsAtTheSubmissionToo(t *testing.T) {
	smallSetup{}.play(t, func(b *bubble) {
		b.Tenant.Set(mailsim.RcptReply(unauthenticated), mailsim.Out)
	}, (*bubble).wantOutageOfAuthentication)
}

// wantOutageOfAuthentication checks the alert, repairs the fault, and checks the figures.
func (b *bubble) wantOutageOfAuthentication() {
	b.wantInEachPost(alertMark, unauthenticated, "Check SPF and DKIM.", "Before you call anybody")
	b.wantInNoPost("Call ", "cannot test", "dig MX", "mail.tenant.test replies")

	b.Outside1.Set(mailsim.Normal)
	b.Outside2.Set(mailsim.Normal)
	b.Tenant.Set(mailsim.Normal)
	b.within(20*time.Minute, "the resolve", func() bool { return b.Room.has("has recovered") })

	accounts, report := b.chargedMinutes()
	if accounts[Outbound].Down < 15 {
		b.Errorf("outbound mail was down for %d minutes, want at least 15:\n%s", accounts[Outbound].Down, report)
	}
	for name, a := range accounts {
		if a.Provider != "" && a.Down+a.Shared > 0 {
			b.Errorf("%s charges %s with %d minutes, and %d are undecided", name, a.Provider, a.Down, a.Shared)
		}
	}
}

func TestBrokenSPFIsATicketWhileASecondReceiverTakesTheMail(t *testing.T) {
	smallSetup{hasTwoOutside: true}.play(t, func(b *bubble) {
		b.Outside1.Set(mailsim.RcptReply(unauthenticated), mailsim.In)
	}, func(b *bubble) {
		b.wantInEachPost("warning: ", unauthenticated, "Check SPF and DKIM")
	})
}

func TestAMentionOfSPFIsNoOutage(t *testing.T) {
	t.Parallel()
	const spam = "550 5.7.1 Message rejected as spam (spf=pass dkim=pass)"
	for name, c := range map[string]struct {
		setup smallSetup
		reply string
	}{
		"spam":               {reply: spam},
		"spam, from no name": {smallSetup{lacksRemoteMTA: true}, spam},
		"a rate limit":       {reply: "550 5.7.28 There is an unusual rate of unsolicited mail from your SPF domain"},
	} {
		t.Run(name, func(t *testing.T) {
			c.setup.play(t, func(b *bubble) { b.Outside1.Set(mailsim.RcptReply(c.reply), mailsim.In) }, func(b *bubble) {
				b.wantOnlyCannotTest()
				b.wantInEachPost(c.reply)
				b.wantInNoPost("Check SPF", "refuses to send", "because of trouble at", "daily_limit")
				if !c.setup.lacksRemoteMTA {
					b.wantInEachPost("server mail.outside-1.test")
				}
			})
		})
	}
}

// The receiving side refuses all inbound mail: simple-login/app#2675, docker-mailserver/docker-mailserver#1927. Many
// providers quote the next server without a Remote-MTA: see outlook.eml, hotmail.eml, yahoo.eml and mailru.eml in
// test/fixtures/bounces of github.com/postalsys/emailengine. So such a bounce does not show who has refused.
func TestABounceWithoutRemoteMTANamesNoRefuser(t *testing.T) {
	const reply = "554 5.7.1 Client host [192.0.2.7] blocked using zen.spamhaus.org; Error: open resolver"
	smallSetup{lacksRemoteMTA: true}.play(t, func(b *bubble) {
		b.Gateway.Set(mailsim.RcptReply(reply), mailsim.In)
	}, func(b *bubble) {
		b.wantOnlyCannotTest()
		b.wantInEachPost("554 5.7.1 Client host", "open resolver")
		b.wantInNoPost("refuses to send", "mail.outside-1.test", "Ask ")
	})
}

// The second mailbox is at Google, and has reached its daily limit. That bounce has no SMTP code.
func TestABounceWithoutACodeIsQuoted(t *testing.T) {
	smallSetup{}.play(t, func(b *bubble) { b.Outside1.Set(mailsim.OverLimit, mailsim.Out) }, func(b *bubble) {
		b.wantOnlyCannotTest()
		b.wantInEachPost("reached a limit for sending mail", "daily_limit")
		b.wantInNoPost("receiving side", "may bounce too")
	})
}

// IONOS gives this reply when one mailbox has sent too much. It once charged that healthy provider. The real
// reply has no enhanced code, but the simulated server needs one.
func TestASendLimitIsOurAccounts(t *testing.T) {
	const reply = "450 4.0.0 Requested mail action not taken: mailbox unavailable Mail send limit exceeded."
	smallSetup{}.play(t, func(b *bubble) { b.Tenant.Set(mailsim.RcptReply(reply), mailsim.Out) }, func(b *bubble) {
		b.wantOnlyCannotTest()
		b.wantInEachPost("The reply is: "+reply, "daily_limit")
	})
}

func TestAnOutsideAccountsFailureIsQuoted(t *testing.T) {
	const reply = "452 4.3.1 Mail queue limit exceeded"
	smallSetup{}.play(t, func(b *bubble) { b.Outside1.Set(mailsim.RcptReply(reply), mailsim.Out) }, func(b *bubble) {
		b.wantOnlyCannotTest()
		b.wantInEachPost(reply, "rouble at outside-1.test")
		b.wantInNoPost("daily_limit")
	})
}
