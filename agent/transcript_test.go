package agent

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/testnet"
)

// noSecret fails the test if the password is in text in any form in which it
// goes over the wire, or a whole tag.
func noSecret(t *testing.T, text string) {
	t.Helper()
	for _, form := range []string{worldPassword, base64.StdEncoding.EncodeToString([]byte(worldPassword)),
		base64.StdEncoding.EncodeToString([]byte("\x00canary\x00" + worldPassword))} {
		if strings.Contains(text, strings.TrimRight(form, "=")) {
			t.Errorf("a secret is shown:\n%s", text)
		}
	}
	if tags := probes.FindTags(text, 1); len(tags) > 0 {
		t.Errorf("whoever reads this can feign the delivery of %s:\n%s", tags[0], text)
	}
}

func TestTheLastFailureIsKeptOverARestart(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		if code, page := w.get("/debug/transcript/here-mail"); code != 200 || strings.Count(page, "none so far") != 2 {
			t.Errorf("%d\n%s", code, page)
		}
		if code, _ := w.get("/debug/transcript/elsewhere"); code != 404 {
			t.Errorf("a route that is not there: %d", code)
		}
		w.provider.RefuseAuth(true)
		w.provider.CutIMAP()
		c := w.has(3*time.Minute, probes.AuthFailed)
		w.within(2*time.Minute, "both sides", func() bool { // the cut may meet the next connection too
			_, page := w.get("/debug/transcript/here-mail")
			return strings.Contains(page, "auth_failed at stage auth") && strings.Contains(page, "auth_failed at stage retrieve")
		})
		w.stop()
		w.start()
		_, page := w.get("/debug/transcript/here-mail")
		for _, want := range []string{"test message " + c.ID.String() + " auth_failed at stage auth", "EHLO provider.test", "S  535 ", "logging in as canary",
			"mailbox canaries", "auth_failed at stage retrieve", "what to do: "} {
			if !strings.Contains(page, want) {
				t.Errorf("missing: %s\n%s", want, page)
			}
		}
		noSecret(t, page)
	})
}

// The transcript of an accepted canary that never arrived ends with the server's reply. The mailbox
// scan appears beside it.
func TestALostCanaryHasItsDialogue(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.provider.Set(mailsim.Drop)
		time.Sleep(time.Second / 2) // look between the agent's ticks: at the next one, a newer loss replaces the transcript
		c := w.has(8*time.Minute, probes.Lost)
		var page string
		w.within(time.Second, "it is kept", func() bool {
			_, page = w.get("/debug/transcript/here-mail")
			return strings.Count(page, "test message "+c.ID.String()+" overdue at stage transit") == 2
		})
		for _, want := range []string{"the message, ", c.QueueID, "not found by a full scan", "UID FETCH"} {
			if !strings.Contains(page, want) {
				t.Errorf("missing: %s\n%s", want, page)
			}
		}
		noSecret(t, page)
	})
}

// Transcripts exist while the provider holds accepted mail, although nothing has failed yet. They show
// the oldest canary's submission and the empty mailbox.
func TestAnAwaitedCanaryHasItsDialogue(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.has(3*time.Minute, probes.Delivered)
		w.provider.Set(mailsim.Drop)
		c := w.has(3*time.Minute, probes.InFlight)
		time.Sleep(2 * time.Minute)
		_, page := w.get("/debug/transcript/here-mail")
		for _, want := range []string{"test message " + c.ID.String() + " in_flight", "not in the mailbox after 2m", "under way: ", "S  250 2.0.0 ", "logging in as canary",
			"nothing new between ", "NOOP", "the last test message that failed: none so far"} {
			if !strings.Contains(page, want) {
				t.Errorf("missing: %s\n%s", want, page)
			}
		}
		noSecret(t, page)
		w.provider.Set(mailsim.Normal)
		w.has(10*time.Minute, probes.Lost)
		w.within(5*time.Minute, "nothing is pending", func() bool {
			_, page = w.get("/debug/transcript/here-mail")
			return !strings.Contains(page, "oldest pending")
		})
	})
}

