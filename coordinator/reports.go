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

	r, err := c.readReport(in)
	if err != nil {
		return r, err
	}
	if r.Bypass, err = c.countBypass(in); err != nil {
		return r, err
	}
	r.Changes, err = c.findChanges(in)
	return r, err
}

// countBypass counts the canaries that were sent past the gateway while an incident's mail was in trouble.
func (c *Coordinator) countBypass(in api.Incident) (m api.Mail, err error) {
	for _, name := range in.Services {
		s, _ := c.node.Roster.Service(name)
		if s.Path == nil {
			continue
		}

		for _, route := range s.Path.Routes {
			if route.Witness { // it is journalled under its own name
				err = errors.Join(err, c.cfg.History.ReadOutcomes(route.Name, in.Onset, in.MailUntil, func(x sla.Canary) {
					m = m.Add(in.FateOf(name, x.Region, x.Outcome, x.Latency), x.Latency)
				}))
			}
		}
	}
	return m, err
}

// findChanges returns what the tickets about an incident's domains say has changed, from a day before its onset on.
func (c *Coordinator) findChanges(in api.Incident) (changes []api.Event, err error) {
	domainOf := func(service string) string {
		s, _ := c.node.Roster.Service(service)
		return cmp.Or(s.Path, &roster.Path{Domain: service}).Domain
	}
	isAffected := func(service string) bool {
		return slices.ContainsFunc(in.Services, func(hit string) bool { return domainOf(hit) == domainOf(service) })
	}

	from := in.Onset.Add(-day)
	to := cmp.Or(in.Closed, time.Now())
	tickets, err := c.cfg.Store.IncidentsBetween(from, to)
	for _, ticket := range tickets {
		if ticket.Subject.Kind() != api.SubjectChange || ticket.ID == in.ID || !slices.ContainsFunc(ticket.Services, isAffected) {
			continue
		}
		for _, e := range ticket.Timeline {
			if e.Revision != "" && !e.At.Before(from) && !e.At.After(to) { // it changed the alert
				changes = append(changes, api.Event{At: e.At, What: e.What, Text: e.Text})
			}
		}
	}

	slices.SortStableFunc(changes, func(a, b api.Event) int { return a.At.Compare(b.At) })
	return changes, err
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
	findings := report.NewFindings(in, c.node.Roster.Services...)
	damaged, err := c.cfg.readCanaries(in, findings.Add)
	r := findings.BuildReport(votingRegions(c.node.Roster, in))
	if damaged > 0 {
		r.NotKnown = append(r.NotKnown, fmt.Sprintf("%d rows of the history are damaged and not listed.", damaged))
	}
	r.Cluster, r.Node, r.Now = c.node.Roster.Cluster, c.node.Name, time.Now().UTC()
	r.Zone = c.cfg.Zone.String()
	r.Quorum, r.Interval, r.Deadline = c.quorumSize(cmp.Or(in.Services...)), c.node.Roster.IntervalOf(in.Services...), c.node.Timing.Deadline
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
		damaged, err := c.cfg.readCanaries(in, table.Add)
		if damaged > 0 {
			c.node.Log.Warn("the CSV lacks damaged canaries", "incident", id, "canaries", damaged)
		}
		return errors.Join(err, table.Flush())
	}, nil
}

// readCanaries passes the canaries of an incident's tally and all its confirmation canaries to add,
// one service after another.
func (c *Config) readCanaries(in api.Incident, add func(history.Row)) (damaged int, err error) {
	for _, service := range in.Services {
		n, err := c.History.ReadCanaries(service, in.Onset, cmp.Or(in.Ended, in.Closed, time.Now()), func(row history.Row) {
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
		_, isWatched := c.node.Roster.Service(s.Name)
		m := ServiceMonth{
			Service: s, Year: year, Month: month, Now: time.Now(), Carry: 2 * c.node.Roster.IntervalOf(s.Name),
			Rules: c.cfg.SLA, Incidents: incidents,
			Read:        func(from, to time.Time) (history.Period, error) { return c.readPeriod(s.Name, from, to, incidents) },
			Maintenance: func(provider string) []sla.Span { return c.cfg.maintenanceSpans(s.Name, provider) },
		}
		if isWatched {
			m.Quorum = c.quorumSize(s.Name)
		}

		account, err := m.Evaluate()
		if err != nil {
			return nil, err
		}
		if account.Minutes > 0 {
			out = append(out, account)
		}
	}
	return out, nil
}

// readPeriod returns a service's canaries in [from, to). Those that incidents have delayed are late.
func (c *Coordinator) readPeriod(service string, from, to time.Time, incidents []api.Incident) (history.Period, error) {
	period, err := c.cfg.History.ReadPeriod(service, from, to, 2*c.node.Roster.IntervalOf(service))
	if err != nil {
		return period, err
	}
	if period.Damaged > 0 {
		c.node.Log.Warn("summaries in the history are damaged: their time counts as unknown", "service", service, "summaries", period.Damaged)
	}

	err = c.replicator.counter().MarkDelayed(&period, service, from, to, incidents)
	return period, err
}

// removedServices returns the services that have left the roster. It takes their providers, and the
// parties of their paths, from recent incidents or from the given ones.
func (c *Coordinator) removedServices(incidents []api.Incident) (out []roster.Service) {
	incidents = append(c.Incidents(), incidents...)
	for _, name := range slices.Sorted(maps.Keys(c.cfg.Store.ServiceStates())) {
		if _, isWatched := c.node.Roster.Service(name); isWatched {
			continue
		}

		s := roster.Service{Name: name, Combine: roster.All}
		var named []roster.Party
		for _, in := range incidents {
			if slices.Contains(in.Services, name) {
				s.Provider = cmp.Or(s.Provider, in.Provider)
				named = append(named, in.Suspects...)
			}
			for _, d := range in.DowntimeOf(name) {
				named = append(named, d.Suspects...)
			}
		}
		if named != nil {
			slices.SortFunc(named, roster.Party.Compare)
			s.Path = &roster.Path{Parties: slices.Compact(named)}
		}
		out = append(out, s)
	}
	return out
}
