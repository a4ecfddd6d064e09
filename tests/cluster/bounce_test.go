//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// bouncesFile is relayFile with a mailbox for the relay's bounces, as the manual advises. Outside1 plays the relay,
// because Relay silently drops all mail to an address after its first bounce, and these tests are about the bounces.
var bouncesFile = strings.ReplaceAll(
	edited(relayFile, "domains:", "  spare: {username: canary@relay.test, imap: mail.relay.test}\ndomains:"),
	"relay.test", "outside-1.test")

// A rule at the receiving side refuses all outside mail. Amazon SES quotes its reply, but names only itself.
func TestARefusalThatSESReportsIsAnOutage(t *testing.T) {
	inBubble(t, bouncesFile, func(b *bubble) {
		b.Outside1.OmitRemoteMTA("a1-2.smtp-out.eu-west-1.amazonses.com")
		b.Gateway.Set(mailsim.RcptReply("550 5.7.1 Message rejected by organization policy"), mailsim.In)
		b.awaitRoomAlert()
		time.Sleep(10 * time.Minute)

		told := strings.Join(b.Room.Messages(), "\n") + b.readText("/")
		if !strings.Contains(told, "5.7.1 Message rejected") || strings.Contains(told, "amazonses") || strings.Contains(told, "refuses to send") {
			b.Errorf("want the reply, and no word that it is the relay's:\n%s", told)
		}
		if accounts, _ := b.chargedMinutes(); accounts[Inbound].Down < 10 {
			b.Errorf("inbound mail was down for %d minutes, want at least 10", accounts[Inbound].Down)
		}
	})
}

// Any other relay that names no Remote-MTA may have refused the mail itself, which says nothing about the domain.
func TestARelaysOwnSpamFilterIsNoOutage(t *testing.T) {
	inBubble(t, bouncesFile, func(b *bubble) {
		b.Outside1.OmitRemoteMTA("mail.outside-1.test") // so the gateway's reply becomes the relay's own
		b.Gateway.Set(mailsim.RcptReply("550 5.7.1 Message rejected as spam"), mailsim.In)
		time.Sleep(20 * time.Minute)

		if b.Room.has(alertMark) || !b.Room.has("5.7.1 Message rejected as spam") || b.Room.has("refuses to send") {
			b.Errorf("want the reply, no guess who has refused, and no outage: %q", b.Room.Messages())
		}
		accounts, _ := b.chargedMinutes()
		for name, a := range accounts {
			if a.Down+a.Shared > 0 {
				b.Errorf("%s has %d minutes down, and shares %d", name, a.Down, a.Shared)
			}
		}
	})
}

// The limit is that of the mailbox that receives: getlantern/lantern_aws#80, zone-eu/zone-mta#110. The sender has sent
// the mail, and nothing can be fixed in its account.
func TestALimitOfTheReceivingMailboxIsNotTheSenders(t *testing.T) {
	inBubble(t, edited(File, "[outside-1, outside-2]", "[outside-1]"), func(b *bubble) {
		b.Gateway.Set(mailsim.RcptReply("550 5.2.1 This user is receiving mail at a rate that prevents further deliveries"), mailsim.In)
		time.Sleep(30 * time.Minute)

		told := strings.Join(b.Room.Messages(), "\n\n")
		b.Log(told)
		if !strings.Contains(told, "from canary@outside-1.test bounce") || !strings.Contains(told, "5.2.1") || strings.Contains(told, "outside-1.test refuses") {
			b.Error("want the reply, and no word that the sender refuses")
		}
	})
}

// A relay has no server for reading, and that empty name once made it the owner of each server without a name.
func TestARelayDoesNotOwnTheNamelessServer(t *testing.T) {
	const reply = "550 5.2.1 This user is receiving mail at a rate that prevents further deliveries"
	inBubble(t, bouncesFile, func(b *bubble) {
		b.Outside1.OmitRemoteMTA("a1-2.smtp-out.eu-west-1.amazonses.com")
		b.Gateway.Set(mailsim.RcptReply(reply), mailsim.In)
		time.Sleep(15 * time.Minute)

		b.wantInEachPost(reply)
		b.wantInNoPost("refuses to send", "Ask outside-1.test", "daily_limit")
		if path := b.roster().Services[0].Path; path.Owners("") != 0 {
			b.Errorf("a server without a name belongs to %v", path.List(path.Owners("")))
		}
	})
}
