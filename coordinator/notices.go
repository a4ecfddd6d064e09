package coordinator

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/statusfeed"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// A provider's notice is linked to an incident of ours if it was first posted at about the same time.
const (
	postedBeforeOnset = 6 * time.Hour
	postedAfterClose  = time.Hour
	postedAfterTicket = 6 * time.Hour // from the onset of an incident that is only a ticket, and may stay open for weeks
	maxLinkedNotices  = 3
)

// followNotices links the providers' declared incidents to the recent incidents of ours, and returns them for the
// tickets.
func (c *Coordinator) followNotices(now time.Time, incidents []api.Incident) (all []health.Declaration) {
	for _, n := range mergeTenants(c.feeds.Notices(now)) {
		cannotTest := c.decider.cannotTestAny(n.Services)
		isCovered := false
		for _, in := range incidents {
			isOurs := isAtProvider(in, n) && in.IsDelivery() && in.Closed.IsZero()
			isCovered = isCovered || isOurs || isAbout(n, in) && !cannotTest
			if isAbout(n, in) {
				c.cfg.Store.UpdateIncident(in.ID, func(in api.Incident) api.Incident { return linkNotice(in, n.ProviderNotice) })
			}
		}

		isCurrent := n.Ended.IsZero() && !n.IsStale
		isNews := isCurrent && !n.IsOnlyShown && !isCovered && (cannotTest || c.decider.isAnyUp(n.Services)) &&
			!c.cfg.areSilenced(now, n.Services)
		all = append(all, health.Declaration{
			ProviderNotice: n.ProviderNotice, Services: n.Services, IsNews: isNews, CannotTest: cannotTest,
		})
	}
	return all
}

// listOpenNotices returns the first few incidents that providers have open about the mail of an incident of ours.
func (c *Coordinator) listOpenNotices(in api.Incident) []api.ProviderNotice {
	var found api.Incident
	for _, n := range mergeTenants(c.feeds.Notices(time.Now())) {
		if n.Ended.IsZero() && !n.IsStale && sharesService(in, n) {
			found = linkNotice(found, n.ProviderNotice)
		}
	}
	return found.Notices
}

// mergeTenants returns each declared incident once. It lasts while any tenant that answers has it open, and keeps its
// title only if all tenants have the same: one tenant's text must not reach another's team.
func mergeTenants(notices []statusfeed.Notice) (merged []statusfeed.Notice) {
	index := map[[2]string]int{}
	for _, n := range notices {
		if n.Kind != api.NoticeIncident {
			continue
		}

		key := [2]string{n.Provider, n.ID}
		i, isKnown := index[key]
		if !isKnown {
			index[key] = len(merged)
			n.Services = slices.Clone(n.Services)
			n.Domains = slices.Clone(n.Domains)
			merged = append(merged, n)
			continue
		}

		m := &merged[i]
		m.Services = append(m.Services, n.Services...)
		m.Domains = append(m.Domains, n.Domains...)
		m.IsOnlyShown = m.IsOnlyShown && n.IsOnlyShown
		if n.Title != m.Title {
			m.Title = m.ID
		}
		if n.Posted.Before(m.Posted) {
			m.Posted = n.Posted
		}
		if !n.IsStale && (m.IsStale || n.Ended.IsZero()) {
			m.Ended = n.Ended
			m.IsStale = false
		}
	}
	return merged
}

// isAtProvider reports whether an incident may be the fault of a notice's provider.
func isAtProvider(in api.Incident, n statusfeed.Notice) bool {
	if len(in.Suspects) == 0 {
		return in.Provider == n.Provider || sharesService(in, n)
	}
	return slices.ContainsFunc(in.Suspects, func(p roster.Provider) bool { return p.OwesSLA() && p.Name == n.Provider })
}

func sharesService(in api.Incident, n statusfeed.Notice) bool {
	return slices.ContainsFunc(in.Services, func(s string) bool { return slices.Contains(n.Services, s) })
}

