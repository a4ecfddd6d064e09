//go:build integration && linux

package integration

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// TestRspamdGreylistsOurPDF lets the gateway greylist each mail with an attachment. That must not delay the plain canaries.
func TestRspamdGreylistsOurPDF(t *testing.T) {
	t.Parallel()
	l := startLab(t)
	log := l.startGreylistingRspamd()
	c := startCluster(l, referenceFile, nil)
	c.set("gateway", "set", "smtpd_milters=inet:127.0.0.1:11332", "smtpd_peername_lookup=yes")

	c.try("check", "customer.test-content-from-relay", "--deadline", "15s") // the schedule would take half an hour
	within(t, patience, "Rspamd greylists the PDF", func() string { return findMissing(getFile(t, log), "(soft reject)") })
	c.must("check", "customer.test-from-relay")

	// The greylisting lasts for five minutes, and the relay then retries.
	within(t, patience, "the relay delivers the PDF", func() string {
		if queued := c.set("outside", "queue"); queued != "0" {
			return queued + " mails are queued"
		}
		return ""
	})
	c.awaitVotes(vote.Up)
	c.wantNoAlert()

	incidents, err := fetch[[]api.Incident](c.lab, regions[0], "/api/v1/incidents")
	if news := c.findNews(""); err != nil || len(incidents)+len(news) > 0 {
		t.Errorf("incidents %+v, messages %q, error %v", incidents, news, err)
	}
}

// startGreylistingRspamd starts Rspamd as a milter on port 11332, and returns the path of its log. It gives an attachment
// five points, and greylists from four.
func (l *lab) startGreylistingRspamd() (log string) {
	l.Helper()
	dir := l.path("rspamd")
	settings := map[string]string{
		"redis.conf":            `servers = "127.0.0.1";`,
		"groups.conf":           "symbols { HAS_ATTACHMENT { weight = 5; } }",
		"worker-normal.inc":     "count = 1;",
		"worker-controller.inc": "enabled = false;",
		"options.inc":           `disable_hyperscan = true; dns { nameserver = ["192.0.2.53"]; }`,
	}
	for _, needsInternet := range []string{"rbl", "fuzzy_check", "asn", "phishing"} {
		settings[needsInternet+".conf"] = "enabled = false;"
	}

	if err := os.MkdirAll(filepath.Join(dir, "local.d"), 0o700); err != nil {
		l.Fatal(err)
	}
	for name, text := range settings {
		putFile(l.T, filepath.Join(dir, "local.d", name), text+"\n")
	}
	mustRun(l, exec.Command("chown", "-R", "_rspamd:", dir))

	rspamd := []string{"rspamd", "--no-fork", "--user=_rspamd", "--group=_rspamd"}
	for _, variable := range []string{"LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR"} {
		rspamd = append(rspamd, "--var="+variable+"="+dir)
	}
	l.startServer("127.0.0.1:6379", "redis-server", "--bind", "127.0.0.1", "--save", "", "--dir", dir)
	l.startServer("127.0.0.1:11332", rspamd...)

	// Its port is open before its rules are loaded.
	within(l.T, patience, "Rspamd scans mail", func() string {
		out, err := l.command(center, "rspamc", "--connect", "127.0.0.1:11333", "/etc/resolv.conf").CombinedOutput()
		if findMissing(string(out), "Score:") != "" {
			return fmt.Sprint(string(out), err)
		}
		return ""
	})
	return filepath.Join(dir, "rspamd.log")
}

// TestPostgreyOnTheFirstDay starts a new monitor behind a gateway that greylists with postgrey's defaults. The relay gives each
// message an envelope sender of its own, as Amazon SES does, so each waits for a retry. The setup ends with the tenth.
func TestPostgreyOnTheFirstDay(t *testing.T) {
	t.Parallel()
	l := startLab(t)
	dir := l.path("postgrey")
	mustRun(t, exec.Command("install", "-d", "-o", "postgrey", dir))
	l.startServer("127.0.0.1:10023", "postgrey", "--inet=127.0.0.1:10023", "--dbdir="+dir)
	l.set("gateway", "set", "smtpd_recipient_restrictions=permit_mynetworks,check_policy_service inet:127.0.0.1:10023")

	go serveFreshSenders(l.listen("127.0.0.1:10024"))
	l.set("outside", "set", "sender_canonical_classes=envelope_sender", "sender_canonical_maps=tcp:127.0.0.1:10024")

	c := newCluster(l, referenceFile, nil)
	c.start("--force") // no inbound test message arrives while the commands wait
	c.awaitNews("warning", "inbound mail is being set up", "greylisting")
	within(t, time.Hour, "the setup is over", func() string {
		c.wantNoAlert()
		return findMissing(strings.Join(c.findNews(""), "\n"), "the setup is over")
	})

	// Trouble that is only a lasting delay has a ticket of its own, but not before the setup is over.
	var tickets int
	for _, news := range c.findNews("") {
		t.Log(news)
		if strings.Contains(news, "the setup is over") {
			break
		}
		if marks, _, _ := strings.Cut(news, ": "); !strings.Contains(marks, "update") {
			tickets++
		}
	}
	if tickets != 1 {
		t.Errorf("%d tickets, want one", tickets)
	}

	// The greylisting goes on after the setup, and must not raise an alert then either.
	countArrivals := func() int { return strings.Count(getFile(t, c.lab.path("tenant/log/delivery.log")), "stored mail") }
	c.awaitDeliveries(countArrivals() + 4)
	c.wantNoAlert()
}

// serveFreshSenders is a tcp_table(5) that maps the relay's senders to a new address each time, until the listener is closed.
// The address has no digits, because postgrey ignores those.
func serveFreshSenders(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}

		go func() {
			defer conn.Close()
			for requests := bufio.NewScanner(conn); requests.Scan(); {
				if !strings.HasPrefix(requests.Text(), "get agent1") {
					fmt.Fprintln(conn, "500 no such key")
					continue
				}

				local := make([]byte, 16)
				for i := range local {
					local[i] = 'a' + rand.N[byte](26)
				}
				fmt.Fprintf(conn, "200 %s@outside.test\n", local)
			}
		}()
	}
}
