package receiver

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/testnet"
)

func TestACanaryIsKeptBeforeItIsAccepted(t *testing.T) {
	inWorld(t, func(w *world) {
		w.wantEvents("scanned proven")
		m := newCanary(key)
		c := w.begin("gateway.test")
		c.send(m.Bytes(), 250)
		w.wantEvents("seen kept")

		s := w.seen[0]
		if !s.At.Equal(time.Now()) || !s.Internal.IsZero() || !s.Absent.IsZero() || s.Mailbox != "regions" {
			t.Errorf("wrong times or mailbox: %+v", s)
		}
		if altered := m.Altered(s.Fields(), s.Text); altered != nil || message.BodyDiffers(s.Header, s.Size) {
			t.Errorf("the canary counts as altered: %v", altered)
		}
		if hops := s.Fields().Hops(); len(hops) != 1 || hops[0].From != "gateway.test" || hops[0].By != host || hops[0].With != "ESMTP" {
			t.Errorf("wrong hops: %+v", hops)
		}

		// Exchange sends in chunks.
		text := newCanary(key).Bytes()
		c.say("MAIL FROM:<>", 250)
		c.say("RCPT TO:<"+recipient+">", 250)
		fmt.Fprintf(c, "BDAT %d LAST\r\n%s", len(text), text)
		c.want(250)
		w.wantEvents("seen kept")
		if w.seen[1].UID <= s.UID {
			t.Errorf("UID %d follows %d", w.seen[1].UID, s.UID)
		}

		w.Scan()
		w.wantEvents("scanned proven")
	})
}

func TestWhichMailIsAccepted(t *testing.T) {
	inWorld(t, func(w *world) {
		m := newCanary(key)
		_, body := message.CutHeader(m.Bytes())
		banner := strings.Repeat("<b>This mail comes from outside.</b>", 500) + "\r\n"

		for _, c := range []struct {
			name, text string
			code       int
		}{
			{"a gateway has written a new header", "From: canary@example.com\r\n\r\n" + string(body), 250},
			{"it has added long banners", string(m.Bytes()) + strings.Repeat(banner, 40), 250},
			{"no tag", "Subject: hello\r\n\r\nhello\r\n", 550},
			{"a forged tag", string(newCanary(probes.NewKey(nil)).Bytes()), 550},
			{"our tag, which the handler cannot place", string(newCanary(formerKey).Bytes()), 451},
		} {
			t.Log(c.name)
			w.begin("gateway.test").send([]byte(c.text), c.code)
		}
		w.wantNoFailure()
	}, func(_ *world, c *reader.Config) { c.Senders = []string{"canary@example.com"} })
}

func TestTheRecipient(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.begin("gateway.test")
		for _, to := range []string{
			strings.ToUpper(recipient), recipient + ".", key.Mailbox() + "+0123456789@" + host, formerKey.Mailbox() + "@" + host,
		} {
			c.say("RCPT TO:<"+to+">", 250)
		}
		for range maxRecipients - 4 {
			c.say("RCPT TO:<"+recipient+">", 250)
		}
		c.say("RCPT TO:<"+recipient+">", 452)
	})

	if !probes.ValidAddress(key.Mailbox()+"+0123456789@"+host) || probes.FindTags(recipient, 1) != nil {
		t.Errorf("%s has no room for a suffix, or looks like a tag", recipient)
	}
	if clean := probes.Clean("550 <" + recipient + ">: unknown"); strings.Contains(clean, key.Mailbox()) {
		t.Errorf("a server's text shows the recipient: %s", clean)
	}
}

