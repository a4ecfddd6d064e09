//go:build !race

package cluster

import (
	"slices"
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
