package web

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/internal/secret"
)

const actPath = "/act/delivery/acme/3"

// writable returns a handler, and the remarks that it has taken.
func writable() (http.Handler, *[]api.Remark) {
	var taken []api.Remark
	take := func(r api.Remark) (api.Remark, error) {
		if slices.Contains(r.Services, "unknown") {
			return r, fmt.Errorf("%w: no such service", api.ErrInvalid)
		}
		taken = append(taken, r)
		r.ID = "k"
		return r, nil
	}
	return Handler(outage(), Options{Write: Write{Token: secret.New("the-token"), Remark: take}}), &taken
}

// post sends a body as a user, who may be "". header holds names and values in turn.
func post(h http.Handler, user, path, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("POST", path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}

	w := httptest.NewRecorder()
	h.ServeHTTP(w, WithUser(r, user))
	return w
}

func getAs(h http.Handler, user, path string) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, WithUser(httptest.NewRequest("GET", path, nil), user))
	return w.Body.String()
}

func TestFormsConfirmWhatTheyDid(t *testing.T) {
	f := domainOutage(2)
	save := func(r api.Remark) (api.Remark, error) {
		r.ID = "k"
		return r, nil
	}
	silence := api.Remark{
		ID:     "k",
		Kind:   api.Silence,
		Author: "ann",
		From:   f.status.Now,
		Until:  f.status.Now.Add(time.Hour),
	}
	silence.Services = serviceNames(f.status.Services[:3])
	f.status.Silences = []api.Remark{silence}
	h := Handler(f, Options{Write: Write{Remark: save}})

	for body, want := range map[string]string{
		"kind=silence&services=d0.test&for=1h": "The silence was saved. " +
			"No alerts are sent for d0.test from 10:00 UTC until 11:00 UTC",
		"kind=maintenance&services=d0.test&for=1h": "The maintenance was saved.",
		"kind=end&of=x":                         "was ended",
		"kind=provider_confirmed&withdraws=yes": "confirmation was withdrawn",
		"kind=provider_confirmed":               "confirmation was recorded",
		"kind=note&text=x":                      "note was added",
		"kind=update&text=x":                    "was published",
		"kind=update&text=x&of=u":               "was corrected",
		"kind=update&of=u":                      "update was withdrawn",
		"kind=responsible&provider=acme":        "decision was recorded",
		"kind=responsible&provider=":            "responsible provider was withdrawn",
	} {
		t.Run(body, func(t *testing.T) {
			next := strings.TrimPrefix(post(h, "ann", actPath, body).Header().Get("Location"), "../../..")
			if done := regexp.MustCompile(`callout done.*`).FindString(getAs(h, "ann", next)); !strings.Contains(done, want) {
				t.Errorf("the form leads to %s, whose confirmation is %q, want %q in it", next, done, want)
			}
		})
	}
}

func TestFormsOfferDomains(t *testing.T) {
	h := Handler(inferredOutage(), Options{})
	wantTexts(t, "forms for d3.test", getAs(h, "ann", "/act/?domain=d3.test"),
		[]string{`<option value="d3.test" selected>d3.test<`, `<option value="">All domains`})
	wantTexts(t, "forms for the incident", getAs(h, "ann", actPath),
		[]string{"All alerts for inbound mail of 12 domains"})
}

func TestFormsMakeRemarksOfTheUser(t *testing.T) {
	const id = "delivery/acme/3"
	now := outage().status.Now
	for _, c := range []struct {
		path, body, next string
		want             api.Remark
	}{
		{actPath, "kind=note&text=a&author=eve", "../../../incidents/" + id,
			api.Remark{Kind: api.Note, Incident: id, Text: "a"}},
		{actPath, "kind=note&text=a%0D%0Ab", "../../../incidents/" + id,
			api.Remark{Kind: api.Note, Incident: id, Text: "a\nb"}},
		{actPath, "kind=provider_confirmed&at=09:45", "../../../incidents/" + id, api.Remark{
			Kind:     api.ProviderConfirmed,
			Incident: id,
			At:       now.Add(-15 * time.Minute),
		}},
		{actPath, "kind=silence&services=a+b+&for=2d", "../../../", api.Remark{
			Kind:     api.Silence,
			Services: []string{"a", "b"},
			From:     now,
			Until:    now.Add(48 * time.Hour),
		}},
		{"/act/", "kind=maintenance&services=a&from=22:00&until=02:00", "../", api.Remark{
			Kind:     api.Maintenance,
			Services: []string{"a"},
			From:     now.Add(12 * time.Hour),
			Until:    now.Add(16 * time.Hour),
		}},
		{actPath, "kind=responsible&provider=acme&text=why", "../../../incidents/" + id, api.Remark{
			Kind:     api.Responsible,
			Incident: id,
			Provider: "acme",
			Text:     "why",
		}},
		{actPath, "kind=false_alarm&text=why", "../../../incidents/" + id, api.Remark{
			Kind:     api.FalseAlarm,
			Incident: id,
			Text:     "why",
		}},
		{"/act/", "kind=end&of=x", "../", api.Remark{Kind: api.End, Of: "x"}},
		{"/api/v1/remarks", `{"kind": "end", "of": "x", "author": "eve"}`, "", api.Remark{Kind: api.End, Of: "x"}},
	} {
		t.Run(c.body, func(t *testing.T) {
			h, taken := writable()
			w := post(h, "ann", c.path, c.body, "Sec-Fetch-Site", "same-origin")

			c.want.Author = "ann"
			if c.next != "" {
				c.next += "?done=" + c.want.Kind + "&id=k"
			}
			if diff := cmp.Diff([]api.Remark{c.want}, *taken); diff != "" {
				t.Errorf("remarks of POST %s, which answers %d (-want +got):\n%s", c.path, w.Code, diff)
			}
			wantEqual(t, "location after POST "+c.path, w.Header().Get("Location"), c.next)
		})
	}
}

