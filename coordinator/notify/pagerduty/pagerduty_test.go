package pagerduty

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/secret"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

const routingKey = "R0UT1NGKEYMARKER/+=&"

func dest(t *testing.T, h http.Handler) *Destination {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	d, err := New(Config{URL: srv.URL, RoutingKey: secret.New(routingKey), ClientURL: "https://status.example"})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func trigger() notify.Event {
	return notify.Event{
		Action:    store.Trigger,
		Alert:     api.AlertID{Cluster: "test", Subject: "outage/mx", Epoch: 1},
		Summary:   "outage: mx",
		Severity:  notify.Critical,
		Source:    "example",
		Component: "mx",
		Class:     "outage",
		At:        time.Date(2026, 11, 22, 10, 0, 0, 0, time.UTC),
		Details:   map[string]any{"votes": "3 of 5"},
		Links:     []notify.Link{{Href: "https://status.example/i/1", Text: "incident"}},
	}
}

// wantFailure checks that err is a *notify.Error with these flags, and returns it.
func wantFailure(t *testing.T, err error, permanent, rejected bool) *notify.Error {
	t.Helper()
	e, ok := errors.AsType[*notify.Error](err)
	if !ok {
		t.Fatalf("error of Send = %v, want a *notify.Error", err)
	}
	if e.Permanent != permanent {
		t.Errorf("Permanent of the error %q = %v, want %v", err, e.Permanent, permanent)
	}
	if e.Rejected != rejected {
		t.Errorf("Rejected of the error %q = %v, want %v", err, e.Rejected, rejected)
	}
	return e
}

func TestEventsArriveAsPagerDutyWantsThem(t *testing.T) {
	pd := &pagersim.Server{}
	pd.Accept(routingKey)
	d := dest(t, pd)
	for _, a := range []store.Action{store.Trigger, store.Trigger, store.Resolve, store.Resolve, store.Trigger} {
		e := trigger()
		e.Action = a
		if err := d.Send(t.Context(), e); err != nil {
			t.Fatalf("sending a %s: %v", a, err)
		}
	}
	var effects []string
	for _, c := range pd.RecordedCalls() {
		effects = append(effects, c.Effect)
	}
	if got, want := strings.Join(effects, " "), "opened folded resolved dropped opened"; got != want {
		t.Errorf("effects of two triggers, two resolves and a trigger = %q, want %q", got, want)
	}
	var p map[string]any
	if err := json.Unmarshal(pd.RecordedCalls()[0].Payload, &p); err != nil {
		t.Fatal(err)
	}
	for k, want := range map[string]string{
		"summary":   "outage: mx",
		"severity":  "critical",
		"source":    "example",
		"component": "mx",
		"class":     "outage",
		"timestamp": "2026-11-22T10:00:00Z",
	} {
		if p[k] != want {
			t.Errorf("%s in the trigger's payload = %v, want %s", k, p[k], want)
		}
	}
}

func TestLimitsAreRespected(t *testing.T) {
	pd := &pagersim.Server{}
	d := dest(t, pd)
	e := trigger()
	e.Summary = strings.Repeat("ü", 3000)
	e.Severity, e.Source = "dreadful", ""
	e.Details = map[string]any{"small": "kept", "large": strings.Repeat("x", 600<<10), "odd": make(chan int)}
	if err := d.Send(t.Context(), e); err != nil {
		t.Fatal(err)
	}
	var p struct {
		Summary, Severity string
		Details           map[string]any `json:"custom_details"`
	}
	if err := json.Unmarshal(pd.RecordedCalls()[0].Payload, &p); err != nil {
		t.Fatal(err)
	}
	if n := len([]rune(p.Summary)); n != MaxSummary {
		t.Errorf("a long summary is sent with %d characters, want %d", n, MaxSummary)
	}
	if p.Severity != "critical" {
		t.Errorf("an unknown severity is sent as %q, want critical", p.Severity)
	}
	if p.Details["small"] != "kept" || len(p.Details) != 1 {
		t.Errorf("details = %.40v, want only small: kept", p.Details)
	}
}

func TestErrorsSayWhetherToTryAgain(t *testing.T) {
	answer := func(status int, body string, header ...string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			for i := 0; i < len(header); i += 2 {
				w.Header().Set(header[i], header[i+1])
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	for name, c := range map[string]struct {
		h                   http.HandlerFunc
		permanent, rejected bool
		after               time.Duration // -1: about an hour
		text                string
	}{
		"429": {answer(429, `{"message":"slow down"}`, "Retry-After", "17"),
			false, true, 17 * time.Second, "slow down"},
		"429 till then": {
			answer(429, ``, "Retry-After", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)), false, true, -1, "429",
		},
		"429 nonsense": {answer(429, ``, "Retry-After", "soon"), false, true, 0, "429"},
		"429 for ever": {answer(429, ``, "Retry-After", "99999999"), false, true, 24 * time.Hour, "429"},
		"503":          {answer(503, "upstream\x1b[31m"), false, false, 0, `upstream\x1b[31m`},
		"400":          {answer(400, `{"status":"invalid event","errors":["no"]}`), true, true, 0, "invalid event"},
		"400, echoing": {
			answer(400, `Invalid routing key `+routingKey+` `+url.QueryEscape(routingKey)), true, true, 0, "<secret>",
		},
		"portal":         {answer(200, `<html>log in</html>`), false, false, 0, "not PagerDuty's answer"},
		"202, no JSON":   {answer(202, `accepted`), false, false, 0, "not PagerDuty's answer"},
		"202, no status": {answer(202, `{}`), false, false, 0, "not PagerDuty's answer"},
		"redirect":       {answer(302, ``, "Location", "https://elsewhere.example/"), false, false, 0, "302"},
		"flood":          {answer(500, strings.Repeat("x", 1<<20)), false, false, 0, "xxx"},
		"cut":            {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, false, false, 0, "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			err := dest(t, c.h).Send(t.Context(), trigger())
			e := wantFailure(t, err, c.permanent, c.rejected)
			if c.after >= 0 && e.RetryAfter != c.after {
				t.Errorf("RetryAfter = %v, want %v", e.RetryAfter, c.after)
			}
			if c.after < 0 && e.RetryAfter < 50*time.Minute {
				t.Errorf("RetryAfter for a date an hour ahead = %v, want at least 50m", e.RetryAfter)
			}
			if !strings.Contains(err.Error(), c.text) {
				t.Errorf("error = %q, want %q in it", err, c.text)
			}
			if n := len(err.Error()); n > 600 {
				t.Errorf("the error has %d bytes, want at most 600: %.700q", n, err)
			}
			if strings.Contains(err.Error(), routingKey) || strings.Contains(err.Error(), url.QueryEscape(routingKey)) {
				t.Errorf("error = %q, want it without the routing key", err)
			}
		})
	}
}

func TestUnreachableIsCertainlyNotAccepted(t *testing.T) {
	srv := httptest.NewServer(nil)
	at := srv.URL
	srv.Close()
	d, err := New(Config{URL: at, RoutingKey: secret.New(routingKey)})
	if err != nil {
		t.Fatal(err)
	}
	wantFailure(t, d.Send(t.Context(), trigger()), false, true)
}

func TestSendEndsWithItsContext(t *testing.T) {
	pd := &pagersim.Server{}
	pd.SetFault(pagersim.Fault{Hang: time.Hour, Accept: true, Status: 202})
	d := dest(t, pd)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for len(pd.RecordedCalls()) == 0 {
			time.Sleep(time.Millisecond)
		}
		cancel()
	}()
	wantFailure(t, d.Send(ctx, trigger()), false, false)
	if n := len(pd.Incidents()); n != 1 {
		t.Errorf("alerts at PagerDuty after a call that was canceled before the answer = %d, want 1", n)
	}
}

