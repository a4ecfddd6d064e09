// Package incident turns verdicts into incidents. It is pure: the time and the
// ballots go in, and notices come out.
//
// A provider has at most one delivery incident at a time. It opens when a quorum
// votes down on one of the provider's services, and closes when all services that
// joined it work again. A [Machine] holds one coordinator's view of one provider:
//
//	machine.go    opens and closes the incident
//	scope.go      follows its services, and sets its level: outage or degraded
//	lasting.go    decides when it has lasted long enough to page, or for a ticket
//	hold.go       how long all must stay well before any incident closes
//	blame.go      follows and words the parties at fault
//	record.go     what a coordinator learns from the proof that nodes gossip
//	episode.go    trouble without a quorum: regional, our own account, a blind monitor; a route, a change
//	probation.go  counts the votes, and discounts a region that is often down alone
//	turns.go      domains that take turns: what holds for those that were not tried
//	timing.go     the times that follow from the roster's timing
//	text.go       the wording
package incident

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/verdict"
)

// NoticeKind is what happened to an incident.
type NoticeKind string

// The kinds of notice. Subjects other than Delivery are only opened, joined and closed.
const (
	NoticeOpened     = NoticeKind(api.EventOpened)
	NoticeReturned   = NoticeKind(api.EventReturned)   // opened again soon after its close, with a new epoch and alert
	NoticeLasting    = NoticeKind(api.EventLasting)    // it has lasted long enough to tell people
	NoticeJoined     = NoticeKind(api.EventJoined)     // another service is hit
	NoticeNamed      = NoticeKind(api.EventNamed)      // it names other parties, or has a change to tell
	NoticeRaised     = NoticeKind(api.EventRaised)     // from degraded to outage
	NoticeLowered    = NoticeKind(api.EventLowered)    // from outage to degraded
	NoticeScope      = NoticeKind(api.EventScope)      // other regions, routes or services are hit than before
	NoticeRecovering = NoticeKind(api.EventRecovering) // all services work; the hold or the backlog keeps it open
	NoticeReopened   = NoticeKind(api.EventReopened)   // down again while recovering
	NoticeClosed     = NoticeKind(api.EventClosed)
)

// Notice is a change of an incident, with the incident as the change leaves it.
type Notice struct {
	Kind    NoticeKind
	Subject api.Subject
	Epoch   uint64
	First   uint64      // the epoch that names the incident: Epoch, or an earlier one if it has returned
	Alert   api.AlertID // of the first page of its epoch
	At      time.Time
	Early   bool          // the trouble is too short so far: the notice only extends the time line
	Page    bool          // the notice wakes somebody, or closes an alert that did
	Waking  []string      // the services whose outage wakes somebody
	Text    string        // a few plain sentences
	Votes   api.VoteTable // on the service that is hit worst

	State        api.IncidentState
	Class        api.Level
	Revision     string         // differs after each join, raise or lowering, alike at all coordinators
	Pages        int            // how often this epoch of a delivery incident has woken somebody
	Intermittent bool           // it has come back
	Services     []string       // all that it has hit, sorted
	Scope        []api.Scope    // what it hits now
	Pending      []string       // the services of Scope whose trouble is too short so far to tell their people
	Downtime     []api.Downtime // when services were down
	Summary      string         // what fails now, without details; of a delivery incident, or what has changed
	Onset        time.Time      // the first failure of this epoch
	Recovered    time.Time      // when mail first flowed again; zero until then
	Happened     time.Time      // when the change was, if this coordinator learned of it much later

	// Inferred has, for a service of Scope that stands for all domains that take turns, the services of the others.
	Inferred map[string][]string

	// The services whose outage the epoch's first page has named, and those that only a further one has.
	OnFirstPage, OnFurtherPages []string
}

// OpensTicket reports whether the notice is the first that tells of its epoch, and wakes nobody.
func (n Notice) OpensTicket() bool {
	isFirst := n.Kind == NoticeOpened || n.Kind == NoticeReturned || n.Kind == NoticeLasting
	wakes := n.Class == api.LevelOutage || n.Class == api.LevelBlind
	return isFirst && !n.Early && !wakes
}

// When returns the notice's time in the time line. Notifications go by At.
func (n Notice) When() time.Time { return cmp.Or(n.Happened, n.At) }

// Snapshot returns the machine's state as JSON. Store it in one transaction with
// the notices of the step before it.
func (m *Machine) Snapshot() []byte {
	b, err := json.Marshal(m.s)
	if err != nil {
		panic("incident: " + err.Error()) // plain data only
	}
	return b
}

// Restore loads a snapshot of the same provider. The machine does not repeat its
// notices. Timers start again, since nobody watched in between. It returns an
// error only for a damaged snapshot.
//
// If the roster of the saved certificate is no longer known, no agent accepts the record, and
// the regions vote on epoch 1 again. The machine follows them, but numbers its incidents on:
// see Base. Its first Step closes an incident that was open.
func (m *Machine) Restore(snapshot []byte) error {
	var s state
	if err := json.Unmarshal(snapshot, &s); err != nil {
		return fmt.Errorf("restoring %s: %w", m.Subject(), err)
	}

	hasNil := slices.Contains(s.Members, nil) || slices.Contains(slices.Collect(maps.Values(s.Ledgers)), nil)
	if hasNil || s.Record.Provider != m.s.Record.Provider {
		return fmt.Errorf("restoring %s: the snapshot is damaged, or of another provider", m.Subject())
	}

	m.s = s
	if s.Record.Down.HasKnownRoster(m.roster) {
		return nil
	}

	if m.IsOpen() {
		m.orphan = NewMachine(m.roster, s.Record.Provider)
		m.orphan.s = s
	}
	m.s = state{
		Record:      verdict.Record{Provider: s.Record.Provider},
		Base:        s.Base + s.Epoch,
		Alone:       s.Alone,
		Regional:    s.Regional,
		Blind:       s.Blind,
		Unconfirmed: s.Unconfirmed,
		Account:     s.Account,
		Route:       s.Route,
		Change:      s.Change,
	}
	return nil
}

// Base returns by how much the epochs of notices are ahead of those of votes and records. It is 0
// unless Restore has dropped a record, or SkipAlert has found incidents that no record tells of.
func (m *Machine) Base() uint64 { return m.s.Base }
