package report

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// This file gives each provider's support the test messages that it can trace, under the IDs that it saw.

// maxLookups limits the canaries that a report lists for each provider, direction and fate. An incident may have held
// mail first, and refused it later. A relapse gets as many again.
const maxLookups = 3

// addLookups lists a canary in trouble once for each provider that had it, or that it may have reached.
func (f *Findings) addLookups(c history.Row, listed api.Canary, visits []visit) {
	service := f.services[c.Service]
	providers := listCarriers(service, c.Route)
	isSentByRelay := slices.ContainsFunc(service.Routes, func(r roster.Route) bool {
		return r.Name == c.Route && r.MaySuppress
	})
	if len(providers) > 0 && len(visits) == 0 && c.Server != "" && service.Path != nil {
		visits = []visit{{provider: providers[0], Hop: probes.Hop{By: c.Server, At: c.Sent}}}
	}

	var before api.Stay
	for i, provider := range providers {
		l := api.Lookup{
			Provider:  provider,
			Service:   c.Service,
			Canary:    c.ID,
			Fate:      listed.Fate,
			Sent:      listed.Sent,
			Latency:   listed.Latency,
			From:      c.From,
			To:        c.To,
			MessageID: c.MessageID,
			Stays:     findStays(provider, visits),
			Before:    before,
		}
		if listed.Fate == api.FateFailed {
			l.Reply = findRefusal(c)
		}
		if service.Path == nil {
			l.Stays = findStays(provider, listRouteVisits(provider, c))
		}

		// A relay replaces the Message-ID. Without one, it is not known who did.
		switch {
		case c.ArrivedMessageID == "":
			l.MayBeReplaced = isSentByRelay && i > 0 && !c.Outcome.HasArrived()
		case i == 0:
			l.OtherMessageID = c.ArrivedMessageID
		case isSentByRelay:
			l.MessageID = c.ArrivedMessageID
		default:
			l.MessageID = c.ArrivedMessageID
			l.OtherMessageID = c.MessageID
		}
		f.keepLookup(l)

		if len(l.Stays) > 0 {
			before = l.Stays[len(l.Stays)-1]
		}
		wasNeverAccepted := c.Accepted.IsZero() && c.QueueID == "" && listed.Fate == api.FateFailed
		hasRefused := c.Remote != "" && strings.EqualFold(before.Host, c.Remote)
		if wasNeverAccepted || hasRefused {
			return
		}
	}
}

// listCarriers returns those through whose servers a route's mail passes, from the sender's provider on.
func listCarriers(s roster.Service, route string) (providers []roster.Provider) {
	if s.Path == nil && s.Provider != "" {
		return []roster.Provider{{Name: s.Provider}}
	}

	way, _ := s.Path.Route(route)
	for _, i := range way.Crosses {
		if provider := s.Path.Providers[i]; provider.Kind != roster.DNS && !slices.Contains(providers, provider) {
			providers = append(providers, provider)
		}
	}
	return providers
}

// listRouteVisits returns all known hops of a single route's canary, since it has no path that says whose they are.
func listRouteVisits(provider roster.Provider, c history.Row) (visits []visit) {
	if len(c.Hops) == 0 && c.Server != "" {
		return []visit{{provider: provider, Hop: probes.Hop{By: c.Server, ID: c.QueueID, At: cmp.Or(c.Accepted, c.Sent)}}}
	}

	for i, hop := range c.Hops {
		visits = append(visits, visit{provider: provider, Hop: hop})
		if i > 0 {
			visits[i-1].kept = max(0, hop.Delay)
		}
	}
	return visits
}

func findStays(provider roster.Provider, visits []visit) (stays []api.Stay) {
	for _, v := range visits {
		if v.provider != provider {
			continue
		}

		stay := api.Stay{Host: v.By, ID: v.ID, At: v.At.UTC(), Kept: v.kept}
		if v.ID != "" {
			stay.IDName = v.IDName()
		}
		stays = append(stays, stay)
	}
	return stays
}

// keepLookup adds a lookup, unless its provider has enough of that kind.
func (f *Findings) keepLookup(l api.Lookup) {
	_, direction := f.r.Incident.DomainOfService(l.Service)
	alike := 0
	for _, other := range f.lookups[l.Provider] {
		_, d := f.r.Incident.DomainOfService(other.Service)
		if d == direction && other.Fate == l.Fate && isOfRelapse(f.relapse, other) == isOfRelapse(f.relapse, l) {
			alike++
		}
	}

	if alike < maxLookups {
		f.lookups[l.Provider] = append(f.lookups[l.Provider], l)
	}
}

// isOfRelapse reports whether a canary belongs to a relapse, which may be nil. The first to fail may have
// been sent a moment before the downtime began.
func isOfRelapse(relapse []api.Span, l api.Lookup) bool {
	return relapse != nil && l.Sent.After(relapse[0].From.Add(-api.Lull))
}

// listLookups returns the lookups of all providers, the suspects first.
func (f *Findings) listLookups() []api.Lookup {
	var suspects, others []api.Lookup
	for _, provider := range slices.SortedFunc(maps.Keys(f.lookups), roster.Provider.Compare) {
		if slices.Contains(f.r.Incident.Suspects, provider) {
			suspects = append(suspects, f.lookups[provider]...)
		} else {
			others = append(others, f.lookups[provider]...)
		}
	}
	return append(suspects, others...)
}

