package coordinator

import (
	"slices"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/telemetry"
)

// registerMetrics creates each counter at zero: Prometheus cannot see the event that creates one.
func (c *Coordinator) registerMetrics() {
	m := c.node.Metrics
	for _, s := range c.node.Roster.Services {
		m.Counter("mailquorum_incidents_total", s.Provider)
	}
	for _, d := range notify.ListDestinations(c.cfg.Routes) {
		for _, result := range []string{"sent", "failed", "refused"} {
			m.Counter("mailquorum_pages_total", d.Name(), string(store.Trigger), result)
			m.Counter("mailquorum_pages_total", d.Name(), string(store.Resolve), result)
		}
	}

	m.AddCollector(c.collectGauges)
}

// collectGauges reads each service once, so a scrape has exactly one state for each service and
// one opinion for each region.
func (c *Coordinator) collectGauges(set telemetry.SetGauge) {
	set("mailquorum_pages_waiting", float64(c.notifier.pipeline.CountWaiting()))

	status := c.Status()
	for _, s := range status.Services {
		collectService(set, s)
		collectIncident(set, s.Name, status.Incidents)
	}

	for _, p := range c.node.Peers(time.Now()) {
		if p.Name != c.node.Name && !c.node.Roster.IsJoining(p.Region) {
			set.Bool("mailquorum_peer_heard", p.Fresh, p.Name)
		}
		if p.IsAgent() && c.cfg.History != nil {
			age := -1.0
			if at := c.records.LastSync(p.Region); !at.IsZero() {
				age = time.Since(at).Seconds()
			}
			set("mailquorum_history_age_seconds", age, p.Name)
		}
	}
}

func collectService(set telemetry.SetGauge, s api.Service) {
	set("mailquorum_quorum_regions", float64(s.Quorum), s.Name)
	set.Bool("mailquorum_incident_open", s.Incident != "", s.Name)
	for _, state := range api.States {
		set.Bool("mailquorum_service_state", s.State == state, s.Name, string(state))
	}

	if s.IsFailing() {
		set("mailquorum_service_trouble", 1, s.Name, string(s.Condition))
	}
	for _, p := range s.Suspects {
		set("mailquorum_service_suspect", 1, s.Name, p.Name, string(p.Kind))
	}
	for _, r := range s.Regions {
		set("mailquorum_region_vote", 1, s.Name, r.Name, opinionLabel(r))
	}
}

func opinionLabel(r api.Region) string {
	switch {
	case !r.Fresh:
		return "silent"
	case r.Vote.Reason == vote.OwnAccount:
		return "account"
	case r.Vote.IsSuspicious():
		return "suspicious"
	}
	return r.Vote.Opinion.String()
}

// collectIncident copies the numbers of a service's newest delivery incident. They outlast its
// close, because its backlog may arrive much later.
func collectIncident(set telemetry.SetGauge, service string, newestFirst []api.Incident) {
	i := slices.IndexFunc(newestFirst, func(in api.Incident) bool {
		return in.IsDelivery() && slices.Contains(in.Services, service)
	})
	if i < 0 {
		return
	}

	if !newestFirst[i].IsCounted() {
		return
	}
	mail := newestFirst[i].MailByService[service]
	setFate := func(fate string, n int) { set("mailquorum_incident_canaries", float64(n), service, fate) }
	setFate("sent", mail.Sent)
	setFate("delayed", mail.Delayed)
	setFate("failed", mail.Failed)
	setFate("awaited", mail.Awaited)
	setFate("missing", mail.Missing)
	setFate("lost", mail.Lost)
	set("mailquorum_incident_longest_delay_seconds", mail.Longest.Seconds(), service)
}
