package graph

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/oauth"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/memnet"
)

// world is a tenant and an account in virtual time.
type world struct {
	*testing.T
	*graphtest.Tenant
	cfg    smtp.Config
	sender *Sender
}

var ownKey = probes.NewKey([]byte("ours"))

func play(t *testing.T, name string, story func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, w := memnet.NewNetwork(), &world{T: t, Tenant: graphtest.NewTenant()}
			t.Cleanup(func() { sleep(time.Minute) }) // net/http lingers on closed connections
			for _, host := range []string{"graph.test", "other.test"} {
				l, err := n.Listen(host + ":443")
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(w.Serve(l, host))
			}
			trust := &tls.Config{RootCAs: w.CA.CertPool()}
			tokens, err := oauth.New(oauth.Config{Endpoint: "https://graph.test/token", ClientID: graphtest.ClientID, ClientSecret: secret.New(graphtest.ClientSecret),
				Scopes: []string{"https://graph.test/.default"},
				Client: &http.Client{Transport: &http.Transport{DialContext: n.Dial("agent.test"), TLSClientConfig: trust, DisableKeepAlives: true}}})
			if err != nil {
				t.Fatal(err)
			}
			w.cfg = smtp.Config{Address: "https://graph.test", Username: graphtest.User, Tokens: tokens, TLSConfig: trust, Dial: n.Dial("agent.test")}
			w.sender = NewSender(w.cfg)
			story(w)
		})
	})
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func newCanary(key probes.Key) []byte {
	id := probes.NewID()
	return message.Message{Canary: probes.Canary{ID: id}, Tag: key.Tag(id), From: graphtest.User, To: graphtest.User, Cluster: "c", Region: "r", Date: time.Now()}.Bytes()
}

// send sends a canary and checks its outcome. InFlight means accepted.
func (w *world) send(want probes.Outcome) (smtp.Result, *probes.Error) {
	w.Helper()
	res, err := w.sender.Send(w.Context(), smtp.Message{Content: newCanary(ownKey)}, nil)
	e := probes.AsError(probes.StageNone, err)
	if e == nil && want != probes.InFlight || e != nil && e.Outcome != want {
		w.Fatalf("want %v, got %#v\n%s", want, e, res.Dialogue)
	}
	if shown := fmt.Sprint(res, err); strings.Contains(shown, "token-") {
		w.Errorf("the token leaks: %s", shown)
	}
	return res, e
}

func TestSend(t *testing.T) {
	play(t, "accepted", func(w *world) {
		res, _ := w.send(probes.InFlight)
		sleep(time.Second)
		stages := []probes.Stage{probes.StageConnect, probes.StageTLS, probes.StageData}
		if !slices.EqualFunc(res.Timings, stages, func(t probes.Timing, s probes.Stage) bool { return t.Stage == s }) ||
			res.Accepted.IsZero() || res.QueueID == "" || !res.TLS.Verified || res.Egress == "" || w.Count("inbox") != 1 ||
			!strings.Contains(res.Dialogue.String(), "C  POST /v1.0/users/canary@provider.test/sendMail") {
			w.Errorf("%+v", res)
		}
	})
	play(t, "expired and revoked tokens are replaced", func(w *world) {
		w.send(probes.InFlight)
		sleep(2 * time.Hour)
		w.send(probes.InFlight)
		sleep(2 * time.Minute)
		w.Authority.RevokeTokens()
		if res, _ := w.send(probes.InFlight); len(res.Timings) != 3 || w.Count("sentitems") != 3 {
			w.Errorf("%d sent: %+v", w.Count("sentitems"), res)
		}
	})
	play(t, "Retry-After", func(w *world) {
		w.Refuse("", 429, "ApplicationThrottled")
		w.send(probes.Throttled)
		w.Intercept(nil)
		sleep(89 * time.Second)
		w.send(probes.Throttled)
		sleep(2 * time.Second)
		w.send(probes.InFlight)
	})
	play(t, "a mailbox outside the application's scope", func(w *world) {
		w.sender.cfg.Username = "boss@provider.test"
		w.send(probes.Policy)
	})
}