// echo is a server that repeats all input, including credentials.
func echo(c net.Conn, greeting, refuse string) {
	fmt.Fprintf(c, "%s\r\n", greeting)
	lines := bufio.NewScanner(c)
	for lines.Scan() {
		tag, rest, _ := strings.Cut(lines.Text(), " ")
		switch {
		case strings.HasPrefix(lines.Text(), "EHLO"):
			fmt.Fprint(c, "250-echo\r\n250 AUTH PLAIN LOGIN\r\n")
		case strings.HasPrefix(rest, "CAPABILITY"):
			fmt.Fprintf(c, "* CAPABILITY IMAP4rev1 AUTH=PLAIN SASL-IR\r\n%s OK\r\n", tag)
		default:
			fmt.Fprintf(c, refuse+"\r\n", tag, lines.Text())
		}
	}
	c.Close()
}

func TestAServerThatEchoesThePasswordShowsItToNobody(t *testing.T) {
	change := func(c *Config) {
		s, m := &c.Routes[0].Submit, &c.Mailboxes[0]
		s.Address, s.TLS, s.TLSConfig, s.AllowPlainAuth = "echo.test:25", probes.Plain, nil, true
		m.Address, m.TLS = "echo.test:143", probes.Plain
	}
	inWorld(t, change, func(w *world) {
		for address, words := range map[string][2]string{
			"echo.test:25":  {"220 echo", "535-5.7.8 %[2]s\r\n535 5.7.8 no: %[2]s"},
			"echo.test:143": {"* OK echo", "* NO %[2]s\r\n%[1]s NO [AUTHENTICATIONFAILED] %[2]s"},
		} {
			l, err := w.network.Listen(address)
			if err != nil {
				t.Fatal(err)
			}
			defer testnet.Serve(l, nil, func(c net.Conn) { echo(c, words[0], words[1]) })()
		}
		w.has(3*time.Minute, probes.AuthFailed)
		var page string
		w.within(10*time.Minute, "both sides", func() bool {
			_, page = w.get("/debug/transcript/here-mail")
			return !strings.Contains(page, "none so far") && strings.Count(page, "<secret>") > 1
		})
		noSecret(t, page)
		for _, c := range w.canaries() {
			noSecret(t, fmt.Sprintf("%+v", c))
		}
	})
}

// No output may let its reader fake a delivery or a bounce, whatever the server repeats. The journal
// stores canary identifiers and recomputes their tags.
func TestATagIsShownToNobody(t *testing.T) {
	var log strings.Builder
	change := func(c *Config) {
		c.Node.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		c.Routes[0].To, c.Routes[0].ReturnPath = "canary+{tag}@provider.test", "canary+{tag}@provider.test"
		echoed := c.Routes[0]
		echoed.Name, echoed.Submit.Username = "here-echo", ""
		echoed.Submit.Address, echoed.Submit.TLS, echoed.Submit.TLSConfig = "echo.test:25", probes.Plain, nil
		c.Routes = append(c.Routes, echoed)
	}
	inWorld(t, change, func(w *world) {
		l, err := w.network.Listen("echo.test:25")
		if err != nil {
			t.Fatal(err)
		}
		defer testnet.Serve(l, nil, func(c net.Conn) { echo(c, "220 echo", "550-5.1.1 %[2]s\r\n550 5.1.1 no: %[2]s") })()
		w.has(5*time.Minute, probes.Failed)
		w.provider.Set(mailsim.Bounce)
		w.has(5*time.Minute, probes.Bounced)
		w.provider.Set(mailsim.Drop)
		w.has(5*time.Minute, probes.InFlight)
		time.Sleep(time.Minute)
		for path, want := range map[string]string{"/debug/transcript/here-mail": "ENVID=mq1-", "/debug/transcript/here-echo": "MAIL FROM:<canary+mqr-", "/debug/routes": "", "/metrics": ""} {
			_, page := w.get(path)
			if !strings.Contains(page, want) {
				t.Errorf("%s: no %s:\n%s", path, want, page)
			}
			noSecret(t, page)
		}
		w.stop()
		noSecret(t, log.String())
		files, err := filepath.Glob(filepath.Join(w.dir, "*"))
		if err != nil || len(files) == 0 {
			t.Fatal(files, err)
		}
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			if tags := probes.FindTags(string(b), 1); len(tags) > 0 {
				t.Errorf("%s holds %s", f, tags[0])
			}
		}
		w.start()
	})
}
