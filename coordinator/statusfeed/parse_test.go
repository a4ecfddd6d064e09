package statusfeed

import (
	"context"
	"fmt"
	"html"
	"net/url"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
)

var (
	noon    = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	address = &url.URL{Scheme: "https", Host: "status.acme.com", Path: "/dashboard/feed"}
)

const googleFeed = `[
 {"id": "g1", "begin": "2027-01-01T08:00:00+00:00", "created": "2027-01-01T10:15:00+00:00", "end": null, "uri": "incidents/g1",
  "external_desc": "**Summary:**\nSome users cannot open attachments.\n**Description:**\nWe are looking.", "status_impact": "SERVICE_DISRUPTION",
  "service_name": "Multiple Products", "affected_products": [{"title": "Google Chat", "id": "a"}, {"title": "Gmail", "id": "b"}],
  "updates": [{"created": "2027-01-01T11:00:00+00:00"}, {"created": "2027-01-01T10:15:00+00:00"}]},
 {"id": "g2", "created": "2027-01-01T09:00:00+00:00", "end": "2027-01-01T09:30:00+00:00", "uri": "incidents/g2",
  "external_desc": "Labels load slowly", "status_impact": "SERVICE_INFORMATION", "service_name": "Gmail"},
 {"id": "g3", "created": "2027-01-01T09:00:00+00:00", "external_desc": "Mail merge fails", "status_impact": "SERVICE_OUTAGE", "service_name": "Google Docs"},
 {"id": "g4", "created": "2026-11-01T09:00:00+00:00", "end": "2026-11-01T10:00:00+00:00", "status_impact": "SERVICE_OUTAGE", "service_name": "Gmail"}]`

const statuspageFeed = `{"page": {"id": "p", "name": "Acme"}, "components": [{"name": "Email Processing"}], "incidents": [
 {"id": "s1", "name": "Trouble in the UK Grid", "status": "identified", "impact": "major", "created_at": "2027-01-01T03:00:00.000-06:00", "resolved_at": null,
  "components": [{"name": "Email Processing"}], "incident_updates": [
   {"body": "Found it.", "created_at": "2027-01-01T05:00:00.000-06:00"}, {"body": "Looking.", "created_at": "2027-01-01T04:15:00.000-06:00"}]},
 {"id": "s2", "name": "Training videos do not play", "status": "investigating", "impact": "minor", "created_at": "2027-01-01T10:00:00Z"},
 {"id": "s3", "name": "New SMTP addresses", "status": "monitoring", "impact": "none", "created_at": "2027-01-01T10:00:00Z"}],
 "scheduled_maintenances": [{"id": "s4", "name": "MX upgrade", "status": "scheduled", "impact": "maintenance", "created_at": "2027-01-01T09:00:00Z"}]}`

// The entry a1 is dated by its latest post. Its first post was in the old year, in another time zone.
var atomFeed = `<?xml version="1.0" encoding="UTF-8"?><feed xmlns="http://www.w3.org/2005/Atom"><title>Acme</title>
 <entry><id>a1</id><published>2027-01-01T11:30:20Z</published><updated>2027-01-01T11:30:20Z</updated><title>Delivery is slow</title>
  <link rel="self" href="https://status.acme.com/self"/><link rel="alternate" href="https://status.acme.com/incidents/a1"/><content type="html">` +
	html.EscapeString(`<p><small>Jan <var data-var='date'> 1</var>, <var data-var='time'>03:30</var> PST</small>`+
		`<br><strong>Update</strong> - Still slow.</p>`+
		`<p><small>Dec <var data-var='date'>31</var>, <var data-var='time'>23:50</var> PST</small>`+
		`<br><strong>Investigating</strong> - Looking.</p>`) + `</content></entry>
 <entry><id>a2</id><updated>2027-01-01T06:00:00Z</updated><title>Mail outage</title><summary>We are on it.</summary></entry>
 <entry><id>a3</id><updated>2027-01-01T05:00:00Z</updated><title>A new spam report</title></entry>
 <entry><id>a4</id><updated>2026-12-01T06:00:00Z</updated><title>Mail outage</title></entry></feed>`

