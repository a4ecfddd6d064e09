package terms

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/sla"
	"mailquorum/coordinator/timeline"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// maxRuns limits the periods that an account lists.
const maxRuns = 1000

// Month is all that is needed for the SLA accounts of a month.
type Month struct {
	Begin     time.Time // its first midnight, UTC; each provider's rule has its own time zone
	Now       time.Time
	Terms     Log
	Incidents []api.Incident
	Remarks   []api.Remark // of kind api.Maintenance

	// Read returns a service's canaries of [from, to), or more.
	Read func(service string, from, to time.Time) ([]timeline.Lane, error)
}

// Margin returns the month with a day at each end, which covers it in every time zone.
func (m Month) Margin() (from, to time.Time) {
	return m.Begin.AddDate(0, 0, -1), m.Begin.AddDate(0, 1, 1)
}

// Services returns the services that were watched in the month.
func (m Month) Services() []roster.Service {
	return m.Terms.Between(m.Begin, m.Begin.AddDate(0, 1, 0)).Services()
}

// Evaluate returns a service's account, or the error of Read. A service that is not charged by parties has one
// for each provider that it has had. There is none if the month has not begun.
func (m Month) Evaluate(s roster.Service) (accounts []api.SLA, err error) {
	from, to := m.Margin()
	e := evaluation{Month: m, service: s.Name, path: s.Path, eras: m.Terms.Between(from, to).Eras(s.Name)}
	e.lanes, err = m.Read(s.Name, from, to)
	if err != nil {
		return nil, err
	}

	var providers []string
	for _, era := range m.Terms.Between(m.Begin, m.Begin.AddDate(0, 1, 0)).Eras(s.Name) {
		for _, provider := range liableProviders(era.Service) {
			if !slices.Contains(providers, provider) {
				providers = append(providers, provider)
			}
		}
	}

	isCharged := s.Path != nil && s.Path.Direction != roster.Internal
	for _, provider := range providers {
		if a := e.evaluateFor(provider, isCharged); a.Minutes > 0 {
			accounts = append(accounts, a)
		}
	}
	if own := e.evaluateWhole(isCharged); own.Minutes > 0 {
		own.Charges = accounts
		accounts = []api.SLA{own}
	}

	for i, a := range accounts {
		accounts[i].FalseAlarms = m.listFalseAlarms(s, a)
	}
	return accounts, nil
}

// liableProviders returns those who owe a service's availability.
func liableProviders(s roster.Service) (names []string) {
	if s.Path == nil && s.Provider != "" {
		return []string{s.Provider}
	}
	if s.Path != nil {
		for _, party := range s.Path.List(s.Path.Crossed()) {
			if party.OwesSLA() {
				names = append(names, party.Name)
			}
		}
	}
	return names
}

// evaluation is one service's month.
type evaluation struct {
	Month
	service string
	path    *roster.Path // nil for a single route
	eras    []timeline.Era
	lanes   []timeline.Lane
}

// evaluateWhole returns the domain's own account of a service that is charged by parties, and else none.
func (e evaluation) evaluateWhole(isCharged bool) api.SLA {
	if !isCharged {
		return api.SLA{}
	}
	return e.evaluateFor("", false)
}

// evaluateFor applies a provider's rule to all minutes, or with isCharge to those for which it was named.
func (e evaluation) evaluateFor(provider string, isCharge bool) api.SLA {
	rule := e.Terms.ruleAt(provider, e.Begin.AddDate(0, 1, 0))
	from, to := rule.Month(e.Begin.Year(), e.Begin.Month())
	if end := e.watchedUntil().Truncate(time.Minute); end.Before(to) {
		to = end.In(rule.Zone)
	}
	if !from.Before(to) {
		return api.SLA{}
	}

	t := timeline.Build(timeline.Input{
		Service:   e.service,
		From:      from,
		To:        to,
		Eras:      e.eras,
		Lanes:     e.lanes,
		Incidents: e.Incidents,
		Share:     rule.Share,
	})

	judge := sla.AsMeasured
	if isCharge {
		judge = sla.ChargedTo(provider)
	}
	minutes := sla.Minutes(t.Spans, judge)
	e.clearOthersMinutes(provider, from, minutes)

	windows := clipSpans(e.maintenance(provider, to), e.measuredSince(provider, from, minutes))
	out := e.buildAccount(rule, provider, t.Spans, sla.ComputeAccount(rule, from, minutes, windows))
	out.From = from
	out.To = to
	if isCharge {
		out.Rule = append(out.Rule, sla.ChargeRule...)
	} else {
		out.Count = t.Count
		out.Routes = t.Routes
	}
	return out
}

// watchedUntil returns when the service was removed, or else now.
func (e evaluation) watchedUntil() time.Time {
	end := e.Now
	for _, era := range slices.Backward(e.eras) {
		if era.Voters != nil {
			break
		}
		end = era.From
	}
	return end
}

