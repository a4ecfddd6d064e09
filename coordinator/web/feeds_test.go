package web

import (
	"strings"
	"testing"
	"time"

	"github.com/mmcdole/gofeed"

	"mailquorum/internal/api"
)

// withPast has a newer incident than the one with a corrected update, an announcement, and two windows with one start.
func withPast() fixed {
	f := outage()
	now := f.status.Now
	past := f.status.Incidents[0]
	past.ID, past.State, past.Closed = "delivery/acme/2", api.IncidentClosed, now.Add(-time.Hour)
	past.Onset, past.Opened, past.Timeline = now.Add(-2*time.Hour), now.Add(-2*time.Hour), nil
	f.status.Incidents = append(f.status.Incidents, past)

	f.updates = []api.Remark{
		{ID: "a", Incident: past.ID, At: past.Opened, Of: "a", Made: now.Add(-time.Minute), Text: "First <line> & more\nSecond line"},
		{ID: "b", Incident: "delivery/acme/3", At: now, Of: "b", Made: now.Add(time.Minute), Text: "Corrected."},
	}
	f.status.Announcements = []api.Remark{{ID: "c", Made: now, Text: "Größe\n\x1b]]>"}}
	for i, id := range []string{"d", "e"} {
		f.status.Silences = append(f.status.Silences, api.Remark{
			ID: id, Kind: api.Maintenance, Made: now, From: now.Add(time.Hour), Until: now.Add(time.Duration(2+i) * time.Hour),
		})
	}
	return f
}

func TestAFeedReaderGetsWhatThePageHas(t *testing.T) {
	f := withPast()
	h := PublicHandler(f, Options{PublicURL: "https://status.test"})
	_, page, _ := get(t, h, "/")
	_, body, _ := get(t, h, "/feed.atom")
	feed, err := gofeed.NewParser().ParseString(body)
	if err != nil {
		t.Fatalf("parsing the feed: %v\n%s", err, body)
	}

	wantEqual(t, "type of the feed", feed.FeedType, "atom")
	entries := map[string]*gofeed.Item{}
	for _, item := range feed.Items {
		entries[item.GUID] = item
		if _, anchor, ok := strings.Cut(item.Link, "#"); ok {
			wantTexts(t, "page to which "+item.Link+" leads", page, []string{`id="` + anchor + `"`})
		}
	}
	wantEqual(t, "entries with an ID of their own", len(entries), 5)

	past := entries["urn:mailquorum:c:delivery-acme-2"]
	wantTexts(t, "entry of the past incident", past.Content, []string{"First &lt;line&gt; &amp; more<br>Second line"})
	wantEqual(t, "time of its correction", past.UpdatedParsed.UTC(), f.status.Now.Add(-time.Minute))
	wantTexts(t, "page", page, []string{"First &lt;line&gt; &amp; more\nSecond line"})
	wantTexts(t, "entry of the announcement", entries["urn:mailquorum:c:c"].Content, []string{"Größe<br>"})
}

func TestAWidgetNoticesCorrectionsAndEachWindow(t *testing.T) {
	f := withPast()
	s := readSummary(t, f, "/")
	in, corrected := s.Incidents[1], f.status.Now.Add(time.Minute)
	wantEqual(t, "updated_at of the incident", in.Updated.UTC(), corrected)
	wantEqual(t, "updated_at of the update", in.Updates[0].Updated.UTC(), corrected)
	wantEqual(t, "created_at of the update", in.Updates[0].Created.UTC(), f.status.Now)
	wantEqual(t, "whether two windows share their ID", s.Maintenances[0].ID == s.Maintenances[1].ID, false)
}
