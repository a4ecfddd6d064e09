//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

func (b *bubble) wantNoGuess(guess string) {
	b.Helper()
	if b.Room.has(guess) {
		b.Errorf("a notification guesses %q:\n%s", guess, strings.Join(b.Room.Messages(), "\n"))
	}
}

func TestAnAccountTicketQuotesTheWholeReply(t *testing.T) {
	t.Parallel()
	reply := "554 5.7.1 " + strings.Repeat("Message rejected: ", 10) + "Sending paused for this account"
	for name, fault := range map[string]func(*bubble){
		"of a refusal": func(b *bubble) { b.Relay.Set(mailsim.RcptReply(reply)) },
		"of a bounce":  func(b *bubble) { b.Tenant.Set(mailsim.Return(reply), mailsim.Out) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, relayFile, func(b *bubble) {
				fault(b)
				b.within(25*time.Minute, "the reply", func() bool { return b.Room.has(reply) && b.Room.has("Reputation metrics") })
				b.wantNoGuess("blocked or over a limit")
			})
		})
	}
}

func TestATicketSaysThatAnotherServerHasPort25(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		h := b.Hosts["us-east"]
		b.must(h.Stop())
		other, err := b.Network.Listen(h.Name + ":25")
		b.must(err)
		defer other.Close()
		h.Start()

		b.within(10*time.Minute, "ticket", b.hasTicket)
		b.wantOnlyTicket("us-east cannot receive mail. Another program has the port", "set receiver.listen")
		b.wantNoGuess("firewall")
	})
}

func TestARefusedContentSenderIsOneTicket(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		b.Relay.RefuseSender("canary-content@relay.test")
		b.within(50*time.Minute, "ticket", b.hasTicket)
		b.restartHosts()
		time.Sleep(40 * time.Minute)
		if b.Room.has("arriving again") {
			b.Error("the ticket has ended too early")
		}

		b.Relay.RefuseSender("")
		b.awaitClosedTicket()
		b.wantOnlyTicket("Allow the sender canary-content@relay.test", "Email address is not verified")
	})
}

func TestAPausedRelayIsNotAboutContent(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		pauseRelay(b)
		time.Sleep(45 * time.Minute)
		b.must(b.Heal())
		time.Sleep(20 * time.Minute)
		b.wantNoGuess("with a PDF")
	})
}

func TestMailThatCannotBeDeletedIsOneTicket(t *testing.T) {
	t.Parallel()
	const ticket = "cannot be deleted from the mailbox of the account inside"

	t.Run("IMAP", func(t *testing.T) {
		inBubble(t, relayFile, func(b *bubble) {
			b.Tenant.IgnoreExpunge(true)
			b.within(20*time.Minute, "ticket", b.hasTicket)
			b.restartHosts()
			time.Sleep(15 * time.Minute)

			b.Tenant.IgnoreExpunge(false)
			b.awaitClosedTicket()
			b.wantOnlyTicket(ticket, "keeps the messages")
			if n, _ := b.Tenant.Count("canary", mailsim.Inbox); n > 3 {
				b.Errorf("%d messages are left in the inbox", n)
			}
		})
	})

	t.Run("Graph", func(t *testing.T) {
		inGraphBubble(t, func(b *bubble, g *graphFront) {
			g.refusesDeletion.Store(true)
			time.Sleep(3 * time.Minute)
			g.refusesDeletion.Store(false)
			time.Sleep(15 * time.Minute)
			if b.hasTicket() {
				b.Fatal("a short failure has opened a ticket")
			}

			g.refusesDeletion.Store(true)
			b.within(25*time.Minute, "ticket", b.hasTicket)
			b.wantOnlyTicket(ticket, "403 ErrorCannotDeleteObject")
		})
	})
}

func TestWrongCertificatesAreNotBlamedOnTheFirewall(t *testing.T) {
	inLocalWorld(t, dnsFile, nil, func(w *localWorld) {
		intercepted := hostFault{"intercepted TLS", withFaults(localFaults{interceptor: "mail.relay.test"}), "certificate is for other names"}
		w.playTrouble(map[string]hostFault{"eu-west": intercepted, "us-east": intercepted, "ap-south": intercepted}, lasting)
		w.wantNoGuess("firewall")
	})
}
