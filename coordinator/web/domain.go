package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/duration"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// domainPart is what only the page of one domain has.
type domainPart struct {
	OwnTitle string // from the file; may be empty
	Name     string
	Warnings string // unless the top of the page has them
	Paths    []domainPath

	lanesCard
	Directions []direction // the failing ones first
	Chart      *latencyChart
}

// lanesCard is what the overview and a domain's page have around their lanes.
type lanesCard struct {
	View       viewedTime
	Traffic    api.Traffic
	IsRead     bool // the history has answered; otherwise the lanes are empty
	Axis       timeAxis
	Events     []event // oldest first
	MoreEvents int     // how many are left out
	Legend     legend
}

// setTraffic takes the history's answer about the card's View.
func (p *lanesCard) setTraffic(t api.Traffic, isRead bool) {
	p.Traffic, p.IsRead = t, isRead
	if !isRead {
		end := cmp.Or(p.View.until(), p.View.Now)
		p.Traffic = api.Traffic{Range: api.Range{From: end.Add(-p.View.Length), To: end}}
	}
}

// newDrawer returns the drawer of the card's lanes, and sets Axis.
func (p *lanesCard) newDrawer(f frame, incidents []api.Incident) *laneDrawer {
	drawer := newLaneDrawer(f, p.Traffic, listAlerts(incidents))
	if p.Traffic.Length() > periods[0].Length {
		drawer.zoom = func(slot api.Range) string {
			shorter := shortestPeriod(min(slot.Length(), roster.Day)) // one day of the year has 25 hours
			return p.View.with(shorter, slot.From.Add(slot.Length()/2)).Link()
		}
	}
	p.Axis = drawer.timeAxis
	return drawer
}

// direction is one service on its domain's page.
type direction struct {
	api.Service
	look
	Title     string
	Figures   []figure
	Chart     lanesChart
	Peers     *groupLane // the other domains with the same providers; nil if its own messages show its state
	Agreement string     // how many regions see its trouble; "" if it has none
}

// figure is a number with its label. Note and Tone may be empty.
type figure struct{ Label, Value, Note, Tone string }

// regionSight is what a region sees of a service now.
type regionSight struct {
	api.Region
	look
	Condition string // the first word of Text
}

// HasStage reports whether the region's vote names the stage at which its mail fails.
func (g regionSight) HasStage() bool { return g.Fresh && g.Vote.Stage != 0 && g.Tone != "back" }

// HasDetails reports whether there is more to say than Condition.
func (g regionSight) HasDetails() bool { return g.Text != g.Condition || g.HasStage() || g.Reply != "" }

// event is an incident or a joined gap in the list below the lanes.
type event struct {
	api.Range
	Class       string // of its band
	When        string
	Title, Link string // Link may be empty
	Text        string
}

// maxEvents is how many events a page lists below the lanes.
const maxEvents = 8

// describeDomain reads and draws the time that the view asks for.
func (s *server) describeDomain(f frame, st api.Status, d api.Domain, view viewedTime) *domainPart {
	view.Domain = d.Name
	view = view.with(cmp.Or(view.period, defaultPeriod(d)), view.At)
	part := &domainPart{Name: d.Name, Paths: drawCurrentPath(d), lanesCard: lanesCard{View: view}}
	part.setTraffic(s.source.Traffic(serviceNames(d.Services), view.Length, view.until()))

	incidents := s.listIncidentsIn(st, d, part.Traffic.Range)
	drawer := part.newDrawer(f, incidents)

	rank := map[bool]int{true: -1}
	failingFirst := func(a, b api.Service) int { return rank[a.IsFailing()] - rank[b.IsFailing()] }
	for _, v := range slices.SortedStableFunc(slices.Values(d.Services), failingFirst) {
		part.addDirection(drawer, v, incidents, st.Starting)
	}

	var lines []series
	var spans []api.Span
	for _, v := range d.Services {
		t := part.Traffic.Directions[v.Name]
		lines = append(lines, series{name: nameLine(v), samples: t.Samples, median: t.Median, p95: t.P95})
		for _, span := range t.Spans {
			spans = append(spans, span.Span)
		}
	}
	part.Chart = drawLatency(part.Axis, lines, spans)

	part.addEvents(incidents, drawer.joinedGaps)
	return part
}

// listIncidentsIn returns the domain's part of the incidents that overlap a range.
func (s *server) listIncidentsIn(st api.Status, d api.Domain, r api.Range) (own []api.Incident) {
	reader := newReader(s.source, st, d.Name)
	for _, in := range s.source.Incidents() {
		if !r.Overlaps(api.Range{From: in.Onset, To: cmp.Or(in.Closed, st.Now)}) {
			continue
		}
		if part, ok := reader.ForOperator(in); ok {
			own = append(own, st.WithRecovery(part))
		}
	}
	return own
}