func TestConfigurationIsChecked(t *testing.T) {
	for _, c := range []Config{
		{URL: "https://x.example"}, {URL: "://", RoutingKey: secret.New("x")}, {URL: "ftp://x", RoutingKey: secret.New("x")},
		{URL: "https://user:marker@x.example", RoutingKey: secret.New("x")},
	} {
		t.Run(c.URL, func(t *testing.T) {
			_, err := New(c)
			if err == nil {
				t.Fatalf("New accepts the URL %q (with a routing key: %v), want an error", c.URL, !c.RoutingKey.Empty())
			}
			if strings.Contains(err.Error(), "marker") {
				t.Errorf("error of New = %q, want it without the URL's password", err)
			}
		})
	}
	d, err := New(Config{URL: "https://x.example/v2/enqueue", RoutingKey: secret.New("x")})
	if err != nil {
		t.Fatalf("error of New for a valid configuration = %v, want nil", err)
	}
	if want := "https://x.example"; d.cfg.URL != want {
		t.Errorf("base of a URL that ends in /v2/enqueue = %q, want %q", d.cfg.URL, want)
	}
	if d.Name() != "pagerduty" {
		t.Errorf("default name = %q, want pagerduty", d.Name())
	}
	if !d.Deduplicates() {
		t.Error("Deduplicates() = false, want true")
	}
}

