//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// wantOnlyFolderTicket fails the test unless all that people were told is one ticket with the folder's name, and no
// provider is charged.
func (b *bubble) wantOnlyFolderTicket(folder string) {
	b.Helper()
	isAboutSPF := func(ticket string) bool { return strings.Contains(ticket, "SPF") } // mailsim.Junk makes that fail
	if tickets := slices.DeleteFunc(b.newTickets(), isAboutSPF); len(tickets) != 1 || !strings.Contains(tickets[0], `the folder "`+folder+`"`) {
		b.Errorf("want one ticket that names the folder: %q", b.Room.Messages())
	}
	if len(b.findPosts(alertMark)) > 0 || len(b.Pager.Incidents()) > 0 {
		b.Errorf("somebody was woken: %q", b.Room.Messages())
	}
	row{}.checkDowntime(b)
	row{}.checkMinutes(b)
}

// The second mailbox's provider begins to sort the test messages into a folder that the monitor does not read. Here that
// is Junk, while the file names another. All mail is delivered.
func TestMailInAnotherFolder(t *testing.T) {
	file, _ := readFirstSetup(t)
	file = edited(file, "username: canary@outside-1.test,", "username: canary@outside-1.test, junk: Trash,")
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		b.Outside1.Set(mailsim.Junk, mailsim.In)
		time.Sleep(15 * time.Minute)
		b.wantOnlyFolderTicket(mailsim.JunkBox)
	})
}

func TestAnotherFolderHidesNoOutage(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.must(b.Tenant.CreateFolder("canary", "Newsletters"))
		b.Tenant.Set(mailsim.SortInto("Newsletters"))
		time.Sleep(20 * time.Minute)
		b.restartHosts()
		time.Sleep(20 * time.Minute)
		b.wantOnlyFolderTicket("Newsletters")
		if n, _ := b.Tenant.Count("canary", "Newsletters"); n > 1 || len(b.findPosts("resolved: ")) > 0 {
			b.Errorf("%d test messages are left in the folder, and the room has %q", n, b.Room.Messages())
		}

		_, alertsWithin := readFirstSetup(b.T)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.within(alertsWithin, "the alert", func() bool { return len(b.findPosts(alertMark)) > 0 })

		b.Tenant.Set(mailsim.Normal)
		b.Gateway.Release(mailsim.In)
		b.within(3*time.Hour, "the ticket's end", func() bool { return b.Room.has("in the usual folders again") })
	})
}

func TestMailInAnotherFolderOfGraph(t *testing.T) {
	inGraphBubble(t, func(b *bubble, _ *graphFront) {
		b.must(b.Tenant.CreateFolder("canary", "Newsletters"))
		b.Tenant.Set(mailsim.SortInto("Newsletters"))
		time.Sleep(25 * time.Minute)
		b.wantOnlyFolderTicket("Newsletters")
	})
}
