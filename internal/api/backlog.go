package api

import (
	"cmp"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// BacklogFollowedFor is for how long after its close an incident's backlog keeps its ticket, and its place at the top
// of the pages.
const BacklogFollowedFor = roster.Day

// Backlog counts the test messages that were accepted while mail was in trouble. It leaves out those that are known to
// have bounced, or were set aside. A queue that is still being worked off looks just like one that was thrown away.
type Backlog struct {
	From  time.Time `json:"from,omitzero"` // when the trouble began; they were sent between From and Until
	Until time.Time `json:"until,omitzero"`

	Accepted    int       `json:"accepted"`
	Arrived     int       `json:"arrived"`
	Lost        int       `json:"lost"`
	LastArrival time.Time `json:"last_arrival,omitzero"`

	// FollowUps and FollowUpsArrived are the parts of Accepted and Arrived that were sent beyond the schedule. Most of
	// those are sent in the first minutes, so only the other messages show how far a queue has got.
	FollowUps        int `json:"follow_ups,omitempty"`
	FollowUpsArrived int `json:"follow_ups_arrived,omitempty"`

	// MayHaveBounced is set if some of the missing messages have a sender whose bounces the monitor does not read.
	MayHaveBounced bool `json:"may_have_bounced,omitempty"`

	// IsInferred is set in the view of one domain, if its own test messages are too few to show the incident's backlog.
	IsInferred bool `json:"inferred,omitempty"`
}

// Missing returns how many have not arrived, including the lost ones.
func (b Backlog) Missing() int { return b.Accepted - b.Arrived }

// IsOver reports whether at most one message is missing, or at most 3 % of them. Healthy providers lose one now and
// then too.
func (b Backlog) IsOver() bool {
	return !b.IsInferred && (b.Missing() <= 1 || 100*b.Missing() <= 3*b.Accepted)
}

// Plus returns the backlog of the messages of both.
func (b Backlog) Plus(c Backlog) Backlog {
	return Backlog{
		From:        instant.Earliest(b.From, c.From),
		Until:       instant.Max(b.Until, c.Until),
		Accepted:    b.Accepted + c.Accepted,
		Arrived:     b.Arrived + c.Arrived,
		Lost:        b.Lost + c.Lost,
		LastArrival: instant.Max(b.LastArrival, c.LastArrival),

		FollowUps:        b.FollowUps + c.FollowUps,
		FollowUpsArrived: b.FollowUpsArrived + c.FollowUpsArrived,

		MayHaveBounced: b.MayHaveBounced || c.MayHaveBounced,
		IsInferred:     b.IsInferred || c.IsInferred,
	}
}

// backlogOfService returns false for a service without a count. Version 0.5.0 has counted no backlogs, so all of the
// incident's test messages then stand in. A removed service has no backlog, since nobody looks for its mail.
func (in Incident) backlogOfService(service string) (b Backlog, ok bool) {
	if in.IsRemoved(service) {
		return Backlog{}, true
	}
	if b, ok := in.Backlogs[service]; ok {
		return b, true
	}

	m, ok := in.MailByService[service]
	b = Backlog{Arrived: m.OnTime + m.Delayed, Lost: m.Lost}
	if b.Accepted = b.Arrived + m.NotArrived() + m.Lost; b.Accepted > 0 {
		b.From, b.Until, b.LastArrival = in.Onset, in.MailUntil, in.LastDelayed
	}
	return b, ok
}

// Backlog returns the backlog of all the incident's services.
func (in Incident) Backlog() (sum Backlog) {
	for _, service := range in.CountedServices() {
		b, _ := in.backlogOfService(service)
		sum = sum.Plus(b)
	}
	return sum
}

// BacklogOf returns the backlog of one direction in all domains. The direction of single routes is "".
func (in Incident) BacklogOf(direction roster.Direction) (sum Backlog) {
	for _, service := range in.CountedServices() {
		if _, d := in.DomainOfService(service); d == direction {
			b, _ := in.backlogOfService(service)
			sum = sum.Plus(b)
		}
	}
	return sum
}

// HasBacklog reports whether an outage or delay has ended, but its backlog is not over. After a loss it never is.
func (in Incident) HasBacklog() bool {
	return in.IsDelivery() && in.State != IncidentOpen && !in.IsFalseAlarm() && !in.Backlog().IsOver()
}

// HasRecentBacklog reports whether the incident has closed within BacklogFollowedFor, and still has a backlog.
func (in Incident) HasRecentBacklog(now time.Time) bool {
	return !in.Closed.IsZero() && now.Sub(in.Closed) < BacklogFollowedFor && in.HasBacklog()
}

// RecentBacklogs returns the closed incidents whose mail may still be waiting.
func (s Status) RecentBacklogs() []Incident {
	return filter(s.Incidents, func(in Incident) bool { return in.HasRecentBacklog(s.Now) })
}

// BacklogsOf returns the backlogs of some services, as their own customers are told of them. Domains take turns, so one
// of many has only a few test messages during an outage, or none. Those say little about the rest of its mail, so it
// shares the backlog of the others. Among a few domains, that is so only if it has at most one, which has not arrived.
func (in Incident) BacklogsOf(services []string) map[string]Backlog {
	groups := in.listGroupBacklogs()
	isOver := in.Backlog().IsOver()

	own := map[string]Backlog{}
	for _, service := range services {
		_, direction := in.DomainOfService(service)
		b, wasTested := in.backlogOfService(service)
		if group, isShared := groups[direction]; isShared {
			all := sumSharedBacklogs(group, in.FiguresOf(in.MeasuredFor(service)).Recovered)
			isWaiting := !isOver && !all.IsOver()
			b = b.Plus(Backlog{From: all.From, Until: all.Until, IsInferred: isWaiting})
			b.MayHaveBounced = b.MayHaveBounced || isWaiting && all.MayHaveBounced
		} else if all := in.BacklogOf(direction); b.Accepted <= 1 && b.Arrived == 0 && !all.IsOver() && !isOver {
			b.IsInferred = !wasTested || b.Accepted > 0
			b.From, b.Until = cmp.Or(b.From, all.From), cmp.Or(b.Until, all.Until)
			b.MayHaveBounced = b.IsInferred && all.MayHaveBounced
		}
		own[service] = b
	}
	return own
}

// domainBacklog is the backlog of one domain of a group.
type domainBacklog struct {
	Backlog
	recovered time.Time // zero while its mail fails
}

// listGroupBacklogs returns the domains' backlogs for each direction in which the incident is inferred.
func (in Incident) listGroupBacklogs() map[roster.Direction][]domainBacklog {
	groups := map[roster.Direction][]domainBacklog{}
	for service := range in.Inferred {
		_, direction := in.DomainOfService(service)
		groups[direction] = nil
	}

	for _, service := range in.CountedServices() {
		_, direction := in.DomainOfService(service)
		if group, isShared := groups[direction]; isShared {
			b, _ := in.backlogOfService(service)
			groups[direction] = append(group, domainBacklog{b, in.FiguresOf(in.MeasuredFor(service)).Recovered})
		}
	}
	return groups
}

// sameRepair is by how much the recoveries of domains may differ although they were repaired together.
const sameRepair = 5 * time.Minute

// sumSharedBacklogs returns the backlog that a domain with that recovery shares. It leaves out the domains that were
// repaired later, and the one that misses most mail, since that may have a fault of its own.
func sumSharedBacklogs(group []domainBacklog, recovered time.Time) (sum Backlog) {
	var worst Backlog
	for _, b := range group {
		if !recovered.IsZero() && (b.recovered.IsZero() || b.recovered.Sub(recovered) > sameRepair) {
			continue
		}
		if b.Missing() > worst.Missing() {
			b.Backlog, worst = worst, b.Backlog
		}
		sum = sum.Plus(b.Backlog)
	}
	return sum
}