// Sending and reading classify an error alike.
func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   probes.Outcome
		hint   string
	}{
		{400, "ErrorInvalidRecipients", probes.Policy, "refuses the request"},
		{401, "InvalidAuthenticationToken", probes.Policy, "refuses the token"},
		{403, "ErrorAccessDenied", probes.Policy, "Mail.Send"},
		{403, "ErrorQuotaExceeded", probes.Policy, "full"},
		{404, "MailboxNotEnabledForRESTAPI", probes.Policy, "licence"},
		{429, "", probes.Throttled, "throttles"},
		{503, "CommandConcurrencyLimitReached", probes.Throttled, "throttles"},
		{503, "ErrorMailboxMoveInProgress", probes.Unknown, "moving"},
		{507, "", probes.Policy, "full"},
		{500, "ErrorInternalServerError", probes.Failed, "Service health"},
		{503, "", probes.Failed, "Service health"},
	} {
		play(t, fmt.Sprint(c.status, c.code), func(w *world) {
			w.Refuse("", c.status, c.code)
			if _, e := w.send(c.want); !strings.Contains(e.Hint, c.hint) || e.Reply.Code != c.status {
				w.Errorf("%#v", e)
			}
			m := w.watch()
			sleep(10 * time.Second)
			m.wantUnreadable(c.want)
			if shown := m.FailureTranscript().String(); !strings.Contains(shown, fmt.Sprint("S  ", c.status)) || strings.Contains(shown, "token-") {
				w.Error(shown)
			}
		})
	}
}

func TestHostileServer(t *testing.T) {
	ok := func(body string) string { return "HTTP/1.1 200 OK\r\n\r\n" + body }
	for name, c := range map[string]struct {
		start, repeat string
		send, read    probes.Outcome
	}{
		"silent":         {"", "", probes.Ambiguous, probes.Failed},
		"gateway":        {"HTTP/1.1 504 x\r\n\r\n", "", probes.Ambiguous, probes.Failed},
		"not HTTP":       {"220 smtp\r\n", "", probes.Unknown, probes.Unknown},
		"endless header": {"HTTP/1.1 200 OK\r\nX: ", "x", probes.Unknown, probes.Unknown},
		"endless body":   {ok(""), "[", probes.Unknown, probes.Unknown},
		"redirect":       {"HTTP/1.1 307 x\r\nLocation: https://other.test/v1.0/users/x/sendMail\r\n\r\n", "", probes.Unknown, probes.Unknown},
		"no link":        {ok(`{"value":[]}`), "", probes.Unknown, probes.Unknown},
		"no list":        {ok(`{"@odata.deltaLink":"https://graph.test/"}`), "", probes.Unknown, probes.Unknown},
		"null":           {ok(`{"value":[null],"@odata.deltaLink":"https://graph.test/"}`), "", probes.Unknown, probes.Unknown},
		"foreign next":   {ok(`{"value":[],"@odata.nextLink":"https://graph.test@other.test/v1.0/users/x/mailFolders/inbox/messages/delta"}`), "", probes.Unknown, probes.Unknown},
		"foreign delta":  {ok(`{"value":[],"@odata.deltaLink":"https://graph.test:444/"}`), "", probes.Unknown, probes.Unknown},
		"clear link":     {ok(`{"value":[],"@odata.deltaLink":"http://graph.test/"}`), "", probes.Unknown, probes.Unknown},
	} {
		play(t, name, func(w *world) {
			w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
				if r.Host != "graph.test" {
					w.Errorf("the token went to %s", r.Host)
				}
				conn, _, _ := http.NewResponseController(out).Hijack()
				defer conn.Close()
				_, err := io.WriteString(conn, c.start)
				for err == nil && c.repeat != "" {
					_, err = io.WriteString(conn, strings.Repeat(c.repeat, 16<<10))
				}
				if c.start == "" {
					io.Copy(io.Discard, conn)
				}
				return true
			})
			w.send(c.send)
			m := w.watch()
			if c.start == "" {
				sleep(30 * time.Second)
			}
			m.wantUnreadable(c.read)
		})
	}
}
