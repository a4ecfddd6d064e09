package web

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/wording"
)

// Domains with the same providers take turns, so few of them have a test message in any one hour. This file draws their
// messages together.

// group is some domains that are drawn together.
type group struct {
	Title   string
	Members string // their names, or their number
	Lanes   []directionLane
	Axis    timeAxis
}

// directionLane is one direction of a group's mail. Its look is that of the domain in which it fares worst now.
type directionLane struct {
	look
	groupLane
	Title string
}

// groupLane has the test messages of several domains and of all regions.
type groupLane struct {
	Labels  []tick
	Lane    lane
	Summary string // what has become of the messages
	Usual   time.Duration
}

// The overview draws at most maxGroups groups. At most maxTroubledGroups of them are in trouble, so that the names of
// the domains are still on the first screen.
const (
	maxGroups         = 4
	maxTroubledGroups = 2
)

// groupDomains sorts domains by their gateway and mailbox provider. A single route stays alone.
func groupDomains(domains []api.Domain) [][]api.Domain {
	return partition(domains, func(d api.Domain) string {
		if path := d.Services[0].Path; path != nil {
			return fmt.Sprint(path.MailProviders())
		}
		return d.Name
	})
}

// chooseGroups returns the groups to draw: those in trouble, and the others. The domains of each group must be in the
// order of api.Status.Domains.
func chooseGroups(groups [][]api.Domain) (troubled, others [][]api.Domain) {
	for _, g := range groups {
		if worst := g[0].Worst(); worst.State == api.Up || worst.State == api.Unknown {
			others = append(others, g)
		} else {
			troubled = append(troubled, g)
		}
	}

	slices.SortStableFunc(others, func(a, b []api.Domain) int {
		return cmp.Or(len(b)-len(a), slices.Compare(sortedNames(a), sortedNames(b)))
	})
	if len(groups) > maxGroups {
		troubled = poolGroups(troubled, maxTroubledGroups)
	}
	return troubled, poolGroups(others, maxGroups-len(troubled))
}

// poolGroups returns at most n groups. If there are more, the first few that have several domains stay apart, and all
// others become one. So domains that each have their own server share their lanes.
func poolGroups(groups [][]api.Domain, n int) (kept [][]api.Domain) {
	if len(groups) <= n {
		return groups
	}

	var rest []api.Domain
	for _, g := range groups {
		if len(g) > 1 && len(kept) < n-1 {
			kept = append(kept, g)
		} else {
			rest = append(rest, g...)
		}
	}
	return append(kept, rest)
}

// listLanes returns the services of each lane of some groups, by laneKey.
func listLanes(groups [][]api.Domain) map[string][]string {
	lanes := map[string][]string{}
	for _, g := range groups {
		for _, services := range splitDirections(g) {
			lanes[laneKey(services)] = slices.Sorted(slices.Values(serviceNames(services)))
		}
	}
	return lanes
}

// laneKey does not depend on the order of the services, which changes with their states.
func laneKey(services []api.Service) string { return slices.Min(serviceNames(services)) }

// drawGroup draws a lane for each direction of some domains' mail, with the outages and alerts of the incidents.
func (p *lanesCard) drawGroup(drawer *laneDrawer, domains []api.Domain, incidents []api.Incident) group {
	g := group{Title: wording.NameGroup(domains), Members: wording.NameSome(sortedNames(domains), "domain")}
	g.Axis = p.Axis
	for _, services := range splitDirections(domains) {
		typical, label := wording.GroupLabel(services)
		if !p.View.IsLive() {
			label = "now " + label
		}
		title := cmp.Or(wording.MailName(typical.Direction()), "Mail")
		spans, alerts := findTrouble(incidents, serviceNames(services))

		drawn := p.drawGroupLane(*drawer, title, typical, p.Traffic.Groups[laneKey(services)], spans, alerts)
		g.Lanes = append(g.Lanes, directionLane{look{toneOf(typical), label}, drawn, title})
	}
	return g
}

// findTrouble returns the downtime and the alerts of the incidents that have hit some services. Of each incident, it
// takes the service with the most downtime.
func findTrouble(incidents []api.Incident, services []string) (spans []api.IncidentSpan, alerts []time.Time) {
	isOfOthers := func(service string) bool { return !slices.Contains(services, service) }
	for _, in := range incidents {
		in.Services = slices.DeleteFunc(slices.Clone(in.Services), isOfOthers)
		if len(in.Services) == 0 {
			continue
		}

		longest := in.Longest().Service
		alerts = append(alerts, listAlertsAbout(in, longest)...)
		for _, s := range in.SpansOf(longest) {
			s.IsInferred = false // the lane has the messages that show it
			if n := len(spans); n > 0 && spans[n-1].IsContinuedBy(s) {
				spans[n-1].Extend(s)
			} else if s.State != api.Unknown && !in.IsFalseAlarm() {
				spans = append(spans, api.IncidentSpan{Span: s})
			}
		}
	}
	return spans, alerts
}

// drawGroupLane draws the traffic of several domains. s is one of their services, and name is for a screen reader.
func (p *lanesCard) drawGroupLane(
	d laneDrawer, name string, s api.Service, t api.GroupTraffic, spans []api.IncidentSpan, alerts []time.Time,
) groupLane {
	now := p.View.Now
	d.origin = func(c api.Canary) string {
		domain, _ := api.SplitServiceName(c.Service)
		return domain + ", from " + c.Region
	}
	isHidden := func(s api.IncidentSpan) bool {
		return t.States != nil || !p.Traffic.Overlaps(api.Range{From: s.From, To: cmp.Or(s.To, now)})
	}

	one := api.DirectionTraffic{Lanes: map[string]api.Lane{name: {Bars: t.Bars}}, Slot: t.Slot}
	one.Spans = slices.DeleteFunc(spans, isHidden)
	chart := d.draw(one, nil, alerts, now)
	p.Legend.add(chart, t.Slot)

	drawn := groupLane{Labels: chart.Labels, Lane: chart.Lanes[0], Usual: t.Usual}
	switch {
	case t.States != nil:
		drawn.Lane.Bars = d.drawStates(t, now)
		drawn.Summary = wording.SummarizeStates(t)
		p.Legend.Has["states"] = true
	case p.IsRead && !p.Traffic.IsPruned:
		drawn.Summary = wording.SummarizeLane(t.Mail, p.View.IsLive() && s.Condition == verdict.Unreadable)
	}
	return drawn
}

// stateShapes names the symbol of each state that a slot of time can have.
var stateShapes = map[api.State]string{api.Unknown: "unknown", api.Up: "ok", api.Degraded: "late", api.Down: "wait"}

// drawStates returns a bar for each slot of a long period. Each leads to a shorter one.
func (d *laneDrawer) drawStates(t api.GroupTraffic, now time.Time) (bars []messageBar) {
	for _, slot := range t.States {
		b := messageBar{
			bar:    d.centre(slot.From.Add(slot.Length()/2), 0.75*d.drawRange(slot.Range).Width),
			Shape:  stateShapes[slot.State],
			Height: dayBars[slot.State].Height,
			Link:   d.zoom(slot.Range),
			Title:  formatTimes(slot.Range, now) + ": " + dayBars[slot.State].Text,
		}
		if b.isTrouble() {
			b.Title += wording.ForShare(slot.Domains, t.Domains)
		}
		bars = append(bars, b)
	}
	markTabStops(bars)
	return bars
}
