package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/secret"
)

// shelf has a report of one incident.
type shelf struct{ incident string }

func (s shelf) Report(id, _ string) (api.Report, error) {
	switch id {
	case s.incident:
		return api.Report{
			Incident: api.Incident{
				ID:         id,
				Subject:    "delivery/acme",
				Suspicions: []api.Suspicion{{Service: "mail"}},
				Services:   []string{"mail <b>"},
				State:      "open",
				Level:      api.LevelOutage,
			},
		}, nil
	case "broken":
		return api.Report{}, errors.New("the disk is gone")
	}
	return api.Report{}, api.ErrNotFound
}

func (shelf) ListMail(in api.Incident) (api.Report, bool) { return api.Report{Incident: in}, true }

// Canaries writes more than a server buffers. For the incident "broken", it fails afterwards.
func (s shelf) Canaries(id, _ string) (func(io.Writer) error, error) {
	if id != s.incident && id != "broken" {
		return nil, api.ErrNotFound
	}
	return func(w io.Writer) error {
		if _, err := io.WriteString(w, "sent"+strings.Repeat(" ", 64<<10)); err != nil || id != "broken" {
			return err
		}
		return errors.New("the disk is gone")
	}, nil
}

func TestARemarkThatIsNotSavedIsAccepted(t *testing.T) {
	remark := func(r api.Remark) (api.Remark, error) { return api.Remark{ID: "k1"}, api.ErrNotSaved }
	h := Handler(outage(), Options{Write: Write{Token: secret.New("the-token"), Remark: remark}})

	w := post(h, "", "/api/v1/remarks", "{}", "Authorization", "Bearer the-token")
	if w.Code != http.StatusAccepted || !strings.Contains(w.Body.String(), `"k1"`) {
		t.Errorf("answer to a remark that is not saved = %d %s, want 202 with the remark k1", w.Code, w.Body)
	}
}

// The download of the table of canaries is complete, or it ends in an error.
func TestCanariesAreWhole(t *testing.T) {
	s := httptest.NewServer(Handler(outage(), Options{Reports: shelf{"delivery/acme/1"}}))
	defer s.Close()
	for id, whole := range map[string]bool{"delivery/acme/1": true, "broken": false} {
		t.Run(id, func(t *testing.T) {
			var b []byte
			resp, err := http.Get(s.URL + "/api/v1/canaries/" + id)
			if err == nil { // with compression, the break may come before the header
				b, err = io.ReadAll(resp.Body)
				resp.Body.Close()
			}
			if (err == nil) != whole {
				t.Fatalf("error of the download = %v, want success: %v", err, whole)
			}
			if whole {
				wantEqual(t, "bytes of the table", len(b), 4+64<<10)
			}
		})
	}
}

func (s shelf) SLAContext(_ context.Context, p api.Period, _ string) ([]api.SLA, error) {
	return []api.SLA{
		{
			Service:  "mail",
			Provider: p.Begin.Month().String(),
			Minutes:  p.Begin.Year(),
			Rule:     []string{"Every minute counts."},
		},
	}, nil
}

func TestReports(t *testing.T) {
	h := Handler(outage(), Options{Reports: shelf{"delivery/acme/1"}})
	for _, c := range []struct {
		path, want string
		code       int
	}{
		{"/reports/delivery/acme/1", "mail &lt;b&gt;: mail is stuck", 200},
		{"/api/v1/reports/delivery/acme/1", `"id": "delivery/acme/1"`, 200},
		{"/api/v1/reports/delivery/acme/2", "not found", 404},
		{"/api/v1/reports/broken", "the disk is gone", 500},
		{"/api/v1/sla/2026-11", `"provider": "November"`, 200},
		{"/api/v1/sla/2026-13", "expected a month", 400},
		{"/sla/2026-02", ">2026</td>", 200},
		{"/api/v1/canaries/delivery/acme/1", "sent", 200},
		{"/api/v1/canaries/delivery/acme/2", "not found", 404},
		{"/sla/2026-02?domain=mail", `<option value="2026-02" selected>February 2026</option>`, 200},
		{"/sla/2026-02?period=May", "expected a month", 400},
		{"/support/delivery/acme/1", "none to trace", 200},
		{"/api/v1/support/delivery/acme/1", "none to trace", 400},
		{"/api/v1/support/delivery/acme/2", "not found", 404},
		{"/paper.css", "@media print", 200},
	} {
		t.Run(c.path, func(t *testing.T) {
			code, body, _ := get(t, h, c.path)
			wantEqual(t, "status of GET "+c.path, code, c.code)
			wantTexts(t, "GET "+c.path, body, []string{c.want})
		})
	}
	if code, _, _ := get(t, Handler(outage(), Options{}), "/api/v1/reports/delivery/acme/1"); code != 404 {
		t.Errorf("status of a report without a history = %d, want 404", code)
	}
}

