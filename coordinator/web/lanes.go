package web

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"mailquorum/coordinator/records/traffic"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/duration"
	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
)

// This file draws test messages as bars, in a lane for each region. The lanes of a group of domains use it too.

// lanesChart is the lanes of one direction of mail.
type lanesChart struct {
	Labels []tick // above the lanes: they name the alerts and the gaps
	Lanes  []lane
}

// lane is the test messages of one region.
type lane struct {
	Region string
	Bands  []band    // behind the bars
	Alerts []float64 // their positions
	Bars   []messageBar
	Sight  *regionSight // what the region sees now; nil on an incident's page
}

// band marks a time in a lane.
type band struct {
	bar
	Class string // down, slow, unknown, own or unreadable
	Title string
}

// messageBar is a link to a test message, or to the slot of time that it stands for.
type messageBar struct {
	bar
	Shape       string // names a symbol of parts.tmpl
	Height      int    // in percent
	Link, Title string
	IsThin      bool // it is a follow-up
	IsTabStop   bool // the arrow keys, and the links on a message's page, lead to the others
}

// Top returns the space above the bar, in percent.
func (b messageBar) Top() int { return 100 - b.Height }

func (b messageBar) isTrouble() bool {
	return b.Shape != "ok" && b.Shape != "open" && b.Shape != "unknown"
}

// fateShapes names the symbol of each fate.
var fateShapes = map[api.Fate]string{
	api.FateOnTime:   "ok",
	api.FateDelayed:  "late",
	api.FateFailed:   "failed",
	api.FateAwaited:  "wait",
	api.FateMissing:  "wait",
	api.FateLost:     "lost",
	api.FateUnknown:  "unknown",
	api.FateSetAside: "unknown",
}

// newMessageBar returns the bar of a test message, without its position. root precedes its link.
func newMessageBar(c api.Canary, root string, now time.Time) messageBar {
	b := messageBar{Shape: fateShapes[c.Fate], Height: 100, Link: root + messageLink(c)}
	b.Title = formatTime(c.Sent, now) + ": " + describeFate(c)

	switch {
	case c.IsUnderWay:
		b.Shape, b.Height = "open", 30
	case b.Shape == "unknown":
		b.Height = 15
	case c.Fate == api.FateOnTime, c.Fate == api.FateDelayed:
		b.Height = heightOf(c.Latency)
	}
	return b
}

// heightOf maps a delivery time to a height in percent, on a logarithmic scale from a second to five minutes.
func heightOf(latency time.Duration) int {
	const lowest, highest = 20, 100
	share := math.Log(max(1, latency.Seconds())) / math.Log(5*60)
	return lowest + int((highest-lowest)*min(1, share))
}

// describeFate says in a few words what has become of a test message: "late, took 2 min (a follow-up)".
func describeFate(c api.Canary) string {
	text := wording.FateWord(c.Fate)
	switch {
	case c.IsUnderWay:
		text = "no result yet"
	case c.Fate == api.FateOnTime, c.Fate == api.FateDelayed:
		text += ", took " + formatLatency(max(c.Latency, time.Millisecond))
	}

	if c.IsFollowUp {
		return text + " (a follow-up)"
	}
	return text
}

// laneDrawer draws the directions of one page on one axis.
type laneDrawer struct {
	timeAxis
	root       string
	joinedGaps []joinedGap          // the gaps of all directions
	hostGaps   map[string][]api.Gap // by region: those of any direction that stop all of its mail
	labelled   map[time.Time]bool   // the alerts and joined gaps that an earlier direction names

	// zoom returns the link of a slot that has several test messages. If it is nil, the slot leads to its worst.
	zoom func(slot api.Range) string

	// origin says whose test message a bar shows. It is nil if the lane's label says that.
	origin func(api.Canary) string
}

// newLaneDrawer returns a drawer for the directions of some traffic. alerts are those of all directions.
func newLaneDrawer(f frame, t api.Traffic, alerts []time.Time) *laneDrawer {
	return &laneDrawer{
		timeAxis:   timeAxis{t.From, t.To.In(f.Now.Location())},
		root:       f.Root,
		joinedGaps: joinGaps(t, alerts),
		hostGaps:   findHostGaps(t),
		labelled:   map[time.Time]bool{},
	}
}

// isOfHost reports whether a gap is about its region's whole host.
func isOfHost(g api.Gap) bool {
	return g.Excuse == excuse.Network || g.Excuse == excuse.Clock || g.Excuse == excuse.Off
}

// findHostGaps returns, by region, the gaps that are about its whole host. A direction that is tested rarely would not
// show them by itself.
func findHostGaps(t api.Traffic) map[string][]api.Gap {
	byRegion := map[string][]api.Gap{}
	for _, direction := range t.Directions {
		for region, l := range direction.Lanes {
			for _, g := range l.Gaps {
				if isOfHost(g) {
					byRegion[region] = append(byRegion[region], g)
				}
			}
		}
	}

	for region, gaps := range byRegion {
		byRegion[region] = traffic.JoinGaps(gaps, t.Range)
	}
	return byRegion
}

