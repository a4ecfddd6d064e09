//go:build !race

package cluster

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// askAsAnn returns a coordinator's answer to a person who is logged in. With a form it posts that.
func (b *bubble) askAsAnn(region, path string, form url.Values) string {
	b.Helper()
	r := httptest.NewRequest("GET", "http://localhost"+path, strings.NewReader(form.Encode()))
	if form != nil {
		r.Method = "POST"
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	w := httptest.NewRecorder()
	b.Hosts[region].Parts().Handler.ServeHTTP(w, web.WithUser(r, "ann"))
	if w.Code >= http.StatusBadRequest {
		b.Fatalf("%s answers %d: %s", path, w.Code, w.Body)
	}
	return html.UnescapeString(w.Body.String())
}

// TestUsersAreTold plays a gateway's outage for two customers, from the banner to the SLA report.
func TestUsersAreTold(t *testing.T) {
	const (
		act   = "/act/delivery/acme/1"
		view  = "/public/domains/shop.test/"
		wrong = "It ends at noon."
		right = "It ends at one."
	)
	file := edited(File, "domains:\n", "domains:\n  shop.test: {account: inside, address: canary@shop.test, outside: [outside-1], gateway: acme}\n")
	inBubble(t, file, func(b *bubble) {
		says := func(path, text string) bool { return strings.Contains(b.askAsAnn("us-east", path, nil), text) }
		find := func(pattern string) string {
			return regexp.MustCompile(pattern).FindStringSubmatch(b.askAsAnn("eu-west", act, nil))[1]
		}

		b.Gateway.Set(mailsim.Hold)
		b.within(5*time.Minute, "incident", func() bool { return len(b.coordinator("us-east").Incidents()) > 0 })
		if b.coordinator("us-east").Incidents()[0].Alerts > 0 || !says(view, "<h1>No lasting problem") && !says(view, "<h1>Email works") {
			b.Error("want no banner before the alert")
		}
		b.awaitAlert(b.Pager, 1)
		time.Sleep(2 * time.Minute)

		draft := find(`(?s)id="update".*?required>(.*?)<`)
		if !strings.HasPrefix(draft, "Incoming and outgoing email is stuck. The problem began at ") || !strings.HasSuffix(draft, "If something is urgent, use the phone.") {
			b.Errorf("the draft is %q", draft)
		}
		b.askAsAnn("eu-west", act, url.Values{"kind": {"update"}, "text": {draft + wrong}})
		b.within(10*time.Second, "update", func() bool { return says(view, draft+wrong) && says(view+"feed.atom", wrong) })

		id := find(`id="correct-(\w+)"`)
		b.askAsAnn("ap-south", act, url.Values{"kind": {"update"}, "of": {id}, "text": {right}})
		b.within(10*time.Second, "correction", func() bool { return says(view, right) && says(view, "corrected at") && !says(view, wrong) })

		b.Gateway.Release()
		b.awaitResolve()
		for path, want := range map[string]string{
			"": right, "feed.atom": right, "sla/" + time.Now().Format("2006"): ">down</td>",
		} {
			body := b.askAsAnn("us-east", view+path, nil)
			if leak := regexp.MustCompile(`(?i)example\.test|acme|outside-|tenant|eu-west|\bann\b`).FindString(body); leak != "" || !strings.Contains(body, want) {
				b.Errorf("%s has %q, or lacks %q:\n%s", view+path, leak, want, body)
			}
		}

		b.askAsAnn("eu-west", act, url.Values{"kind": {"update"}, "of": {id}})
		b.within(10*time.Second, "withdrawal", func() bool { return !says(view, right) && !says(view, wrong) })
	})
}

// An incident once stood under the wrong day. Virtual time begins at midnight
// UTC on 1 January 2000, which is the afternoon of 31 December in California.
func TestTheDayBarsHaveTheMonitorsDays(t *testing.T) {
	inBubble(t, "zone: America/Los_Angeles\n"+File, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		time.Sleep(20 * time.Minute)

		page := b.askAsAnn(measured, "/public/", nil)
		bar := regexp.MustCompile(`<rect class="down"[^>]*><title>([^<]*)`).FindStringSubmatch(page)
		if !strings.Contains(page, "31 December 1999") || bar == nil {
			b.Fatalf("the view lacks the incident or its bar:\n%s", b.readText("/public/"))
		}
		if !strings.HasPrefix(bar[1], "31 Dec") {
			b.Errorf("the incident is of 31 December, which is today, and its bar says %q", bar[1])
		}
	})
}

// Some readers of Statuspage ask only for components.json.
func TestComponentsAreUnderMaintenanceOnlyWithinTheWindow(t *testing.T) {
	inBubble(t, File, func(b *bubble) {
		const components = "/public/api/v2/components.json"
		now := time.Now()
		window := api.Remark{Kind: api.Maintenance, Author: "ann", From: now, Until: now.Add(15 * time.Minute)}
		_, err := b.coordinator(measured).AddRemark(window)
		b.must(err)
		b.wantText(components, `"status":"operational"`)
		b.wantNoText(components, "under_maintenance")

		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(10 * time.Minute)
		b.wantText(components, `"name":"Incoming email","status":"under_maintenance"`)
		b.wantText("/public/", "Incoming email is stuck")

		time.Sleep(6 * time.Minute)
		b.wantText(components, `"name":"Incoming email","status":"major_outage"`)
	})
}