const rssFeed = `<?xml version="1.0" encoding="ISO-8859-1"?><rss version="2.0"><channel><title>Acme</title>
 <item><title><![CDATA[Email delays]]></title><guid isPermaLink="false">r1</guid><link>https://status.io/pages/incident/p/r1</link>
  <pubDate>Fri, 01 Jan 2027 11:00:08 GMT</pubDate><description><![CDATA[<small>January 1, 2027 05:15 EST</small><br /><b>Investigating</b> - Looking<br /><br />
  <small>January 1, 2027 06:00 EST</small><br /><b>Resolved</b> - Over]]></description></item>
 <item><title>Mail servers restart</title><guid>r2</guid><pubDate>Sat, 9 Jan 2027 22:00:00 +0000</pubDate>
  <description>&lt;strong&gt;Scheduled&lt;/strong&gt; - Expect delays.</description></item></channel></rss>`

const microsoftFeed = `{"value": [
 {"id": "EX1", "title": "Users cannot send", "service": "Exchange Online", "classification": "Incident", "origin": "Microsoft", "isResolved": false,
  "startDateTime": "2027-01-01T08:00:00Z", "endDateTime": null, "posts": [{"createdDateTime": "2027-01-01T10:15:00.767Z"}, {"createdDateTime": "2027-01-01T11:00:00Z"}]},
 {"id": "EX2", "title": "Search is slow", "service": "Exchange Online", "classification": "advisory", "startDateTime": "2027-01-01T09:00:00Z"},
 {"id": "EX3", "title": "Your connector is wrong", "service": "Exchange Online", "classification": "incident", "origin": "customer", "startDateTime": "2027-01-01T08:00:00Z"},
 {"id": "TM4", "title": "Mail to channels fails", "service": "Microsoft Teams", "classification": "incident", "startDateTime": "2027-01-01T08:00:00Z"}]}`

func describe(notices []api.ProviderNotice) (lines []string) {
	for _, n := range notices {
		times := n.Posted.Format("15:04")
		if !n.Ended.IsZero() {
			times += n.Ended.Format("-15:04")
		}
		lines = append(lines, fmt.Sprintf("%s %s %s | %s | %s", n.ID, n.Kind, times, n.Title, n.Link))
	}
	return lines
}

