package config

import (
	"time"

	"mailquorum/internal/roster"
)

// planTurns gives each domain its interval. Without one of its own, it takes turns with the other
// domains of its gateway or of its mailbox provider, whichever has more.
func (c checker) planTurns() {
	f := c.f
	sharing := map[roster.Party]int{} // domains without an interval of their own
	for _, s := range f.Services {
		if s.Path != nil && s.Path.Direction == roster.Internal && f.Domains[s.Path.Domain].Interval == 0 {
			for _, party := range s.Path.List(s.Path.Select(roster.Party.OwesSLA)) {
				sharing[party]++
			}
		}
	}

	for _, s := range f.Services {
		for _, r := range s.Routes {
			r.Pace = f.paceOfDomain(s.Path, sharing)
			r.unlimited = f.IntervalOf(r)
		}
	}
}

// paceOfDomain returns the pace of a path's routes before daily limits. The path may be nil.
func (f *File) paceOfDomain(path *roster.Path, sharing map[roster.Party]int) roster.Pace {
	if path == nil {
		return roster.Pace{}
	}

	domains := 0
	for _, party := range path.Parties {
		domains = max(domains, sharing[party])
	}

	if own := f.Domains[path.Domain].Interval; own != 0 || domains <= roster.DomainsAtOnce {
		return roster.Pace{Interval: own}
	}
	return roster.Pace{Interval: f.Timing.Interval * time.Duration(domains) / roster.DomainsAtOnce, Turns: true}
}
