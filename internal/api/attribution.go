package api

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// Attribution is a person's decision that one provider is responsible for some of an incident's downtime.
type Attribution struct {
	Provider roster.Provider `json:"provider"`
	Services []string        `json:"services,omitempty"` // whose downtime it is about, sorted

	// These are internal: do not show them to the public or to a provider.
	Author string    `json:"author,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Reason string    `json:"reason,omitempty"`

	// IsPartial is set if some of the downtime of its services has other suspects, or is not settled yet.
	IsPartial bool `json:"partial,omitempty"`

	// Overrules are the providers that the measurements had named instead, if the decision contradicts them.
	Overrules []roster.Provider `json:"overrules,omitempty"`
}

// NamedProvider returns the provider that a remark of kind Responsible names.
func (r Remark) NamedProvider() roster.Provider {
	return roster.Provider{Kind: r.ProviderKind, Name: r.Provider}
}

// IsExcused reports whether a person has blamed the downtime on the monitor's own end of the path: an outside
// account, a relay, or the regions' port 25. Nothing is then known about the domain's mail in that time.
func (d Suspicion) IsExcused() bool { return d.IsDecided && d.Suspects[0].IsOurOwnEnd() }

// Wait is the longest time that a test message of one service spent between two of its Received fields. It
// suggests who held the mail, and charges nobody.
type Wait struct {
	Service string        `json:"service"`
	Length  time.Duration `json:"length_ns"`

	// Providers are those that took part, in the order in which the mail met them. There is one if the mail waited
	// between its own servers, and two if it waited at a handover. There are more if servers could not be told apart.
	Providers []roster.Provider `json:"providers"`

	// PointsTo are those of Providers that the regions suspect too, or all of them if the regions suspect none.
	PointsTo []roster.Provider `json:"points_to"`
}

// LongestWait returns the longest of Waits, or false if there is none.
func (t Tally) LongestWait() (Wait, bool) {
	if len(t.Waits) == 0 {
		return Wait{}, false
	}
	return slices.MaxFunc(t.Waits, func(a, b Wait) int { return cmp.Compare(a.Length, b.Length) }), true
}

// OutsideHold is the time [From, To) in which an outside provider has held a service's test messages.
type OutsideHold struct {
	Service string    `json:"service"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
}

// IsFalseAlarm reports whether a person has marked the incident as a false alarm. It is then not public, and its
// downtime and degraded time count as unknown.
func (in Incident) IsFalseAlarm() bool {
	return in.FalseAlarm != nil && !in.FalseAlarm.Withdraws && in.IsDelivery() && !in.Closed.IsZero()
}

// OverruledIncident is a false alarm in an SLA account.
type OverruledIncident struct {
	Incident string    `json:"incident"`
	From     time.Time `json:"from"`    // its onset
	Minutes  int       `json:"minutes"` // of the account's unknown ones
}
