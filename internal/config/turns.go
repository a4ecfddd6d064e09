package config

import (
	"fmt"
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

// describeTurns says for each provider whose domains take turns how soon an outage of them all is known.
func (f *File) describeTurns() (facts []string) {
	byProvider := map[string][]*Service{}
	for _, s := range f.Services {
		if s.Routes[0].Pace.Turns {
			byProvider[s.Provider] = append(byProvider[s.Provider], s)
		}
	}

	for _, provider := range sortedNames(byProvider) {
		services := byProvider[provider]
		domains := map[string]bool{}
		perHour := map[roster.Direction]float64{} // turns in each region
		for _, s := range services {
			fastest, _ := f.intervalRange(s)
			domains[s.Path.Domain] = true
			perHour[s.Path.Direction] += float64(time.Hour) / float64(fastest)
		}

		between := time.Duration(0) // two turns, in the slowest direction
		for _, turns := range perHour {
			between = max(between, time.Duration(float64(time.Hour)/turns))
		}

		refused, held := f.knownWithin(services[0], between)
		facts = append(facts, fmt.Sprintf(
			"provider %s: %s take turns; an outage of all is known within about %s if mail is refused, or %s if it is held. "+
				"A domain with an interval of its own takes no turns",
			provider, plural(len(domains), "domain"),
			formatDuration(refused.Round(time.Second)), formatDuration(held.Round(time.Second))))
	}
	return facts
}
