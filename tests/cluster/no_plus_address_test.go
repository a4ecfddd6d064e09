//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// Many servers have no plus addresses, so canary+content is an unknown user there. That says nothing about links or attachments.
func TestContentToAnUnknownAddress(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.Gateway.Set(mailsim.RcptReply("550 5.1.1 Recipient address rejected: User unknown"), "canary+content@"+Domain)
		b.within(2*time.Hour, "a ticket", func() bool { return len(b.newTickets()) > 0 })
		if ticket := b.newTickets()[0]; strings.Contains(ticket, "are blocked") || !strings.Contains(ticket, "recipient:") {
			b.Errorf("want a ticket that blames no filter, and says to set the content's recipient:\n%s", ticket)
		}

		began := time.Now()
		time.Sleep(6 * time.Hour)
		bounces := slices.DeleteFunc(b.contentCanaries(began), func(c probes.Canary) bool { return c.Outcome.HasArrived() })
		if len(bounces) > 1 || len(b.Room.Messages()) != 1 {
			b.Errorf("%d more messages have bounced, and the room has %q", len(bounces), b.Room.Messages())
		}

		b.Gateway.Set(mailsim.Quarantine, "canary@"+Domain)
		b.awaitContentTicket()
	})
}

// A server may also drop that mail without a word. That looks just like a filter, so the ticket gives both remedies.
func TestContentToAnAddressThatIsDropped(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.Gateway.Set(mailsim.Drop, "canary+content@"+Domain)
		b.within(3*time.Hour, "a ticket", func() bool { return len(b.newTickets()) > 0 })
		if ticket := b.newTickets()[0]; !strings.Contains(ticket, "quarantine") || !strings.Contains(ticket, "recipient:") {
			b.Errorf("want a ticket that names the filter and the plus address:\n%s", ticket)
		}
	})
}
