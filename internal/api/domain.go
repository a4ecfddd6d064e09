package api

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// Effect is what a service's trouble does to its mail.
type Effect string

// The effects.
const (
	EffectDelayed    Effect = "delayed"    // accepted, and then held or late
	EffectRejected   Effect = "rejected"   // refused for good, with a 5xx reply (RFC 5321 section 4.2.1)
	EffectBounced    Effect = "bounced"    // accepted, and then sent back
	EffectUnreadable Effect = "unreadable" // the mailboxes cannot be read
	EffectFailing    Effect = "failing"    // it does not get through in another way, such as a 4xx reply
	EffectDisrupted  Effect = "disrupted"  // no test message shows how, or it is partly late and partly failing
)

// EffectOn judges by some of the incident's test messages what it has done to that mail.
func (in Incident) EffectOn(m Mail) Effect {
	gone, late := m.Failed+m.Lost, m.Delayed+m.Awaited+m.Missing
	switch {
	case in.OnlyUnreadable:
		return EffectUnreadable
	case gone > late:
		return EffectFailing
	case late > 3*gone:
		return EffectDelayed
	}
	return EffectDisrupted
}

// Extent is how much of a service's mail its trouble affects.
type Extent string

// The extents.
const (
	ExtentAll       Extent = ""
	ExtentSome      Extent = "some"      // other mail arrives on time
	ExtentMailboxes Extent = "mailboxes" // some test mailboxes get no mail, and the others do
)

// Warning is a reason to look at a service, whatever its state. Beside WarningDeclared, the Level of each of
// its open tickets is one.
type Warning string

// WarningDeclared means that a provider on the service's path has declared an incident.
const WarningDeclared Warning = "declared"

// Domain is a domain as all screens show it. A single route is a domain of its own.
type Domain struct {
	Name     string
	Services []Service // incoming, outgoing, internal; each has its Warnings
}

// Worst returns the service whose state is the domain's.
func (d Domain) Worst() Service { return slices.MinFunc(d.Services, compareUrgency) }

// Since returns since when the domain has had the state of its worst service. It is healthy only since all of them are.
func (d Domain) Since() time.Time {
	if worst := d.Worst(); worst.State != Up {
		return worst.Since
	}
	return slices.MaxFunc(d.Services, func(a, b Service) int { return a.Since.Compare(b.Since) }).Since
}

// Flow returns the domain's delivery times: those of its worst service in trouble, and otherwise those of its slowest.
func (d Domain) Flow() Flow {
	if worst := d.Worst(); worst.State != Up {
		return worst.Flow
	}
	return slices.MaxFunc(d.Services, func(a, b Service) int { return cmp.Compare(a.Usual, b.Usual) }).Flow
}

// Domains groups the services by domain, the troubled ones first. Every screen takes a domain's state from here.
func (s Status) Domains() (domains []Domain) {
	tickets := map[string][]Warning{}
	for _, in := range s.OpenTickets() {
		for _, service := range in.Services {
			tickets[service] = append(tickets[service], Warning(in.Level))
		}
	}

	index := map[string]int{}
	for _, v := range s.Services {
		if _, isListed := index[v.Domain()]; !isListed {
			index[v.Domain()] = len(domains)
			domains = append(domains, Domain{Name: v.Domain()})
		}

		v.Warnings = v.listWarnings(tickets[v.Name])
		d := &domains[index[v.Domain()]]
		d.Services = append(d.Services, v)
	}

	for _, d := range domains {
		slices.SortStableFunc(d.Services, func(a, b Service) int {
			return slices.Index(Directions, a.Direction()) - slices.Index(Directions, b.Direction())
		})
	}
	slices.SortStableFunc(domains, func(a, b Domain) int { return compareUrgency(a.Worst(), b.Worst()) })
	return domains
}

// Directions is the order in which screens show a domain's mail.
var Directions = []roster.Direction{roster.Inbound, roster.Outbound, roster.Internal}

// OpenTickets returns the open incidents that leave the state of their services as it is, such as that of one mailbox.
func (s Status) OpenTickets() (tickets []Incident) {
	for _, in := range s.Incidents {
		isTicket := !in.IsDelivery() && in.Level != LevelBlind
		if isTicket && in.State == IncidentOpen {
			tickets = append(tickets, in)
		}
	}
	return tickets
}

func (s Service) listWarnings(tickets []Warning) (all []Warning) {
	add := func(applies bool, w Warning) {
		if applies && !slices.Contains(all, w) {
			all = append(all, w)
		}
	}
	for _, w := range tickets {
		add(true, w)
	}

	add(s.State == Up && (len(s.Suspects) > 0 || s.RouteTrouble != ""), Warning(LevelRoute))
	add(s.Account != "", Warning(LevelAccount))
	add(len(s.Declared) > 0, WarningDeclared)
	return all
}

// urgency orders states for a reader: trouble that lasts comes before trouble that ends.
var urgency = []State{Down, Blind, Degraded, NotConfirmed, Recovering, Regional, Suspected, Unknown, Up}

// compareUrgency puts the service first that a reader should see first.
func compareUrgency(a, b Service) int {
	return cmp.Or(
		slices.Index(urgency, a.State)-slices.Index(urgency, b.State),
		cmp.Compare(a.Extent, b.Extent), // ExtentAll is the least
		min(len(b.Warnings), 1)-min(len(a.Warnings), 1),
	)
}

// SortByUrgency returns the services of some domains, those in the worst trouble first.
func SortByUrgency(domains []Domain) (services []Service) {
	for _, d := range domains {
		services = append(services, d.Services...)
	}
	slices.SortStableFunc(services, compareUrgency)
	return services
}

// Domain returns the name of the service's domain. A single route is a domain of its own.
func (s Service) Domain() string {
	if s.Path == nil {
		return s.Name
	}
	return s.Path.Domain
}

// Direction returns which of its domain's mail the service tests, or "" for a single route.
func (s Service) Direction() roster.Direction {
	if s.Path == nil {
		return ""
	}
	return s.Path.Direction
}

// IsFailing reports whether the service is down or degraded.
func (s Service) IsFailing() bool { return s.State == Down || s.State == Degraded }

// IsHealthy reports whether a service of a Domain is up, and has no warning.
func (s Service) IsHealthy() bool { return s.State == Up && len(s.Warnings) == 0 }

// IsAffectedBy reports whether an incident has affected the service, even if that is only inferred from other domains.
func (s Service) IsAffectedBy(in Incident) bool {
	return s.Incident == in.ID || in.Affects(s.Name)
}

// HasProblem reports whether something is wrong with the node itself. A node may be unheard while it joins, or while
// the coordinator starts.
func (n Node) HasProblem(isStarting bool) bool {
	isSilent := !n.Fresh && !n.Joining && !isStarting
	return isSilent || n.DuplicateKey || n.Unjournaled || len(n.Troubles) > 0 || n.ConfigRefusal != ""
}