// isAbout reports whether a notice is likely to be about an incident of ours.
func isAbout(n statusfeed.Notice, in api.Incident) bool {
	isTooEarly := in.Onset.Sub(n.Posted) > postedBeforeOnset || !n.Ended.IsZero() && n.Ended.Before(in.Onset)
	isTooLate := !in.Closed.IsZero() && n.Posted.Sub(in.Closed) > postedAfterClose ||
		!in.IsDelivery() && n.Posted.Sub(in.Onset) > postedAfterTicket
	if isTooEarly || isTooLate || !incident.TraitsOf(in.Subject.Kind()).IsMailTrouble {
		return false
	}
	return isAtProvider(in, n) && sharesService(in, n)
}

// linkNotice adds a notice to an incident, or updates it there. An incident may be shared by several domains, so it
// has a tenant's notice only by its ID.
func linkNotice(in api.Incident, n api.ProviderNotice) api.Incident {
	if len(n.Domains) > 0 {
		n.Title = n.ID
	}

	notices := slices.Clone(in.Notices)
	i := slices.IndexFunc(notices, func(old api.ProviderNotice) bool {
		return old.Provider == n.Provider && old.ID == n.ID
	})
	switch {
	case i >= 0:
		// The feeds forget at a restart.
		n.Posted = slices.MinFunc([]time.Time{n.Posted, notices[i].Posted}, time.Time.Compare)
		notices[i] = n
	case len(notices) < maxLinkedNotices:
		notices = append(notices, n)
	}

	slices.SortFunc(notices, func(a, b api.ProviderNotice) int {
		return cmp.Or(a.Posted.Compare(b.Posted), cmp.Compare(a.ID, b.ID))
	})
	in.Notices = notices
	return in
}

// withNotices adds the current notices that concern the services of a status. It adds a tenant's own only if all
// of them belong to one domain. Otherwise it counts them.
func (c *Coordinator) withNotices(st api.Status) api.Status {
	if len(st.Services) == 0 {
		return st
	}

	domain := st.Services[0].Domain()
	if slices.ContainsFunc(st.Services, func(s api.Service) bool { return s.Domain() != domain }) {
		domain = ""
	}
	isWanted := func(f statusfeed.Feed) bool {
		isOfFeed := func(s api.Service) bool { return slices.Contains(f.Services, s.Name) }
		return domain == "" && len(f.Domains) == 0 || domain != "" && slices.ContainsFunc(st.Services, isOfFeed)
	}

	st.TenantNotices = map[string]int{}
	st.UnreadFeeds = c.feeds.DescribeProblems(isWanted)
	for _, n := range c.feeds.Notices(st.Now) {
		markDeclared(st.Services, n)
		switch {
		case !n.Ended.IsZero() || n.IsStale:
		case isWanted(statusfeed.Feed{Services: n.Services, Domains: n.Domains}):
			st.Notices = append(st.Notices, n.ProviderNotice)
		case domain == "":
			for _, d := range n.Domains {
				st.TenantNotices[d]++
			}
		}
	}

	for i, in := range st.Incidents {
		isOfAnother := func(n api.ProviderNotice) bool { return domain != "" && !n.IsVisibleTo(domain) }
		st.Incidents[i].Notices = slices.DeleteFunc(slices.Clone(in.Notices), isOfAnother)
	}
	return st
}

// markDeclared notes a provider's current incident at the services that it may concern.
func markDeclared(services []api.Service, n statusfeed.Notice) {
	if n.Kind != api.NoticeIncident || !n.Ended.IsZero() || n.IsStale {
		return
	}

	isConcerned := map[string]bool{}
	for _, name := range n.Services {
		isConcerned[name] = true
	}
	for i := range services {
		if s := &services[i]; isConcerned[s.Name] && !slices.Contains(s.Declared, n.Provider) {
			s.Declared = append(s.Declared, n.Provider)
		}
	}
}
