package coordinator

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/history"
	"mailquorum/coordinator/report"
	"mailquorum/coordinator/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

var errNoHistory = errors.New("this coordinator has no history: see its log")

// Report returns the facts for an incident report. It reads the history, at about 100,000
// canaries a second. It returns api.ErrNoIncident for an unknown ID.
func (c *Coordinator) Report(id string) (api.Report, error) {
	in, err := c.countedIncident(id)
	if err != nil {
		return api.Report{}, err
	}
	return c.readReport(in)
}

// ListMail returns the canaries behind an incident's tally, or false if the history does not answer
// within a second. Unlike Report it does not count, so it never holds up the count that a resolve
// awaits. All viewers share one reading, which is kept the longer the more canaries it has.
func (c *Coordinator) ListMail(in api.Incident) (api.Report, bool) {
	r := report.NewFindings(in).BuildReport(votingRegions(c.node.Roster, in))
	if c.cfg.History == nil {
		return r, false
	}
	maxAge := c.node.Timing.Interval/12 + time.Duration(in.Mail.Sent)*2*time.Millisecond
	read, ok := c.overview.mail.find(in.ID).get(maxAge, func() (api.Report, error) { return c.readReport(in) })
	r.Canaries, r.Missing, r.Slowest = read.Canaries, read.Missing, read.Slowest
	return r, ok
}

func (c *Coordinator) readReport(in api.Incident) (api.Report, error) {
	findings := report.NewFindings(in)
	damaged, err := c.readCanaries(in, findings.Add)
	r := findings.BuildReport(votingRegions(c.node.Roster, in))
	if damaged > 0 {
		r.NotKnown = append(r.NotKnown, fmt.Sprintf("%d rows of the history are damaged and not listed.", damaged))
	}
	r.Cluster, r.Node, r.Now = c.node.Roster.Cluster, c.node.Name, time.Now().UTC()
	r.Quorum, r.Interval, r.Deadline = c.quorumSize(cmp.Or(in.Services...)), c.node.Timing.Interval, c.node.Timing.Deadline
	return r, err
}

// Canaries returns a function that writes an incident's canaries as CSV. It returns
// api.ErrNoIncident for an unknown ID.
func (c *Coordinator) Canaries(id string) (write func(io.Writer) error, err error) {
	in, err := c.countedIncident(id)
	if err != nil {
		return nil, err
	}
	return func(w io.Writer) error {
		table := report.NewCanaryTable(w)
		damaged, err := c.readCanaries(in, table.Add)
		if damaged > 0 {
			c.node.Log.Warn("the CSV lacks damaged canaries", "incident", id, "canaries", damaged)
		}
		return errors.Join(err, table.Flush())
	}, nil
}

// readCanaries passes the canaries of an incident's tally and all its confirmation canaries to add,
// one service after another.
func (c *Coordinator) readCanaries(in api.Incident, add func(history.Row)) (damaged int, err error) {
	for _, service := range in.Services {
		n, err := c.cfg.History.ReadCanaries(service, in.Onset, cmp.Or(in.Ended, in.Closed, time.Now()), func(row history.Row) {
			if row.Confirm || row.Sent.Before(in.MailUntil) {
				add(row)
			}
		})
		if damaged += n; err != nil {
			return damaged, err
		}
	}
	return damaged, nil
}

// votingRegions returns the regions that vote on one of an incident's services.
func votingRegions(ro *roster.Roster, in api.Incident) (names []string) {
	for _, service := range in.Services {
		for _, g := range ro.VotingRegions(service) {
			if !slices.Contains(names, g.Name) {
				names = append(names, g.Name)
			}
		}
	}
	return names
}

// countedIncident counts an incident's mail anew, so that the tally matches the canaries read next.
func (c *Coordinator) countedIncident(id string) (api.Incident, error) {
	if _, ok := c.Incident(id); ok && c.cfg.History == nil {
		return api.Incident{}, errNoHistory
	}
	return c.replicator.recountIncident(id, time.Now())
}

// SLA returns each service's account for a month, up to now. It reads the history for about
// a second per service.
func (c *Coordinator) SLA(year int, month time.Month) ([]api.SLA, error) {
	if c.cfg.History == nil {
		return nil, errNoHistory
	}
	// One more day at each end covers the month in every provider's time zone.
	begin := time.Date(year, month, 1, 0, 0, 0, 0, time.UTC)
	incidents, err := c.cfg.Store.IncidentsBetween(begin.AddDate(0, 0, -1), begin.AddDate(0, 1, 1))
	if err != nil {
		return nil, err
	}
	out := []api.SLA{}
	for _, s := range append(c.removedServices(incidents), c.node.Roster.Services...) {
		account, err := c.serviceSLA(s, year, month, incidents)
		if err != nil {
			return nil, err
		}
		if account.Minutes > 0 {
			out = append(out, account)
		}
	}
	return out, nil
}

