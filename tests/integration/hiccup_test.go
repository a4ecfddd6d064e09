//go:build integration && linux

package integration

import (
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// The gateway holds outbound mail, and the only outside mailbox's Dovecot restarts. The mail that is already missing
// still counts, so the downtime begins before the restart.
func TestDovecotRestartsDuringAnOutage(t *testing.T) {
	t.Parallel()
	c := row{hasOneOutside: true}.start(startLab(t))
	c.runLines("lab gateway hold out")
	c.awaitOneAlert(open)

	restart := time.Now()
	c.runLines("lab outside imap-down; sleep 2; lab outside imap-up")
	c.awaitIncident("delivery/"+gateway+"/1", "has a failure after the restart", func(in api.Incident) bool {
		return in.MailUntil.Sub(restart) > time.Minute
	})

	c.repair()
	c.awaitVotes(vote.Up)
	c.awaitOneAlert(resolved)
	in := c.awaitIncident("delivery/"+gateway+"/1", "is counted", func(in api.Incident) bool { return in.Final && in.Mail.Awaited == 0 })

	f := in.FiguresOf(outbound)
	t.Logf("down for %v, from %v before the restart; %+v", f.Downtime, restart.Sub(f.Start), in.Mail)
	if !f.IsMeasured || !f.Start.Before(restart) {
		t.Error("the restart has erased the downtime before it")
	}
	if tickets := c.findNews("warning"); tickets != nil {
		t.Errorf("tickets: %q", tickets)
	}
}
