package dashboards

import (
	"fmt"
	"strings"

	"mailquorum/internal/wording"
)

// This file has the PromQL that the dashboards share.
//
// Each coordinator exports its own view of everything, so the queries take the worst of them and never add them up.
// The graphs must be right whether a direction is tested every two minutes or every four hours, and whether a step is
// 15 seconds or an hour long.

// selector is the label matchers that select what a dashboard shows.
type selector string

// of returns the selector of a metric, with some further matchers.
func (s selector) of(metric string, matchers ...string) string {
	return metric + "{" + strings.Join(append([]string{string(s)}, matchers...), ",") + "}"
}

// wholeMonitor selects all series of the monitor that the viewer has selected.
const wholeMonitor selector = `job=~"$job"`

func (s selector) severity(by string) string {
	return fmt.Sprintf("max by (%s) (%s)", by, s.of("mailquorum_service_severity"))
}

// uptime is rounded down to four digits, so that 100 % means no downtime at all, as on the status page.
func (s selector) uptime(by, window string) string {
	return fmt.Sprintf("floor(10000 * min by (%s) (%s) + 1e-6) / 10000",
		by, s.of("mailquorum_uptime_ratio", `window="`+window+`"`))
}

// undelivered returns the share of the last day's scheduled messages that were refused or have not arrived.
func (s selector) undelivered(by string) string { return s.shareOfDay(by, s.countUndelivered(by)) }

// confirmedUndelivered is undelivered without the messages whose failure no quorum saw.
func (s selector) confirmedUndelivered(by string) string {
	return s.shareOfDay(by, fmt.Sprintf("(%[1]s\n  - sum by (instance, %[2]s) (%[3]s)\n  or %[1]s)",
		s.countUndelivered(by), by, s.of("mailquorum_last_day_unconfirmed_canaries")))
}

const lastDay = "mailquorum_last_day_canaries"

func (s selector) countUndelivered(by string) string {
	return fmt.Sprintf("sum by (instance, %s) (%s)", by, s.of(lastDay, `fate=~"not_arrived|refused"`))
}

func (s selector) shareOfDay(by, count string) string {
	return fmt.Sprintf("max by (%[1]s) (\n  %[2]s\n  / sum by (instance, %[1]s) (%[3]s)\n)", by, count, s.of(lastDay))
}

func (s selector) percentile(by string, p int) string {
	return fmt.Sprintf("max by (%s) (%s)", by, s.of("mailquorum_last_day_latency_seconds", fmt.Sprintf(`percentile="%d"`, p)))
}

func (s selector) sinceLastArrival(by string) string {
	return fmt.Sprintf("clamp_min(time() - max by (%s) (%s), 0)", by, s.of("mailquorum_last_arrival_timestamp_seconds"))
}

// maxInStep returns the highest value of a gauge within each step, so that a short event shows in a long time range.
// The second part serves steps that are shorter than the time between two scrapes.
func maxInStep(by, series string) string {
	return fmt.Sprintf("max by (%[1]s) (max_over_time(%[2]s[$__interval]) or %[2]s)", by, series)
}

// minInStep is maxInStep for a gauge whose low value is the bad one.
func minInStep(by, series string) string {
	return fmt.Sprintf("min by (%[1]s) (min_over_time(%[2]s[$__interval]) or %[2]s)", by, series)
}

// statesOverTime returns a severity at each step. Mail that has failed at any time within the step shows as failing,
// but a moment of doubt does not colour a whole hour.
func statesOverTime(by, series string) string {
	return fmt.Sprintf("max by (%[1]s) (\n  max_over_time(%[2]s[$__interval]) >= %[3]d\n  or %[2]s\n)",
		by, series, wording.SeverityFailing)
}

// acrossRestart returns a gauge's last value, even if its host has been away for some minutes.
func acrossRestart(series string) string { return "last_over_time(" + series + "[15m])" }

// overWindow returns a query over the last few minutes, or over the step if that is longer. Otherwise a graph of a
// month would leave out most of the time. PromQL cannot compare durations, so a subquery counts the minutes of the
// step.
func overWindow(minutes int, query func(window string) string) string {
	return fmt.Sprintf("(\n  %s\n  and on () count_over_time(vector(1)[$__interval:1m]) >= %d\n)\nor %s",
		query("$__rate_interval"), minutes, query(fmt.Sprint(minutes, "m")))
}

// deliveryTimes returns how long the newest message has taken on each route from each region. It lasts until the next
// result, however far away that is, and is absent while the route's mail fails.
func (s selector) deliveryTimes() string {
	latency := s.of("mailquorum_last_arrival_latency_seconds")
	return fmt.Sprintf("(\n  (avg_over_time(%s[$__interval]) or %s)\n  and %s\n)",
		latency, acrossRestart(latency), s.workingRoutes(wording.SeverityStopped))
}

// workingRoutes returns the routes whose last message has arrived, if their region's view has been better than a
// severity throughout the step. Among many domains, most are known to fail long before their next message is sent.
func (s selector) workingRoutes(below wording.Severity) string {
	return fmt.Sprintf("(%s == 1\n    unless on (service, region) %s >= %d)",
		acrossRestart(s.of("mailquorum_route_up")), maxInStep("service, region", s.of("mailquorum_region_severity")), below)
}

// lossMinutes is the window of the graphs of loss.
const lossMinutes = 30

// loss returns the share of the scheduled messages that were refused or have passed their deadline. In a window without
// such a message it is 0 if mail works, and otherwise absent.
func (s selector) loss(by string) string {
	count := func(window, outcomes string) string {
		return fmt.Sprintf("sum by (%s) (increase(%s[%s]))",
			by, s.of("mailquorum_canary_outcomes_total", `outcome=~"`+outcomes+`"`), window)
	}
	share := overWindow(lossMinutes, func(window string) string {
		return count(window, "overdue|refused") + "\n  / (" + count(window, "overdue|refused|delivered") + " > 0)"
	})
	return fmt.Sprintf("%s\nor 0 * max by (%s) %s", share, by, s.workingRoutes(wording.SeverityFailing))
}

// agreedLoss returns the median of the regions' losses if most regions have one, and otherwise 0. With an even number of
// regions, the median alone would show half of the loss of a minority.
func (s selector) agreedLoss(by string) string {
	each := s.loss(by + ", region")
	return fmt.Sprintf("quantile by (%[1]s) (0.5, %[2]s)\n* (avg by (%[1]s) ((%[2]s) > bool 0) > bool 0.5)", by, each)
}
