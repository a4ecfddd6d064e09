package coordinator

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/history"
	"mailquorum/coordinator/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// maxRuns limits the periods that an account lists.
const maxRuns = 1000

// ServiceMonth is all that is needed for a service's SLA account.
type ServiceMonth struct {
	Service roster.Service // a removed one's path has only the parties that were named, and no routes
	Year    int
	Month   time.Month
	Now     time.Time

	Quorum    int                 // 0 for a removed service: its canaries tell
	Carry     time.Duration       // as in sla.Watch
	Rules     map[string]sla.Rule // by provider
	Incidents []api.Incident

	Read        func(from, to time.Time) (history.Period, error) // begins Carry before from
	Maintenance func(provider string) []sla.Span                 // "": the windows that no provider has announced

	periods map[int64]history.Period // by their start, in Unix seconds: a rule has its own time zone
}

// Evaluate returns the account, or the error of Read. It has no minutes if the month has not begun.
func (m ServiceMonth) Evaluate() (api.SLA, error) {
	m.periods = map[int64]history.Period{}
	path := m.Service.Path
	if path == nil {
		return m.evaluateFor(m.Service.Provider, false)
	}

	parties := path.Parties
	if len(path.Routes) > 0 {
		parties = path.List(path.Crossed())
	}
	if path.Direction == roster.Internal {
		return m.evaluateFor(parties[0].Name, false)
	}

	own, err := m.evaluateFor("", false)
	if err != nil {
		return own, err
	}
	for _, party := range parties {
		if !party.OwesSLA() || slices.ContainsFunc(own.Charges, func(c api.SLA) bool { return c.Provider == party.Name }) {
			continue
		}

		charge, err := m.evaluateFor(party.Name, true)
		if err != nil {
			return own, err
		}
		if charge.Minutes > 0 {
			own.Charges = append(own.Charges, charge)
		}
	}
	return own, nil
}

// evaluateFor applies a provider's rule to all minutes, or with isCharge to those for which it was named.
func (m ServiceMonth) evaluateFor(provider string, isCharge bool) (out api.SLA, err error) {
	rule, ok := m.Rules[provider]
	if !ok {
		rule = sla.PlainRule()
	}
	from, to := rule.Month(m.Year, m.Month)
	if now := m.Now.Truncate(time.Minute); now.Before(to) {
		to = now
	}
	if !from.Before(to) {
		return out, nil
	}

	period, ok := m.periods[from.Unix()]
	if !ok {
		if period, err = m.Read(from, to); err != nil {
			return out, err
		}
		m.periods[from.Unix()] = period
	}

	watch := sla.Watch{
		Quorum: m.Quorum, All: m.Service.Combine == roster.All, Carry: m.Carry,
		Outages: OutageSpans(m.Incidents, m.Service.Name, from, to), Excused: m.outsideTrouble(),
	}
	if m.Quorum == 0 {
		watch.Quorum, to = inferQuorum(period.Canaries, from)
	}
	minutes := rule.Minutes(from, to, watch, m.excuseSenders(period.Canaries))
	if isCharge {
		minutes = sla.ChargeMinutes(provider, from, minutes, m.Carry, m.downtimes())
	}

	out = m.buildAccount(rule, provider, from, to, minutes)
	if isCharge {
		out.Rule = append(out.Rule, sla.ChargeRule...)
	} else {
		out.Count = period.Count
		out.Routes = sla.CountRouteMinutes(from, to, m.Carry, period.Canaries)
	}
	return out, nil
}

func (m ServiceMonth) downtimes() (all []api.Downtime) {
	for _, in := range m.Incidents {
		all = append(all, in.DowntimeOf(m.Service.Name)...)
	}
	return all
}

// outsideTrouble returns the times of the service's tickets and blind spells that name an outside provider.
func (m ServiceMonth) outsideTrouble() (spans []sla.Span) {
	for _, in := range m.Incidents {
		isOutside := slices.ContainsFunc(in.Suspects, func(p roster.Party) bool { return p.Kind == roster.Outside })
		if isOutside && !in.IsDelivery() && slices.Contains(in.Services, m.Service.Name) {
			spans = append(spans, sla.Span{From: in.Onset, To: cmp.Or(in.Closed, m.Now)})
		}
	}
	return spans
}

// excuseSenders makes the inbound canaries unknown that an outside provider has not accepted. They never
// came near the domain, however brief the trouble was.
func (m ServiceMonth) excuseSenders(canaries []sla.Canary) []sla.Canary {
	if m.Service.Path == nil || m.Service.Path.Direction != roster.Inbound {
		return canaries
	}

	canaries = slices.Clone(canaries)
	for i, c := range canaries {
		if c.Outcome == probes.Failed {
			canaries[i].Outcome = probes.Unknown
		}
	}
	return canaries
}

// buildAccount sums up the minutes under a provider's rule, and links downtime to incidents.
func (m ServiceMonth) buildAccount(rule sla.Rule, provider string, from, to time.Time, minutes []sla.State) api.SLA {
	a := sla.ComputeAccount(rule, from, minutes, m.Maintenance(provider))
	verdict, due := rule.EvaluatePromise(a)
	out := api.SLA{
		Service: m.Service.Name, Provider: provider, From: from, To: to, Runs: []api.Run{}, Routes: []api.RouteMinutes{},
		Minutes: a.Minutes, Up: a.Up, Degraded: a.Degraded, Down: a.Down, Shared: a.Shared, Brief: a.Brief, Maintenance: a.Maintenance, Unknown: a.Unknown,
		Promise: rule.Promise, Rule: rule.Describe(), Verdict: string(verdict), Due: due,
	}
	out.Low, out.High = a.AvailabilityRange()

	for _, r := range a.Runs[:min(len(a.Runs), maxRuns)] {
		out.Runs = append(out.Runs, api.Run{From: r.From, To: r.To, State: string(r.Class), Incident: m.findIncident(r)})
	}
	return out
}

// findIncident returns the ID of the incident that a run belongs to, or "".
func (m ServiceMonth) findIncident(r sla.Run) string {
	service := m.Service.Name
	i := slices.IndexFunc(m.Incidents, func(in api.Incident) bool {
		switch r.Class {
		case sla.ClassMaintenance, sla.ClassUnknown:
			return false
		case sla.ClassDegraded:
			return in.IsDelivery() && in.MailByService[service].Delayed > 0 && in.Onset.Before(r.To) && in.MailUntil.After(r.From)
		}
		return OutageSpans([]api.Incident{in}, service, r.From, r.To.Add(time.Minute)) != nil
	})
	if i < 0 {
		return ""
	}
	return m.Incidents[i].ID
}

// inferQuorum derives from a removed service's canaries its quorum, and until when it was watched.
func inferQuorum(canaries []sla.Canary, from time.Time) (quorum int, until time.Time) {
	regions := map[string]bool{}
	until = from
	for _, c := range canaries {
		regions[c.Region] = true
		if end := c.Sent.Truncate(time.Minute).Add(time.Minute); end.After(until) {
			until = end
		}
	}
	return roster.QuorumSize(len(regions)), until
}
