package daemon

import (
	"context"
	"maps"
	"net/url"
	"slices"

	"mailquorum/coordinator/statusfeed"
	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/probes/graph"
	"mailquorum/probes/reader"
)

// statusFeeds returns the public feeds of the file's providers, and one for each of the mailboxes that is a domain's
// account in Graph. Only a host with an agent has mailboxes.
func (w Network) statusFeeds(f *config.File, mailboxes []reader.Config) (feeds []statusfeed.Feed) {
	servicesOf := map[string][]string{} // by provider
	tenants := map[string]statusfeed.Feed{}
	for _, s := range f.Services {
		for _, provider := range s.Providers() {
			servicesOf[provider] = append(servicesOf[provider], s.Name)
		}

		if s.Path != nil {
			account := f.Domains[s.Path.Domain].Account
			t := tenants[account]
			t.Provider = f.Accounts[account].Provider
			t.Services = append(t.Services, s.Name)
			if !slices.Contains(t.Domains, s.Path.Domain) {
				t.Domains = append(t.Domains, s.Path.Domain)
			}
			tenants[account] = t
		}
	}

	for _, name := range slices.Sorted(maps.Keys(servicesOf)) {
		p := f.StatusOf(name)
		if address, err := url.Parse(p.Status); err == nil && address.Host != "" {
			read := statusfeed.NewPageReader(address, p.StatusOnly, config.Prefixes(p.StatusAllow), w.Dialer())
			// Most incidents of other providers concern another of their products or regions.
			opensTickets := name == "google" || name == "microsoft" || len(p.StatusOnly) > 0
			feeds = append(feeds, statusfeed.Feed{
				Provider:    name,
				Services:    servicesOf[name],
				Read:        read,
				IsOnlyShown: !opensTickets,
			})
		}
	}

	for _, m := range mailboxes {
		t, isOfDomain := tenants[m.Name]
		if isOfDomain && m.Protocol == probes.Graph && f.StatusOf(t.Provider).Status != config.NoStatus {
			t.Read = statusfeed.NewTenantReader(func(ctx context.Context) ([]byte, error) {
				body, isGranted, err := graph.ReadServiceHealth(ctx, m)
				if !isGranted {
					return nil, statusfeed.ErrNotGranted
				}
				return body, err
			})
			feeds = append(feeds, t)
		}
	}
	return feeds
}
