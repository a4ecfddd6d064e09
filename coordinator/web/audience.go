package web

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"

	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
)

// audience is all from which a public view is made: that of one domain, or of all.
type audience struct {
	view.Public
	status api.Status // with only their services, and without incidents
	about  map[string]ServiceInfo
	domain string               // "": all
	days   map[string][]api.Day // by service; may be nil
}

// readAudience is the only way from the source to the public pages. The error is api.ErrNotFound.
func readAudience(source Source, opt Options, domain string) (audience, error) {
	st, err := readOverview(source, domain)
	if err != nil {
		return audience{}, err
	}
	st.Services = withStatesBeforeReload(st)
	st.Incidents = nil

	reader := newReader(source, st, domain)
	st.Announcements = reader.SelectRemarks(st.Announcements)
	a := audience{status: st, about: opt.Services, domain: domain, days: reader.Days}
	a.Public = reader.ForPublic(source.Incidents(), source.Updates())
	a.status.Services = view.WithRecoveries(st.Services, a.Incidents)
	return a, nil
}

func newReader(source Source, st api.Status, domain string) view.Reader {
	return view.Reader{Domain: domain, Status: st, Days: source.Days(serviceNames(st.Services))}
}

func (a audience) titleOfDomain(d api.Domain) string { return titleOf(d, a.about) }

// titleOf returns a domain's or a single route's title, or else its name.
func titleOf(d api.Domain, about map[string]ServiceInfo) string {
	info := about[d.Services[0].Name]
	if d.Services[0].Path == nil {
		return cmp.Or(info.Title, d.Name)
	}
	return cmp.Or(info.Domain, d.Name)
}

// incidentID returns the same ID at all coordinators. A domain's view gets a hash, because the provider
// in an incident's ID may bear the name of another domain.
func (a audience) incidentID(in api.Incident) string {
	if a.domain == "" {
		return strings.ReplaceAll(in.ID, "/", "-")
	}
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(a.domain+" "+in.ID)))
}
