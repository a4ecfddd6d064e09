package config

import (
	"cmp"
	"strings"
)

// ListsDomains reports whether the public port has a view of all domains.
func (f *File) ListsDomains() bool { return !*cmp.Or(f.HTTP.PublicByDomain, new(len(f.Domains) > 1)) }

// DescribePublicList says what the public port shows of several domains, or returns "" if there is no such port or
// only one domain.
func (f *File) DescribePublicList() string {
	own := strings.TrimSuffix(f.HTTP.PublicURL, "/") + "/domains/NAME/"
	switch {
	case f.HTTP.PublicListen == "" || len(f.Domains) < 2:
		return ""
	case f.ListsDomains():
		return "The public view lists all domains, because http.public_by_domain is false. " +
			"Remove that setting if they are different customers."
	case f.HTTP.PublicByDomain != nil:
		return "The public view lists no domain. Each has its own page at " + own + "."
	}
	return "The public view lists no domain, because they may be different customers. Each has its own page at " + own +
		". If all are your own, set http.public_by_domain to false to list them."
}

// CustomerNames returns what else a text can call each domain or single route: its title and its addresses.
func (f *File) CustomerNames() map[string][]string {
	names := map[string][]string{}
	for name, d := range f.Domains {
		names[name] = []string{d.Title, d.Address, d.Bypass}
		for _, account := range append([]string{d.Account}, d.Mailboxes...) {
			if a := f.Accounts[account]; a != nil {
				names[name] = append(names[name], a.Address)
			}
		}
	}
	for _, s := range f.Services {
		if s.Path == nil {
			names[s.Name] = []string{s.Title}
		}
	}
	return names
}
