package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
)

// The server draws the charts as SVG, so they need no script and no inline style. All positions
// are in percent, so a chart fits any width without stretching its text. For zooming, page.js
// redraws the latency with uPlot.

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

// Ticks returns up to four round times.
func (a timeAxis) Ticks() (out []tick) {
	least := a.To.Sub(a.From) / 4
	step := (least + 24*time.Hour).Truncate(24 * time.Hour)
	layout := "2 Jan"
	for _, minutes := range []time.Duration{720, 360, 180, 60, 30, 15, 5, 2, 1} {
		if minutes*time.Minute >= least {
			step = minutes * time.Minute
			layout = "15:04"
		}
	}

	_, seconds := a.To.Zone()
	offset := time.Duration(seconds) * time.Second
	for t := a.From.Add(offset).Truncate(step).Add(-offset); t.Before(a.To); t = t.Add(step) {
		if x := a.position(t); x > 3 && x < 96 {
			out = append(out, tick{x, t.In(a.To.Location()).Format(layout)})
		}
	}
	return out
}

// bar is a part of an axis.
type bar struct{ X, Width float64 }

// newBar returns a bar that is wide enough to be seen.
func newBar(from, to float64) bar {
	return bar{min(from, 99), max(1, percent(to-from, 100))}
}

// latencyChart shows how long mail took, on a logarithmic scale.
type latencyChart struct {
	timeAxis
	Grid    []tick
	Lines   []line
	Outages []bar
}

type line struct {
	Name, Path string
	Dots       string // a path of the samples that have no neighbour, which a line would not show
	Style      int    // 0 to 4
	Series     string // JSON for uPlot: Unix seconds, and latencies in milliseconds
}

var latencyGrid = []time.Duration{
	time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond,
	time.Second, 10 * time.Second,
	time.Minute, 10 * time.Minute,
	time.Hour, 24 * time.Hour,
}

// series is the delivery times behind one line.
type series struct {
	name    string
	samples []api.Sample
}

// drawLatency draws the last days. One day begins with its first sample. It returns nil if no mail has arrived.
func drawLatency(lines []series, days int, downtime []api.Span, now time.Time) *latencyChart {
	low := len(latencyGrid) - 2
	high := 0
	age := time.Minute
	for _, l := range lines {
		for _, s := range l.samples {
			if s.Latency <= 0 {
				continue
			}
			i, _ := slices.BinarySearch(latencyGrid[1:len(latencyGrid)-1], s.Latency)
			low = min(low, i)
			high = max(high, i+1)
			age = max(age, now.Sub(s.At))
		}
	}
	if high == 0 {
		return nil
	}
	if age > 23*time.Hour || days > 1 {
		age = time.Duration(days) * 24 * time.Hour
	}

	c := &latencyChart{timeAxis: timeAxis{now.Add(-age.Round(time.Minute)), now}}
	top := float64(latencyGrid[high])
	height := func(d time.Duration) float64 {
		return percent(math.Log(top/float64(d)), math.Log(top/float64(latencyGrid[low])))
	}
	for _, d := range latencyGrid[low : high+1] {
		c.Grid = append(c.Grid, tick{height(d), duration.Format(d, duration.Precise)})
	}

	for i, l := range lines {
		var path, dots []byte
		points := [2][]int64{{}, {}}
		for k, s := range l.samples {
			points[0] = append(points[0], s.At.Unix())
			points[1] = append(points[1], s.Latency.Milliseconds())
			isFirst := k == 0 || l.samples[k-1].Latency == 0
			isLast := k == len(l.samples)-1 || l.samples[k+1].Latency == 0

			switch {
			case s.Latency == 0:
			case isFirst && isLast:
				dots = fmt.Appendf(dots, "M%g %gh.01", c.position(s.At), height(s.Latency))
			case isFirst:
				path = fmt.Appendf(path, "M%g %gh.1", c.position(s.At), height(s.Latency))
			default:
				path = fmt.Appendf(path, "L%g %g", c.position(s.At), height(s.Latency))
			}
		}

		data, _ := json.Marshal(points) // cannot fail
		c.Lines = append(c.Lines, line{l.name, string(path), string(dots), i % 5, string(data)})
	}

	for _, d := range downtime {
		if end := cmp.Or(d.To, now); end.After(c.From) {
			c.Outages = append(c.Outages, newBar(c.position(d.From), c.position(end)))
		}
	}
	return c
}

func downtimeOf(d api.Domain, incidents []api.Incident) (out []api.Span) {
	for _, in := range incidents {
		for _, s := range d.Services {
			out = append(out, slices.DeleteFunc(in.SpansOf(s.Name), func(s api.Span) bool { return s.State != api.Down })...)
		}
	}
	return out
}

// daysChart has a bar for each day: the worse, the taller.
type daysChart struct {
	Days      int
	Bars      []dayBar
	Uptime    string // in percent, rounded down; empty if nothing was monitored
	Monitored string // for how long, and for how long not if that is more than a little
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
// The public gets no links to incidents.
func drawDays(services [][]api.Day, isPublic bool) (c daysChart) {
	days := worstDays(services)
	c.Days = len(days)
	c.Uptime, c.Monitored = lowestUptime(services)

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
		if d.Down > 0 {
			b.Text += " of " + duration.Format(d.Down, duration.Short)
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

// lowestUptime returns the uptime of the service that has the lowest, and the time that it is a share of. It
// leaves out those that were monitored for less than a day, because a few minutes would decide their uptime.
func lowestUptime(services [][]api.Day) (uptime, monitored string) {
	lowest := math.Inf(1)
	for _, days := range services {
		var watched, down, unknown time.Duration
		for _, d := range days {
			watched += d.Watched
			down += d.Down
			unknown += d.Unknown
		}
		if watched < 24*time.Hour {
			continue
		}

		share := math.Floor(1e5*max(0, watched-down).Seconds()/watched.Seconds()) / 1e3
		if share < lowest {
			lowest = share
			uptime = fmt.Sprint(share)
			monitored = duration.Format(watched.Round(time.Minute), duration.Words)
			if gap := wording.UnknownTime(unknown, watched+unknown); gap != "" {
				monitored += "; " + gap
			}
		}
	}
	return uptime, monitored
}

// mark is a canary on a time axis.
type mark struct {
	api.Canary
	X float64
}

func (a timeAxis) drawMarks(canaries []api.Canary) (out []mark) {
	for _, c := range canaries {
		c.Sent = c.Sent.In(a.To.Location())
		out = append(out, mark{c, a.position(c.Sent)})
	}
	return out
}

// leg is one row of a waterfall.
type leg struct {
	bar
	Name    string
	Took    time.Duration
	Longest bool
}

// drawWaterfall splits a canary's latency at its Received fields. It skips a hop whose clock is
// off by more than the fields' precision, so that the legs add up to the latency.
func drawWaterfall(c api.Canary) (legs []leg) {
	from := c.Region
	var reached time.Duration
	longest := 0
	add := func(to string, at time.Duration) {
		b := newBar(percent(float64(reached), float64(c.Latency)), percent(float64(at), float64(c.Latency)))
		took := at - reached
		legs = append(legs, leg{bar: b, Name: from + " → " + to, Took: took})
		if took > legs[longest].Took {
			longest = len(legs) - 1
		}
		from = to
		reached = at
	}

	for _, h := range c.Hops {
		if at := h.At.Sub(c.Sent); at >= reached-time.Second && at <= c.Latency+time.Second {
			add(cmp.Or(h.By, "an unnamed server"), min(max(at, reached), c.Latency))
		}
	}

	add("mailbox", c.Latency)
	legs[longest].Longest = true
	return legs
}
