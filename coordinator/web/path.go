package web

import (
	"cmp"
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
	Domain     string
	IsOpen     bool // otherwise it takes one line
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

// drawIncidentPaths draws the domains that an incident has affected, with the providers that it names.
func drawIncidentPaths(all []api.Domain, in api.Incident) []domainPath {
	affected := slices.DeleteFunc(slices.Clone(all), func(d api.Domain) bool {
		return !slices.ContainsFunc(d.Services, func(s api.Service) bool { return s.IsAffectedBy(in) })
	})

	return drawPaths(affected, func(s api.Service) directionPath {
		switch {
		case !s.IsAffectedBy(in):
			return drawDirection(s, lookOfBystander(s, in), nil)
		case len(in.SuspicionsOf(s.Name)) > 0, s.State == api.Down && s.Incident == in.ID:
			return drawDirection(s, look{"down", "affected"}, suspectsOf(in, s.Name))
		}
		return drawDirection(s, look{"slow", "affected"}, suspectsOf(in, s.Name))
	})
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

		d := domainPath{Domain: domain.Name}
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
