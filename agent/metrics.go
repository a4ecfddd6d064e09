package agent

import (
	"context"
	"log/slog"
	"slices"

	"github.com/VictoriaMetrics/metrics"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/telemetry"
	"mailquorum/probes"
	"mailquorum/probes/smtp"
)

// canaryKinds maps Canary.Confirm to a label value.
var canaryKinds = map[bool]string{false: "scheduled", true: "confirm"}

// counter returns a counter of the agent. It adds the region to the labels.
func (a *Agent) counter(name string, labels ...string) *metrics.Counter {
	return a.node.Metrics.Counter(name, append(labels, a.node.Self.Region)...)
}

// labels returns the label values of one of the route's series.
func (r *route) labels(more ...string) []string {
	return slices.Concat([]string{r.Name, r.Service}, more, []string{r.agent.node.Self.Region})
}

func (r *route) counter(name string, more ...string) *metrics.Counter {
	return r.agent.node.Metrics.Counter(name, r.labels(more...)...)
}

// providerLabels returns the label values of a series that all routes of a provider and direction share.
func (r *route) providerLabels(more ...string) []string {
	s := r.service()
	direction := "none"
	if s.Path != nil {
		direction = string(s.Path.Direction)
	}
	return slices.Concat([]string{s.Provider, direction}, more, []string{r.agent.node.Self.Region})
}

func (r *route) providerCounter(name string, more ...string) *metrics.Counter {
	return r.agent.node.Metrics.Counter(name, r.providerLabels(more...)...)
}

func (r *route) providerHistogram(name string, more ...string) *metrics.PrometheusHistogram {
	return r.agent.node.Metrics.Histogram(name, r.providerLabels(more...)...)
}

// registerMetrics creates every series that the configuration implies, so that each starts at zero.
func (a *Agent) registerMetrics() {
	m := a.node.Metrics
	region := a.node.Self.Region
	m.Counter("mailquorum_journal_errors_total")
	a.counter("mailquorum_follow_ups_unpaid_total")

	failures := []probes.Outcome{probes.Failed, probes.AuthFailed, probes.Throttled, probes.Policy, probes.Unknown}
	for _, box := range a.mailboxes {
		if !box.mayRest() {
			box.lastScan = m.Gauge("mailquorum_mailbox_scan_timestamp_seconds", box.name, region)
		}
		a.counter("mailquorum_foreign_tags_total", box.name)
		a.counter("mailquorum_unknown_canaries_total", box.name)
		for _, o := range failures {
			a.counter("mailquorum_mailbox_errors_total", box.name, o.String())
		}
	}

	for _, t := range a.controls.targets {
		isUp := func() bool { return findControl(a.controls.newestRound(), t.Name).Passed }
		m.BoolFunc("mailquorum_control_up", isUp, t.Name, region)
	}

	for _, r := range a.routes {
		r.registerMetrics(m)
	}
	m.AddCollector(a.collectServices)
}

// collectServices sets the gauges that the routes of a service share.
func (a *Agent) collectServices(set telemetry.SetGauge) {
	opinions := a.state.reportedOpinions()
	done := map[string]bool{}
	for _, r := range a.routes {
		name := r.service().Name
		if done[name] {
			continue
		}
		done[name] = true

		set("mailquorum_service_info", 1, append([]string{name}, r.providerLabels()...)...)
		set("mailquorum_vote", 1, name, opinions[r.id.Service].String(), a.node.Self.Region)
	}
}

func (r *route) registerMetrics(m *telemetry.Metrics) {
	for _, kind := range canaryKinds {
		r.providerCounter("mailquorum_canaries_sent_total", kind)
	}
	for _, o := range probes.AllOutcomes() {
		if !o.Open() {
			r.counter("mailquorum_canary_outcomes_total", o.String())
		}
	}
	for _, s := range probes.AllStages() {
		r.providerCounter("mailquorum_stage_failures_total", s.String())
		if s < probes.StageTransit {
			r.providerHistogram("mailquorum_stage_duration_seconds", s.String())
		}
	}

	r.providerHistogram("mailquorum_canary_latency_seconds")
	r.providerHistogram("mailquorum_canary_transit_seconds")
	r.providerCounter("mailquorum_canary_duplicates_total")
	r.providerCounter("mailquorum_canary_altered_total")

	for _, family := range []smtp.Family{smtp.IPv4, smtp.IPv6} {
		r.providerCounter("mailquorum_submission_connections_total", string(family))
	}
	r.providerCounter("mailquorum_submissions_in_clear_total")
	r.providerCounter("mailquorum_canaries_greylisted_total")
	r.providerHistogram("mailquorum_greylist_delay_seconds")

	for _, method := range []string{"spf", "dkim", "dmarc"} {
		for _, result := range probes.AuthWords {
			r.providerCounter("mailquorum_authentication_results_total", method, result)
		}
	}

	m.AddCollector(r.collectGauges)
}

