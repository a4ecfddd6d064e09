package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// domainPath draws a domain's mail. Its look is that of its worst direction.
type domainPath struct {
	look
	ID         string // the name of its first service
	Domain     string // or a count of those that share the drawing
	IsOpen     bool   // otherwise it takes one line
	Directions []directionPath
}

// directionPath draws the mail of one service, from the sender to the receiver.
type directionPath struct {
	look
	Name     string
	Stops    []stop
	suspects []roster.Provider
}

// stop is the box of one kind of provider. Only that of the outside providers may hold several.
type stop struct {
	Role, Time string
	Tone       string // empty without a suspect
	Providers  []namedLook
}

// namedLook is a provider. Its look is empty unless it is a suspect.
type namedLook struct {
	look
	Name string
}

var roles = map[roster.ProviderKind]string{
	roster.Outside: "outside",
	roster.Monitor: "outside",
	roster.DNS:     "DNS",
	roster.Gateway: "gateway",
	roster.Mailbox: "mailboxes",
}

// openDomains is how many domains a page draws at once.
const openDomains = 2

// pathTones orders the tones of directions, worst first.
var pathTones = []string{"down", "slow", "back", "none", "up", "dot"}

// drawCurrentPath draws a domain as it is now, without the states that the page has above. It returns nothing for a
// single route.
func drawCurrentPath(d api.Domain) []domainPath {
	return drawPaths([]api.Domain{d}, func(s api.Service) directionPath {
		return drawDirection(s, look{Tone: toneOf(s)}, s.Suspects)
	})
}

// drawIncidentPaths draws the domains that an incident has affected, with the providers that it names. Domains that
// have the same path, and the same trouble on it, share one drawing.
func drawIncidentPaths(all []api.Domain, in api.Incident) []domainPath {
	var affected []api.Domain
	for _, alike := range partition(all, func(d api.Domain) string { return describeHit(d, in) }) {
		if describeHit(alike[0], in) != "" {
			affected = append(affected, mergeDomains(alike))
		}
	}

	return drawPaths(affected, func(s api.Service) directionPath {
		switch tested := in.TestedFor(s.Name); {
		case !s.IsAffectedBy(in):
			return drawDirection(s, lookOfBystander(s, in), nil)
		case len(in.SuspicionsOf(tested)) > 0, s.State == api.Down && s.Incident == in.ID:
			return drawDirection(s, look{"down", "affected"}, suspectsOf(in, tested))
		default:
			return drawDirection(s, look{"slow", "affected"}, suspectsOf(in, tested))
		}
	})
}

// partition sorts items into lists by a key. The lists are in the order of their first items.
func partition[T any, K comparable](items []T, keyOf func(T) K) (lists [][]T) {
	index := map[K]int{}
	for _, item := range items {
		key := keyOf(item)
		if _, exists := index[key]; !exists {
			index[key] = len(lists)
			lists = append(lists, nil)
		}
		lists[index[key]] = append(lists[index[key]], item)
	}
	return lists
}

// describeHit returns a text that is equal for the domains that an incident has hit on the same path and in the same
// way. It is "" for a single route, and for a domain that is not affected.
func describeHit(d api.Domain, in api.Incident) (key string) {
	for _, s := range d.Services {
		if s.Path != nil && s.IsAffectedBy(in) {
			key += fmt.Sprintln(s.Direction(), s.Path.Companies(), suspectsOf(in, in.TestedFor(s.Name)))
		}
	}
	return key
}

// mergeDomains returns a domain that stands for several with the same path. Each direction is that of the domain in
// which it fares worst.
func mergeDomains(alike []api.Domain) api.Domain {
	if len(alike) == 1 {
		return alike[0]
	}

	merged := api.Domain{Name: wording.NameSome(sortedNames(alike), "domain")}
	for _, services := range splitDirections(alike) {
		s := services[0]
		path := *s.Path
		path.Providers = slices.Clone(path.Providers)
		for i, p := range path.Providers {
			if p.Kind == roster.DNS {
				path.Providers[i].Name = "each domain"
			}
		}
		s.Path = &path
		merged.Services = append(merged.Services, s)
	}
	return merged
}

