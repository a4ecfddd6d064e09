package agent

import (
	"testing"
	"time"

	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/testing/costly"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// A stranger's bounces are not parsed, so they cost no time. They stay in the mailbox, and the canaries arrive.
func TestAStrangersMailChangesNothing(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.has(2*time.Minute, probes.Delivered)
		mails := [][]byte{}
		for range 8 {
			mails = append(mails, costly.SlowBounce())
		}
		for _, mail := range costly.Mails() {
			mails = append(mails, mail)
		}
		for _, mail := range mails {
			if err := w.provider.Put("canary", mailsim.Inbox, mail); err != nil {
				w.Fatal(err)
			}
		}

		time.Sleep(10*time.Minute + 30*time.Second)
		if o := w.outcomes(); o[probes.Delivered] != len(w.canaries()) || w.hasFailure() || w.inbox() != len(mails) {
			w.Errorf("outcomes %v, and %d of %d mails are left", o, w.inbox(), len(mails))
		}
	})
}

// A gateway adds a Received field whose date is in the year 10000 in UTC, which JSON cannot express. The
// outcome must be saved all the same, or the next process would call the canary lost.
func TestABadDateLosesNoOutcome(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.provider.Set(mailsim.Drop)
		c := w.has(2*time.Minute, probes.InFlight)
		w.provider.Set(mailsim.Mode{})
		stamp := "Received: by scan.gateway.test; Fri, 31 Dec 9999 23:59:59 -1200\r\n"
		mail := append([]byte(stamp), w.agent.routes[0].composeMessage(c).Bytes()...)
		if err := w.provider.Put("canary", mailsim.Inbox, mail); err != nil {
			w.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		w.stop()
		w.start()
		time.Sleep(w.agent.timing.Deadline + time.Minute)

		answer, err := w.agent.journal.signedEntries(0)
		if err != nil {
			w.Fatal(err)
		}
		var copied probes.Canary
		for _, raw := range answer.Entries {
			if e, _, err := canarysync.Open(w.roster, raw); err == nil && e.Canary.ID == c.ID {
				copied = e.Canary
			}
		}
		if copied.Outcome != probes.Delivered || len(copied.Hops) != 1 || w.hasFailure() {
			w.Errorf("a coordinator would copy %v, with the hops %+v", copied.Outcome, copied.Hops)
		}
	})
}
