package coordinator

import (
	"cmp"
	"slices"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// Overview returns the Status with the providers' notices, and the recent mail of its detailed services. It waits
// for the history for at most two seconds, and sets NoHistory if it has to do without.
func (c *Coordinator) Overview() api.Status {
	st := c.WithMail(c.withDue(c.withNotices(c.Status())))
	st.MonitorTickets = c.listMonitorTickets()
	return st
}

// DomainOverview is Overview with only the services of one api.Service.Domain. Its incidents and
// silences are still those of all.
func (c *Coordinator) DomainOverview(domain string) api.Status {
	isOfAnother := func(s roster.Service) bool { return domainOf(s) != domain }
	st := c.statusOf(slices.DeleteFunc(slices.Clone(c.node.Roster.Services), isOfAnother))
	return c.WithMail(c.withDue(c.withNotices(st)))
}

// IncidentLinks returns the links of an incident's notifications that lead away from the status page.
func (c *Coordinator) IncidentLinks(in api.Incident) []notify.Link {
	links := c.notifier.buildLinks(linkTarget{
		incident: in.ID,
		class:    string(in.WorstLevel()),
		services: in.Services,
		onset:    in.Onset,
		trace:    c.records.FindTrace(cmp.Or(in.Services...), in.Onset),
	})
	return slices.DeleteFunc(links, func(l notify.Link) bool { return l.Kind == "status" })
}