func TestFormatsAreToldApart(t *testing.T) {
	for _, c := range []struct {
		name, body string
		only, want []string
	}{
		{"google", googleFeed, nil, []string{
			"g1 incident 10:15 | Some users cannot open attachments. | https://status.acme.com/dashboard/incidents/g1",
			"g2 advisory 09:00-09:30 | Labels load slowly | https://status.acme.com/dashboard/incidents/g2"}},
		{"statuspage", statuspageFeed, nil, []string{
			"s1 incident 10:15 | Trouble in the UK Grid | https://status.acme.com/incidents/s1",
			"s3 advisory 10:00 | New SMTP addresses | https://status.acme.com/incidents/s3",
			"s4 maintenance 09:00 | MX upgrade | https://status.acme.com/incidents/s4"}},
		{"narrowed", statuspageFeed, []string{"US Grid", "uk grid"}, []string{
			"s1 incident 10:15 | Trouble in the UK Grid | https://status.acme.com/incidents/s1"}},
		{"atom", atomFeed, nil, []string{
			"a1 incident 07:50 | Delivery is slow | https://status.acme.com/incidents/a1",
			"a2 incident 06:00 | Mail outage | https://status.acme.com/",
			"a3 advisory 05:00 | A new spam report | https://status.acme.com/"}},
		{"rss", rssFeed, nil, []string{
			"r2 maintenance 12:00 | Mail servers restart | https://status.acme.com/",
			"r1 incident 10:15-11:00 | Email delays | https://status.io/pages/incident/p/r1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			entries, err := parseFeed([]byte(c.body), noon)
			if err != nil {
				t.Fatalf("error for a sound feed = %v, want none", err)
			}
			if diff := cmp.Diff(c.want, describe(selectNotices(entries, address, c.only, noon))); diff != "" {
				t.Errorf("notices of the feed (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOnlyExchangeOnlineCountsInATenant(t *testing.T) {
	entries, err := parseMicrosoft([]byte(microsoftFeed))
	if err != nil {
		t.Fatalf("error for a sound feed = %v, want none", err)
	}
	want := []string{
		"EX1 incident 10:15 | Users cannot send | " + adminCenter + "EX1",
		"EX2 advisory 09:00 | Search is slow | " + adminCenter + "EX2",
		"EX3 advisory 08:00 | Your connector is wrong | " + adminCenter + "EX3",
	}
	notices := selectNotices(entries, &url.URL{Host: "admin.microsoft.com"}, nil, noon)
	if diff := cmp.Diff(want, describe(notices)); diff != "" {
		t.Errorf("notices of a tenant with issues in Exchange Online and Teams (-want +got):\n%s", diff)
	}
}

// An answer that is not understood must not read as "no incidents", which would end the tickets.
func TestABrokenFeedIsAnError(t *testing.T) {
	for _, body := range []string{`{"incidents": []}`, "[]", "<feed></feed>"} {
		if entries, err := parseFeed([]byte(body), noon); len(entries) > 0 || err != nil {
			t.Errorf("parseFeed(%q) = %v, %v; want no entries and no error", body, entries, err)
		}
	}

	for _, body := range []string{
		"", "null", "{}", `{"error": "down"}`, `{"incidents": 3}`, "[1]", "Service Unavailable", "<error/>",
		googleFeed[:300], statuspageFeed[:300], atomFeed[:len(atomFeed)-7],
		`<!DOCTYPE feed [<!ENTITY a "mail"><!ENTITY b "&a;&a;&a;">]><feed><entry><title>&b;</title></entry></feed>`,
		`<!DOCTYPE feed [<!ENTITY a SYSTEM "file:///etc/passwd">]><feed><entry><title>&a;</title></entry></feed>`,
		"<feed>" + strings.Repeat("<a>", 100) + strings.Repeat("</a>", 100) + "</feed>",
		"<feed><entry>" + strings.Repeat("<a>", 100) + strings.Repeat("</a>", 100) + "</entry></feed>",
	} {
		t.Run(fmt.Sprintf("%.30q", body), func(t *testing.T) {
			if _, err := parseFeed([]byte(body), noon); err == nil {
				t.Errorf("parseFeed(%.80q) succeeds, want an error", body)
			}
		})
	}
}

func TestHostileNoticesAreMadeHarmless(t *testing.T) {
	plain := entry{id: "x", title: "Mail", kind: api.NoticeIncident, posted: noon, topic: "mail"}
	clean := func(change func(*entry)) []api.ProviderNotice {
		e := plain
		change(&e)
		return selectNotices([]entry{e}, address, nil, noon)
	}

	for title, want := range map[string]string{
		"<script>alert(1)</script><b>Down</b>":          "Down",
		"&lt;!channel&gt; @everyone <at>Ann</at>":       "(!channel) (at)everyone Ann",
		"a\r\nBcc: b\x1b[2J\u202e\x00c":                 "a Bcc: b (2J c",
		"[Log in](https://evil.example/x) www.evil.com": "(Log in)(https… …",
		strings.Repeat("ä", 1e6):                        strings.Repeat("ä", maxTitle-1) + "…",
	} {
		t.Run(fmt.Sprintf("title %.20q", title), func(t *testing.T) {
			if got := clean(func(e *entry) { e.title = title })[0].Title; got != want {
				t.Errorf("the title %.50q became %.200q, want %.200q", title, got, want)
			}
		})
	}

	const ownLink = "https://status.acme.com/incidents/x"
	if got := clean(func(e *entry) { e.link = ownLink }); len(got) != 1 || got[0].Link != ownLink {
		t.Errorf("notices of a harmless entry = %+v, want one that keeps its link %s", got, ownLink)
	}

	for _, link := range []string{
		"javascript:alert(1)", "http://status.acme.com/x", "https://evil.com/",
		"//evil.com/", "https://status.acme.com@evil.com/",
		"https://acme.com.evil.com/", `https://status.acme.com/?"><b>`,
		"https://status.acme.com/" + strings.Repeat("a", 1000),
	} {
		t.Run(fmt.Sprintf("link %.40s", link), func(t *testing.T) {
			if got := clean(func(e *entry) { e.link = link })[0].Link; got != "https://status.acme.com/" {
				t.Errorf("the link %.50q became %.50q, want the feed's own site, https://status.acme.com/", link, got)
			}
		})
	}

	for _, posted := range []time.Time{{}, time.Unix(0, 0), noon.AddDate(7000, 0, 0), noon.Add(2 * time.Hour)} {
		t.Run("posted "+posted.UTC().Format(time.DateTime), func(t *testing.T) {
			if got := clean(func(e *entry) { e.posted = posted }); got != nil {
				t.Errorf("notices at %v of an entry that is dated %v = %+v, want none", noon, posted, got)
			}
		})
	}
}

func TestThousandsOfIncidentsAreCut(t *testing.T) {
	var items, incidents []string
	for i := range 5000 {
		items = append(items,
			fmt.Sprintf("<entry><id>%d</id><title>Mail outage</title><updated>2027-01-01T11:00:00Z</updated></entry>", i))
		incidents = append(incidents,
			fmt.Sprintf(`{"id": "%d", "name": "Mail outage", "created_at": "2027-01-01T11:00:00Z"}`, i))
	}

	for name, body := range map[string]string{
		"atom":       "<feed>" + strings.Join(items, "") + "</feed>",
		"statuspage": `{"incidents": [` + strings.Join(incidents, ",") + "]}",
	} {
		t.Run(name, func(t *testing.T) {
			entries, err := parseFeed([]byte(body), noon)
			if err != nil {
				t.Fatalf("error for a feed of 5,000 incidents = %v, want none", err)
			}
			if len(entries) != maxItems {
				t.Errorf("entries read of 5,000 = %d, want %d", len(entries), maxItems)
			}
			if kept := selectNotices(entries, address, nil, noon); len(kept) != maxNotices {
				t.Errorf("notices kept of 5,000 = %d, want %d", len(kept), maxNotices)
			}
		})
	}
}

func FuzzFeed(f *testing.F) {
	for _, body := range []string{googleFeed, statuspageFeed, atomFeed, rssFeed, microsoftFeed} {
		f.Add([]byte(body))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		public, _ := parseFeed(body, noon)
		tenant, _ := parseMicrosoft(body)
		for _, n := range selectNotices(append(public, tenant...), address, nil, noon) {
			isHidden := func(r rune) bool { return !unicode.IsPrint(r) }
			for want, holds := range map[string]bool{
				"a title of valid UTF-8":            utf8.ValidString(n.Title),
				"a title without <, > and @":        !strings.ContainsAny(n.Title, "<>@"),
				"a title of printable characters":   !strings.ContainsFunc(n.Title, isHidden),
				"a title no longer than maxTitle":   utf8.RuneCountInString(n.Title) <= maxTitle,
				"a start that is not in the future": !n.Posted.After(noon),
				"an end that is not in the future":  !n.Ended.After(noon),
				"a start no older than maxAge":      noon.Sub(n.Posted) <= maxAge,
				"a link that matches simpleLink":    simpleLink.MatchString(n.Link),
				"an ID that matches simpleID":       simpleID.MatchString(n.ID),
			} {
				if !holds {
					t.Errorf("notice at %v = %+v, want %s", noon, n, want)
				}
			}
		}
	})
}

func TestOnlyNoticesAboutTheMailServiceCount(t *testing.T) {
	for _, c := range []struct {
		title, text string
		want        bool
	}{
		{"Billing portal unavailable", "Invoices are sent by email later.", false},
		{"Invoice emails are delayed", "", false},
		{"The dashboard is slow", "Email us at help@mail.example, or subscribe by e-mail.", false},
		{"Billing and inbound mail are down", "", true},
		{"Service disruption", "Some messages are delayed.", true},
	} {
		t.Run(c.title, func(t *testing.T) {
			if got := isAboutMail(c.title, c.title+"\n"+c.text); got != c.want {
				t.Errorf("the notice %q with the text %q is about mail = %t, want %t", c.title, c.text, got, c.want)
			}
		})
	}
}

func TestAnIncidentOfTheWholeSuiteOpensATicketOnlyIfItNamesExchange(t *testing.T) {
	for name, c := range map[string]struct{ fields, want string }{
		"Exchange is among its workloads": {
			`"classification": "incident", ` +
				`"details": [{"name": "AffectedChildWorkloads", "value": "Exchange Online,Teams"}]`,
			"ticket",
		},
		"a post names Exchange": {
			`"classification": "incident", "posts": [{"description": {"content": "Exchange Online is affected too."}}]`,
			"ticket",
		},
		"exchange is only a verb": {
			`"classification": "incident", "title": "Users cannot exchange files in Teams"`, "shown",
		},
		"an advisory": {`"classification": "advisory", "title": "The reports on Exchange are late"`, "dropped"},
	} {
		t.Run(name, func(t *testing.T) {
			const issue = `{"value": [{"id": "MO1", "service": "Microsoft 365 suite", "startDateTime": %q, %s}]}`
			read := NewTenantReader(func(context.Context) ([]byte, error) {
				return fmt.Appendf(nil, issue, time.Now().Format(time.RFC3339), c.fields), nil
			})

			notices, err := read(t.Context())
			if err != nil {
				t.Fatalf("error for a sound feed = %v, want none", err)
			}
			got := "ticket"
			if len(notices) == 0 {
				got = "dropped"
			} else if notices[0].IsOnlyShown {
				got = "shown"
			}
			if got != c.want {
				t.Errorf("fate of an issue of the whole suite with %s = %q, want %q", c.fields, got, c.want)
			}
		})
	}
}