func (c *Coordinator) serviceSLA(s roster.Service, year int, month time.Month, incidents []api.Incident) (api.SLA, error) {
	rule, ok := c.cfg.SLA[s.Provider]
	if !ok {
		rule = sla.PlainRule()
	}
	from, to := rule.Month(year, month)
	if now := time.Now().Truncate(time.Minute); now.Before(to) {
		to = now
	}
	if !from.Before(to) {
		return api.SLA{}, nil
	}
	watch := sla.Watch{
		Quorum: c.quorumSize(s.Name), All: s.Combine == roster.All,
		Carry: 2 * c.node.Timing.Interval, Outages: OutageSpans(incidents, s.Name, from, to),
	}
	period, err := c.cfg.History.ReadPeriod(s.Name, from, to, watch.Carry)
	if err != nil {
		return api.SLA{}, err
	}
	if period.Damaged > 0 {
		c.node.Log.Warn("summaries in the history are damaged: their time counts as unknown", "service", s.Name, "summaries", period.Damaged)
	}
	if err := c.replicator.counter().MarkDelayed(&period, s.Name, from, to, incidents); err != nil {
		return api.SLA{}, err
	}
	if _, watched := c.node.Roster.Service(s.Name); !watched {
		watch.Quorum, to = inferQuorum(period.Canaries, from)
	}
	minutes := rule.Minutes(from, to, watch, period.Canaries)
	account := EvaluateSLA(rule, s, from, to, minutes, c.cfg.maintenanceSpans(s.Name), incidents)
	account.Count, account.Routes = period.Count, sla.CountRouteMinutes(from, to, watch.Carry, period.Canaries)
	return account, nil
}

// maxRuns limits the periods that an account lists.
const maxRuns = 1000

// EvaluateSLA applies a provider's rule to a service's minutes, and links downtime to incidents.
func EvaluateSLA(rule sla.Rule, s roster.Service, from, to time.Time, minutes []sla.State, maintenance []sla.Span, incidents []api.Incident) api.SLA {
	a := sla.ComputeAccount(rule, from, minutes, maintenance)
	verdict, due := rule.EvaluatePromise(a)
	out := api.SLA{
		Service: s.Name, Provider: s.Provider, From: from, To: to, Runs: []api.Run{},
		Minutes: a.Minutes, Up: a.Up, Degraded: a.Degraded, Down: a.Down, Brief: a.Brief, Maintenance: a.Maintenance, Unknown: a.Unknown,
		Promise: rule.Promise, Rule: rule.Describe(), Verdict: string(verdict), Due: due,
	}
	out.Low, out.High = a.AvailabilityRange()
	for _, r := range a.Runs[:min(len(a.Runs), maxRuns)] {
		run := api.Run{From: r.From, To: r.To, State: string(r.Class)}
		i := slices.IndexFunc(incidents, func(in api.Incident) bool {
			if r.Class == sla.ClassDegraded {
				return in.IsDelivery() && in.MailByService[s.Name].Delayed > 0 && in.Onset.Before(r.To) && in.MailUntil.After(r.From)
			}
			return OutageSpans([]api.Incident{in}, s.Name, r.From, r.To.Add(time.Minute)) != nil
		})
		if i >= 0 && r.Class != sla.ClassMaintenance && r.Class != sla.ClassUnknown {
			run.Incident = incidents[i].ID
		}
		out.Runs = append(out.Runs, run)
	}
	return out
}

// removedServices returns the services that have left the roster. It takes their providers
// from recent incidents or from the given ones.
func (c *Coordinator) removedServices(incidents []api.Incident) (out []roster.Service) {
	providers := map[string]string{}
	for _, in := range append(c.Incidents(), incidents...) {
		for _, service := range in.Services {
			providers[service] = cmp.Or(providers[service], in.Provider)
		}
	}
	for _, service := range slices.Sorted(maps.Keys(c.cfg.Store.ServiceStates())) {
		if _, watched := c.node.Roster.Service(service); !watched {
			out = append(out, roster.Service{Name: service, Provider: providers[service]})
		}
	}
	return out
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