func (r *route) collectGauges(set telemetry.SetGauge) {
	labels := r.labels()
	n, oldest := r.pending()
	set("mailquorum_canaries_pending", float64(n), labels...)
	set("mailquorum_oldest_pending_seconds", oldest.Seconds(), labels...)

	status := r.status()
	if !status.LastArrival.IsZero() {
		set("mailquorum_last_arrival_timestamp_seconds", float64(status.LastArrival.Unix()), labels...)
		set("mailquorum_last_arrival_latency_seconds", status.LastLatency.Seconds(), labels...)
	}
	if !status.CertExpiry.IsZero() {
		set("mailquorum_submission_certificate_expiry_timestamp_seconds", float64(status.CertExpiry.Unix()), labels...)
	}

	if status.Newest.Opinion == vote.Down {
		set("mailquorum_route_failure_info", 1, r.failureLabels(status.Newest)...)
	}
}

// failureLabels has the reply's codes but not its text, which may differ for each canary.
func (r *route) failureLabels(v vote.Vote) []string {
	return r.labels(v.Reason.String(), v.Stage.String(), probes.Reply{Code: v.Code, Enhanced: v.Enhanced}.String())
}

// countSubmission records a submission's stages and connection.
func (r *route) countSubmission(c probes.Canary) {
	for _, t := range c.Timings {
		r.providerHistogram("mailquorum_stage_duration_seconds", t.Stage.String()).Update(t.Duration.Seconds())
	}
	if c.Greylisted > 0 && !c.Accepted.IsZero() {
		r.providerHistogram("mailquorum_greylist_delay_seconds").Update(c.Greylisted.Seconds())
	}
	if family := smtp.FamilyOf(c.Server); family != "" {
		r.providerCounter("mailquorum_submission_connections_total", string(family)).Inc()
	}
	if c.TLS.Missing != "" {
		r.providerCounter("mailquorum_submissions_in_clear_total").Inc()
	}
}

// countOutcome leaves follow-up canaries out of the outcomes and latencies: they would bias both.
func (r *route) countOutcome(c probes.Canary) {
	hasWaitedForUs := c.Outcome.HasArrived() && c.SetAside == excuse.Port
	label := c.Outcome
	if hasWaitedForUs && !c.HasFailed {
		label = probes.Delivered
	}

	if !c.Confirm {
		r.counter("mailquorum_canary_outcomes_total", label.String()).Inc()
	}
	if c.Outcome.HasArrived() && !c.Confirm && !hasWaitedForUs {
		r.providerHistogram("mailquorum_canary_latency_seconds").Update(c.Latency.Seconds())
		r.providerHistogram("mailquorum_canary_transit_seconds").Update(c.Transit.Seconds())
	}
	if c.Outcome.HasArrived() {
		c.Auth.EachMethod(func(method, result string) {
			r.providerCounter("mailquorum_authentication_results_total", method, result).Inc()
		})
	}
	if !c.Outcome.HasArrived() && c.Stage != probes.StageNone {
		r.providerCounter("mailquorum_stage_failures_total", c.Stage.String()).Inc()
	}
	if len(c.Altered) > 0 {
		r.providerCounter("mailquorum_canary_altered_total").Inc()
	}
}

func logOutcome(log *slog.Logger, c probes.Canary) {
	level := slog.LevelInfo
	msg := "test message resolved"
	args := []any{"route", c.Route, "canary", c.ID.String(), "outcome", c.Outcome.Label()}

	if c.Outcome.HasArrived() {
		msg = "test message arrived"
		args = append(args, "latency", c.Latency)
		if c.Outcome != probes.Late { // a late canary may have been logged as overdue
			level = slog.LevelDebug
		} else if server, delay := probes.SlowestHop(c.Hops); server != "" {
			args = append(args, "longest_at", server, "for", delay) // by the servers' own clocks
		}
	}

	if c.Error != "" {
		args = append(args, "err", c.Error)
	}
	log.Log(context.Background(), level, msg, args...)
}
