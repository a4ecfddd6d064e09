package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/api"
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
	Service string
	Grid    []tick
	Lines   []line
	Outages []bar
}

type line struct {
	Name, Path string
	Style      int    // 0 to 4
	Series     string // JSON for uPlot: Unix seconds, and latencies in milliseconds
}

var latencyGrid = []time.Duration{
	time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond,
	time.Second, 10 * time.Second,
	time.Minute, 10 * time.Minute,
	time.Hour, 24 * time.Hour,
}

// drawLatency draws a line for each region. It returns nil if no mail has arrived.
func drawLatency(service string, regions []api.Region, incidents []api.Incident, now time.Time) *latencyChart {
	low := len(latencyGrid) - 2
	high := 0
	age := time.Minute
	for _, g := range regions {
		for _, s := range g.Samples {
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
	if age > 23*time.Hour {
		age = 24 * time.Hour
	}

	c := &latencyChart{Service: service, timeAxis: timeAxis{now.Add(-age.Round(time.Minute)), now}}
	top := float64(latencyGrid[high])
	height := func(d time.Duration) float64 {
		return percent(math.Log(top/float64(d)), math.Log(top/float64(latencyGrid[low])))
	}
	for _, d := range latencyGrid[low : high+1] {
		c.Grid = append(c.Grid, tick{height(d), api.FormatLatency(d)})
	}

	for i, g := range regions {
		var path []byte
		series := [2][]int64{{}, {}}
		for k, s := range g.Samples {
			series[0] = append(series[0], s.At.Unix())
			series[1] = append(series[1], s.Latency.Milliseconds())
			switch {
			case s.Latency == 0:
			case k == 0 || g.Samples[k-1].Latency == 0:
				path = fmt.Appendf(path, "M%g %gh.1", c.position(s.At), height(s.Latency))
			default:
				path = fmt.Appendf(path, "L%g %g", c.position(s.At), height(s.Latency))
			}
		}

		data, _ := json.Marshal(series) // cannot fail
		c.Lines = append(c.Lines, line{g.Name, string(path), i % 5, string(data)})
	}

	for _, d := range downtimeOf(service, incidents) {
		if end := cmp.Or(d.To, now); end.After(c.From) {
			c.Outages = append(c.Outages, newBar(c.position(d.From), c.position(end)))
		}
	}
	return c
}

func downtimeOf(service string, incidents []api.Incident) (out []api.Downtime) {
	for _, in := range incidents {
		out = append(out, in.DowntimeOf(service)...)
	}
	return out
}

// daysChart has a bar for each day: the worse, the taller.
type daysChart struct {
	Bars         []dayBar
	Availability string // in percent, rounded down; empty if less than a day was watched
	WatchedDays  int
}

type dayBar struct {
	look
	Height   int
	Incident string // the bar links to it
}

func drawDays(days []api.Day, withLinks bool) (c daysChart) {
	var watched, down time.Duration
	for _, d := range days {
		b := map[api.State]dayBar{
			api.Unknown:  {look: look{"none", "not watched"}, Height: 25},
			api.Up:       {look: look{"up", "no incident"}, Height: 50},
			api.Degraded: {look: look{"slow", "slow"}, Height: 75},
			api.Down:     {look: look{"down", "down for " + api.FormatDuration(d.Down)}, Height: 100},
		}[d.State]

		b.Text = d.Start.Format("2 Jan: ") + b.Text
		if withLinks {
			b.Incident = d.Incident
		}
		c.Bars = append(c.Bars, b)

		if d.Watched > 0 {
			c.WatchedDays++
		}
		watched += d.Watched
		down += d.Down
	}

	if watched >= 24*time.Hour {
		c.Availability = fmt.Sprint(math.Floor(1e5*(watched-down).Seconds()/watched.Seconds()) / 1e3)
	}
	return c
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
