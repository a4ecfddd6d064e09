package report

import (
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/api"
)

// Chart has columns of stacked bars. It is drawn as SVG that needs no script and no inline style.
type Chart struct {
	Description string // for screen readers
	Unit        string // after the numbers of the scale: " min"
	Legend      []Series
	Columns     []Column
}

// Series is a colour of a chart. Class is ok, slow, bad or none, as in paper.css.
type Series struct{ Name, Class string }

// Column is one time of a chart.
type Column struct {
	Label string
	Bars  []Bar  // from the bottom up
	Strip string // the class of a box below the axis; "": no box
	Top   string // written above the bars
}

// Bar is a part of a column.
type Bar struct {
	Class string
	Value float64
}

// drawing is a chart in the coordinates of its SVG.
type drawing struct {
	Description   string
	Width, Height int
	Boxes         []box
	Labels        []label
	Values        []label // above the bars, in smaller type
}

type box struct {
	Class               string
	X, Y, Width, Height int
}

type label struct {
	Text, Anchor string
	X, Y         int
}

// The layout of a chart.
const (
	chartWidth, chartHeight = 720, 146
	plotLeft, plotRight     = 52, 704
	plotTop, plotBottom     = 14, 94
	stripHeight             = 8
	widestBar               = 44
	letterWidth             = 7 // at most, on average
)

// Draw lays the chart out, for the template. It must have a column.
func (c Chart) Draw() drawing {
	d := drawing{Description: c.Description, Width: chartWidth, Height: chartHeight}
	top := c.findScale()
	for _, share := range []float64{0, 0.5, 1} {
		y := plotBottom - int(share*(plotBottom-plotTop))
		d.Boxes = append(d.Boxes, box{"grid", plotLeft, y, plotRight - plotLeft, 1})
		d.Labels = append(d.Labels, label{fmt.Sprintf("%g%s", share*top, c.Unit), "end", plotLeft - 6, y + 4})
	}

	pitch := (plotRight - plotLeft) / len(c.Columns)
	width := min(pitch-3, widestBar)
	labelEvery := ((len(c.Columns[len(c.Columns)-1].Label)+1)*letterWidth-1)/pitch + 1
	for i, column := range c.Columns {
		middle := plotLeft + i*pitch + pitch/2
		y := plotBottom
		for _, bar := range column.Bars {
			height := int(math.Ceil(bar.Value / top * (plotBottom - plotTop)))
			if y -= height; height > 0 {
				d.Boxes = append(d.Boxes, box{bar.Class, middle - width/2, y, width, height})
			}
		}

		if column.Top != "" {
			d.Values = append(d.Values, label{column.Top, "middle", middle, y - 3})
		}
		if column.Strip != "" {
			d.Boxes = append(d.Boxes, box{column.Strip, middle - width/2, plotBottom + 4, width, stripHeight})
		}
		if i%labelEvery == 0 {
			d.Labels = append(d.Labels, label{column.Label, "middle", middle, plotBottom + stripHeight + 17})
		}
	}

	x := plotLeft
	for _, s := range c.Legend {
		d.Boxes = append(d.Boxes, box{s.Class, x, chartHeight - 14, 10, 10})
		d.Labels = append(d.Labels, label{s.Name, "start", x + 14, chartHeight - 5})
		x += len(s.Name)*letterWidth + 28
	}
	return d
}

// findScale returns a round number that no column exceeds, and whose half is whole.
func (c Chart) findScale() float64 {
	highest := 0.0
	for _, column := range c.Columns {
		sum := 0.0
		for _, bar := range column.Bars {
			sum += bar.Value
		}
		highest = max(highest, sum)
	}

	for power := 1.0; ; power *= 10 {
		for _, step := range []float64{2, 4, 6, 8, 10} {
			if step*power >= highest {
				return step * power
			}
		}
	}
}

// newSlots divides the time of an incident's tally into at most 31 slots of a round length.
func newSlots(in api.Incident) (slots []api.Slot) {
	if in.Mail.Sent == 0 || !in.MailUntil.After(in.Onset) {
		return nil
	}

	const most = 30 // and one more, because the first begins at a round time
	length := in.MailUntil.Sub(in.Onset)
	step := (length/most/(24*time.Hour) + 1) * 24 * time.Hour
	for _, minutes := range slices.Backward([]time.Duration{1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720}) {
		if most*minutes*time.Minute >= length {
			step = minutes * time.Minute
		}
	}

	for from := in.Onset.UTC().Truncate(step); from.Before(in.MailUntil); from = from.Add(step) {
		slots = append(slots, api.Slot{From: from, To: from.Add(step)})
	}
	return slots
}

func countInSlot(slots []api.Slot, c api.Canary) {
	if i := slices.IndexFunc(slots, func(s api.Slot) bool { return c.Sent.Before(s.To) }); i >= 0 {
		slots[i].Mail = slots[i].Mail.Add(c.Fate, c.Latency)
	}
}

// courseSection draws an incident: its delays if all mail has arrived, and otherwise what became of the mail. It
// returns false if there is nothing to draw.
func courseSection(r api.Report) (Section, bool) {
	if len(r.Course) == 0 {
		return Section{}, false
	}

	m := r.Incident.Mail
	title := "Test messages by the time of sending"
	chart := Chart{
		Legend: []Series{{"On time", "ok"}, {"Late", "slow"}, {"Refused or lost", "bad"}, {"Not arrived", "none"}},
	}
	bars := func(m api.Mail) []Bar {
		return []Bar{
			{"bad", float64(m.Failed + m.Lost)}, {"slow", float64(m.Delayed)}, {"none",
				float64(m.NotArrived())}, {"ok", float64(m.OnTime)},
		}
	}

	if m.Delayed > 0 && m.OnTime+m.Delayed == m.Counted() {
		unit := time.Minute
		title = "Delay by the time of sending"
		chart = Chart{Unit: " min", Legend: []Series{{"Longest delay of a test message", "slow"}}}
		if m.Longest < 2*time.Minute {
			unit = time.Second
			chart.Unit = " s"
		}
		bars = func(m api.Mail) []Bar { return []Bar{{"slow", float64(m.Longest) / float64(unit)}} }
	}

	format := "15:04"
	if r.Course[len(r.Course)-1].To.Sub(r.Course[0].From) > 24*time.Hour {
		format = "2 Jan 15:04"
	}
	for _, slot := range r.Course {
		chart.Columns = append(chart.Columns, Column{
			Label: slot.From.In(r.Now.Location()).Format(format),
			Bars:  bars(slot.Mail),
		})
	}
	chart.Description = title
	return Section{Title: title, Chart: &chart}, true
}