// Three coordinators with one key and a hundred incidents at once: PagerDuty refuses
// none of their calls, and triggers are let through while resolves wait.
func TestThreeCoordinatorsKeepBelowTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pd := &pagersim.Server{}
		var all []*Destination
		for range 3 {
			d, err := New(Config{
				URL:        "https://pd.test",
				RoutingKey: secret.New(routingKey),
				Transport:  testnet.Transport{Handler: pd},
				Sharing:    3,
			})
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, d)
		}
		var waits []time.Duration
		for i := range 300 {
			e := trigger()
			if i < 200 {
				e.Action = store.Resolve
			}
			err := all[i%3].Send(t.Context(), e)
			var refused *notify.Error
			if errors.As(err, &refused) {
				if !refused.Rejected || refused.Permanent {
					t.Fatalf("call %d is held back with Rejected %v and Permanent %v, want true and false",
						i, refused.Rejected, refused.Permanent)
				}
				if refused.RetryAfter <= 0 || refused.RetryAfter > time.Minute {
					t.Fatalf("call %d is held back for %v, want more than 0 and at most a minute", i, refused.RetryAfter)
				}
				waits = append(waits, refused.RetryAfter)
			}
		}
		actions := map[string]int{}
		for _, c := range pd.RecordedCalls() {
			actions[c.Action]++
			if c.Effect == "limited" {
				t.Errorf("a %s exceeds PagerDuty's rate limit, want it held back by the sender", c.Action)
			}
		}
		if actions["resolve"] != 81 || actions["trigger"] != 27 {
			t.Errorf("calls that reach PagerDuty = %v, want 81 resolves and 27 triggers", actions)
		}
		time.Sleep(slices.Max(waits))
		if err := all[0].Send(t.Context(), trigger()); err != nil {
			t.Errorf("error of Send after the longest RetryAfter = %v, want nil", err)
		}
	})
}

// No minute exceeds the limit, and a caller that waits as instructed may call.
func TestPace(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newLimiter(rapid.IntRange(0, 40).Draw(t, "sharing"))
		now := time.Unix(0, 0)
		var sent []time.Time
		for range rapid.IntRange(1, 400).Draw(t, "calls") {
			now = now.Add(time.Duration(rapid.IntRange(0, 2000).Draw(t, "ms")) * time.Millisecond)
			urgent := rapid.Bool().Draw(t, "trigger")
			if wait := p.take(now, urgent); wait > 0 {
				now = now.Add(wait)
				if more := p.take(now, urgent); more != 0 {
					t.Fatalf("take() after waiting %v as instructed = %v, want 0", wait, more)
				}
			}
			if sent = append(sent, now); len(sent) > p.limit && now.Sub(sent[len(sent)-1-p.limit]) < time.Minute {
				t.Fatalf("the limiter lets %d calls pass within a minute, want at most %d", p.limit+1, p.limit)
			}
		}
	})
}

