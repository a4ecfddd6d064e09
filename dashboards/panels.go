package dashboards

import (
	"fmt"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/statetimeline"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"

	"mailquorum/internal/wording"
)

// Grafana's units and colours.
const (
	count   = "none"
	seconds = "s"
	ratio   = "percentunit"

	green  = "green"
	yellow = "yellow"
	orange = "orange"
	red    = "red"
	grey   = "#8e8e8e"
	plain  = "text"
)

// panel is what all kinds of panel have. A dashboard is 24 units wide.
type panel struct {
	title, description, unit string
	width, height            uint32
	queries                  []query
}

type query struct{ legend, expr string }

// panelBuilder is what the SDK's builders of panels have in common.
type panelBuilder[B any] interface {
	Title(string) B
	Description(string) B
	Unit(string) B
	Span(uint32) B
	Height(uint32) B
	Datasource(common.DataSourceRef) B
	WithTarget(cog.Builder[variants.Dataquery]) B
}

type queryBuilder = prometheus.DataqueryBuilder

// fill gives a builder the parts of a panel. mode makes each query an instant or a range query.
func fill[B panelBuilder[B]](b B, p panel, mode func(*queryBuilder) *queryBuilder) B {
	for i, q := range p.queries {
		b.WithTarget(mode(prometheus.NewDataqueryBuilder().RefId(refID(i)).Expr(q.expr).LegendFormat(q.legend)))
	}
	return b.Title(p.title).Description(p.description).Unit(p.unit).Span(p.width).Height(p.height).Datasource(datasource)
}

// refID names a panel's query by its index.
func refID(i int) string { return string(rune('A' + i)) }

// newFigure shows one present value.
func newFigure(p panel) *stat.PanelBuilder {
	return fill(stat.NewPanelBuilder(), p, (*queryBuilder).Instant).
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"last"})).
		Orientation(common.VizOrientationAuto).
		GraphMode(common.BigValueGraphModeNone).
		ColorMode(common.BigValueColorModeValue).
		JustifyMode(common.BigValueJustifyModeCenter).
		TextMode(common.BigValueTextModeValue).
		Text(common.NewVizTextDisplayOptionsBuilder().TitleSize(14).ValueSize(36)).
		Thresholds(thresholds()).
		NoValue("unknown")
}

// newFigures shows several present values, each with its name.
func newFigures(p panel) *stat.PanelBuilder {
	return newFigure(p).
		TextMode(common.BigValueTextModeValueAndName).
		WideLayout(false).
		Text(common.NewVizTextDisplayOptionsBuilder().TitleSize(14).ValueSize(28))
}

// newGraph draws lines that break where a query has no value.
func newGraph(p panel) *timeseries.PanelBuilder {
	return fill(timeseries.NewPanelBuilder(), p, (*queryBuilder).Range).
		ColorScheme(dashboard.NewFieldColorBuilder().Mode(dashboard.FieldColorModeIdPaletteClassic)).
		LineWidth(2).
		Min(0).
		Legend(common.NewVizLegendOptionsBuilder().ShowLegend(true).
			DisplayMode(common.LegendDisplayModeList).Placement(common.LegendPlacementBottom)).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).Sort(common.SortOrderDescending))
}

// newTimeline draws a row of coloured states for each series.
func newTimeline(p panel, words map[int]word) *statetimeline.PanelBuilder {
	return fill(statetimeline.NewPanelBuilder(), p, (*queryBuilder).Range).
		ColorScheme(fixedColor(grey)). // with thresholds, Grafana would ignore the words
		Mappings(mappings(words)).
		MergeValues(true).
		ShowValue(common.VisibilityModeAuto).
		RowHeight(0.9).
		FillOpacity(80).
		LineWidth(0).
		Legend(common.NewVizLegendOptionsBuilder().ShowLegend(false)).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeSingle).Sort(common.SortOrderNone))
}

// word is what a panel shows in place of a number.
type word struct{ text, color string }

func mappings(words map[int]word) []dashboard.ValueMapping {
	values := dashboard.ValueMap{Type: dashboard.MappingTypeValueToText, Options: map[string]dashboard.ValueMappingResult{}}
	for value, w := range words {
		values.Options[fmt.Sprint(value)] = dashboard.ValueMappingResult{Text: &w.text, Color: &w.color}
	}
	return []dashboard.ValueMapping{{ValueMap: &values}}
}

// stateWords returns the status page's words for each severity.
func stateWords() map[int]word {
	words := map[int]word{}
	for severity, text := range wording.SeverityLabels {
		color := red
		switch {
		case severity < 0:
			color = grey
		case severity == 0:
			color = green
		case severity < wording.SeverityFailing:
			color = yellow
		case severity < wording.SeverityStopped:
			color = orange
		}
		words[int(severity)] = word{text, color}
	}
	return words
}