// The addresses are those of Nmap's smtp-open-relay, and the same with the true recipient in them.
func TestItIsNoOpenRelay(t *testing.T) {
	box := key.Mailbox()
	recipients := []string{
		"<victim@other.test>", "victim@other.test", "<victim>", "<>",
		"<postmaster>", "<postmaster@" + host + ">", "<canary@" + host + ">", "<victim@[10.0.0.1]>",
		"<victim%other.test@" + host + ">", "<other.test!victim@" + host + ">", "<victim@other.test@" + host + ">",
		`<"victim@other.test">`, `<"victim@other.test"@` + host + ">", `<"victim%other.test">`,
		"<@" + host + ":victim@other.test>", "<@" + host + ",@other.test:victim@other.test>",
		"<" + box + "@other.test>", "<" + box + "%other.test@" + host + ">", "<" + recipient + "@other.test>",
		"<" + recipient + ".other.test>", "<" + box + "@sub." + host + ">", `<"` + recipient + `"@other.test>`,
		"<" + box + "+@" + host + "@other.test>", "<" + box[:len(box)-1] + "@" + host + ">", "<x" + recipient + ">",
	}

	inWorld(t, func(w *world) {
		w.takeEvents()
		for _, from := range []string{"", "postmaster@" + host, recipient, "spammer@other.test"} {
			c := w.dial("spammer.test")
			c.want(220)
			if offer := c.say("EHLO "+host, 250); strings.Contains(offer, "AUTH") {
				t.Errorf("it offers a login: %s", offer)
			}
			c.say("AUTH PLAIN AGEAYg==", 5)
			c.say("MAIL FROM:<"+from+">", 250)
			for _, to := range recipients {
				c.say("RCPT TO:"+to, 5)
			}
			c.say("DATA", 5)
		}
		w.wantEvents("")
	})
}

// Only CR LF . CR LF ends a message (CVE-2023-51764), so the rest is never taken for commands.
func TestSmuggling(t *testing.T) {
	for _, end := range []string{"\n.\n", "\n.\r\n", "\r\n.\n", "\r.\r", "\r\n.\r", "\r\n\x00.\r\n"} {
		inWorld(t, func(w *world) {
			w.takeEvents()
			c := w.begin("spammer.test")
			c.send([]byte("Subject: a\r\n\r\na"+end+"MAIL FROM:<>\r\nRCPT TO:<"+recipient+">\r\nDATA\r\nSubject: b\r\n\r\nb\r\n"), 550)
			c.say("QUIT", 221)
			w.wantEvents("seen")
		})
	}
}

// sendWithTLS delivers a canary after STARTTLS.
func (w *world) sendWithTLS(config *tls.Config) {
	w.Helper()
	c, err := smtp.NewClientStartTLS(w.dial("gateway.test").Conn, config)
	w.must(err)
	if offered, _ := c.Extension("AUTH"); offered {
		w.Error("it offers a login")
	}
	w.must(c.SendMail("canary@example.com", []string{recipient}, bytes.NewReader(newCanary(key).Bytes())))

	w.wantNoFailure()
	if hops := message.ParseHeader(w.seen[0].Header).Hops(); hops[0].With != "ESMTPS" {
		w.Errorf("the Received field does not show TLS: %+v", hops)
	}
}

func TestSTARTTLS(t *testing.T) {
	inWorld(t, func(w *world) {
		verifyName := func(s tls.ConnectionState) error { return s.PeerCertificates[0].VerifyHostname(host) }
		w.sendWithTLS(&tls.Config{InsecureSkipVerify: true, VerifyConnection: verifyName})
	})

	trust := &tls.Config{ServerName: host}
	inWorld(t, func(w *world) { w.sendWithTLS(trust) }, func(w *world, c *reader.Config) {
		ca, err := mailsim.NewCA()
		w.must(err)
		cert, err := ca.Leaf(host)
		w.must(err)
		trust.RootCAs = ca.CertPool()
		c.TLSConfig = &tls.Config{Certificates: []tls.Certificate{cert}}
	})
}

func TestItWaitsForItsPort(t *testing.T) {
	var squatter net.Listener
	inWorld(t, func(w *world) {
		w.Scan()
		w.wantEvents("failed")
		if e := w.firstFailure(); e.Outcome != probes.Unknown || !strings.Contains(e.Hint, "another program has the port") {
			t.Errorf("wrong failure: %+v", e)
		}

		time.Sleep(defaultBackoff)
		w.wantEvents("failed")
		squatter.Close()
		time.Sleep(defaultBackoff)
		if events := w.takeEvents(); !strings.HasPrefix(events, "scanned proven") {
			t.Errorf("the handler got %q, want a scan", events)
		}
		w.deliver("gateway.test")
	}, func(w *world, _ *reader.Config) { squatter, _ = w.network.Listen(address) })

	if hint := hintOfListenError(os.NewSyscallError("bind", syscall.EACCES)); !strings.Contains(hint, "CAP_NET_BIND_SERVICE") {
		t.Errorf("wrong hint without permission: %s", hint)
	}
}

