package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/terms"
	"mailquorum/coordinator/report"
	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
)

// ErrNoHistory is the error of whatever needs the history, if there is none.
var ErrNoHistory = errors.New("this coordinator has no history: see its log")

// Report returns the facts for an incident report: of all that it affected, or only of one domain. It reads the
// history. It returns api.ErrNoIncident for an unknown ID, and api.ErrNotFound for a domain that the incident lacks.
func (rs *Records) Report(id, domain string) (api.Report, error) {
	in, whole, err := rs.incidentOfDomain(id, domain)
	if err != nil {
		return api.Report{}, err
	}

	r, err := rs.ReadReport(in)
	if err != nil {
		return r, err
	}
	r.Unconfirmed = whole.UnconfirmedFates()

	domains, _ := in.AffectedDomains()
	if domain != "" {
		r.Domain = domains[0]
	}
	if len(domains) == 1 && in.IsDelivery() {
		r.Month, err = rs.SLA(in.Months(time.Now(), rs.Zone), domains[0])
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return r, err
		}
	}

	r.Bypass, err = rs.counterFor(in, rs.NewMeter(time.Now())).CountWitnesses(in)
	if err != nil {
		return r, err
	}
	r.Changes, err = rs.findChanges(in, r.Domain)
	return r, err
}

// incidentOfDomain counts an incident's mail anew, and returns one domain's part of it, and the whole. For the domain
// "" the two are the same.
func (rs *Records) incidentOfDomain(id, domain string) (part, whole api.Incident, err error) {
	rs.Refresh()
	whole, err = rs.countedIncident(id)
	if err != nil || domain == "" {
		return whole, whole, err
	}

	counter := rs.counterFor(whole, rs.NewMeter(time.Now()))
	part, err = view.ForReport(whole, []string{domain}, counter.Roster, counter, time.Now())
	return part, whole, err
}