func listAlerts(incidents []api.Incident) (times []time.Time) {
	for _, in := range incidents {
		times = append(times, in.AlertTimes()...)
	}
	return times
}

// listAlertsAbout returns the times of an incident's alerts, without those from before it reached a service.
func listAlertsAbout(in api.Incident, service string) []time.Time {
	return slices.DeleteFunc(in.AlertTimes(), in.FiguresOf(service).Start.After)
}

// addDirection adds a service. While the coordinator starts, it may not have heard a region that does report.
func (p *domainPart) addDirection(drawer *laneDrawer, v api.Service, incidents []api.Incident, isStarting bool) {
	t := p.Traffic.Directions[v.Name]
	d := direction{Service: v, look: look{toneOf(v), wording.StateLabel(v)}, Title: nameLine(v)}
	d.Figures = p.listFigures(v, t)
	d.Agreement = describeAgreement(v)

	var regions []string
	for _, g := range v.Regions {
		regions = append(regions, g.Name)
	}
	var alerts []time.Time
	for _, in := range incidents {
		if v.IsAffectedBy(in) {
			alerts = append(alerts, listAlertsAbout(in, v.Name)...)
		}
	}
	d.Chart = drawer.draw(t, regions, alerts, p.View.Now)

	for i, g := range v.Regions {
		sight := look{sightTones[v.SightOf(g)], wording.RegionSight(v, g)}
		condition := string(v.ConditionIn(g))
		if isStarting && !g.Fresh {
			sight.Text = condition
		}
		d.Chart.Lanes[i].Sight = &regionSight{Region: g, look: sight, Condition: condition}
	}
	p.Legend.add(d.Chart, t.Slot)

	if peers := p.Traffic.Groups[v.Name]; peers.Domains > 0 {
		drawn := p.drawGroupLane(*drawer, wording.Count(peers.Domains, "other domain"), v, peers, nil, nil)
		d.Peers = &drawn
		p.Legend.Has["peers"] = true
	}
	p.Directions = append(p.Directions, d)
}

// listFigures returns the figures of a direction in the viewed time. It leaves out those that are not known.
func (p *domainPart) listFigures(v api.Service, t api.DirectionTraffic) (figures []figure) {
	toneIf := map[bool]string{true: "down"}
	if percent, isKnown := t.Uptime.Percent(); isKnown {
		f := figure{Label: "uptime", Value: wording.Percentage(percent), Tone: toneIf[t.Uptime.Down > 0]}
		f.Note = wording.UnknownTime(t.Uptime.Unknown, t.Uptime.Watched+t.Uptime.Unknown)
		if t.Uptime.Down > 0 {
			f.Note = strings.TrimSuffix(duration.Format(t.Uptime.Down, duration.Short)+" down, "+f.Note, ", ")
		}
		figures = append(figures, f)
	}

	for _, count := range wording.CountFates(t.Mail) {
		isRareFailure := count.Fate == api.FateFailed || count.Fate == api.FateLost
		isShown := count.Fate == api.FateMissing || isRareFailure && count.N > 0
		if isShown && t.Mail.Counted() > 0 {
			value := fmt.Sprintf("%d of %d", count.N, t.Mail.Counted())
			f := figure{Label: wording.FateWord(count.Fate), Value: value, Tone: toneIf[count.N > 0]}
			if count.Fate == api.FateMissing && count.N > 0 && v.Condition == verdict.Unreadable {
				f.Note = "or arrived unseen"
			}
			figures = append(figures, f)
		}
	}

	if t.NoResult > 0 {
		figures = append(figures, figure{Label: "no result yet", Value: fmt.Sprint(t.NoResult, " more")})
	}

	switch {
	case t.Usual > 0:
		figures = append(figures, figure{Label: "usually takes", Value: formatLatency(t.Usual)})
	case v.Usual > 0 && p.View.IsLive(): // the period has too few test messages
		figures = append(figures, figure{Label: "usually takes", Value: formatLatency(v.Usual)})
	case t.Median > 0:
		figures = append(figures, figure{Label: "median time", Value: formatLatency(t.Median)})
	}

	switch last := instant.Max(t.LastArrival, v.LastArrival); {
	case p.View.IsLive() && !last.IsZero():
		figures = append(figures, figure{Label: "last arrival", Value: formatAge(last, p.View.Now) + " ago"})
	case !t.LastArrival.IsZero():
		figures = append(figures, figure{Label: "last arrival", Value: formatClock(t.LastArrival, p.View.Now)})
	}
	return figures
}