// draw returns a lane for each of the regions, and for any other that has sent test messages in that time.
func (d *laneDrawer) draw(t api.DirectionTraffic, regions []string, alerts []time.Time, now time.Time) (c lanesChart) {
	var across []band
	for _, s := range t.Spans {
		across = append(across, d.drawSpan(s.Span, now))
	}

	var alertPositions []float64
	for _, at := range alerts {
		if (api.Range{From: d.From, To: d.To}).Contains(at) {
			alertPositions = append(alertPositions, d.position(at))
			d.addLabel(&c, at, d.position(at), "alert "+formatClock(at, now))
		}
	}

	for _, region := range slices.Sorted(maps.Keys(t.Lanes)) {
		regions = appendNew(slices.Clip(regions), region)
	}
	for _, region := range regions {
		l := lane{Region: region, Bands: slices.Clip(across), Alerts: alertPositions, Bars: d.drawBars(t, region, now)}
		own := slices.DeleteFunc(slices.Clone(t.Lanes[region].Gaps), isOfHost)
		for _, g := range append(own, d.hostGaps[region]...) {
			e := findJoinedGap(d.joinedGaps, g)
			b := d.drawGap(g, e, now)
			l.Bands = append(l.Bands, b)
			if at, hasRoom := placeGapLabel(b, e.label(), across); hasRoom {
				d.addLabel(&c, e.From, at, e.label())
			}
		}
		c.Lanes = append(c.Lanes, l)
	}
	return c
}

// labelReach returns half the width of a label with its margins, in percent of a lane on a laptop. Phones show no
// labels.
func labelReach(text string) float64 { return 0.55 * float64(len(text)+2) }

// fitLabel returns the nearest position for the middle of a label at which all of it is visible.
func fitLabel(at float64, text string) float64 {
	return math.Round(min(max(at, labelReach(text)), 105-labelReach(text))*10) / 10
}

// placeGapLabel returns the position of a gap's label. Over an outage, the monitor's own trouble would seem to explain
// that, so its label moves to either side as far as it still covers its gap. It returns false if that does not help.
func placeGapLabel(gap band, text string, spans []band) (at float64, ok bool) {
	middle, reach := gap.X+gap.Width/2, labelReach(text)
	for _, at := range []float64{middle, gap.X + gap.Width - reach, gap.X + reach} {
		at = fitLabel(at, text)
		isBelow := func(s band) bool { return s.Class == "down" && s.X < at+reach && at-reach < s.X+s.Width }
		if gap.Class != "own" || !slices.ContainsFunc(spans, isBelow) {
			return at, true
		}
	}
	return 0, false
}

// addLabel names what began at some time, unless an earlier direction does, or there is no room at its position.
func (d *laneDrawer) addLabel(c *lanesChart, began time.Time, at float64, text string) {
	at = fitLabel(at, text)
	collides := func(other tick) bool { return math.Abs(other.At-at) < labelReach(other.Label)+labelReach(text) }
	if !d.labelled[began] && !slices.ContainsFunc(c.Labels, collides) {
		d.labelled[began] = true
		c.Labels = append(c.Labels, tick{at, text})
	}
}

func (d *laneDrawer) drawSpan(s api.Span, now time.Time) band {
	r := api.Range{From: s.From, To: cmp.Or(s.To, now)}
	b := band{bar: d.drawRange(r), Class: "unknown", Title: "not monitored"}
	switch s.State {
	case api.Down:
		b.Class, b.Title = "down", "outage of "+duration.Format(time.Duration(s.Minutes)*time.Minute, duration.Short)
	case api.Degraded:
		b.Class, b.Title = "slow", "degraded"
	}

	if s.IsUnreadable {
		b.Title += ", because the mailbox could not be read"
	}
	if s.IsInferred {
		b.Title += ", as the test messages of other domains show"
	}
	b.Title = formatTimes(r, now) + ": " + b.Title
	return b
}

func (d *laneDrawer) drawGap(g api.Gap, e joinedGap, now time.Time) band {
	b := band{bar: d.drawRange(g.Range), Class: "own", Title: formatTimes(g.Range, now) + ": " + e.reason()}
	if g.Excuse == "" {
		b.Class = "unreadable"
	}
	return b
}

// Widths of the bar of a scheduled test message, in percent of its lane.
const (
	widestBar    = 1.3
	narrowestBar = 0.5
)

// drawBars returns the bars of one region, in the order in which they are painted. Where they overlap, trouble lies on
// top of good news, and a scheduled message on top of a follow-up.
func (d *laneDrawer) drawBars(t api.DirectionTraffic, region string, now time.Time) (bars []messageBar) {
	width := min(widestBar, max(narrowestBar, 65/float64(countScheduled(t))))
	for _, b := range t.Lanes[region].Bars {
		drawn := newMessageBar(b.Canary, d.root, now)
		switch {
		case t.Slot > 0:
			drawn = d.drawSlot(drawn, b, t.Slot, now)
		case b.IsFollowUp:
			drawn.bar, drawn.IsThin = d.centre(b.Sent, width/3), true
		default:
			drawn.bar = d.centre(b.Sent, width)
		}
		if d.origin != nil {
			drawn.Title += "; " + d.origin(b.Canary)
		}
		bars = append(bars, drawn)
	}
	markTabStops(bars)

	rank := map[bool]int{true: 1}
	slices.SortStableFunc(bars, func(a, b messageBar) int {
		return cmp.Or(rank[a.isTrouble()]-rank[b.isTrouble()], rank[b.IsThin]-rank[a.IsThin])
	})
	return bars
}

