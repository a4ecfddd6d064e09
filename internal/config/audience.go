package config

import (
	"cmp"
	"slices"
	"strings"

	"mailquorum/internal/roster"
)

// IsOperators reports whether the top-level alerts list a destination. Only then does it hear of all domains.
func (f *File) IsOperators(destination string) bool {
	return slices.Contains(f.Alerts.Page, destination) || slices.Contains(f.Alerts.Ticket, destination)
}

// ListServicesOf returns the services whose alerts or tickets a destination gets.
func (f *File) ListServicesOf(destination string) (names []string) {
	for _, s := range f.Services {
		if slices.Contains(s.Alerts.Page, destination) || slices.Contains(s.Alerts.Ticket, destination) {
			names = append(names, s.Name)
		}
	}
	return names
}

// ListMailRoutes returns the routes whose senders may carry a mail to those who hear only of some services. Its readers
// see the sender, and whoever owns the sender's mailbox can read the mail. So these are the routes of those services, and
// one of each further outside account, but none that sends as another domain.
func (f *File) ListMailRoutes(isOwn func(service string) bool) map[string]bool {
	isOthersDomain, isOthersAccount := map[string]bool{}, map[string]bool{}
	for _, s := range f.Services {
		if s.Path != nil && !isOwn(s.Name) {
			isOthersDomain[strings.ToLower(s.Path.Domain)] = true
			isOthersAccount[f.Domains[s.Path.Domain].Account] = true
		}
	}

	routes, hasRoute := map[string]bool{}, map[string]bool{} // the second by account
	for _, wantsOwn := range []bool{true, false} {
		for _, s := range f.Services {
			isInbound := s.Path != nil && s.Path.Direction == roster.Inbound
			if isOwn(s.Name) != wantsOwn || !wantsOwn && !isInbound {
				continue
			}

			for _, r := range s.Routes {
				from := f.account(r.From)
				isFit := from != nil && r.MX == "" && !isOthersAccount[r.From] && (wantsOwn || !hasRoute[r.From])
				if isFit && !isOthersDomain[domainOf(cmp.Or(r.Sender, from.Address))] {
					routes[r.Name], hasRoute[r.From] = true, true
				}
			}
		}
	}
	return routes
}
