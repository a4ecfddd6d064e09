package web

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// This file writes a public view in the format of Atlassian Statuspage's Status API v2, which many widgets read
// (https://metastatuspage.com/api). It takes everything from the publicView, so it holds nothing that the page does
// not.
//
// The format has no value for "unknown". Mail whose state is unknown counts as degraded, and never as operational. The
// descriptions have the page's own words.

// spStatus is api/v2/status.json.
type spStatus struct {
	Page struct {
		ID       string    `json:"id"`
		Name     string    `json:"name"`
		URL      string    `json:"url"`
		TimeZone string    `json:"time_zone"`
		Updated  time.Time `json:"updated_at"`
	} `json:"page"`
	Status struct {
		Indicator   string `json:"indicator"` // none, minor, major or critical
		Description string `json:"description"`
	} `json:"status"`
}

// spSummary is api/v2/summary.json. Its lists are never null.
type spSummary struct {
	spStatus
	Components   []spComponent `json:"components"`
	Incidents    []spIncident  `json:"incidents"` // only the unresolved ones
	Maintenances []spIncident  `json:"scheduled_maintenances"`
}

// spComponent is a row of the page. The format asks for two times that the page does not have: both are the present.
type spComponent struct {
	ID                 string    `json:"id"`
	PageID             string    `json:"page_id"`
	Name               string    `json:"name"`
	Status             string    `json:"status"` // as mailStatus, or under_maintenance
	Description        string    `json:"description"`
	Position           int       `json:"position"`
	Created            time.Time `json:"created_at"`
	Updated            time.Time `json:"updated_at"`
	OnlyShowIfDegraded bool      `json:"only_show_if_degraded"`

	mailStatus string // operational, degraded_performance, partial_outage or major_outage
}

// spIncident is an incident, an announcement or a maintenance.
type spIncident struct {
	ID         string        `json:"id"`
	PageID     string        `json:"page_id"`
	Name       string        `json:"name"`
	Status     string        `json:"status"` // investigating or monitoring; scheduled or in_progress
	Impact     string        `json:"impact"` // as the indicator
	Created    time.Time     `json:"created_at"`
	Updated    time.Time     `json:"updated_at"`
	Resolved   *time.Time    `json:"resolved_at"`
	From       time.Time     `json:"scheduled_for,omitzero"`
	Until      time.Time     `json:"scheduled_until,omitzero"`
	Link       string        `json:"shortlink"`
	Components []spComponent `json:"components"`
	Updates    []spUpdate    `json:"incident_updates"` // newest first
}

type spUpdate struct {
	ID      string    `json:"id"`
	Status  string    `json:"status"`
	Body    string    `json:"body"`
	Created time.Time `json:"created_at"`
	Updated time.Time `json:"updated_at"`
	Display time.Time `json:"display_at"`
}

func writeStatuspageStatus(w io.Writer, v publicView) error {
	return json.NewEncoder(w).Encode(newStatuspageSummary(v).spStatus)
}

func writeStatuspageSummary(w io.Writer, v publicView) error {
	return json.NewEncoder(w).Encode(newStatuspageSummary(v))
}

func writeStatuspageComponents(w io.Writer, v publicView) error {
	s := newStatuspageSummary(v)
	return json.NewEncoder(w).Encode(map[string]any{"page": s.Page, "components": s.Components})
}

// statuspageID returns an ID of 12 characters, which is the same at all coordinators.
func statuspageID(parts ...string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(strings.Join(parts, " "))))
}

func newStatuspageSummary(v publicView) spSummary {
	now := v.Now.Truncate(time.Second)
	s := spSummary{Components: []spComponent{}, Incidents: []spIncident{}, Maintenances: []spIncident{}}
	s.Page.ID, s.Page.Name, s.Page.URL = statuspageID(v.ID), v.Site, v.URL
	s.Page.TimeZone, s.Page.Updated = now.Location().String(), now

	for i, r := range v.Table.Rows {
		s.Components = append(s.Components, spComponent{
			ID:          statuspageID(v.ID, r.services[0].Name),
			PageID:      s.Page.ID,
			Name:        r.Name,
			Status:      componentStatus(r),
			Description: r.Text,
			Position:    i + 1,
			Created:     now,
			Updated:     now,
			mailStatus:  componentStatus(r),
		})
		if v.isUnderMaintenance(r) {
			s.Components[i].Status = "under_maintenance"
		}
	}

	s.Status.Indicator, s.Status.Description = indicatorOf(s.Components), v.Title
	if s.Status.Indicator == "none" && v.Tone != "up" { // as with a backlog or an announcement
		s.Status.Indicator = "minor"
	}

	for _, a := range v.Announcements {
		in := s.newIncident(v, a.ID, a.Title, "investigating", a.services, []publicUpdate{{At: a.Made, Text: a.Text}})
		in.Impact = "minor"
		s.Incidents = append(s.Incidents, in)
	}
	for _, in := range v.Incidents {
		if in.Closed.IsZero() {
			s.addIncident(v, in)
		}
	}
	for _, m := range v.Maintenance {
		s.addMaintenance(v, m)
	}
	return s
}

