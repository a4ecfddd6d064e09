package web

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// The server draws the charts as SVG, so they need no script and no inline style. All positions
// are in percent, so a chart fits any width without stretching its text.

// timeAxis maps a period to 0 to 100 percent. Its labels are in the location of To.
type timeAxis struct{ From, To time.Time }

func (a timeAxis) position(t time.Time) float64 {
	return percent(float64(t.Sub(a.From)), float64(a.To.Sub(a.From)))
}

// percent is between 0 and 100, with one decimal.
func percent(part, whole float64) float64 {
	return math.Round(1000*min(1, max(0, part/cmp.Or(whole, 1)))) / 10
}

// tick is a label on an axis.
type tick struct {
	At    float64
	Label string
}

// Ticks returns up to six round times. A midnight is labelled with its date.
func (a timeAxis) Ticks() (out []tick) {
	least := a.To.Sub(a.From) / 7
	step := (least + roster.Day - 1).Truncate(roster.Day)
	for _, minutes := range []time.Duration{720, 360, 240, 120, 60, 30, 20, 10, 5, 2, 1} {
		if minutes*time.Minute >= least {
			step = minutes * time.Minute
		}
	}

	// The steps are those of a wall clock, so that they stay round where summer time begins or ends.
	zone := a.To.Location()
	from := a.From.In(zone)
	for minutes := 0; ; minutes += int(step / time.Minute) {
		t := time.Date(from.Year(), from.Month(), from.Day(), 0, minutes, 0, 0, zone)
		if !t.Before(a.To) {
			return out
		}

		layout := "15:04"
		if t.Format(layout) == "00:00" {
			layout = "2 Jan"
		}
		if x := a.position(t); x > 3 && x < 96 {
			out = append(out, tick{x, t.Format(layout)})
		}
	}
}

// bar is a part of an axis.
type bar struct{ X, Width float64 }

// newBar returns a bar that is wide enough to be seen.
func newBar(from, to float64) bar {
	return bar{min(from, 99), max(1, percent(to-from, 100))}
}

// drawRange returns the bar of a range of time.
func (a timeAxis) drawRange(r api.Range) bar {
	const narrowest = 0.3
	from, to := a.position(r.From), a.position(r.To)
	return bar{min(from, 100-narrowest), max(narrowest, percent(to-from, 100))}
}

// latencyChart shows how long mail took, on a logarithmic scale.
type latencyChart struct {
	timeAxis
	Grid    []tick
	Lines   []line
	Outages []bar
}

type line struct {
	Name, Path  string
	Dots        string // a path of the samples that have no neighbour, which a line would not show
	Style       int    // 0 to 2
	Median, P95 time.Duration
}

var latencyGrid = []time.Duration{
	time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond,
	time.Second, 10 * time.Second,
	time.Minute, 10 * time.Minute,
	time.Hour, 24 * time.Hour,
}

// series is the delivery times behind one line.
type series struct {
	name        string
	samples     []api.Sample
	median, p95 time.Duration
}

// drawLatency draws a line for each series, and marks those of the spans in which mail was down. It returns nil if no
// mail has arrived.
func drawLatency(axis timeAxis, lines []series, spans []api.Span) *latencyChart {
	low := len(latencyGrid) - 2
	high := 0
	for _, l := range lines {
		for _, s := range l.samples {
			if s.Latency > 0 {
				i, _ := slices.BinarySearch(latencyGrid[1:len(latencyGrid)-1], s.Latency)
				low = min(low, i)
				high = max(high, i+1)
			}
		}
	}
	if high == 0 {
		return nil
	}

	c := &latencyChart{timeAxis: axis}
	top := float64(latencyGrid[high])
	height := func(d time.Duration) float64 {
		return percent(math.Log(top/float64(d)), math.Log(top/float64(latencyGrid[low])))
	}
	for _, d := range latencyGrid[low : high+1] {
		c.Grid = append(c.Grid, tick{height(d), duration.Format(d, duration.Precise)})
	}

	for i, l := range lines {
		drawn := line{Name: l.name, Style: i % 3, Median: l.median, P95: l.p95}
		drawn.Path, drawn.Dots = axis.drawLine(l.samples, height)
		c.Lines = append(c.Lines, drawn)
	}
	for _, s := range spans {
		if end := cmp.Or(s.To, axis.To); s.State == api.Down && end.After(axis.From) {
			c.Outages = append(c.Outages, axis.drawRange(api.Range{From: s.From, To: end}))
		}
	}
	return c
}