// splitDirections returns the services of some domains by direction, each list with the worst trouble first.
func splitDirections(domains []api.Domain) [][]api.Service {
	lists := partition(api.SortByUrgency(domains), api.Service.Direction)
	slices.SortFunc(lists, func(a, b []api.Service) int {
		return slices.Index(api.Directions, a[0].Direction()) - slices.Index(api.Directions, b[0].Direction())
	})
	return lists
}

func sortedNames(domains []api.Domain) (names []string) {
	for _, d := range domains {
		names = append(names, d.Name)
	}
	slices.Sort(names)
	return names
}

// lookOfBystander describes a service that has no part in an incident of its domain.
func lookOfBystander(s api.Service, in api.Incident) look {
	isOpen := in.Closed.IsZero()
	switch {
	case !in.IsDelivery():
		return look{"dot", "not a part of this incident"}
	case isOpen && s.State != api.Up && s.State != api.Regional:
		return look{"none", string(verdict.NotKnown)}
	case slices.Contains(in.Unaffected, s.Direction()):
		return look{"dot", "not affected"}
	case isOpen:
		return look{"dot", string(verdict.Working)}
	}
	return look{"none", string(verdict.NotKnown)}
}

// suspectsOf returns the providers that an incident names for a service now, or else has named for it, or else at all.
func suspectsOf(in api.Incident, service string) (suspects []roster.Provider) {
	for _, s := range in.Impacts {
		if s.Service == service {
			return s.Suspects
		}
	}

	suspicions := in.SuspicionsOf(service)
	if len(suspicions) == 0 {
		return in.Suspects
	}
	for _, d := range suspicions {
		suspects = append(suspects, d.Suspects...)
	}
	slices.SortFunc(suspects, roster.Provider.Compare)
	return slices.Compact(suspects)
}

// drawPaths draws the domains that have a path, the worst first.
func drawPaths(all []api.Domain, draw func(api.Service) directionPath) (domains []domainPath) {
	compareTones := func(a, b look) int { return slices.Index(pathTones, a.Tone) - slices.Index(pathTones, b.Tone) }
	for _, domain := range all {
		if domain.Services[0].Path == nil {
			continue
		}

		d := domainPath{ID: domain.Services[0].Name, Domain: domain.Name}
		for _, s := range domain.Services {
			d.Directions = append(d.Directions, draw(s))
		}

		worst := slices.MinFunc(d.Directions, func(a, b directionPath) int { return compareTones(a.look, b.look) })
		d.look = worst.look
		if len(worst.suspects) > 0 {
			d.Text = "problem at " + wording.FormatProviders(worst.suspects)
		} else if len(d.Directions) == 1 {
			d.Text = strings.TrimPrefix(d.Text+"; only internal mail is monitored", "; ")
		}
		domains = append(domains, d)
	}

	slices.SortStableFunc(domains, func(a, b domainPath) int { return compareTones(a.look, b.look) })
	for i := range min(len(domains), openDomains) {
		domains[i].IsOpen = true
	}
	return domains
}

// drawDirection draws a service's path, and marks the suspects.
func drawDirection(s api.Service, state look, suspects []roster.Provider) directionPath {
	mark := look{"slow", "at fault"}
	if state.Tone == "down" {
		mark.Tone = "down"
	}
	if len(suspects) > 1 {
		mark.Text = "may be at fault"
	}

	d := directionPath{look: state, Name: nameLine(s), suspects: suspects}
	for _, provider := range s.Path.List(s.Path.Crossed()) {
		if len(d.Stops) == 0 || d.Stops[len(d.Stops)-1].Role != roles[provider.Kind] {
			d.Stops = append(d.Stops, stop{Role: roles[provider.Kind]})
		}
		box := &d.Stops[len(d.Stops)-1]
		if took, ok := s.Legs[provider.Kind]; ok {
			box.Time = formatLeg(took)
		}

		named := namedLook{Name: provider.String()}
		if provider.Kind == roster.DNS {
			named.Name = provider.Name
		}
		if slices.Contains(suspects, provider) {
			named.look = mark
		}
		box.Tone = cmp.Or(box.Tone, named.Tone)
		box.Providers = append(box.Providers, named)
	}

	if s.Direction() == roster.Outbound {
		slices.Reverse(d.Stops)
	}
	return d
}

// formatLeg claims no more precision than Received fields have.
func formatLeg(took time.Duration) string {
	if took < time.Second/2 {
		return "under 1 s"
	}
	return duration.Format(took, duration.Short)
}
