//go:build integration && linux

package integration

import (
	"strings"
	"testing"

	"mailquorum/internal/decision/vote"
)

// TestADeadServerBehindPerdition stops Dovecot behind an IMAP proxy, which then refuses each login without a response code.
func TestADeadServerBehindPerdition(t *testing.T) {
	t.Parallel()
	const tenantIP = "203.0.113.10"
	const suspects = tenant + " or the test mailbox's own settings"

	l := startLab(t)
	l.startServer(tenantIP+":1993", "perdition.imap4s", "--no_daemon", "--pid_file", "", "--map_library", "",
		"--bind_address", tenantIP, "--listen_port", "1993", "--outgoing_server", tenantIP, "--outgoing_port", "143",
		"--ssl_mode", "ssl_listen", "--ssl_no_cert_verify",
		"--ssl_cert_file", l.path("tenant/tls/cert.pem"), "--ssl_key_file", l.path("tenant/tls/key.pem"))
	c := startCluster(l, strings.Replace(referenceFile, "imap: mail.tenant.test", "imap: 'mail.tenant.test:1993'", 1), nil)

	c.set("tenant", "imap-down")
	c.awaitOneAlert(open)
	c.awaitNews("critical", "the mailbox server refuses logins", "Could not connect to server", "the test mailbox's own settings")
	c.awaitDowntime(named{inbound: suspects, internal: suspects})

	cmd := c.command(placeOf(regions[0]), c.program, "status")
	cmd.Dir = c.path(regions[0])
	out, _ := cmd.CombinedOutput() // its exit code tells of the outage
	status := string(out)
	t.Logf("status:\n%s", status)
	if strings.Contains(status, "The monitor itself") || !strings.Contains(status, "Could not connect to server") {
		t.Error("status blames the monitor, or lacks the proxy's words")
	}

	c.repair()
	c.awaitVotes(vote.Up)
	c.awaitOneAlert(resolved)
	if tickets := c.findNews("warning"); len(tickets) > 0 {
		t.Errorf("tickets: %q", tickets)
	}
}