func TestTheChosenMonthKeepsTheDomain(t *testing.T) {
	w := httptest.NewRecorder()
	Handler(outage(), Options{Reports: shelf{}}).ServeHTTP(w,
		httptest.NewRequest("GET", "/sla/2026-02?period=2026-Q3&domain=A.Test.", nil))
	if got, want := w.Header().Get("Location"), "./2026-Q3?domain=a.test"; got != want {
		t.Errorf("choosing a period answers %d with the location %q, want a redirect to %q", w.Code, got, want)
	}
}

// The API accepts only valid remarks, and only with the token.
func TestRemarks(t *testing.T) {
	said := 0
	remark := func(r api.Remark) (api.Remark, error) {
		if said++; r.Incident == "nowhere" {
			return r, fmt.Errorf("%w: no such incident", api.ErrNotFound)
		}
		r.ID = "given"
		return r, nil
	}
	open := Handler(outage(), Options{Write: Write{Token: secret.New("the-token"), Remark: remark}})
	shut := Handler(outage(), Options{Write: Write{Remark: remark}})
	for name, c := range map[string]struct {
		h           http.Handler
		auth, body  string
		code, calls int
		want        string
	}{
		"good":          {open, "Bearer the-token", `{"kind": "note", "text": "x"}`, 201, 1, `"id": "given"`},
		"not there":     {open, "Bearer the-token", `{"incident": "nowhere"}`, 404, 1, "no such incident"},
		"no token":      {open, "", `{}`, 401, 0, "api-token"},
		"wrong token":   {open, "Bearer the-tokem", `{}`, 401, 0, "api-token"},
		"basic":         {open, "Basic the-token", `{}`, 401, 0, "api-token"},
		"read only":     {shut, "Bearer ", `{}`, 403, 0, "is read-only"},
		"unknown field": {open, "Bearer the-token", `{"king": "note"}`, 400, 0, "king"},
		"too large": {
			open, "Bearer the-token", `{"text": "` + strings.Repeat("x", maxRemark) + `"}`, 400, 0, "too large",
		},
	} {
		t.Run(name, func(t *testing.T) {
			said = 0
			r := httptest.NewRequest("POST", "/api/v1/remarks", strings.NewReader(c.body))
			r.Header.Set("Authorization", c.auth)
			w := httptest.NewRecorder()
			c.h.ServeHTTP(w, r)
			wantEqual(t, "status of POST /api/v1/remarks", w.Code, c.code)
			wantEqual(t, "remarks passed on to the coordinator", said, c.calls)
			wantTexts(t, "answer", w.Body.String(), []string{c.want})
		})
	}
}

// Only destinations with a webhook have a path under /hooks/.
func TestHooks(t *testing.T) {
	h := Handler(outage(), Options{
		Hooks: map[string]http.Handler{
			"pagerduty": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }),
		},
	})
	for ask, want := range map[string]int{
		"POST /hooks/pagerduty": 202,
		"GET /hooks/pagerduty":  405,
		"POST /hooks/other":     404,
		"POST /hooks/":          404,
	} {
		t.Run(ask, func(t *testing.T) {
			method, path, _ := strings.Cut(ask, " ")
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(method, path, nil))
			wantEqual(t, "status of "+ask, w.Code, want)
		})
	}
}

func TestWrongTokensAreSlowedDownAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		remark := func(r api.Remark) (api.Remark, error) { return r, nil }
		h := Handler(outage(), Options{
			Write: Write{Token: secret.New("the-token"), Remark: remark},
			Log:   slog.New(slog.NewTextHandler(&log, nil)),
		})

		began := time.Now()
		for i := range 30 {
			post(h, "", "/api/v1/remarks", "{}", "Authorization", fmt.Sprint("Bearer guess-", i))
		}
		if took := time.Since(began); took < 20*time.Second {
			t.Errorf("30 wrong tokens took %v, want at least 20s", took)
		}
		wantTexts(t, "log after wrong tokens", log.String(), []string{"login=api-token"}, "guess-")
		if w := post(h, "", "/api/v1/remarks", "{}", "Authorization", "Bearer the-token"); w.Code != http.StatusCreated {
			t.Errorf("status for the right token after wrong ones = %d, want 201", w.Code)
		}
	})
}

func TestABugReportsPeriodIsReadAsTyped(t *testing.T) {
	source, opt := whole()
	opt.BugReport = func(d time.Duration) ([]byte, error) { return []byte(d.String()), nil }
	h := Handler(source, opt)
	for since, want := range map[string]string{"1d": "24h0m0s", "90+min": "1h30m0s", "2": "has no unit", "0s": "such as 2h"} {
		_, body, _ := get(t, h, "/api/v1/bug-report?since="+since)
		wantTexts(t, "since="+since, body, []string{want})
	}
}
