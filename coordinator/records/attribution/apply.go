package attribution

import (
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// Apply returns an incident as people are to see it: its Suspicions and Suspects are narrowed by its Decision, and
// Attribution says how. ro is the roster of its time, and is needed only for an incident with a Decision.
// The result must not be saved, since a decision can be withdrawn.
//
// A decision covers the times for which the regions left that provider among the suspects. If there is none, the
// person contradicts the regions, and the decision covers all times of mail that crosses the provider.
// It never covers a suspicion that began after it was made.
func Apply(in api.Incident, ro *roster.Roster) api.Incident {
	if in.Decision == nil || in.Decision.Provider == "" {
		return in
	}

	// Mail that was only delayed has no suspicion, so the incident's suspects stand for each service.
	suspicions := slices.Clone(in.Suspicions)
	if len(suspicions) == 0 {
		for _, service := range in.Services {
			suspicions = append(suspicions, api.Suspicion{Service: service, Suspects: in.Suspects})
		}
	}

	a := narrow(suspicions, *in.Decision, ro)
	if a.Services == nil {
		return in
	}
	in.Attribution = &a
	if len(in.Suspicions) > 0 {
		in.Suspicions = suspicions
	}

	// While an undecided suspicion lasts, the suspects stay the ones to call about that.
	isUnsettled := func(d api.Suspicion) bool { return d.To.IsZero() && !d.IsDecided }
	if !slices.ContainsFunc(in.Suspicions, isUnsettled) {
		in.Suspects = listSuspects(api.Incident{Suspicions: suspicions})
	}
	return in
}

// narrow makes the provider of a decision the only suspect of each suspicion that the decision covers, and describes
// that.
func narrow(suspicions []api.Suspicion, decision api.Remark, ro *roster.Roster) api.Attribution {
	provider := decision.NamedProvider()
	alone := []roster.Provider{provider}
	a := api.Attribution{Provider: provider, Author: decision.Author, At: decision.Made, Reason: decision.Text}

	wasKnown := func(d api.Suspicion) bool { return !d.From.After(decision.Made) }
	isCleared := func(d api.Suspicion) bool { return len(d.Suspects) > 0 && !slices.Contains(d.Suspects, provider) }
	isContrary := !slices.ContainsFunc(suspicions, func(d api.Suspicion) bool { return wasKnown(d) && !isCleared(d) })

	for i, d := range suspicions {
		isInvolved := slices.Contains(d.Suspects, provider) || crosses(ro, d.Service, provider)
		isCovered := wasKnown(d) && isInvolved && (isContrary || !isCleared(d))
		isNews := !slices.Equal(d.Suspects, alone) || provider.IsOurOwnEnd()
		if !isCovered || !isNews {
			continue
		}

		if isCleared(d) {
			a.Overrules = sortProviders(append(a.Overrules, d.Suspects...))
		}
		a.Services = slices.Compact(slices.Sorted(slices.Values(append(a.Services, d.Service))))
		suspicions[i].Suspects = alone
		suspicions[i].IsDecided = true
	}

	a.IsPartial = slices.ContainsFunc(suspicions, func(d api.Suspicion) bool {
		return slices.Contains(a.Services, d.Service) && !slices.Equal(d.Suspects, alone)
	})
	return a
}

func crosses(ro *roster.Roster, service string, provider roster.Provider) bool {
	s, _ := ro.Service(service)
	return s.Path != nil && s.Path.Crossed()&s.Path.SetOf(provider) != 0
}

// ListCandidates returns the providers that a person can make responsible for an incident, sorted: each of its
// suspects, those to whom its longest wait points, and the gateways and mailbox providers that its mail crosses.
// The incident is as the regions saw it, and ro is the roster of its time.
func ListCandidates(in api.Incident, ro *roster.Roster) []roster.Provider {
	candidates := listSuspects(in)
	if wait, ok := in.LongestWait(); ok {
		candidates = append(candidates, wait.PointsTo...)
	}
	for _, name := range in.Services {
		if s, _ := ro.Service(name); s.Path != nil {
			candidates = append(candidates, s.Path.List(s.Path.Crossed()&s.Path.Select(roster.Provider.OwesSLA))...)
		}
	}
	return sortProviders(candidates)
}

// listSuspects returns everybody whom an incident has suspected at any time, sorted.
func listSuspects(in api.Incident) []roster.Provider {
	suspects := slices.Clone(in.Suspects)
	for _, d := range in.Suspicions {
		suspects = append(suspects, d.Suspects...)
	}
	return sortProviders(suspects)
}

func sortProviders(providers []roster.Provider) []roster.Provider {
	return slices.Compact(slices.SortedFunc(slices.Values(providers), roster.Provider.Compare))
}
