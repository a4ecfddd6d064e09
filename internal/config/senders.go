package config

import (
	"slices"
	"strings"
)

// Senders says who else can read a mail to people. Whoever owns a mailbox can read what leaves through it, in its
// journal or archive, and whoever owns the sender's domain gets the bounces.
type Senders struct {
	areApart bool
	owners   map[string][]string // by address: the domains and single routes, or none for an outside account
	services map[string][]string // by owner
}

// ListSenders returns those of the region's routes.
func (n *Node) ListSenders() Senders {
	f := n.File
	s := Senders{owners: map[string][]string{}, services: map[string][]string{}}

	byAccount, isOutside := map[string][]string{}, map[string]bool{}
	for name, d := range f.Domains {
		for _, account := range append([]string{d.Account}, d.Mailboxes...) {
			byAccount[account] = append(byAccount[account], name)
		}
		for _, account := range d.Outside {
			isOutside[account] = true
		}
	}
	for _, service := range f.Services {
		if service.Path != nil {
			s.services[service.Path.Domain] = append(s.services[service.Path.Domain], service.Name)
			continue
		}

		s.services[service.Name] = append(s.services[service.Name], service.Name)
		for _, r := range service.Routes {
			if !isOutside[r.From] {
				byAccount[r.From] = append(byAccount[r.From], service.Name)
			}
		}
	}

	for _, r := range n.Routes {
		from := strings.ToLower(r.Sender)
		owners := slices.Concat(s.owners[from], byAccount[r.From])
		for _, address := range []string{r.Sender, n.Accounts[r.From].Address} {
			if domain := domainOf(address); f.Domains[domain] != nil {
				owners = append(owners, domain)
			}
		}
		s.owners[from] = slices.Compact(slices.Sorted(slices.Values(owners)))
	}
	s.areApart = !f.ListsDomains() && len(s.services) > 1
	return s
}

// Limit returns the only services of which a mail from one address to another may tell. It returns false if there is
// no limit: all domains are one company's, the sender is an outside account, or the mail goes to its owner anyway.
func (s Senders) Limit(from, to string) (services []string, isLimited bool) {
	owners, isKnown := s.owners[strings.ToLower(from)]
	if !s.areApart || isKnown && len(owners) == 0 || slices.Contains(owners, domainOf(to)) {
		return nil, false
	}

	for _, owner := range owners {
		services = append(services, s.services[owner]...)
	}
	return services, true
}

// CountMailedCustomers returns for each sending reserve, by its name, how many destinations of the type mail it may have
// to alert that hear of only some domains.
func (f *File) CountMailedCustomers() map[string]int {
	counts, isCounted := map[string]int{}, map[[2]string]bool{}
	for _, s := range f.Services {
		for _, name := range s.Alerts.Page {
			if d := f.Destinations[name]; d == nil || d.Type != Mail || f.IsOperators(name) {
				continue
			}

			for _, r := range s.Routes {
				for _, reserve := range r.Pace.Reserves {
					if key := [2]string{reserve.Name, name}; reserve.IsForSending() && !isCounted[key] {
						isCounted[key] = true
						counts[reserve.Name]++
					}
				}
			}
		}
	}
	return counts
}