// describeAgreement says how many regions see a service's trouble, or returns "" if it has none.
func describeAgreement(v api.Service) string {
	seeing := v.CountFailingRegions()
	switch {
	case v.N < 2, seeing == 0 && !v.IsFailing():
		return ""
	case seeing == 1:
		return fmt.Sprintf("1 of %d regions sees it now, and %d must agree.", v.N, v.Quorum)
	}
	return fmt.Sprintf("%d of %d regions see it now, and %d must agree.", seeing, v.N, v.Quorum)
}

// addEvents lists the incidents, which must be sorted as Source.Incidents has them, and then the newest joined gaps, as
// far as there is room.
func (p *lanesCard) addEvents(incidents []api.Incident, joinedGaps []joinedGap) {
	var events []event
	for _, in := range incidents {
		events = append(events, describeIncidentEvent(in, p.View.Now))
	}
	for _, e := range slices.Backward(joinedGaps) {
		events = append(events, describeJoinedGap(e, p.Traffic.Range, p.View.Now))
	}

	p.MoreEvents = max(0, len(events)-maxEvents)
	p.Events = events[:len(events)-p.MoreEvents]
	slices.SortStableFunc(p.Events, func(a, b event) int { return a.From.Compare(b.From) })
}

// describeJoinedGap words a joined gap. It may go on beyond the time that is shown.
func describeJoinedGap(e joinedGap, shown api.Range, now time.Time) event {
	text := event{Range: e.Range, Class: "own", Title: "In " + shortNames(e.regions) + ", " + e.reason() + "."}
	switch hasBegun, goesOn := !e.From.After(shown.From), shown.To.Sub(e.To) < time.Minute; {
	case hasBegun && goesOn:
		text.When = "throughout"
	case hasBegun:
		text.When = "until " + formatClock(e.To, now)
	case goesOn:
		text.When = "since " + formatClock(e.From, now)
	default:
		text.When = formatTimes(e.Range, now)
	}

	switch {
	case e.Excuse == "":
		text.Class = "unreadable"
		text.Text = "Messages that were delivered meanwhile show as arrived once it can be read again."
	case e.hasAlert:
		text.Text = "The monitor counts that as its own trouble, not the provider's."
	default:
		text.Text = "The monitor counts that as its own trouble, not the provider's, so no alert was sent."
	}
	return text
}

func describeIncidentEvent(in api.Incident, now time.Time) event {
	e := event{Range: api.Range{From: in.Onset}, Class: "unknown"}
	e.Title, e.Link = wording.Title(in)+".", "incidents/"+in.ID
	e.When = "since " + formatClock(in.Onset, now)
	if end := cmp.Or(in.Recovering, in.Closed); in.State != api.IncidentOpen && !end.IsZero() {
		e.To = end
		e.When = formatTimes(e.Range, now)
	}

	if in.IsDelivery() && !in.IsFalseAlarm() {
		isDown := func(s api.Span) bool { return s.State == api.Down }
		e.Class = "slow"
		isUnmeasuredStop := !in.Longest().IsMeasured && in.MeasuredLevel() == api.LevelOutage
		if isUnmeasuredStop || slices.ContainsFunc(in.Spans, isDown) { // as the lanes draw it
			e.Class = "down"
		}
		if regions := in.RegionsHit(); len(regions) > 0 {
			e.Text = "Seen from " + shortNames(regions) + ". "
		}
	}
	e.Text += wording.Capitalize(describeAlerts(in, now)) + "."
	return e
}

// legend says what the lanes of a page have, so that it explains nothing else.
type legend struct {
	Has  map[string]bool // the shapes of the bars, "alert", "peers", "states", and "band-" with the classes of the bands
	Slot time.Duration   // for which the bars of some direction stand; 0: each is one test message
}

func (l *legend) add(c lanesChart, slot time.Duration) {
	l.Slot = max(l.Slot, slot)
	for _, lane := range c.Lanes {
		l.addBars(lane.Bars)
		for _, b := range lane.Bands {
			l.Has["band-"+b.Class] = true
		}
		l.Has["alert"] = l.Has["alert"] || len(lane.Alerts) > 0
	}
}

func (l *legend) addBars(bars []messageBar) {
	if l.Has == nil {
		l.Has = map[string]bool{}
	}
	for _, b := range bars {
		l.Has[b.Shape] = true
	}
}

// nameLine names a service where its domain is known.
func nameLine(v api.Service) string { return cmp.Or(wording.MailName(v.Direction()), v.Name) }
