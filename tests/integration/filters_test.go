//go:build integration && linux

package integration

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/message"
)

// maxSpamScore leaves room for a sender's reputation: Rspamd greylists from 4 points, and SpamAssassin marks from 5.
const maxSpamScore = 1

// TestSpamFilters scores plain and content canaries with the rules that Debian ships, without any network test.
func TestSpamFilters(t *testing.T) {
	t.Parallel()
	scoreByRspamd := startRspamd(t)

	for i := range 6 {
		isContent := i > 0
		mail := deliveredCanary(byte(i), isContent)
		for filter, score := range map[string]func(*testing.T, []byte) (float64, string){
			"Rspamd": scoreByRspamd, "SpamAssassin": scoreBySpamAssassin,
		} {
			points, rules := score(t, mail)
			t.Logf("%s, content %v: %.1f points: %s", filter, isContent, points, rules)
			if points > maxSpamScore {
				t.Errorf("%s gives more than %d points to\n%s", filter, maxSpamScore, mail)
			}
		}
		if isContent {
			checkPDF(t, mail)
		}
	}

	// Both must be able to object.
	spam := append(deliveredCanary(0, false), "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X\r\n"...)
	rspamd, _ := scoreByRspamd(t, spam)
	spamAssassin, _ := scoreBySpamAssassin(t, spam)
	if min(rspamd, spamAssassin) <= maxSpamScore {
		t.Errorf("the standard test spam gets %.1f and %.1f points", rspamd, spamAssassin)
	}
}

// deliveredCanary returns a canary in one of its wordings, as a relay hands it over.
func deliveredCanary(wording byte, isContent bool) []byte {
	c := probes.Canary{ID: probes.NewID(), IsContent: isContent, Sent: time.Now()}
	copy(c.ID[:], bytes.Repeat([]byte{wording}, 4))
	m := message.Message{
		Canary: c, Tag: probes.NewKey([]byte("key")).Tag(c.ID), From: "canary@example.net", To: "canary@example.com",
		Cluster: "prod", Region: "eu-west", Link: "https://www.example.com/",
	}

	received := fmt.Sprintf("Return-Path: <canary@example.net>\r\nReceived: from relay.example.net (relay.example.net [192.0.2.1])\r\n"+
		"\tby mx.example.com (Postfix) with ESMTPS id 4F2A\r\n\tfor <canary@example.com>; %s\r\n", c.Sent.Format(time.RFC1123Z))
	return append([]byte(received), m.Bytes()...)
}

func scoreBySpamAssassin(t *testing.T, mail []byte) (points float64, rules string) {
	cmd := exec.Command("spamassassin", "--local", "--nocreate-prefs", "--cf=use_bayes 0", "--cf=fold_headers 0",
		"--cf=score RCVD_ILLEGAL_IP 0") // our relay has an address that is reserved for examples
	cmd.Stdin = bytes.NewReader(mail)
	out, err := cmd.Output()

	status := regexp.MustCompile(`X-Spam-Status: \w+, score=(\S+) \S+ tests=(\S+)`).FindSubmatch(out)
	if err != nil || status == nil {
		t.Fatalf("spamassassin: %v\n%s", err, out)
	}
	points, err = strconv.ParseFloat(string(status[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return points, string(status[2])
}

// startRspamd starts Rspamd in a network of its own, which leads nowhere, and returns a function that asks it.
func startRspamd(t *testing.T) func(*testing.T, []byte) (points float64, rules string) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "socket")
	settings := map[string]string{
		"worker-normal.inc":     fmt.Sprintf("bind_socket = %q; count = 1;", socket),
		"worker-controller.inc": "enabled = false;",
		"worker-proxy.inc":      "enabled = false;",
		"logging.inc":           `type = "console"; level = "error";`,
		"options.inc":           `disable_hyperscan = true; dns { nameserver = ["127.0.0.1"]; timeout = 0.1s; retransmits = 1; }`,
	}
	for _, needsNetwork := range []string{"rbl", "fuzzy_check", "asn", "spf", "dkim", "dmarc", "hfilter"} {
		settings[needsNetwork+".conf"] = "enabled = false;"
	}

	if err := os.Mkdir(filepath.Join(dir, "override.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range settings {
		if err := os.WriteFile(filepath.Join(dir, "override.d", name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	server := exec.Command("unshare", "--net", "--pid", "--kill-child", "sh", "-c", `ip link set lo up && exec "$@"`, "-",
		"rspamd", "--no-fork", "--insecure", "--var=LOCAL_CONFDIR="+dir, "--var=DBDIR="+dir, "--var=RUNDIR="+dir)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Process.Kill()
		server.Wait()
	})
	within(t, 5*time.Minute, "Rspamd listens", func() string {
		_, err := os.Stat(socket)
		return describeError(err)
	})

	return func(t *testing.T, mail []byte) (points float64, rules string) {
		cmd := exec.Command("rspamc", "--connect", socket, "--json", "--timeout", "120", "--ip", "192.0.2.1",
			"--hostname", "relay.example.net", "--helo", "relay.example.net", "--from", "canary@example.net", "--rcpt", "canary@example.com")
		cmd.Stdin = bytes.NewReader(mail)
		out, err := cmd.CombinedOutput()

		var result struct {
			Score   float64
			Symbols map[string]struct{ Score float64 }
		}
		if err != nil || json.Unmarshal(out, &result) != nil || len(result.Symbols) == 0 {
			t.Fatalf("rspamc: %v\n%s", err, out)
		}
		for name, symbol := range result.Symbols {
			if symbol.Score != 0 {
				rules += fmt.Sprintf("%s=%.1f ", name, symbol.Score)
			}
		}
		return result.Score, rules
	}
}

// checkPDF has qpdf check a mail's attachment. Even a warning fails it.
func checkPDF(t *testing.T, mail []byte) {
	_, encoded, _ := bytes.Cut(mail, []byte("base64\r\n\r\n"))
	encoded, _, _ = bytes.Cut(encoded, []byte("--"))
	pdf, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil {
		t.Fatal(err)
	}

	file := filepath.Join(t.TempDir(), "attachment.pdf")
	if err := os.WriteFile(file, pdf, 0o600); err != nil {
		t.Fatal(err)
	}
	mustRun(t, exec.Command("qpdf", "--check", file))
}