// clearOthersMinutes makes the minutes unknown in which a provider did not carry the service's mail.
func (e evaluation) clearOthersMinutes(provider string, from time.Time, minutes []sla.State) {
	end := len(minutes)
	for i, era := range slices.Backward(e.eras) {
		begin := min(max(0, int(era.From.Sub(from)/time.Minute)), end)
		if i == 0 {
			begin = 0
		}
		if provider != "" && !slices.Contains(liableProviders(era.Service), provider) {
			clear(minutes[begin:end])
		}
		end = begin
	}
}

// measuredSince returns the first minute that is known, or from if the provider was measured before that already.
func (e evaluation) measuredSince(provider string, from time.Time, minutes []sla.State) time.Time {
	then, _ := e.Terms.At(from).Roster.Service(e.service)
	wasLiable := provider == "" || slices.Contains(liableProviders(then), provider)
	hasEarlierMail := func(l timeline.Lane) bool { return len(l.Runs) > 0 && l.Runs[0].First < from.UnixMilli() }
	if wasLiable && slices.ContainsFunc(e.lanes, hasEarlierMail) {
		return from
	}

	first := slices.IndexFunc(minutes, func(s sla.State) bool { return s != sla.Unknown })
	if first < 0 {
		first = len(minutes)
	}
	return from.Add(time.Duration(first) * time.Minute)
}

// clipSpans returns the parts of the spans from a time on. Maintenance before the first measurement
// must neither use up the allowance, nor make the time after it look like a gap in the monitoring.
func clipSpans(spans []sla.Span, since time.Time) (clipped []sla.Span) {
	for _, s := range spans {
		if s.From.Before(since) {
			s.From = since
		}
		if s.From.Before(s.To) {
			clipped = append(clipped, s)
		}
	}
	return clipped
}

func (e evaluation) maintenance(provider string, until time.Time) []sla.Span {
	spans := e.Terms.Maintenance(e.service, provider, until)
	for _, r := range e.Remarks {
		if r.Covers(e.service) {
			spans = append(spans, sla.Span{From: r.From, To: r.Until})
		}
	}
	return spans
}

// buildAccount words an account, and links its periods to incidents.
func (e evaluation) buildAccount(rule sla.Rule, provider string, spans []timeline.Span, a sla.Account) api.SLA {
	verdict, due := rule.EvaluatePromise(a)
	out := api.SLA{
		Domain:      e.service,
		Service:     e.service,
		Provider:    provider,
		Runs:        []api.Run{},
		Routes:      []api.RouteMinutes{},
		Minutes:     a.Minutes,
		Up:          a.Up,
		Degraded:    a.Degraded,
		Down:        a.Down,
		Shared:      a.Shared,
		Brief:       a.Brief,
		Maintenance: a.Maintenance,
		Unknown:     a.Unknown,
		Promise:     rule.Promise,
		Rule:        rule.Describe(),
		Verdict:     string(verdict),
		Due:         due,
	}
	if e.path != nil {
		out.Domain = e.path.Domain
		out.Direction = e.path.Direction
	}
	out.Low, out.High = a.AvailabilityRange()
	for _, era := range e.eras {
		if era.Voters != nil {
			out.Interval = max(out.Interval, cmp.Or(era.Service.Interval, era.Interval))
		}
	}

	for _, r := range a.Runs[:min(len(a.Runs), maxRuns)] {
		run := api.Run{From: r.From, To: r.To, State: string(r.Class)}
		first, _ := slices.BinarySearchFunc(spans, r.From, func(s timeline.Span, t time.Time) int {
			return s.To.Compare(t.Add(time.Nanosecond))
		})
		for _, s := range spans[first:] {
			if !s.From.Before(r.To) || r.Class == sla.ClassMaintenance || r.Class == sla.ClassUnknown {
				break
			}
			run.Incident = cmp.Or(run.Incident, s.Incident)
			run.Inferred = run.Inferred || s.Inferred
			run.Suspects = append(run.Suspects, s.Suspects...)
		}

		run.Suspects = slices.DeleteFunc(run.Suspects, func(p roster.Party) bool { return p.Kind == roster.DNS && p.Name != out.Domain })
		slices.SortFunc(run.Suspects, roster.Party.Compare)
		run.Suspects = slices.Compact(run.Suspects)
		run.Decided = e.findDecided(run)
		out.Runs = append(out.Runs, run)
	}
	return out
}

// findDecided returns the suspect of a run that a person has named, or the zero Party. An inferred run has that of the
// downtime of other domains.
func (e evaluation) findDecided(run api.Run) roster.Party {
	i := slices.IndexFunc(e.Incidents, func(in api.Incident) bool { return in.ID == run.Incident })
	if i < 0 {
		return roster.Party{}
	}

	for _, d := range e.Incidents[i].Downtime {
		isBehindRun := (d.Service == e.service || run.Inferred) && d.From.Before(run.To) && cmp.Or(d.To, e.Now).After(run.From)
		if isBehindRun && d.IsDecided && slices.Contains(run.Suspects, d.Suspects[0]) {
			return d.Suspects[0]
		}
	}
	return roster.Party{}
}