func TestWritesNeedALoginAndOurOwnSite(t *testing.T) {
	h, taken := writable()
	for path, body := range map[string]string{
		actPath:           "kind=alert_acknowledged",
		"/act/":           "kind=silence&for=1h",
		"/api/v1/remarks": `{"kind": "end"}`,
	} {
		for name, w := range map[string]*httptest.ResponseRecorder{
			"no login":            post(h, "", path, body),
			"an unverified login": post(h, "", path, body, "Authorization", "Basic YW5uOng="),
			"another site":        post(h, "ann", path, body, "Sec-Fetch-Site", "cross-site"),
			"a sibling domain":    post(h, "ann", path, body, "Sec-Fetch-Site", "same-site"),
			"an old browser":      post(h, "ann", path, body, "Origin", "https://evil.test"),
			"a hidden origin":     post(h, "ann", path, body, "Origin", "null"),
		} {
			t.Run(name+" at "+path, func(t *testing.T) {
				if w.Code != http.StatusForbidden && w.Code != http.StatusUnauthorized {
					t.Errorf("status of POST %s = %d, want 401 or 403", path, w.Code)
				}
			})
		}
	}
	if w := post(h, "", actPath, "kind=false_alarm&text=why"); w.Code != http.StatusForbidden {
		t.Errorf("status of a false alarm without a login = %d, want 403", w.Code)
	}
	if len(*taken) > 0 {
		t.Errorf("remarks of refused requests = %+v, want none", *taken)
	}

	post(h, "ann", actPath, "kind=alert_acknowledged", "Sec-Fetch-Site", "same-origin")
	wantEqual(t, "remarks after a request with a login from our own site", len(*taken), 1)
}

func TestRefusedFormKeepsItsText(t *testing.T) {
	h, _ := writable()
	for body, reason := range map[string]string{
		"for=soon":                "expected a duration",
		"for=1h&services=unknown": "no such service",
	} {
		t.Run(body, func(t *testing.T) {
			w := post(h, "ann", "/act/", "kind=silence&text=<typed>&"+body)
			page := w.Body.String()
			wantEqual(t, "status of the refused form", w.Code, http.StatusBadRequest)
			wantTexts(t, "refused form", page, []string{reason})
			wantEqual(t, "times that the refused form shows the typed text", strings.Count(page, "&lt;typed&gt;"), 1)
		})
	}
}

// Each link of each page must lead somewhere, below the path at which a proxy serves the pages
// (github.com/louislam/uptime-kuma/issues/147).
func TestLinksWorkUnderAnyPath(t *testing.T) {
	const base = "https://proxy.test/ops/mail"
	h := Handler(whole())
	link := regexp.MustCompile(`(?:href|src|action)="([^"]*)"`)

	seen := map[string]bool{"/": true}
	for queue := []string{"/"}; len(queue) > 0; queue = queue[1:] {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, WithUser(httptest.NewRequest("GET", queue[0], nil), "ann"))
		if w.Code != http.StatusOK && queue[0] != "/metrics" {
			t.Errorf("status of the linked page %s = %d, want 200", queue[0], w.Code)
		}
		if w.Header().Get("Content-Type") != htmlType {
			continue
		}

		page, _ := url.Parse(base + queue[0])
		for _, m := range link.FindAllStringSubmatch(w.Body.String(), -1) {
			target, _ := page.Parse(m[1])
			path, isBelow := strings.CutPrefix(target.Path, "/ops/mail")
			switch {
			case target.Host != page.Host || seen[path] && isBelow:
			case !isBelow:
				t.Errorf("%s links to %s, want a link below %s", page, target, base)
			default:
				seen[path] = true
				queue = append(queue, path)
			}
		}
	}
	for _, path := range []string{actPath, "/incidents/delivery/acme/3", "/public/", "/paper.css"} {
		if !seen[path] {
			t.Errorf("links lead to %q, want %s among them", slices.Sorted(maps.Keys(seen)), path)
		}
	}
}

func TestWithoutALoginTheMenuLeadsToCommands(t *testing.T) {
	h := Handler(inferredOutage(), Options{})
	wantTexts(t, "menu for d3.test without a login", getAs(h, "", "/act/?domain=d3.test"),
		[]string{"mailquorum maintenance d3.test --from", "mailquorum announce d3.test"}, "<form")
	wantTexts(t, "menu for the incident without a login", getAs(h, "", actPath),
		[]string{"mailquorum incidents note delivery/acme/3 --public", "mailquorum silence DOMAIN"}, "<form")
}