// step is the colour of the values from some limit on.
type step struct {
	from  float64
	color string
}

// thresholds colours values by ascending steps. An unknown value has no colour, and neither has one below the first
// step.
func thresholds(steps ...step) *dashboard.ThresholdsConfigBuilder {
	all := []dashboard.Threshold{{Color: plain}}
	for _, s := range steps {
		all = append(all, dashboard.Threshold{Value: &s.from, Color: s.color})
	}
	return dashboard.NewThresholdsConfigBuilder().Mode(dashboard.ThresholdsModeAbsolute).Steps(all)
}

func uptimeColors() *dashboard.ThresholdsConfigBuilder {
	return thresholds(step{0, red}, step{0.99, orange}, step{1, green})
}

// lossColors has no green: mail that is refused does not count as not arrived.
func lossColors() *dashboard.ThresholdsConfigBuilder {
	return thresholds(step{1e-9, orange}, step{0.02, red})
}

func fixedColor(color string) *dashboard.FieldColorBuilder {
	return dashboard.NewFieldColorBuilder().Mode(dashboard.FieldColorModeIdFixed).FixedColor(color)
}

// colored is the override that gives some series a colour.
func colored(color string) []dashboard.DynamicConfigValue {
	return []dashboard.DynamicConfigValue{{Id: "color", Value: dashboard.FieldColor{
		Mode:       dashboard.FieldColorModeIdFixed,
		FixedColor: &color,
	}}}
}

// The panels below are on both Overview and Service.

const (
	aboutAge = " It is the status page's figure, and may be 15 minutes old."

	aboutUptime    = "The share of the watched time that was not downtime." + aboutAge
	aboutConfirmed = "A message that was refused or has not arrived counts only if a quorum of regions saw trouble at that time."
)

func newUptime(s selector, title, window string, width uint32) *stat.PanelBuilder {
	return newFigure(panel{title, aboutUptime, ratio, width, 3, []query{{"uptime", s.uptime("job", window)}}}).
		Decimals(2).
		Thresholds(uptimeColors())
}

// newUndelivered takes a sentence that says whose messages it counts.
func newUndelivered(title, whose, share string, width uint32) *stat.PanelBuilder {
	about := "The share of the scheduled test messages that were refused, or were accepted and are not there yet. " +
		"It falls when a backlog drains. " + whose + aboutAge
	return newFigure(panel{title, about, ratio, width, 3, []query{{"share", share}}}).
		Decimals(2).
		Thresholds(lossColors())
}

// newDeliveryTime takes a sentence that says what its lines are.
func newDeliveryTime(title, lines string, q query) *timeseries.PanelBuilder {
	return newGraph(panel{
		title: title,
		description: "The time from submission to mailbox of the newest test message that has arrived. " + lines +
			" Old mail from a backlog is left out. A line breaks where mail has failed, and where a region has been away for over 15 minutes.",
		unit: seconds, width: 12, height: 8,
		queries: []query{q},
	}).NoValue("No test message has arrived")
}

// newLoss takes a sentence that says what its lines are. The lag is in the title, because few people open a description
// during an outage.
func newLoss(name, lines string, q query) *timeseries.PanelBuilder {
	return newGraph(panel{
		title: fmt.Sprintf("%s (lags by 5 minutes or more): not arrived in time or refused, share of %d minutes",
			name, lossMinutes),
		description: fmt.Sprintf("The share of the scheduled test messages that were refused, or had not arrived by their "+
			"deadline, in the %[1]d minutes before each point. In a long time range a point covers more. They may still have "+
			"arrived later. %[2]s\n\n"+
			"The graph lags behind the alerts. It waits for the next scheduled message, which can take hours with many "+
			"domains. Stuck mail then counts half a minute after its deadline, which is 5 minutes by default, and "+
			"refused mail after half a minute. The line takes up to %[1]d minutes more to reach its full height.\n\n"+
			"Trouble of the monitor's own does not count, so a line breaks while its regions cannot test.",
			lossMinutes, lines),
		unit: ratio, width: 12, height: 8,
		queries: []query{q},
	}).Max(1).FillOpacity(8).NoValue("No test message has a result")
}

func newSuspects(s selector, width, height uint32) *statetimeline.PanelBuilder {
	return newTimeline(panel{
		title: "Suspects",
		description: "The providers that are suspected of causing a problem. If several are suspected at once, " +
			"any of them may be at fault. A single route has no suspects.",
		unit: count, width: width, height: height,
		queries: []query{{"{{suspect}} ({{role}})", maxInStep("suspect, role", s.of("mailquorum_service_suspect"))}},
	}, map[int]word{1: {"suspected", red}}).NoValue("Nobody is suspected")
}
