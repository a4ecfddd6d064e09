package web

import (
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// updatesOf returns the updates that people have written about an incident.
func updatesOf(in api.Incident, all []api.Remark) []api.Remark {
	return slices.DeleteFunc(slices.Clone(all), func(r api.Remark) bool { return r.Incident != in.ID })
}

func (a audience) describeUpdate(r api.Remark) publicUpdate {
	u := publicUpdate{ID: r.ID, At: r.At, Text: r.Text}
	if a.domain == "" {
		u.For, _ = a.nameReaders(r, a.status.Domains())
	}
	if r.Of != "" {
		u.Corrected = r.Made
	}
	return u
}

// findLastWords returns, for the domains of an incident with a backlog, the newest update that a person has written
// after the close. Those replace the automatic sentence about the backlog. rest is the incident with only the services
// of the other domains.
func (a audience) findLastWords(in api.Incident) (words []publicUpdate, rest api.Incident) {
	rest = in
	if in.Closed.IsZero() || !in.HasBacklog() {
		return nil, rest
	}

	domainOf := func(service string) string {
		domain, _ := in.DomainOfService(service)
		return domain
	}
	for _, r := range slices.Backward(updatesOf(in, a.Updates)) {
		isMeant := func(service string) bool {
			isOfDomain := func(named string) bool { return domainOf(named) == domainOf(service) }
			return len(r.Services) == 0 || slices.ContainsFunc(r.Services, isOfDomain)
		}
		meant := slices.DeleteFunc(slices.Clone(rest.Services), func(service string) bool { return !isMeant(service) })
		if len(meant) == 0 || !r.At.After(in.Closed) {
			continue
		}

		u := a.describeUpdate(r)
		u.Users = describeUsers(api.Incident{Services: meant}, a.about)
		words = append(words, u)
		rest.Services = slices.DeleteFunc(slices.Clone(rest.Services), isMeant)
	}
	return words, rest
}

type publicAnnouncement struct {
	ID, Title, Text string
	Made            time.Time
	services        []string
}

// listAnnouncements returns those that are meant for one of the audience's domains.
func (a audience) listAnnouncements(all []api.Remark, domains []api.Domain) (list []publicAnnouncement) {
	for _, r := range all {
		readers, services := a.nameReaders(r, domains)
		p := publicAnnouncement{ID: r.ID, Title: "Announcement", Text: r.Text, Made: r.Made, services: services}
		if readers != "" {
			p.Title += " for " + readers
		}
		list = append(list, p)
	}
	return list
}

// nameReaders returns the titles of those domains for which a text was written, or "" if it is for all of them. It also
// returns their services.
func (a audience) nameReaders(r api.Remark, domains []api.Domain) (readers string, services []string) {
	var titles []string
	names := wording.ListReaders(domains, r)
	for _, d := range domains {
		if _, isReader := slices.BinarySearch(names, d.Name); isReader {
			titles = append(titles, a.titleOfDomain(d))
			services = append(services, serviceNames(d.Services)...)
		}
	}

	if len(titles) == len(domains) {
		return "", services
	}
	return api.Names(titles), services
}

// draftUpdate words the facts of an incident for its users. It names no domain and no provider, so it suits
// each public view.
func draftUpdate(st api.Status, in api.Incident) string {
	in = st.WithRecovery(in.Confirmed())
	a := audience{status: st}
	since := formatMinute(in.TroubleStart(), st.Now)
	return wording.CustomerUpdate(a.listEmail(in), a.listCurrentEmail(in), in, since, st.Now)
}
