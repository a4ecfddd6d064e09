package web

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// updatesOf returns the updates that people have written about an incident.
func updatesOf(in api.Incident, all []api.Remark) []api.Remark {
	return slices.DeleteFunc(slices.Clone(all), func(r api.Remark) bool { return r.Incident != in.ID })
}

func (a audience) describeUpdate(r api.Remark) publicUpdate {
	u := publicUpdate{ID: r.ID, At: r.At, Text: a.hideOtherDomains(r)}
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
		var readers, services []string
		for _, d := range domains {
			if slices.ContainsFunc(serviceNames(d.Services), r.Covers) {
				readers = append(readers, a.titleOfDomain(d))
				services = append(services, serviceNames(d.Services)...)
			}
		}
		if readers == nil {
			continue
		}

		p := publicAnnouncement{ID: r.ID, Title: "Announcement", Text: a.hideOtherDomains(r), Made: r.Made}
		p.services = services
		if len(readers) < len(domains) {
			p.Title += " for " + wording.NameSome(readers, "domain")
		}
		list = append(list, p)
	}
	return list
}

var (
	hostName       = regexp.MustCompile(`[\pL\d-]+(\.[\pL\d-]+)+`)
	topLevelDomain = regexp.MustCompile(`\.\pL\pL`) // which "10.30" and "e.g" lack
)

// hideOtherDomains keeps a slip of the pen from showing one customer to another. An incident may also spread
// to a domain after its update was written, and a customer that has left stays hidden. If the customers of a remark's
// time are not known, as while the history cannot be read, any host name may be one.
func (a audience) hideOtherDomains(r api.Remark) string {
	if a.domain == "" {
		return r.Text
	}

	domains := slices.Clone(a.pastDomains)
	for _, info := range a.about {
		domains = append(domains, info.DomainName)
	}

	return hostName.ReplaceAllStringFunc(r.Text, func(host string) string {
		longest := ""
		for _, domain := range domains {
			if len(domain) > len(longest) && strings.Contains("."+strings.ToLower(host), "."+domain) {
				longest = domain
			}
		}

		mayBeCustomer := r.Made.Before(a.knownSince) && topLevelDomain.MatchString(host)
		if longest == "" && !mayBeCustomer || longest == a.domain {
			return host
		}
		return "another domain"
	})
}

// draftUpdate words the facts of an incident for its users. It names no domain and no provider, so it suits
// each public view.
func draftUpdate(st api.Status, in api.Incident) string {
	in = st.WithRecovery(in.Confirmed())
	a := audience{status: st}
	since := formatMinute(in.TroubleStart(), st.Now)
	return wording.CustomerUpdate(a.listEmail(in), a.listCurrentEmail(in), in, since, st.Now)
}