// acknowledged is the example of a webhook from PagerDuty's manual, shortened and changed to an acknowledgement.
const acknowledged = `{"event": {"id": "5ac64822-4adc-4fda-ade0-410becf0de4f", "event_type": "incident.acknowledged", "resource_type": "incident",
  "occurred_at": "2020-10-02T18:45:22.169Z", "agent": {"id": "PLH1HKV", "summary": "Tenex Engineer", "type": "user_reference"}, "client": {"name": "PagerDuty"},
  "data": {"id": "PGR0VU2", "type": "incident", "status": "acknowledged", "incident_key": "mailquorum/c/outage/mail/1", "title": "A little bump in the road"}}}`

func TestAnAnswerIsAboutItsAlertAtEitherUrgency(t *testing.T) {
	alert := api.AlertID{Cluster: "c", Subject: "delivery/mail", Epoch: 1}
	for key, want := range map[string]bool{
		"mailquorum/c/delivery/mail/1":         true,
		"mailquorum/c/delivery/mail/1/low":     true,
		"mailquorum/c/delivery/mail/12":        false,
		"mailquorum/c/alert-2/delivery/mail/1": false,
		"":                                     false,
	} {
		t.Run(key, func(t *testing.T) {
			if got := (Answer{Key: key}).IsAbout(alert); got != want {
				t.Errorf("Answer{Key: %q}.IsAbout(%s) = %v, want %v", key, alert.Key(), got, want)
			}
		})
	}
}

func TestWebhook(t *testing.T) {
	sign := func(key, body string) string {
		h := hmac.New(sha256.New, []byte(key))
		h.Write([]byte(body))
		return "v1=" + hex.EncodeToString(h.Sum(nil))
	}
	want := Answer{ID: "5ac64822-4adc-4fda-ade0-410becf0de4f", Key: "mailquorum/c/outage/mail/1",
		Title: "A little bump in the road", By: "Tenex Engineer",
		At: time.Date(2020, 10, 2, 18, 45, 22, 169e6, time.UTC)}
	other := strings.Replace(acknowledged, "incident.acknowledged", "incident.resolved", 1)
	for name, c := range map[string]struct {
		signature, body string
		code, taken     int
	}{
		"good":              {sign("right", acknowledged), acknowledged, 202, 1},
		"while keys change": {sign("old", acknowledged) + "," + sign("right", acknowledged), acknowledged, 202, 1},
		"something else":    {sign("right", other), other, 202, 0},
		"an odd shape": {sign("right", `{"event": {"agent": null, "event_type": 7}}`),
			`{"event": {"agent": null, "event_type": 7}}`, 400, 0},
		"no agent":     {sign("right", `{"event": {"agent": null}}`), `{"event": {"agent": null}}`, 202, 0},
		"another key":  {sign("wrong", acknowledged), acknowledged, 403, 0},
		"another body": {sign("right", other), acknowledged, 403, 0},
		"not signed":   {"", acknowledged, 400, 0},
		"too large":    {sign("right", strings.Repeat(" ", maxWebhook+1)), strings.Repeat(" ", maxWebhook+1), 400, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var taken []Answer
			h := WebhookHandler(secret.New("right"), func(a Answer) { taken = append(taken, a) })
			r := httptest.NewRequest("POST", "/hooks/pagerduty", strings.NewReader(c.body))
			if c.signature != "" {
				r.Header.Set("X-PagerDuty-Signature", c.signature)
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if w.Code != c.code {
				t.Errorf("status = %d (%s), want %d", w.Code, w.Body, c.code)
			}
			if len(taken) != c.taken {
				t.Fatalf("acknowledgements passed on = %+v, want %d", taken, c.taken)
			}
			if c.taken == 1 && taken[0] != want {
				t.Errorf("acknowledgement = %+v, want %+v", taken[0], want)
			}
		})
	}
}
