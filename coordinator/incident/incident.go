// Package incident turns verdicts into incidents and alerts. It is pure: the time and the verdicts go in,
// and transitions come out.
//
// A provider has at most one delivery incident at a time. It opens when mail of one of the provider's
// services is blocked or a share of it fails, and closes when all services that joined it work again.
// A closed incident stays closed, and new trouble is a new incident with the next number.
// Whether a blockage alerts, and how long mail must flow before the close, follows from the observations
// alone. So coordinators that know the same send the same alerts, even after a restart.
//
//	machine.go   one coordinator's view of one provider, and how coordinators agree on an alert's key
//	course.go    how blockages add up to an alert, and how long the hold after them is
//	outage.go    the delivery incident: its services and their suspects
//	suspicion.go who was suspected when; package downtime measures the downtime
//	working.go   which other mail of its domains may be called working
//	waking.go    when it wakes somebody
//	alert.go     what people are told about it, and when its alert is updated
//	episode.go   other trouble: of one region, account or route; a change; a blind monitor
//	kinds.go     the table of the kinds of other trouble
//	facts.go     what package wording needs to word the delivery incident; episode_facts.go has that for other trouble
package incident

import (
	"cmp"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// TransitionKind is what happened to an incident.
type TransitionKind string

// The kinds of transition. Subjects other than Delivery are only opened, joined and closed.
const (
	TransitionOpened     = TransitionKind(api.EventOpened)
	TransitionLasting    = TransitionKind(api.EventLasting)    // it has lasted long enough to tell people
	TransitionJoined     = TransitionKind(api.EventJoined)     // another service is hit
	TransitionNamed      = TransitionKind(api.EventNamed)      // it names other providers, or has a change to tell
	TransitionRaised     = TransitionKind(api.EventRaised)     // from degraded to outage
	TransitionLowered    = TransitionKind(api.EventLowered)    // from outage to degraded
	TransitionImpact     = TransitionKind(api.EventImpact)     // other regions, routes or services are hit than before
	TransitionRecovering = TransitionKind(api.EventRecovering) // all services work; the hold or the backlog keeps it open
	TransitionReopened   = TransitionKind(api.EventReopened)   // down again while recovering
	TransitionClosed     = TransitionKind(api.EventClosed)
)

// Transition is a change of an incident, with the incident as the change leaves it.
type Transition struct {
	Kind    TransitionKind
	Subject api.Subject
	Epoch   uint64      // the number of the incident
	Alert   api.AlertID // of its first alert
	At      time.Time
	Early   bool                 // the trouble is too short so far: the transition only extends the time line
	IsAlert bool                 // the transition wakes somebody, or closes an alert that did
	Reason  Reason               // why a delivery incident wakes somebody
	Waking  []string             // the services whose outage wakes somebody
	Text    string               // what has changed, for the timeline
	Message wording.Notification // the whole state, for the alert or ticket
	Votes   vote.Table           // on the service that is hit worst

	State        api.IncidentState
	Class        api.Level
	Revision     string          // differs after each join, raise or lowering, alike at all coordinators
	Alerts       int             // how often a delivery incident has woken somebody
	Intermittent bool            // its mail has failed again before the close
	HadShare     bool            // a share of its mail was late or failed at some time
	Services     []string        // all that it has hit, sorted
	Impacts      []api.Impact    // what it hits now
	Pending      []string        // the services of Scope whose trouble is too short so far to tell their people
	Suspicions   []api.Suspicion // when services were down
	Summary      string          // what fails now, without details; of a delivery incident, an account or a change
	Lead         string          // of a delivery incident: what is broken, and whom to call
	Onset        time.Time       // the first failure
	Recovered    time.Time       // when mail worked again; zero while it fails
	Happened     time.Time       // when the change was, if this coordinator learned of it much later
	IsPartial    bool            // this coordinator has missed a part of the incident

	WasSuperseded bool // it has closed because entirely other suspects have begun an outage

	// As in api.Incident, but DomainCount is how many domains it affects now.
	Unaffected  []roster.Direction
	DomainNames map[string]string
	DomainCount int

	// Inferred has, for a service of Scope that stands for all domains that take turns, the services of the others.
	Inferred map[string][]string

	// The services whose outage the first alert has named, and those that only a further one has.
	OnFirstAlert, OnFurtherAlerts []string
}

// OpensTicket reports whether the transition is the first that tells of its incident, and wakes nobody.
func (n Transition) OpensTicket() bool {
	isFirst := n.Kind == TransitionOpened || n.Kind == TransitionLasting
	wakes := n.Class == api.LevelOutage || n.Class == api.LevelBlind
	return isFirst && !n.Early && !wakes
}

// When returns the transition's time in the time line. Notifications go by At.
func (n Transition) When() time.Time { return cmp.Or(n.Happened, n.At) }