// traceSection shows for each provider the server at which a few test messages stayed longest.
func traceSection(r api.Report) Section {
	s := newTableSection("Where the test messages were", "Provider", "Server",
		"Queue ID", "Received", "Until the next server", "State")
	s.Text = []string{"These are the first affected test messages, " +
		"by their Received headers and by each server's own clock. A message also waits at a working server while the " +
		"next one defers it."}
	s.Notes = []string{
		"This command writes the text for a support case: mailquorum report support " + wording.ReportArguments(r),
	}

	for _, l := range r.Lookups {
		if len(l.Stays) == 0 {
			continue
		}

		longest := slices.MaxFunc(l.Stays, func(a, b api.Stay) int { return cmp.Compare(a.Kept, b.Kept) })
		kept := ""
		if longest.Kept > 0 {
			kept = duration.Format(longest.Kept, duration.Short)
		}
		s.addRow(l.Provider, longest.Host, longest.ID, formatLocalTime(r, longest.At), kept, wording.FateWord(l.Fate))
	}
	return s
}

// listContacts returns the names of the providers that can trace a test message, the one to call first at the front.
func listContacts(r api.Report) (names []string) {
	var providers []roster.Provider
	for _, l := range r.Lookups {
		if l.Provider.Kind != roster.Monitor {
			providers = append(providers, l.Provider)
		}
	}

	suspects := filter(providers, func(p roster.Provider) bool { return slices.Contains(r.Incident.Suspects, p) })
	if len(suspects) == 0 {
		suspects = providers
	}
	if first, ok := blame.CallFirst(suspects); ok {
		names = []string{first.Name}
	}

	for _, provider := range providers {
		if !slices.Contains(names, provider.Name) {
			names = append(names, provider.Name)
		}
	}
	return names
}

// WriteSupportCase returns plain text to paste into a case at a provider, given by its name in the configuration.
// "" stands for the one to call first. The error wraps api.ErrInvalid, and says what to ask for instead: the report
// must be about one domain, and have a test message that this provider can trace.
func WriteSupportCase(r api.Report, provider string) (string, error) {
	if domains, _ := r.Incident.AffectedDomains(); len(domains) > 1 {
		return "", fmt.Errorf("%w: a support case is about one domain: choose %s as the domain",
			api.ErrInvalid, wording.Or(domains))
	}

	r = keepConfirmed(r)
	names := listContacts(r)
	switch {
	case r.Incident.IsFalseAlarm():
		return "", fmt.Errorf("%w: this incident is marked as a false alarm: withdraw the mark before you open a case",
			api.ErrInvalid)
	case r.Incident.OnlyUnreadable && !r.Incident.HasBacklog():
		return "", fmt.Errorf("%w: the mailbox could not be read, which no message trace shows: "+
			"send the incident's report instead", api.ErrInvalid)
	case len(names) == 0:
		return "", fmt.Errorf("%w: %s", api.ErrInvalid, whyNothingToTrace(r))
	}
	provider = strings.ToLower(cmp.Or(provider, names[0]))
	lookups := filter(r.Lookups, func(l api.Lookup) bool { return strings.ToLower(l.Provider.Name) == provider })
	if len(lookups) == 0 {
		return "", fmt.Errorf("%w: no affected test message can have reached %q: choose %s as the provider",
			api.ErrInvalid, provider, wording.Or(names))
	}

	// While mail fails again, the case is about that.
	relapse := r.Incident.Relapse()
	newest := filter(lookups, func(l api.Lookup) bool { return isOfRelapse(relapse, l) })
	if r.Incident.State == api.IncidentOpen && len(newest) > 0 {
		lookups = newest
	}
	return wording.SupportCase(r, lookups), nil
}

// keepConfirmed returns a report without the test messages whose fate fewer than a quorum of regions saw.
func keepConfirmed(r api.Report) api.Report {
	r.Incident = r.Incident.WithoutFates(r.Unconfirmed)
	r.Lookups = filter(r.Lookups, func(l api.Lookup) bool { return !slices.Contains(r.Unconfirmed, l.Fate) })
	return r
}

func whyNothingToTrace(r api.Report) string {
	if len(r.Unconfirmed) > 0 {
		return "too few regions have seen test messages fail in the same way, so there is none to trace: " +
			"the incident's report lists what each region saw"
	}
	return "no test message of this incident has failed or been late so far, so there is none to trace"
}

// NewSupportPage presents WriteSupportCase in a browser, and has its error about the provider. For an incident of
// several domains, it offers them.
func NewSupportPage(r api.Report, provider string) (Document, error) {
	path := "support/" + r.Incident.ID
	d := Document{
		Title: "Text for a support case",
		Links: []Link{{"Status page", ""}, {"Incident report", WithDomain("reports/"+r.Incident.ID, r.Domain)}},
	}

	domains := r.Incident.ShownDomains()
	names := listContacts(keepConfirmed(r))
	switch {
	case len(domains) > 1:
		d.About = "A case is about one domain, so that it names no other customer."
		s := newTableSection("Choose the domain", "Domain")
		for _, domain := range domains {
			s.addRow(domain)
			s.linkRow(WithDomain(path, domain))
		}
		d.Summary = []Section{s}
		return d, nil
	case len(names) == 0:
		d.About = wording.Capitalize(whyNothingToTrace(r)) + "."
		return d, nil
	}

	text, err := WriteSupportCase(r, provider)
	d.About = "Click the text to select it, and paste it into the case. It has none of your notes."
	d.Summary = []Section{{Title: "For " + titleOf(cmp.Or(provider, names[0])), Preformatted: text}}
	d.Links = append(d.Links, Link{"Test messages as CSV", WithDomain("api/v1/canaries/"+r.Incident.ID, domains[0])})
	for _, name := range names {
		d.Links = append(d.Links,
			Link{"For " + titleOf(name), WithDomain(path, domains[0]) + "&provider=" + url.QueryEscape(name)})
	}
	return d, err
}

// titleOf names a provider of the configuration in a sentence.
func titleOf(provider string) string { return roster.Provider{Name: provider}.String() }
