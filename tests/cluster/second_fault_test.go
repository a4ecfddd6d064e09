//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// The gateway holds inbound mail, which could also be the mailbox provider's doing. Later the mailbox cannot be read.
// That is the mailbox provider's fault, but it says nothing about the time before.
func TestASecondFaultDoesNotRewriteTheFirst(t *testing.T) {
	inBubble(t, relayFile+contracts, func(b *bubble) {
		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mailsim.Hold)
		time.Sleep(13 * time.Minute)
		b.must(b.Tenant.SetIMAPDown(true))
		time.Sleep(8 * time.Minute)
		b.wantText("/public/", "Email cannot be read, and outgoing email is stuck.")
		b.wantText("/", "some may have arrived unseen")
		isTold := b.Room.has("Inbound and internal mail of example.test cannot be read.")
		if !isTold || b.Room.has("Inbound and internal mail cannot be read since") {
			b.Errorf("want the later symptom, without the first fault's start: %.250q", b.Room.Messages())
		}

		b.Gateway.Release()
		time.Sleep(5 * time.Minute)
		b.must(b.Tenant.SetIMAPDown(false))
		time.Sleep(time.Hour)
		b.awaitSameHistory()

		accounts, _ := b.chargedMinutes()
		if tenant := accounts[Inbound+" at tenant.test"]; tenant.Shared < 11 || tenant.Down > 13 || tenant.Down == 0 {
			b.Errorf("the mailbox provider is charged with %d minutes, and shares %d", tenant.Down, tenant.Shared)
		}
		if runs := accounts[Inbound].Runs; !slices.ContainsFunc(runs, func(r api.Run) bool { return r.State == "down" && !r.Unreadable }) {
			b.Errorf("the hold is reported as a mailbox that could not be read: %+v", runs)
		}

		in, _ := b.coordinator("eu-west").Incident("delivery/acme/1")
		isRecovery := func(e api.Event) bool { return e.What == api.EventRecovering && e.At.Equal(in.Recovering) }
		if !slices.ContainsFunc(in.Milestones(), isRecovery) {
			b.Errorf("mail worked again at %v, but the timeline is %+v", in.Recovering, in.Milestones())
		}
	})
}

// One region cannot reach the mailbox provider, and another is off. Then the gateway holds mail, so each symptom has only
// one region behind it.
func TestOneRegionsOwnTroubleIsNotTheProviders(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		time.Sleep(5 * time.Minute)
		b.cutFromTenant("us-east", true)
		time.Sleep(10 * time.Minute)
		b.kill("ap-south")
		b.Gateway.Set(mailsim.Hold)
		time.Sleep(15 * time.Minute)

		b.awaitText(0, 1, "Confirmed from 1 of 3 regions (eu-west). In us-east, the tests fail in another way.")
		told, _, _ := strings.Cut(b.readText("/reports/"+firstIncident), "What went wrong")
		told += b.findPosts(alertMark)[0].Text + b.readText("/public/")
		for _, claim := range []string{"point to tenant.test", "be read", "to read", "is refused", "been refused"} {
			if strings.Contains(told, claim) {
				b.Errorf("the texts say %q:\n%s", claim, told)
			}
		}

		accounts, _ := b.chargedMinutes()
		for _, service := range []string{Inbound, Outbound} {
			if tenant := accounts[service+" at tenant.test"]; tenant.Down > 0 || tenant.Shared == 0 {
				b.Errorf("%s: the mailbox provider is charged with %d minutes, and shares %d", service, tenant.Down, tenant.Shared)
			}
		}
	})
}

func TestMailMayHaveArrivedWhileTheMailboxCannotBeRead(t *testing.T) {
	inBubble(t, edited(roomFile, "for: 2m", "for: 2m, repeat: 10m"), func(b *bubble) {
		time.Sleep(5 * time.Minute)
		b.must(b.Tenant.SetIMAPDown(true))
		b.awaitText(20*time.Minute, 1, "Some may have arrived unseen")
		b.wantText("/", "some may have arrived unseen")
		b.wantText("/reports/"+firstIncident, "some may have arrived unseen", "Inbound mail has been impossible to read")

		b.must(b.Tenant.SetIMAPDown(false))
		time.Sleep(5 * time.Minute)
		if page := b.readText("/"); strings.Contains(page, "unseen") {
			b.Errorf("the mailbox can be read again, but the page says: %s", page)
		}
	})
}

// Late in an outage, outbound messages are minutes apart. The short fault raises a second alert, for internal mail.
func TestAShortSecondFaultKeepsToItsTime(t *testing.T) {
	inBubble(t, edited(roomFile, "for: 2m", "for: 2m, repeat: 10m"), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		time.Sleep(50 * time.Minute)
		b.must(b.Tenant.SetIMAPDown(true))
		time.Sleep(5 * time.Minute)
		b.must(b.Tenant.SetIMAPDown(false))
		time.Sleep(15 * time.Minute)

		reminders := b.findPosts(reminderMark)
		if last := reminders[len(reminders)-1].Text; !strings.Contains(last, " 00:0") {
			b.Errorf("mail has been stuck from the first minutes on, but the reminder says:\n%s", last)
		}
		b.wantText("/reports/"+firstIncident, "point to tenant.test, but not for the whole time")

		accounts, _ := b.chargedMinutes()
		for _, service := range allServices[:2] {
			if down := accounts[service+" at tenant.test"].Down; down > 6 {
				b.Errorf("%s: the mailbox provider has failed for 5 minutes, but is charged with %d", service, down)
			}
		}
	})
}
