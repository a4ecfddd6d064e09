package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"slices"
	"time"

	"github.com/gorilla/feeds"

	"mailquorum/internal/api"
)

// writeFeed writes an Atom feed (RFC 4287) with an entry for each incident. All coordinators give
// an incident the same ID.
func writeFeed(w io.Writer, v publicView) error {
	feed := feeds.Feed{Title: v.Cluster + " mail status", Link: &feeds.Link{Href: v.URL}, Author: &feeds.Author{Name: v.Cluster}, Updated: v.Now}
	for _, in := range v.Incidents {
		content := "<p>Test mails: " + html.EscapeString(in.Mail) + ".</p>"
		for _, u := range in.Updates {
			content += "<p>" + u.At.In(v.Now.Location()).Format("2 Jan, 15:04:05 MST") + ": " + u.Text + "</p>"
		}
		feed.Add(&feeds.Item{
			Id: "urn:mailquorum:" + v.Cluster + ":" + in.ID, Title: in.Headline, Link: &feeds.Link{Href: v.URL + "#" + in.ID},
			Updated: in.Updates[0].At, Content: content,
		})
	}
	atom := (&feeds.Atom{Feed: &feed}).AtomFeed()
	atom.Id = "urn:mailquorum:" + v.Cluster // the default is the link, which may be relative
	return feeds.WriteXML(atom, w)
}

// statuspageStates maps the public states to Statuspage's. It has none for "unknown", and
// "operational" would be a claim without a measurement.
var statuspageStates = map[api.State]struct{ component, indicator, description string }{
	api.Up:         {"operational", "none", "All Systems Operational"},
	api.Unknown:    {"degraded_performance", "minor", "Status Unknown"},
	api.Recovering: {"degraded_performance", "minor", "Partially Degraded Service"},
	api.Degraded:   {"degraded_performance", "minor", "Partially Degraded Service"},
	api.Down:       {"major_outage", "major", "Major Service Outage"},
}

type object = map[string]any

// writeSummary writes the summary of Atlassian Statuspage's API v2 (https://metastatuspage.com/api).
// It fails while the coordinator starts, so that tools do not announce each restart as a change.
func writeSummary(w io.Writer, v publicView) error {
	if v.Starting {
		return errors.New("the coordinator is starting")
	}
	components, incidents, maintenances := []object{}, []object{}, []object{}
	for i, s := range v.Services {
		since := cmp.Or(s.Since, v.Now)
		components = append(components, object{
			"id": s.ID, "page_id": v.Cluster, "name": s.Name, "status": statuspageStates[s.State].component, "position": i + 1,
			"created_at": jsonTime(since), "updated_at": jsonTime(since), "description": nil, "start_date": nil,
			"showcase": true, "group": false, "group_id": nil, "only_show_if_degraded": false,
		})
	}
	for _, in := range v.Incidents {
		if in.Closed.IsZero() {
			incidents = append(incidents, summarizeIncident(v, in, components))
		}
	}
	for _, m := range v.Maintenance {
		status := "in_progress"
		if v.Now.Before(m.From) {
			status = "scheduled"
		}
		o := summarizeIncident(v, publicIncident{ID: m.ID, Headline: m.Name, Onset: m.Made, Updates: []publicUpdate{{m.Made, status, m.Name}}}, components)
		o["impact"], o["scheduled_for"], o["scheduled_until"] = "maintenance", jsonTime(m.From), jsonTime(m.Until)
		maintenances = append(maintenances, o)
	}

	description := statuspageStates[v.State].description
	if v.State == api.Up && len(v.NotWatched) > 0 {
		description = v.Title
	}
	return json.NewEncoder(w).Encode(object{
		"page":       object{"id": v.Cluster, "name": v.Cluster, "url": v.URL, "time_zone": v.Now.Location().String(), "updated_at": jsonTime(v.Now)},
		"status":     object{"indicator": statuspageStates[v.State].indicator, "description": description},
		"components": components, "incidents": incidents, "scheduled_maintenances": maintenances,
	})
}

func summarizeIncident(v publicView, in publicIncident, components []object) object {
	var updates []object
	for i, u := range in.Updates {
		if i == 0 && in.Mail != "" {
			u.Text += " Test mails: " + in.Mail + "."
		}
		updates = append(updates, object{
			"id": fmt.Sprint(in.ID, "-", len(in.Updates)-i), "incident_id": in.ID, "status": u.Status, "body": u.Text,
			"created_at": jsonTime(u.At), "updated_at": jsonTime(u.At), "display_at": jsonTime(u.At), "affected_components": nil,
		})
	}
	status, impact := in.Updates[0].Status, "minor"
	if status == "investigating" && !in.Lasts { // mail flows, and the votes have yet to confirm it
		status = "monitoring"
	}
	if in.Outage {
		impact = "major"
	}
	return object{
		"id": in.ID, "page_id": v.Cluster, "name": in.Headline, "status": status, "impact": impact, "shortlink": v.URL + "#" + in.ID,
		"created_at": jsonTime(in.Onset), "started_at": jsonTime(in.Onset), "updated_at": jsonTime(in.Updates[0].At),
		"monitoring_at": jsonTime(in.Recovering), "resolved_at": nil, "incident_updates": updates,
		"components": slices.DeleteFunc(slices.Clone(components), func(c object) bool { return !slices.Contains(in.Services, c["id"].(string)) }),
	}
}

// jsonTime returns a time with milliseconds, as Statuspage does, or nil for the zero time.
func jsonTime(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}