// componentStatus calls a row operational only if the page says that all of its mail works.
func componentStatus(r row) string {
	isDown := func(s api.Service) bool { return s.State == api.Down }
	isNotAllDown := func(s api.Service) bool { return !isDown(s) || s.Extent != api.ExtentAll }
	isUnknown := func(s api.Service) bool { return s.State == api.Unknown }

	switch {
	case !slices.ContainsFunc(r.services, isNotAllDown):
		return "major_outage"
	case slices.ContainsFunc(r.services, isDown):
		return "partial_outage"
	case r.Tone != "up" && r.Tone != "back", slices.ContainsFunc(r.services, isUnknown):
		return "degraded_performance"
	}
	return "operational"
}

// isUnderMaintenance reports whether some of a row's mail fails, and all of that is within a published window.
func (v publicView) isUnderMaintenance(r row) bool {
	isAnyFailing := false
	for _, s := range r.services {
		if !s.IsFailing() && !slices.Contains(v.interrupted, s.Name) {
			continue
		}

		covers := func(m publicMaintenance) bool {
			return !v.Now.Before(m.From) && v.Now.Before(m.Until) && slices.Contains(m.services, s.Name)
		}
		if !slices.ContainsFunc(v.Maintenance, covers) {
			return false
		}
		isAnyFailing = true
	}
	return isAnyFailing
}

// indicatorOf sums up some components: critical if all are down, major if some mail is, and minor for any other
// trouble. Like the headline, it does so during maintenance too.
func indicatorOf(components []spComponent) string {
	count := map[string]int{}
	for _, c := range components {
		count[c.mailStatus]++
	}

	switch {
	case count["operational"] == len(components):
		return "none"
	case count["major_outage"] == len(components):
		return "critical"
	case count["major_outage"]+count["partial_outage"] > 0:
		return "major"
	}
	return "minor"
}

// newIncident returns an entry about some services, without its impact. updates has at least one, the newest first.
func (s *spSummary) newIncident(
	v publicView, id, name, status string, services []string, updates []publicUpdate,
) spIncident {
	inZone := func(t time.Time) time.Time { return t.In(v.Now.Location()).Truncate(time.Second) }
	in := spIncident{
		ID:         statuspageID(v.ID, id),
		PageID:     s.Page.ID,
		Name:       name,
		Status:     status,
		Created:    inZone(updates[len(updates)-1].At),
		Updated:    inZone(updates[0].At),
		Link:       v.URL,
		Components: []spComponent{},
	}

	for i, r := range v.Table.Rows {
		if slices.ContainsFunc(r.services, func(own api.Service) bool { return slices.Contains(services, own.Name) }) {
			in.Components = append(in.Components, s.Components[i])
		}
	}
	for _, u := range updates {
		at := inZone(u.At)
		id := statuspageID(in.ID, cmp.Or(u.ID, u.Text+at.String()))
		changed := inZone(instant.Max(u.At, u.Corrected))
		in.Updated = instant.Max(in.Updated, changed)
		in.Updates = append(in.Updates,
			spUpdate{ID: id, Status: status, Body: u.body(), Created: at, Updated: changed, Display: at})
	}
	return in
}

func (s *spSummary) addIncident(v publicView, p publicIncident) {
	status := "monitoring"
	if p.Lasts {
		status = "investigating"
	}

	in := s.newIncident(v, p.ID, p.Headline, status, p.services, p.Updates)
	in.Link += "#" + p.ID

	status = "investigating" // each update has the status of its own time
	for i, u := range slices.Backward(p.Updates) {
		switch u.what {
		case api.EventRecovering:
			status = "monitoring"
		case api.EventReopened:
			status = "investigating"
		}
		in.Updates[i].Status = status
	}

	in.Impact = indicatorOf(in.Components)
	switch {
	case in.Impact == "none":
		in.Impact = "minor"
	case in.Impact == "critical" && len(in.Components) < len(s.Components):
		in.Impact = "major"
	}
	s.Incidents = append(s.Incidents, in)
}

func (s *spSummary) addMaintenance(v publicView, m publicMaintenance) {
	status := "in_progress"
	if m.From.After(v.Now) {
		status = "scheduled"
	}

	text := fmt.Sprintf("From %s until %s.", formatTime(m.From, v.Now), formatZonedTime(m.Until, v.Now))
	in := s.newIncident(v, m.ID, m.Name, status, m.services, []publicUpdate{{At: m.Made, Text: text, ID: m.ID}})
	in.Impact = "none"
	in.From, in.Until = m.From.In(v.Now.Location()), m.Until.In(v.Now.Location())
	s.Maintenances = append(s.Maintenances, in)
}