// drawLine returns the SVG paths of the samples that have a neighbour, and of the others. Where the delivery time
// jumps, the line rises only at the slow sample: a slope would show a delay before any mail was delayed.
func (a timeAxis) drawLine(samples []api.Sample, height func(time.Duration) float64) (line, dots string) {
	const jump = 3
	for i, s := range samples {
		isFirst := i == 0 || samples[i-1].Latency == 0
		isLast := i == len(samples)-1 || samples[i+1].Latency == 0
		x, y := a.position(s.At), height(s.Latency)

		switch {
		case s.Latency == 0:
		case isFirst && isLast:
			dots += fmt.Sprintf("M%g %gh.01", x, y)
		case isFirst:
			line += fmt.Sprintf("M%g %gh.1", x, y)
		case s.Latency > jump*samples[i-1].Latency:
			line += fmt.Sprintf("H%gV%g", x, y)
		default:
			line += fmt.Sprintf("L%g %g", x, y)
		}
	}
	return line, dots
}

// daysChart has a bar for each day: the worse, the taller.
type daysChart struct {
	Days      int
	Bars      []dayBar
	Uptime    string // "99.93 %", rounded down; empty if too little was monitored
	Monitored string // for how long, and for how long not if that is more than a little
}

// Width returns for how many days the chart has room. A single day across the whole chart would look like a long time.
func (c daysChart) Width() int { return max(c.Days, 14) }

// Gaps returns the dashes of the line that separates the days. They are equally wide on the screen for any Width.
func (c daysChart) Gaps() string {
	gap := float64(c.Width()) / 300
	return fmt.Sprintf("%.3f %.3f", gap, 1-gap)
}

// dayBar stands for one day, or for several quiet ones in a row. That keeps the page of many domains small.
type dayBar struct {
	look
	X, Width, Height int
	Incident         string // the bar links to it
}

var dayBars = map[api.State]dayBar{
	api.Unknown:  {look: look{"none", "not monitored"}, Height: 25},
	api.Up:       {look: look{"up", "no incident"}, Height: 50},
	api.Degraded: {look: look{"slow", "degraded"}, Height: 75},
	api.Down:     {look: look{"down", "outage"}, Height: 100},
}

// drawDays takes the same days of some services. It draws the worst of each day, and gives the lowest uptime.
// The public gets that only after a day, and no links to incidents.
func drawDays(services [][]api.Day, isPublic bool) (c daysChart) {
	days := worstDays(services)
	c.Days = len(days)
	least := time.Hour
	if isPublic {
		least = roster.Day
	}
	c.Uptime, c.Monitored = lowestUptime(services, least)

	for x := 0; x < len(days); x += c.Bars[len(c.Bars)-1].Width {
		d := days[x]
		b := dayBars[d.State]
		b.X = x
		b.Width = 1

		isQuiet := d.State == api.Up || d.State == api.Unknown
		for isQuiet && x+b.Width < len(days) && days[x+b.Width].State == d.State {
			b.Width++
		}

		when := d.Start.Format("2 Jan")
		if b.Width > 1 {
			when += days[x+b.Width-1].Start.Format(" to 2 Jan")
		}
		b.Text = when + ": " + b.Text
		if down := duration.Format(d.Down, duration.Short); d.Down > 0 && d.State == api.Down {
			b.Text += " of " + down
		} else if d.Down > 0 { // a failing share counts as downtime
			b.Text += ", with " + down + " of downtime"
		}
		if !isPublic && !isQuiet {
			b.Incident = d.Incident
		}
		c.Bars = append(c.Bars, b)
	}
	return c
}

func worstDays(services [][]api.Day) (worst []api.Day) {
	for _, days := range services {
		for i, d := range days {
			if i == len(worst) {
				worst = append(worst, d)
			}
			byState := dayBars[d.State].Height - dayBars[worst[i].State].Height
			if cmp.Or(byState, cmp.Compare(d.Down, worst[i].Down)) > 0 {
				worst[i] = d
			}
		}
	}
	return worst
}

// lowestUptime returns the uptime of the service that has the lowest, and the time that it is a share of. It returns
// nothing until one of them was monitored for the time least, because a few minutes would decide the uptime.
func lowestUptime(services [][]api.Day, least time.Duration) (uptime, monitored string) {
	if !slices.ContainsFunc(services, func(days []api.Day) bool { return api.UptimeOf(days).Watched >= least }) {
		return "", ""
	}

	lowest := math.Inf(1)
	for _, days := range services {
		u := api.UptimeOf(days)
		share, isKnown := u.Percent()
		if !isKnown || share >= lowest {
			continue
		}

		lowest = share
		uptime = wording.Percentage(share)
		monitored = duration.Format(u.Watched, duration.Words)
		if gap := wording.UnknownTime(u.Unknown, u.Watched+u.Unknown); gap != "" {
			monitored += "; " + gap
		}
	}
	return uptime, monitored
}

// sinceFirstDay returns the days of some services without those before the monitor began to test any of them.
func sinceFirstDay(all map[string][]api.Day, services []string) map[string][]api.Day {
	first := math.MaxInt
	for _, name := range services {
		days := all[name]
		first = min(first, max(0, len(days)-1))
		if i := slices.IndexFunc(days, func(d api.Day) bool { return d.State != api.Unknown }); i >= 0 {
			first = min(first, i)
		}
	}

	since := map[string][]api.Day{}
	for _, name := range services {
		since[name] = all[name][first:]
	}
	return since
}
