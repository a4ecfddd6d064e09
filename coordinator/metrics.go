package coordinator

import (
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/telemetry"
	"mailquorum/internal/wording"
)

// registerMetrics creates each counter at zero: Prometheus cannot see the event that creates one.
func (c *Coordinator) registerMetrics() {
	m := c.node.Metrics
	for _, d := range notify.ListDestinations(c.cfg.Routes) {
		for _, result := range []string{"sent", "failed", "refused"} {
			m.Counter("mailquorum_notifications_total", d.Name(), string(store.Trigger), result)
			m.Counter("mailquorum_notifications_total", d.Name(), string(store.Resolve), result)
			m.Counter("mailquorum_notifications_total", d.Name(), store.ReminderRevision, result)
			m.Counter("mailquorum_notifications_total", d.Name(), store.AcknowledgementRevision, result)
		}
	}

	m.AddCollector(c.collectGauges)
}

// collectGauges reads the status once, so all gauges of a scrape describe the same moment.
func (c *Coordinator) collectGauges(set telemetry.SetGauge) {
	set("mailquorum_notifications_waiting", float64(c.notifier.pipeline.CountWaiting()))

	status := c.withNotices(c.Status())
	figures := c.Figures(status)
	for _, d := range status.Domains() {
		for _, s := range d.Services {
			set := set.With(telemetry.ServiceLabels(s.Name, s.Path)...)
			collectState(set, s)
			collectFigures(set, figures[s.Name])
		}
	}

	for _, p := range c.node.Peers(time.Now()) {
		if p.Name != c.node.Name && !c.node.Roster.IsJoining(p.Region) {
			set.Bool("mailquorum_node_reporting", p.Fresh, p.Name)
		}
		if at := c.records.LastSync(p.Region); p.IsAgent() && !at.IsZero() {
			set("mailquorum_history_lag_seconds", time.Since(at).Seconds(), p.Name)
		}
	}
}

func collectState(set telemetry.SetGauge, s api.Service) {
	set("mailquorum_service_state", 1, s.Provider, string(s.State), string(s.OverallCondition()))
	set("mailquorum_service_severity", float64(wording.SeverityOf(s)))
	set("mailquorum_failing_regions", float64(s.CountFailingRegions()))
	set("mailquorum_quorum_regions", float64(s.Quorum))
	set.Bool("mailquorum_incident_open", s.Incident != "")

	for _, p := range s.Suspects {
		set("mailquorum_service_suspect", 1, p.Name, string(p.Kind))
	}
	for _, g := range s.Regions {
		set("mailquorum_region_severity", float64(wording.SeverityIn(s, g)), g.Name)
		if g.Fresh && g.Vote.Reason == vote.OwnAccount {
			set("mailquorum_account_refused", 1, g.Name)
		}
	}
}

// collectFigures leaves out those that are not known.
func collectFigures(set telemetry.SetGauge, f api.ServiceFigures) {
	for window, uptime := range map[string]api.Uptime{"24h": f.Day.Uptime, "30d": f.Month} {
		if percent, isKnown := uptime.Percent(); isKnown {
			set("mailquorum_uptime_ratio", percent/100, window)
		}
	}

	if m := f.Day.Mail; m.Counted() > 0 {
		set("mailquorum_last_day_canaries", float64(m.OnTime), "on_time")
		set("mailquorum_last_day_canaries", float64(m.Delayed), "late")
		set("mailquorum_last_day_canaries", float64(m.NotArrived()), "not_arrived")
		set("mailquorum_last_day_canaries", float64(m.Failed), "refused")
	}
	if f.Unconfirmed > 0 {
		set("mailquorum_last_day_unconfirmed_canaries", float64(f.Unconfirmed))
	}
	if f.Day.Median > 0 {
		set("mailquorum_last_day_latency_seconds", f.Day.Median.Seconds(), "50")
		set("mailquorum_last_day_latency_seconds", f.Day.P95.Seconds(), "95")
	}
}
