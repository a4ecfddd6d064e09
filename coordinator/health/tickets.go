package health

import (
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
)

const (
	openAfter    = 5 * time.Minute // a cause must last this long; the texts say so
	resolveAfter = time.Minute     // and then be over for this long

	// A failed notification is an event, not a state. It is a cause for newsFor, and its ticket
	// stays open for remindFor, so that somebody sees it in the morning.
	newsFor   = time.Hour
	remindFor = 24 * time.Hour
)

// Ticket is an alert about the monitor, as the outbox and the receipts show it.
type Ticket struct {
	Alert    api.AlertID
	Opened   time.Time // when this coordinator first knew of it
	Resolved time.Time // when it first knew of a resolve; zero: never

	HasTrigger, HasResolve bool // in its own outbox
}

func (t Ticket) isOpen() bool { return t.Resolved.IsZero() }

// ListTickets returns the tickets that an outbox and its receipts know of, sorted by alert.
func ListTickets(jobs []store.Job, receipts []store.Receipt) []Ticket {
	byAlert := map[api.AlertID]Ticket{}
	note := func(id store.JobID, at time.Time, isOwn bool) {
		if !IsKind(id.Alert.Subject.Kind()) {
			return
		}

		t := byAlert[id.Alert]
		t.Alert = id.Alert
		t.Opened = instant.Earliest(t.Opened, at)
		if id.Action == store.Resolve {
			t.Resolved = instant.Earliest(t.Resolved, at)
		}
		if isOwn {
			t.HasTrigger = t.HasTrigger || id.Action == store.Trigger
			t.HasResolve = t.HasResolve || id.Action == store.Resolve
		}
		byAlert[id.Alert] = t
	}

	for _, j := range jobs {
		note(j.JobID, j.Created, true)
	}
	for _, r := range receipts {
		note(r.JobID, r.Seen, false)
	}
	return slices.SortedFunc(maps.Values(byAlert), func(a, b Ticket) int { return a.Alert.Compare(b.Alert) })
}

// Change opens or resolves a ticket.
type Change struct {
	Action   store.Action
	Alert    api.AlertID
	At       time.Time // when it was decided, here or by another coordinator
	Text     wording.Notification
	Incident api.Incident // of a missed outage that is opened, or of a backlog
	Services []string     // whose teams get a ticket that is opened; nil: all
	Link     string       // to the provider's notice, if there is one
}

// trigger returns the change that opens a ticket for the cause.
func (c cause) trigger(alert api.AlertID, at time.Time) Change {
	return Change{
		Action:   store.Trigger,
		Alert:    alert,
		At:       at,
		Text:     c.text,
		Incident: c.incident,
		Services: c.services,
		Link:     c.link,
	}
}

// Tracker times the causes. The zero value is ready. Its timers begin anew with each start, and all
// else is in the outbox. It is not safe for concurrent use.
type Tracker struct {
	wrongSince map[api.Subject]time.Time // of causes without an open ticket
	overSince  map[api.AlertID]time.Time // of open tickets without a cause
}

// Step returns the changes that the caller must put into its outbox before the next step.
func (tr *Tracker) Step(now time.Time, v View, tickets []Ticket) []Change {
	found := v.findCauses(now, tickets)
	followed := tr.followTickets(now, v, found, tickets)
	return append(followed, tr.openTickets(now, v.Roster.Cluster, found, tickets)...)
}

// followTickets resolves tickets, and takes over what other coordinators have decided. So a ticket
// reaches each destination and ends, even if the coordinator that began it is gone.
func (tr *Tracker) followTickets(now time.Time, v View, found causes, tickets []Ticket) (changes []Change) {
	overSince := map[api.AlertID]time.Time{}
	for _, t := range tickets {
		c, mayLast := found[t.Alert.Subject]
		switch {
		case !t.isOpen() && t.HasTrigger && !t.HasResolve:
			changes = append(changes, v.resolve(t.Alert, t.Resolved))
		case !t.isOpen():
		case c.isKnown() && !t.HasTrigger:
			changes = append(changes, c.trigger(t.Alert, t.Opened))
		case !mayLast:
			overSince[t.Alert] = instant.Earliest(tr.overSince[t.Alert], now)
			if now.Sub(overSince[t.Alert]) >= resolveAfter {
				changes = append(changes, v.resolve(t.Alert, now))
			}
		}
	}
	tr.overSince = overSince
	return changes
}

// openTickets opens a ticket for each cause that has lasted without one.
func (tr *Tracker) openTickets(now time.Time, cluster string, found causes, tickets []Ticket) (changes []Change) {
	hasTicket := map[api.Subject]bool{}
	lastEpoch := map[api.Subject]uint64{}
	for _, t := range tickets {
		subject := t.Alert.Subject
		hasTicket[subject] = hasTicket[subject] || t.isOpen()
		lastEpoch[subject] = max(lastEpoch[subject], t.Alert.Epoch)
	}

	wrongSince := map[api.Subject]time.Time{}
	for _, subject := range slices.Sorted(maps.Keys(found)) {
		c := found[subject]
		if !c.isKnown() || hasTicket[subject] {
			continue
		}

		wrongSince[subject] = instant.Earliest(tr.wrongSince[subject], now)
		alert := api.AlertID{Cluster: cluster, Subject: subject, Epoch: 1}
		switch {
		case now.Sub(wrongSince[subject]) < openAfter && !c.isDue:
		case subject.Kind() == Backlog:
			changes = append(changes, c.trigger(alert, now))
		case subject.Kind() != Declared:
			alert.Epoch = nextEpoch(now, lastEpoch[subject])
			changes = append(changes, c.trigger(alert, now))
		case hasRoomForDeclared(now, subject, tickets, changes):
			changes = append(changes, c.trigger(alert, now))
		}
	}
	tr.wrongSince = wrongSince
	return changes
}

// nextEpoch numbers a subject's tickets by the day in UTC: 20270306001 is the first of 6 March 2027.
// The outbox remembers a day, so coordinators derive the same key without a vote.
func nextEpoch(now time.Time, last uint64) uint64 {
	year, month, day := now.UTC().Date()
	return max(last, uint64(year*10000+int(month)*100+day)*1000) + 1
}
