package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// This file decides who reads what a person writes for the public: updates and announcements. The readers are fixed when
// the text is written, as the services of its remark. A domain that joins the incident or the monitor later is not
// among them.

// Customers says how far the domains must be kept from each other.
type Customers struct {
	Names map[string][]string // the titles and addresses, by domain or single route

	// AreApart is the setting http.public_by_domain. With nil, they are once the monitor has had several domains.
	AreApart *bool
}

// RenameCustomers replaces Config.Customers.Names.
func (c *Coordinator) RenameCustomers(names map[string][]string) {
	c.customers.Store(&customerNames{names: names})
}

// customerNames is Customers.Names, with what follows from them.
type customerNames struct {
	names    map[string][]string
	oldTexts sync.Map // the results of withReaders
	known    atomic.Pointer[knownCustomers]
}

// addressText fixes the readers of an update or an announcement, and refuses a text that would tell one of them of
// another customer.
func (c *Coordinator) addressText(r api.Remark) (api.Remark, error) {
	var err error
	switch {
	case r.Kind == api.Update:
		r.Services, err = c.chooseUpdateServices(r)
	case len(r.Services) == 0:
		for _, s := range c.node.Roster.Services {
			r.Services = append(r.Services, s.Name)
		}
	}
	if err != nil {
		return r, err
	}

	if !r.AreNamesChecked && c.hasSeveralCustomers() {
		if names, strangers := c.listNames().FindStrangers(r.Text, c.domainsOf(r.Services)); names != nil {
			return r, fmt.Errorf("%w: the text names %s, and the users of %s would read it. %w",
				api.ErrInvalid, api.Names(names), api.Names(strangers), api.ErrNamesCustomer)
		}
	}
	r.AreNamesChecked = true
	return r, nil
}

func (c *Coordinator) hasSeveralCustomers() bool {
	return *cmp.Or(c.cfg.Customers.AreApart, new(len(c.listAllDomains()) > 1))
}

// knownCustomers is a result of listCustomers.
type knownCustomers struct {
	at       time.Time
	names    view.Names
	areApart bool
}

// listCustomers returns listNames and hasSeveralCustomers as they were within the last slot. Each of hundreds of
// notifications asks for them.
func (c *Coordinator) listCustomers() (_ view.Names, areApart bool) {
	cache := &c.customers.Load().known
	known := cache.Load()
	if known == nil || time.Since(known.at).Abs() > c.node.Timing.Rank {
		known = &knownCustomers{time.Now(), c.listNames(), c.hasSeveralCustomers()}
		cache.Store(known)
	}
	return known.names, known.areApart
}

// listAllDomains returns the present and the former domains, without the single routes.
func (c *Coordinator) listAllDomains() []string {
	past, _ := c.records.PastDomains()
	domains := slices.Clone(past)
	for _, s := range c.node.Roster.Services {
		if s.Path != nil {
			domains = append(domains, s.Path.Domain)
		}
	}
	slices.Sort(domains)
	return slices.Compact(domains)
}

func (c *Coordinator) listNames() view.Names {
	byDomain := map[string][]string{}
	for _, domain := range c.listAllDomains() {
		byDomain[domain] = []string{domain}
	}
	for domain, names := range c.customers.Load().names {
		byDomain[domain] = append(byDomain[domain], names...)
	}
	return view.NewNames(byDomain)
}

// domainsOf returns, sorted, the domains and single routes of some services, as far as they are still monitored. No
// services stand for all.
func (c *Coordinator) domainsOf(services []string) (domains []string) {
	isListed := setOf(services)
	for _, s := range c.node.Roster.Services {
		if len(services) == 0 || isListed[s.Name] {
			domains = append(domains, domainOf(s))
		}
	}
	slices.Sort(domains)
	return slices.Compact(domains)
}

func domainOf(s roster.Service) string { return api.Service{Name: s.Name, Path: s.Path}.Domain() }

func setOf(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set
}

// withReaders returns a stored text with the readers that it may have. Only one that was written or corrected at a host
// of 0.9.2 or earlier changes: it may lack its readers, and nobody has checked its names.
func (c *Coordinator) withReaders(r api.Remark) api.Remark {
	if r.AreNamesChecked && len(r.Services) > 0 {
		return r
	}
	if apart := c.cfg.Customers.AreApart; apart != nil && !*apart {
		return r
	}

	// Until the history has been read, the text may name a former customer of whom this host does not know yet.
	isCatchingUp := c.records.IsCatchingUp(time.Now())
	if _, since := c.records.PastDomains(); isCatchingUp && r.Made.Before(since) {
		r.IsWithheld = true
		return r
	}

	version := [3]any{r.ID, r.Text, r.AreNamesChecked}
	oldTexts := &c.customers.Load().oldTexts
	if known, ok := oldTexts.Load(version); ok {
		r.Services, r.IsWithheld = known.(api.Remark).Services, known.(api.Remark).IsWithheld
		return r
	}
	if c.hasSeveralCustomers() {
		r = c.addressOldText(r)
	}
	if !isCatchingUp {
		oldTexts.Store(version, r)
	}
	return r
}

func (c *Coordinator) addressOldText(r api.Remark) api.Remark {
	readers := c.domainsOf(r.Services)
	if r.Kind == api.Update && len(r.Services) == 0 {
		in, _ := c.cfg.Store.Incident(r.Incident)
		first := view.FindFirstDomain(in, r.At)
		readers = slices.DeleteFunc(readers, func(domain string) bool { return domain != first })
	}
	if !r.AreNamesChecked {
		_, strangers := c.listNames().FindStrangers(r.Text, readers)
		readers = slices.DeleteFunc(readers, func(domain string) bool { return slices.Contains(strangers, domain) })
	}

	r.Services, r.IsWithheld = expandNames(c.node.Roster, readers), len(readers) == 0
	return r
}
