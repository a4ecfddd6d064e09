package report

import (
	"fmt"
	"math"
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
	Class         string // wide or narrow, as in paper.css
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
	wideChart, narrowChart = 720, 360
	chartHeight            = 146
	plotLeft, rightMargin  = 52, 16
	plotTop, plotBottom    = 14, 94
	stripHeight            = 8
	widestBar              = 44
	letterWidth            = 7 // at most, on average
)

// Draw lays the chart out for the template, once for paper and large screens, and once for phones. On those, the wide
// one would be cut off, or too small to read. The chart must have a column.
func (c Chart) Draw() []drawing {
	return []drawing{c.drawAt(wideChart, "wide"), c.drawAt(narrowChart, "narrow")}
}

func (c Chart) drawAt(chartWidth int, class string) drawing {
	d := drawing{Description: c.Description, Class: class, Width: chartWidth, Height: chartHeight}
	plotRight := chartWidth - rightMargin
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
	if chartWidth == narrowChart {
		x = 0
	}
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
