package agent

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// The agent does not retry a refused password with follow-up canaries, because
// that could lock the account. A successful login restores the normal pace.
func TestARefusedLoginKeepsTheInterval(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		a := w.agent
		w.has(2*time.Minute, probes.Delivered)
		w.provider.RefuseAuth(true)
		w.has(2*time.Minute, probes.AuthFailed)
		sentIn := func(d time.Duration) int {
			before := len(w.canaries())
			time.Sleep(d)
			return len(w.canaries()) - before
		}
		if n, most := sentIn(3*a.timing.Interval), 4; n > most {
			t.Errorf("%d canaries in three intervals with a refused login, want %d at most", n, most)
		}
		w.provider.Set(mailsim.Hold) // the route stays in trouble
		w.provider.RefuseAuth(false)
		if n := sentIn(4 * a.timing.Interval); n < 7 { // four are scheduled
			t.Errorf("%d canaries in the first four minutes of held mail, want follow-up canaries", n)
		}
	})
}

// The agent reports a refused mailbox login for as long as it lasts. It backs off, but retries often
// enough for that.
func TestARefusedMailboxStaysRefused(t *testing.T) {
	inWorld(t, func(c *Config) {
		c.Mailboxes[0].Backoff = 0 // as configured
		c.Routes[0].Submit.Username = "sender"
	}, func(w *world) {
		w.has(2*time.Minute, probes.Delivered)
		w.provider.RefuseAuth(true, "canary")
		w.provider.CutIMAP()
		w.within(10*time.Minute, "a refused account", func() bool { return w.ballot().Account.Reason == vote.OwnAccount })
		for began := time.Now(); time.Since(began) < 30*time.Minute; time.Sleep(time.Second) {
			if b := w.ballot(); !b.HasRefusedAccount() {
				t.Errorf("after %s: %+v", time.Since(began), b)
				break
			}
		}
	})
}

// A mailbox that receives only bounces has no vote. The agent reports its refused login once, beside
// the votes, for the service of the bounces.
func TestARefusedMailboxOfBouncesIsTold(t *testing.T) {
	inWorld(t, func(c *Config) {
		box := c.Mailboxes[0]
		box.Name, box.Username, box.Password = "returns", "sender", secret.New("expired")
		c.Mailboxes = append(c.Mailboxes, box)
		c.Routes[0].Bounces = []string{"returns"}
	}, func(w *world) {
		w.has(2*time.Minute, probes.Delivered)
		all := w.faults()
		if len(all) != 1 || !strings.HasPrefix(all[0].String(), "mailbox returns cannot be read: login: NO [AUTHENTICATIONFAILED]") || !all[0].CanAffect(0) {
			t.Errorf("%+v", all)
		}
	})
}

func TestAFailedScanIsToldWhileItLasts(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.has(2*time.Minute, probes.Delivered)
		faultsWith := func(down bool) []vote.Fault {
			if err := w.provider.SetIMAPDown(down); err != nil {
				t.Error(err)
			}
			time.Sleep(5 * time.Minute)
			return w.faults()
		}
		if all := faultsWith(true); len(all) != 1 || all[0].Part != vote.PartScan || !all[0].CanAffect(0) || !strings.Contains(all[0].Reason, "refused") {
			t.Errorf("while the port is closed: %+v", all)
		}
		if all := faultsWith(false); len(all) != 0 {
			t.Errorf("afterwards: %+v", all)
		}
	})
}