// findChanges returns what the tickets about an incident's domains say has changed, from a day before its onset on.
// If only is a domain, it leaves out the tickets that are also about another.
func (rs *Records) findChanges(in api.Incident, only string) (changes []api.Event, err error) {
	ro := rs.Terms().RosterOf(in)
	domainOf := func(service string) string {
		s, _ := ro.Service(service)
		return cmp.Or(s.Path, &roster.Path{Domain: service}).Domain
	}
	isAffected := func(service string) bool {
		return slices.ContainsFunc(in.Services, func(hit string) bool { return domainOf(hit) == domainOf(service) })
	}
	isHidden := func(service string) bool { return only != "" && domainOf(service) != only }

	from := in.Onset.Add(-24 * time.Hour)
	to := cmp.Or(in.Closed, time.Now())
	tickets, err := rs.Store.IncidentsBetween(from, to)
	for _, ticket := range tickets {
		isOtherChange := ticket.Subject.Kind() == api.SubjectChange && ticket.ID != in.ID
		if !isOtherChange || !slices.ContainsFunc(ticket.Services, isAffected) ||
			slices.ContainsFunc(ticket.Services, isHidden) {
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

// MaxDetailed is about how many canaries a report reads with their details.
const MaxDetailed = 12_000

// detailedUntil returns the end of the part of an incident whose canaries a report reads.
func detailedUntil(in api.Incident) time.Time {
	if in.Mail.Sent <= MaxDetailed {
		return in.MailUntil
	}
	return in.Onset.Add(in.MailUntil.Sub(in.Onset) / time.Duration(in.Mail.Sent) * MaxDetailed)
}

// ReadReport returns the facts for a report on an incident as it was last counted. It reads the history.
func (rs *Records) ReadReport(in api.Incident) (api.Report, error) {
	ro := rs.Terms().RosterOf(in)
	watch, err := rs.readWatch(in)
	if err != nil {
		return api.Report{}, err
	}

	findings := report.NewFindings(in, watch, ro.Services...)
	until := detailedUntil(in)
	damaged, err := rs.readMail(in, until, findings.Add)

	r := findings.BuildReport(VotingRegions(ro, in))
	if damaged > 0 {
		r.NotKnown = append(r.NotKnown, fmt.Sprintf("%d rows of the history are damaged and not listed.", damaged))
	}
	if in.Mail.Sent > MaxDetailed {
		const cut = "The counts are of all test messages, but the chart and the lists end at %s. The CSV has all."
		r.NotKnown = append(r.NotKnown, fmt.Sprintf(cut, until.In(rs.Zone).Format("2006-01-02 15:04 MST")))
	}
	if rs.IsCatchingUp(time.Now()) {
		r.NotKnown = append(r.NotKnown, api.CatchingUp)
	}

	r.Cluster = ro.Cluster
	r.Node = rs.Node.Name
	r.Zone = rs.Zone.String()
	r.Now = time.Now().UTC()
	r.Quorum = quorum.For(ro, cmp.Or(in.Services...)).Size()
	r.Interval = ro.IntervalOf(in.Services...)
	r.Deadline = ro.Timing.WithDefaults().Deadline
	return r, err
}

// Canaries returns a function that writes an incident's canaries as CSV: all, or those of one domain. Its errors
// are those of Report.
func (rs *Records) Canaries(id, domain string) (write func(io.Writer) error, err error) {
	in, _, err := rs.incidentOfDomain(id, domain)
	if err != nil {
		return nil, err
	}
	watch, err := rs.readWatch(in)
	if err != nil {
		return nil, err
	}

	return func(w io.Writer) error {
		table := report.NewCanaryTable(w, in, watch)
		damaged, err := rs.readMail(in, in.MailUntil, table.Add)
		if damaged > 0 {
			rs.Node.Log.Warn("the CSV lacks damaged test messages", "incident", id, "messages", damaged)
		}
		return errors.Join(err, table.Flush())
	}, nil
}

func (rs *Records) readWatch(in api.Incident) (report.Watch, error) {
	return report.Counter{ReadLanes: rs.ReadLanes}.ReadWatch(in, time.Now())
}

// readMail passes an incident's canaries to add, one service after another, as far as they were sent before until.
func (r *replicator) readMail(in api.Incident, until time.Time, add func(history.Row)) (damaged int, err error) {
	log := r.terms()
	for _, service := range in.CountedServices() {
		n, err := r.History.ReadCanaries(service, in.Onset, until, func(row history.Row) {
			if !log.WasElsewhere(service, in.Provider, row.Sent) {
				add(row)
			}
		})
		damaged += n
		if err != nil {
			return damaged, err
		}
	}
	return damaged, nil
}

// VotingRegions returns the regions that vote on one of an incident's services.
func VotingRegions(ro *roster.Roster, in api.Incident) (names []string) {
	for _, service := range in.Services {
		for _, name := range quorum.For(ro, service).Names() {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// countedIncident counts an incident's mail anew, so that the tally matches the canaries read next.
// A large one has its last count.
func (rs *Records) countedIncident(id string) (api.Incident, error) {
	in, ok := rs.Incident(id)
	switch {
	case ok && rs.History == nil:
		return api.Incident{}, ErrNoHistory
	case in.Mail.Sent > MaxDetailed:
		return in, nil
	}

	in, err := rs.RecountIncident(id, rs.NewMeter(time.Now()))
	return rs.Terms().Attribute(in), err
}

// SLA returns the accounts of each month of a period, up to now: of all services, or of a domain's. A
// route's name stands for a domain too. It returns api.ErrNotFound for a domain that was never watched.
func (rs *Records) SLA(period api.Period, domain string) ([]api.SLA, error) {
	return rs.SLAContext(context.Background(), period, domain)
}

// SLAContext is SLA for a reader who may leave. If ctx ends while it measures days that the background has not reached,
// it saves what it has, and returns api.ErrMeasuring. A report that lacks no such day is always finished.
func (rs *Records) SLAContext(ctx context.Context, period api.Period, domain string) ([]api.SLA, error) {
	if rs.History == nil {
		return nil, ErrNoHistory
	}

	log := rs.Terms()
	selected := map[string]bool{}
	for _, s := range log.Services() {
		if domain == "" || s.IsOf(domain) {
			selected[s.Name] = true
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("%w: no domain or route %q was ever monitored", api.ErrNotFound, domain)
	}

	rs.Refresh()
	now := time.Now()
	isIncomplete := rs.IsCatchingUp(now)
	meter := rs.NewMeter(now)
	meter.stop = ctx

	out := []api.SLA{}
	for i := range period.Months {
		m := terms.Month{
			Begin:   period.BeginIn(rs.Zone).AddDate(0, i, 0),
			Now:     now,
			Terms:   log,
			Measure: meter.Measure,
			Read:    rs.ReadLanes,

			SavedCount: meter.savedCount,
		}
		meter.Forget()
		if domain == "" {
			if err := meter.LoadAll(m.Margin()); err != nil {
				return nil, err
			}
		}

		accounts, err := rs.evaluateMonth(m, selected)
		if err != nil {
			return nil, err
		}
		out = append(out, accounts...)
	}

	isIncomplete = isIncomplete || meter.IsBehind || rs.IsCatchingUp(now) || rs.HasUnreadableRecords()
	for i := range out {
		out[i].Incomplete = isIncomplete
		out[i].Zone = rs.Zone.String()
	}
	return out, nil
}

func (rs *Records) evaluateMonth(m terms.Month, isSelected map[string]bool) (out []api.SLA, err error) {
	m.Maintenance = rs.ListMaintenance(m.Margin())
	m.Incidents, err = rs.IncidentsBetween(m.Margin())
	if err != nil {
		return nil, err
	}

	for _, s := range m.Services() {
		if !isSelected[s.Name] {
			continue
		}
		accounts, err := m.Evaluate(s)
		if err != nil {
			return nil, err
		}
		out = append(out, accounts...)
	}
	return out, nil
}
