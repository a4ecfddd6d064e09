package cmd

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
)

// incidentFilter holds the flags that select incidents.
type incidentFilter struct{ domain, from, until string }

func (f *incidentFilter) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.domain, "domain", "", "only those that have affected this `DOMAIN`")
	cmd.Flags().StringVar(&f.from, "from", "",
		`only those that lasted until this `+"`TIME`"+` or longer: 2026-11, 2026-11-20 or "2026-11-20 12:15"`)
	cmd.Flags().StringVar(&f.until, "until", "", "only those that began before the end of this month, day or `TIME`")
}

// apply returns the incidents that match, of all that a coordinator knows.
func (f incidentFilter) apply(ctx context.Context, c client, status api.Status) ([]api.Incident, error) {
	now := status.Now.In(api.LoadZone(status.Zone))
	from, err := readStretch("from", f.from, now)
	if err != nil {
		return nil, err
	}
	until, err := readStretch("until", f.until, now)
	if err != nil {
		return nil, err
	}
	if f.until != "" && until.To.Before(from.From) {
		return nil, usageErrorf("--until is before --from")
	}

	all, err := c.listAllIncidents(ctx)
	if err != nil {
		return nil, err
	}

	isOfDomain := func(in api.Incident) bool { return f.domain == "" || affectsDomain(status, in, f.domain) }
	isMonitored := slices.ContainsFunc(status.Services, func(s api.Service) bool { return strings.EqualFold(s.Domain(), f.domain) })
	if f.domain != "" && !isMonitored && !slices.ContainsFunc(all, isOfDomain) {
		return nil, usageErrorf("--domain: %q is not monitored, and has had no incident: `mailquorum status` lists the domains", f.domain)
	}

	return slices.DeleteFunc(all, func(in api.Incident) bool {
		isTooLate := f.until != "" && !in.Onset.Before(until.To)
		return !isOfDomain(in) || cmp.Or(in.Closed, now).Before(from.From) || isTooLate
	}), nil
}

// affectsDomain counts a domain for which the incident is only inferred, and one that is no longer monitored.
func affectsDomain(status api.Status, in api.Incident, domain string) bool {
	isNamed := func(service string) bool {
		own, _ := in.DomainOfService(service)
		return strings.EqualFold(own, domain)
	}
	isHit := func(s api.Service) bool { return s.Incident == in.ID && strings.EqualFold(s.Domain(), domain) }
	return slices.ContainsFunc(in.AllServices(), isNamed) || slices.ContainsFunc(status.Services, isHit)
}

// readStretch returns the year, quarter, month, day or moment that a flag names. It is zero for "".
func readStretch(flag, text string, now time.Time) (api.Range, error) {
	if text == "" {
		return api.Range{}, nil
	}
	if period, err := api.ParsePeriod(text); err == nil {
		begin := period.BeginIn(now.Location())
		return api.Range{From: begin, To: begin.AddDate(0, period.Months, 0)}, nil
	}

	at, err := api.ParsePast(text, now)
	if err == nil {
		return api.Range{From: cmp.Or(at, now), To: cmp.Or(at, now)}, nil
	}
	if day, err := api.ParsePast(text+" 00:00", now); err == nil {
		return api.Range{From: day, To: day.In(now.Location()).AddDate(0, 0, 1)}, nil
	}
	return api.Range{}, usageErrorf("--%s: %v, or a day or month such as 2026-11-20 or 2026-11", flag, err)
}

// listAllIncidents reads page after page.
func (c client) listAllIncidents(ctx context.Context) ([]api.Incident, error) {
	all := []api.Incident{}
	for path := "api/v1/incidents"; ; {
		var page []api.Incident
		if _, err := c.get(ctx, path, &page); err != nil || len(page) == 0 {
			return all, err
		}

		next := "api/v1/incidents?after=" + url.QueryEscape(page[len(page)-1].ID)
		if next == path { // the server ignores the parameter
			return all, nil
		}
		all, path = append(all, page...), next
	}
}
