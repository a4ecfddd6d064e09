//go:build integration && linux

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
)

// mailAlertFile is one host that alerts only by mail, and without a wait.
const mailAlertFile = `accounts:
  out: {username: agent6@outside.test, smtp: mail.outside.test, imap: mail.outside.test, daily_limit: 0}
  c1.test: {username: agent6@c1.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
  c2.test: {username: agent7@c2.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
  c4.test: {username: agent8@c4.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
domains:
  c1.test: {account: c1.test, outside: [out], gateway: gateway.test}
  c2.test: {account: c2.test, outside: [out], gateway: gateway.test}
  c4.test: {account: c4.test, outside: [out], gateway: gateway.test}
destinations:
  ops: {type: mail, to: agent2@second.test}
alerts: {page: [ops], ticket: [ops], for: 0s}
interval: 30s
` + controls

// The gateway holds outbound mail, and twelve seconds later all. The first alert must arrive, and not only its update.
func TestAMailAlertLeavesByAWayThatWorks(t *testing.T) {
	t.Parallel()
	c := newCluster(startLabWithDomains(t, 6), mailAlertFile, nil)
	c.startRegion(regions[0], "--config", c.path(config.FileName))
	c.awaitStatus(regions[0], "sees all mail arrive", allVote(1, vote.Up))

	c.runLines("lab gateway hold out; sleep 12; lab gateway hold")
	within(t, 5*time.Minute, "the first alert in the mailbox", func() string {
		mails, _ := filepath.Glob(c.lab.path("second/mail/agent2/Maildir/new/*")) // the pattern is right
		for _, path := range mails {
			if text, _ := os.ReadFile(path); strings.Contains(string(text), "] critical: ") {
				return ""
			}
		}
		return "it is not among " + strings.Join(mails, ", ")
	})
}