// exhausted is a listener of a process that is out of open files.
type exhausted struct{ net.Listener }

func (exhausted) Accept() (net.Conn, error) {
	time.Sleep(time.Second)
	return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
}

func TestAPortThatAcceptsNobodyFails(t *testing.T) {
	inWorld(t, func(w *world) {
		time.Sleep(2 * time.Second)
		w.wantEvents("scanned proven failed")
	}, func(w *world, c *reader.Config) {
		c.Listen = func(address string) (net.Listener, error) {
			l, err := w.network.Listen(address)
			return exhausted{l}, err
		}
	})
}

func TestOnlyACheckOfThisHostGetsItsCanaries(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deliver("gateway.test")
		m := newCanary(key.ForChecks())
		w.begin("gateway.test").send(m.Bytes(), 250)

		daemon := Client{URL: "http://localhost", Key: key, HTTP: &http.Client{Transport: testnet.Transport{Handler: w.Receiver}}}
		state, err := daemon.Fetch(w.Context(), 0)
		if err != nil || len(state.Mails) != 1 || !bytes.HasSuffix(state.Mails[0].Text, m.Bytes()) {
			w.Fatalf("want only the check's canary, got %d mails and %v", len(state.Mails), err)
		}
		if later, err := daemon.Fetch(w.Context(), state.Mails[0].UID); err != nil || len(later.Mails) > 0 {
			t.Errorf("it comes again: %v", err)
		}

		// Any server on the way can replay the tag.
		large := pad(m.Bytes(), message.MaxTextSize)
		for range 2 * maxKeptBytes / message.MaxTextSize {
			c := w.begin("gateway.test")
			c.send(large, 250)
			c.Close()
		}
		if state, err := daemon.Fetch(w.Context(), 0); err != nil || len(state.Mails) > maxKeptBytes/message.MaxTextSize {
			t.Errorf("it keeps %d large mails (%v)", len(state.Mails), err)
		}

		for _, token := range []string{"", key.Tag(probes.NewID()), probes.NewKey(nil).ForChecks().Tag(probes.NewID())} {
			req := httptest.NewRequest(http.MethodGet, Path, nil)
			req.Header.Set("Authorization", "Bearer "+token)
			resp := httptest.NewRecorder()
			if w.ServeHTTP(resp, req); resp.Code != http.StatusForbidden {
				t.Errorf("a stranger gets status %d", resp.Code)
			}
		}
	})
}

// FuzzSession sends any bytes, in which "$TO" stands for the recipient. They cannot hold a tag, so no mail may be
// accepted. The connection must end by itself, leave no goroutine behind, and not harm the next.
func FuzzSession(f *testing.F) {
	const envelope = "EHLO a.test\r\nMAIL FROM:<a@a.test> SIZE=10\r\nRCPT TO:<$TO>\r\n"
	for _, seed := range []string{
		envelope + "DATA\r\nSubject: a\r\n\r\n..a\r\n.\r\nQUIT\r\n",
		envelope + "DATA\r\nContent-Type: multipart/report; report-type=delivery-status; boundary=a\r\n\r\n--a\r\n",
		envelope + "BDAT 3\r\nabcBDAT 1 LAST\r\nd",
		envelope + "BDAT 3\r\nabcRSET\r\nBDAT 4294967295 LAST\r\n",
		"EHLO a\r\nSTARTTLS\r\n\x16\x03\x01\x00\x01\x01",
		"HELO a\r\nQUIT\r\nMAIL FROM:<>\r\n",
		"EHLO \x00\r\nAUTH LOGIN\r\nVRFY a\r\nMAIL FROM:<\"\\\r\n",
	} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, input string) {
		inWorld(t, func(w *world) {
			c := w.dial("stranger.test")
			io.WriteString(c, strings.ReplaceAll(input, "$TO", recipient))
			time.Sleep(maxEnvelopeTime + maxMessageTime)

			c.SetReadDeadline(time.Now().Add(time.Second))
			replies, err := io.ReadAll(c)
			if os.IsTimeout(err) {
				t.Error("the connection is still open")
			}
			if bytes.Contains(replies, []byte("\n250 2.0.0 OK: queued")) || strings.Contains(w.takeEvents(), "kept") {
				t.Errorf("a mail was accepted:\n%s", replies)
			}
			w.deliver("gateway.test")
		})
	})
}
