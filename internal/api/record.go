package api

import (
	"strings"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// This file has the record of an incident, as it is stored, sent to other hosts and served.

// Incident is an opened subject, from its onset to its close.
type Incident struct {
	ID         string        `json:"id"`              // "<subject>/<epoch>"
	Subject    Subject       `json:"subject"`         // the kind of trouble and the provider: "delivery/mimecast"
	Epoch      uint64        `json:"epoch"`           // its number, counted for each subject
	Alert      AlertID       `json:"alert"`           // of its first alert
	Key        string        `json:"key"`             // of that alert, as destinations show it
	State      IncidentState `json:"state"`           // open, recovering, closed
	Level      Level         `json:"level"`           // now
	Services   []string      `json:"services"`        // all that it has hit, sorted
	Impacts    []Impact      `json:"scope,omitempty"` // what it hits now
	Suspicions []Suspicion   `json:"suspicions,omitempty"`
	Alerts     int           `json:"alerts,omitempty"` // how often it has woken somebody
	Provider   string        `json:"provider"`

	// Unaffected are the directions that have worked throughout in the affected domains, as far as they are not among
	// Services. Any other direction is not confirmed.
	Unaffected []roster.Direction `json:"unaffected,omitempty"`

	// Read these through DomainOfService and AffectedDomains. DomainNames has only the services whose name does not
	// show their domain. DomainCount is the most domains that it affected, if it was inferred for some.
	DomainNames map[string]string `json:"domain_names,omitempty"`
	DomainCount int               `json:"domain_count,omitempty"`

	Onset             time.Time `json:"onset"`            // first failed canary
	Stopped           time.Time `json:"stopped,omitzero"` // when mail first stopped, if it had begun with lesser trouble
	Voted             time.Time `json:"voted,omitzero"`   // the first region voted down, as this coordinator heard it
	Opened            time.Time `json:"opened"`           // declared by the quorum
	Alerted           time.Time `json:"alerted,omitzero"`
	AlertedBy         string    `json:"alerted_by,omitempty"`
	Acknowledged      time.Time `json:"alert_acknowledged,omitzero"` // by a person, in PagerDuty or at the monitor
	AcknowledgedBy    string    `json:"alert_acknowledged_by,omitempty"`
	ProviderConfirmed time.Time `json:"provider_confirmed,omitzero"` // as a person has typed it in
	Recovering        time.Time `json:"recovering,omitzero"`         // when mail worked again after the last trouble
	Closed            time.Time `json:"closed,omitzero"`
	Ended             time.Time `json:"ended,omitzero"`         // time of the closing votes; later canaries do not count
	Resolved          time.Time `json:"resolved,omitzero"`      // the resolve was accepted by the pager
	Intermittent      bool      `json:"intermittent,omitempty"` // its mail failed again before it closed
	HadShare          bool      `json:"had_share,omitempty"`    // at some time, a share of its mail was late or failed

	// WasSuperseded is set if it closed because entirely other suspects had begun an outage, which is the next incident.
	WasSuperseded bool `json:"superseded,omitempty"`

	// WasMistaken is set if it closed because its outage was only a block of the monitor's own account.
	WasMistaken bool `json:"mistaken,omitempty"`

	// WasRemoved is set if it closed because its services had left the configuration. Nobody knows whether they work.
	WasRemoved bool `json:"removed,omitempty"`

	// These two are never stored. IsOpenElsewhere is set while mail may still fail that State does not speak for:
	// that of another domain, in one domain's part of the incident, or mail for which the incident was inferred.
	// Refused has the services whose mail is known to be refused, although their counts may not show that.
	IsOpenElsewhere bool     `json:"open_elsewhere,omitempty"`
	Refused         []string `json:"refused_services,omitempty"`

	// Departures has the services that got another provider before the close, or were removed before the monitor had
	// stopped waiting for their mail. It is not stored.
	Departures map[string]Departure `json:"departures,omitempty"`

	Votes     vote.Table `json:"votes,omitzero"` // the vote that opened it
	VoteTable string     `json:"vote_table"`     // that vote as text
	Timeline  []Event    `json:"timeline,omitempty"`

	DownRegions    []string `json:"down_regions,omitempty"`    // regions that voted down at any time, sorted
	OnlyUnreadable bool     `json:"only_unreadable,omitempty"` // mail could be sent, but the mailbox could not be read

	// Suspects are the providers that it names. Once it is over, they are those of its LastingSuspicions.
	Suspects []roster.Provider `json:"suspects,omitempty"`

	// Attribution is set if a person has narrowed Suspects and the suspects of Suspicions. Reports must show it.
	Attribution *Attribution `json:"attribution,omitempty"`

	// Decision is the newest remark of kind Responsible. It is internal, and people read Attribution instead.
	Decision *Remark `json:"decision,omitempty"`

	// Confirmation is the newest remark of kind ProviderConfirmed. It is internal: people read the field of that name.
	Confirmation *Remark `json:"confirmation,omitempty"`

	// FalseAlarm is the newest remark of that kind. It may withdraw the mark, so ask IsFalseAlarm. It is internal.
	FalseAlarm *Remark `json:"false_alarm,omitempty"`

	// Notices are the incidents that its suspects declared at about that time, oldest first. They change no figure.
	Notices []ProviderNotice `json:"notices,omitempty"`

	// Coordinators agree on the version of one of them: the first to close it among those that saw all of it.
	Recorded time.Time `json:"recorded,omitzero"` // when that one closed it
	Partial  bool      `json:"partial,omitempty"` // it started, or was cut off, during the incident

	Summary string `json:"summary,omitempty"` // what fails now; see wording.Headline
	Lead    string `json:"lead,omitempty"`    // the same in few words, with whom to call; only of a delivery incident
	Tally
}

// Impact is how an incident hits one service now.
type Impact struct {
	Service    string   `json:"service"`
	Level      Level    `json:"level"`                // as in Incident
	Unreadable bool     `json:"unreadable,omitempty"` // mail can be sent, but mailboxes cannot be read
	Regions    []string `json:"regions,omitempty"`    // that see the trouble
	Routes     []string `json:"routes,omitempty"`     // on which they see it

	Suspects []roster.Provider `json:"suspects,omitempty"` // one of them is at fault; none for a service without a path
}

// Suspicion says whom the regions suspected at a time in which they saw a service's mail blocked. Its times are those
// of the alert, and give no downtime: Tally.Spans has that.
type Suspicion struct {
	Service string    `json:"service"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to,omitzero"` // zero while it lasts

	Suspects  []roster.Provider `json:"suspects,omitempty"` // as in Scope
	IsDecided bool              `json:"decided,omitempty"`  // a person has named its one suspect
}

// WorstLevel returns the level of the incident at its worst.
func (in Incident) WorstLevel() Level {
	switch {
	case !in.IsDelivery():
		return in.Subject.Kind().Level()
	case len(in.Suspicions) > 0:
		return LevelOutage
	}
	return LevelDegraded
}

// ServiceNames returns the first services, separated by commas.
func (in Incident) ServiceNames() string { return strings.Join(Shorten(in.Services, "%d more"), ", ") }

// DurationBetween subtracts two times in whole seconds, so that the result matches the times
// that people see.
func DurationBetween(from, to time.Time) time.Duration {
	return to.Truncate(time.Second).Sub(from.Truncate(time.Second))
}

// OnsetLabel describes the onset for a timeline.
func (in Incident) OnsetLabel() string {
	if in.WorstLevel() == LevelBlind {
		return "too few regions can test"
	}
	return "first failure"
}

// Event is one line of an incident's time line.
type Event struct {
	At   time.Time `json:"at"`
	What EventKind `json:"what"` // opened, alerted, scope, recovering, closed, resolved ...
	Text string    `json:"text,omitempty"`

	Revision  string `json:"revision,omitempty"`   // of the alert, if this line changed it
	VoteTable string `json:"vote_table,omitempty"` // the vote table, if it changed
	// By is the coordinator that sent a notification, or the author of a remark.
	By          string   `json:"by,omitempty"`
	Via         string   `json:"via,omitempty"`          // the destination of a notification
	AlertNumber int      `json:"alert_number,omitempty"` // the number of an alert, from the second on
	LastAlert   int      `json:"last_alert,omitempty"`   // of an acknowledgement, as in Remark
	OnlyAt      []string `json:"only_at,omitempty"`      // the same

	// FirstAttempt is when an alert was first sent to Via, if that was before At.
	FirstAttempt time.Time `json:"first_attempt,omitzero"`
}

// Values of Event.What for notifications. The others are the kinds of transitions and remarks.
const (
	Alerted  EventKind = "alerted" // an alert was sent
	Ticketed EventKind = "ticket"  // a ticket was sent
	Resolved EventKind = "resolved"
)