// countScheduled returns the most scheduled test messages that a lane has, and at least 1.
func countScheduled(t api.DirectionTraffic) int {
	most := 1
	for _, l := range t.Lanes {
		n := 0
		for _, b := range l.Bars {
			if !b.IsFollowUp {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// drawSlot turns the bar of a test message into that of the slot of time in which it is the worst.
func (d *laneDrawer) drawSlot(drawn messageBar, b api.Bar, length time.Duration, now time.Time) messageBar {
	slot := api.Range{From: b.Sent.Truncate(length), To: b.Sent.Truncate(length).Add(length)}
	shown := api.Range{From: instant.Max(slot.From, d.From), To: instant.Min(slot.To, d.To)}
	drawn.bar = d.centre(shown.From.Add(shown.Length()/2), max(narrowestBar/2, 0.75*d.drawRange(shown).Width))
	if b.Count == 1 {
		return drawn
	}

	drawn.Title = fmt.Sprintf("%s: the worst of %d was %s", formatTimes(slot, now), b.Count, describeFate(b.Canary))
	if d.zoom != nil {
		drawn.Link = d.zoom(slot)
	}
	return drawn
}

// centre returns a bar of some width around a time, which stays within the axis.
func (a timeAxis) centre(t time.Time, width float64) bar {
	x := min(max(0, a.position(t)-width/2), 100-width)
	return bar{math.Round(100*x) / 100, math.Round(100*width) / 100}
}

// markTabStops lets the Tab key stop where trouble begins, and at the newest bar.
func markTabStops(bars []messageBar) {
	for i, b := range bars {
		beginsTrouble := b.isTrouble() && (i == 0 || bars[i-1].Shape != b.Shape)
		bars[i].IsTabStop = beginsTrouble || i == len(bars)-1
	}
}

// joinedGap is a time in which some regions had gaps for one reason, in any direction.
type joinedGap struct {
	api.Gap
	regions  []string
	hasAlert bool // one was sent at about that time, for whatever reason
}

// joinGaps joins the gaps of all lanes that have one reason and are near each other. It returns the oldest first.
func joinGaps(t api.Traffic, alerts []time.Time) (joinedGaps []joinedGap) {
	var all []joinedGap
	for _, direction := range t.Directions {
		for region, l := range direction.Lanes {
			for _, g := range l.Gaps {
				all = append(all, joinedGap{Gap: g, regions: []string{region}})
			}
		}
	}
	slices.SortFunc(all, func(a, b joinedGap) int {
		return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.Excuse, b.Excuse), cmp.Compare(a.regions[0], b.regions[0]))
	})

	const near = 10 * time.Minute
	for _, e := range all {
		i := slices.IndexFunc(joinedGaps, func(earlier joinedGap) bool {
			return earlier.Excuse == e.Excuse && e.From.Sub(earlier.To) < near
		})
		if i < 0 {
			joinedGaps = append(joinedGaps, e)
			continue
		}
		joinedGaps[i].To = instant.Max(joinedGaps[i].To, e.To)
		joinedGaps[i].regions = appendNew(joinedGaps[i].regions, e.regions[0])
	}

	for i, e := range joinedGaps {
		slices.Sort(e.regions)
		joinedGaps[i].hasAlert = slices.ContainsFunc(alerts, api.Range{From: e.From, To: e.To.Add(near)}.Contains)
	}
	return joinedGaps
}

// findJoinedGap returns the joined gap that a gap is a part of.
func findJoinedGap(joinedGaps []joinedGap, g api.Gap) joinedGap {
	hasGap := func(e joinedGap) bool { return e.Excuse == g.Excuse && e.Overlaps(g.Range) }
	return joinedGaps[slices.IndexFunc(joinedGaps, hasGap)]
}

// reason says what was wrong, as a clause.
func (e joinedGap) reason() string {
	if e.Excuse == "" {
		return "the mailbox could not be read"
	}
	return excuse.Describe(e.Excuse)
}

// label names the joined gap in a few words.
func (e joinedGap) label() string {
	var what string
	switch e.Excuse {
	case "":
		return "mailbox not readable"
	case excuse.Off:
		return wording.NameSome(e.regions, "region") + " did not run"
	case excuse.Setup:
		return "being set up"
	case excuse.Alias:
		return "sent from another domain"
	case excuse.Network:
		what = "the monitor's own network"
	default:
		what = "the monitor's own trouble"
	}

	if e.hasAlert {
		return what
	}
	return what + ": no alert"
}
