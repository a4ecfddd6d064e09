package agent

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"mailquorum/agent/region"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/telemetry"
	"mailquorum/probes"
)

// canaryKinds maps Canary.Confirm to a label value.
var canaryKinds = map[bool]string{false: "scheduled", true: "follow_up"}

// counter returns a counter of the agent. It adds the region to the labels.
func (a *Agent) counter(name string, labels ...string) *metrics.Counter {
	return a.node.Metrics.Counter(name, append(labels, a.node.Self.Region)...)
}

// serviceLabels returns the values of the labels service, domain and direction. Messages with an attachment, and those
// that bypass the gateway, are left out of their direction's figures, so each of these kinds has its own direction.
func (r *route) serviceLabels() []string {
	s := r.service()
	labels := telemetry.ServiceLabels(r.Service, s.Path)
	switch {
	case r.id.IsContent:
		labels[2] += "_content"
	case s.Routes[r.id.Route].IsWitness():
		labels[2] += "_bypass"
	}
	return labels
}

// labels returns the label values of one of the route's series.
func (r *route) labels(more ...string) []string {
	return slices.Concat([]string{r.Name}, r.serviceLabels(), more, []string{r.agent.node.Self.Region})
}

// providerLabels returns the label values of a series that all routes of a provider and direction share.
func (r *route) providerLabels(more ...string) []string {
	direction := r.serviceLabels()[2]
	return slices.Concat([]string{r.service().Provider, direction}, more, []string{r.agent.node.Self.Region})
}

func (r *route) outcomeCounter(outcome string) *metrics.Counter {
	return r.agent.node.Metrics.Counter("mailquorum_canary_outcomes_total", r.labels(outcome)...)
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
	m.Counter("mailquorum_database_write_errors_total")
	a.counter("mailquorum_follow_ups_skipped_total")

	failures := []probes.Outcome{probes.Failed, probes.AuthFailed, probes.Throttled, probes.Policy, probes.Unknown}
	for _, box := range a.mailboxes {
		a.counter("mailquorum_foreign_canaries_total", box.name)
		a.counter("mailquorum_unknown_canaries_total", box.name)
		for _, o := range failures {
			a.counter("mailquorum_mailbox_errors_total", box.name, o.String())
		}
	}

	for _, t := range a.controls.targets {
		isUp := func() bool { return findControl(a.controls.newestRound(), t.Name).Passed }
		m.BoolFunc("mailquorum_control_up", isUp, t.Name, a.node.Self.Region)
	}

	for _, r := range a.routes {
		r.registerMetrics(m)
	}
	m.AddCollector(a.collectScans)
}

func (a *Agent) collectScans(set telemetry.SetGauge) {
	for _, m := range a.mailboxes {
		if began := m.lastScan.Load(); began != 0 && !m.mayRest() {
			set("mailquorum_mailbox_scan_timestamp_seconds", float64(began)/1000, m.name, a.node.Self.Region)
		}
	}
}

func (r *route) registerMetrics(m *telemetry.Metrics) {
	for _, kind := range canaryKinds {
		r.providerCounter("mailquorum_canaries_sent_total", kind)
	}
	for _, outcome := range []string{outcomeDelivered, outcomeRefused, outcomeOverdue, outcomeNotCounted} {
		r.outcomeCounter(outcome)
	}
	for _, s := range probes.AllStages() {
		r.providerCounter("mailquorum_stage_failures_total", s.String())
		if s <= probes.StageTransit {
			r.providerHistogram("mailquorum_stage_duration_seconds", s.String())
		}
	}

	r.providerHistogram("mailquorum_canary_latency_seconds")
	r.providerCounter("mailquorum_canaries_duplicated_total")
	r.providerCounter("mailquorum_canaries_altered_total")
	r.providerCounter("mailquorum_unencrypted_submissions_total")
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
	n, _ := r.pending()
	set("mailquorum_canaries_pending", float64(n), labels...)

	last := ask(r.agent.state, func(*region.Region) latest { return r.latest })
	unread := r.mailbox.status().Failure // servers drop connections all the time, so that does not count
	hasFailed := last.hasFailed || !unread.IsZero() && time.Since(unread.Since) > r.agent.timing.Overdue
	if hasFailed || !last.arrived.IsZero() {
		set.Bool("mailquorum_route_up", !hasFailed, labels...)
	}
	if !last.arrived.IsZero() {
		set("mailquorum_last_arrival_timestamp_seconds", float64(last.arrived.Unix()), labels...)
	}
	if !last.sent.IsZero() {
		set("mailquorum_last_arrival_latency_seconds", last.latency.Seconds(), labels...)
	}

	status := r.status()
	if !status.CertExpiry.IsZero() {
		set("mailquorum_submission_certificate_expiry_timestamp_seconds", float64(status.CertExpiry.Unix()), labels...)
	}

	if status.Newest.Opinion == vote.Down {
		set("mailquorum_route_failure_info", 1, r.failureLabels(status.Newest)...)
	}
}

// failureLabels has the reply's codes but not its text, which may differ for each canary.
func (r *route) failureLabels(v vote.Vote) []string {
	return r.labels(v.Stage.String(), probes.Reply{Code: v.Code, Enhanced: v.Enhanced}.String())
}

// countSubmission records a submission's stages.
func (r *route) countSubmission(c probes.Canary) {
	for _, t := range c.Timings {
		r.providerHistogram("mailquorum_stage_duration_seconds", t.Stage.String()).Update(t.Duration.Seconds())
	}
	if c.Greylisted > 0 && !c.Accepted.IsZero() {
		r.providerHistogram("mailquorum_greylist_delay_seconds").Update(c.Greylisted.Seconds())
	}
	if c.TLS.Missing != "" {
		r.providerCounter("mailquorum_unencrypted_submissions_total").Inc()
	}
}

// countFirstOutcome counts a scheduled canary.
func (r *route) countFirstOutcome(c probes.Canary) { r.outcomeCounter(classifyOutcome(c)).Inc() }

// countOutcome leaves follow-ups out of the latency, which they would bias, and messages that have waited for our port.
func (r *route) countOutcome(c probes.Canary) {
	isTimed := c.Outcome.HasArrived() && c.SetAside != excuse.Port
	if isTimed && !c.Confirm {
		r.providerHistogram("mailquorum_canary_latency_seconds").Update(c.Latency.Seconds())
	}
	if isTimed {
		r.providerHistogram("mailquorum_stage_duration_seconds", probes.StageTransit.String()).Update(c.Transit.Seconds())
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
		r.providerCounter("mailquorum_canaries_altered_total").Inc()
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
