package api

import (
	"cmp"
	"fmt"
	"time"

	"mailquorum/internal/cluster/wire"
)

// Subjects of alerts that have no incident. Their second part is the silence's ID, or the node that tests,
// after the ID of a drill.
const (
	SubjectSilence SubjectKind = "silence"
	SubjectTest    SubjectKind = "test"
)

// SubjectKeepAlive is the kind of the monthly message that keeps a destination in use. The second part of its subject
// is that destination.
const SubjectKeepAlive SubjectKind = "keep-alive"

// AlertID identifies an alert. It holds no observed fact, so all coordinators derive the same.
// Compare alerts by their IDs: the key is for destinations and people, and nothing parses it.
type AlertID struct {
	Cluster string  `json:"cluster"`
	Subject Subject `json:"subject"`
	Epoch   uint64  `json:"epoch"`

	// Sequence counts the incident's alerts from 0. Each has a key of its own, because PagerDuty
	// wakes nobody for an update of an acknowledged alert.
	Sequence int `json:"sequence,omitempty"`
}

// Key returns the key by which destinations merge the alert's events:
// "mailquorum/CLUSTER/[alert-2/]SUBJECT/EPOCH". It counts alerts from 1, as people do.
//
// Alerts of SubjectUnconfirmed have no EPOCH. Their sender may be cut off, so the others must be able to
// resolve them without knowing it.
func (a AlertID) Key() string {
	key := "mailquorum/" + a.Cluster + "/"
	if a.Subject.Kind() == SubjectUnconfirmed {
		return key + string(a.Subject)
	}

	if a.Sequence > 0 {
		key += fmt.Sprintf("alert-%d/", a.Sequence+1)
	}
	return key + IncidentID(a.Subject, a.Epoch)
}

// WithSequence returns the ID of another alert of the same incident. The first alert is 0.
func (a AlertID) WithSequence(sequence int) AlertID {
	a.Sequence = sequence
	return a
}

// Compare orders alerts by cluster, subject, epoch and sequence number. It returns -1, 0 or 1.
func (a AlertID) Compare(b AlertID) int {
	return cmp.Or(
		cmp.Compare(a.Cluster, b.Cluster),
		cmp.Compare(a.Subject, b.Subject),
		cmp.Compare(a.Epoch, b.Epoch),
		cmp.Compare(a.Sequence, b.Sequence),
	)
}

// ToWire returns the ID as a receipt carries it.
func (a AlertID) ToWire() wire.Alert {
	return wire.Alert{
		Cluster:  a.Cluster,
		Subject:  string(a.Subject),
		Epoch:    a.Epoch,
		Sequence: uint16(a.Sequence),
	}
}

// AlertFromWire returns the ID in a receipt.
func AlertFromWire(w wire.Alert) AlertID {
	return AlertID{
		Cluster:  w.Cluster,
		Subject:  Subject(w.Subject),
		Epoch:    w.Epoch,
		Sequence: int(w.Sequence),
	}
}

// IncidentID returns the name under which people find an incident: "SUBJECT/EPOCH".
func IncidentID(s Subject, epoch uint64) string { return fmt.Sprintf("%s/%d", s, epoch) }

// Due is an alert or a ticket that is open, or that would be if it had a destination and no silence.
type Due struct {
	Incident   string `json:"incident,omitempty"`
	Summary    string `json:"summary,omitempty"` // of a ticket that has no incident
	IsAlert    bool   `json:"alert,omitempty"`
	IsSilenced bool   `json:"silenced,omitempty"` // a silence or maintenance covers all of its mail

	// IsUncertain is set if the coordinator cannot tell yet whether a group's alert concerns these services.
	IsUncertain bool `json:"uncertain,omitempty"`
}

// WaitingAlert is an alert that is due, and that a destination has failed to accept. The coordinators keep trying.
type WaitingAlert struct {
	Incident    string    `json:"incident"`
	Destination string    `json:"destination"`
	Answer      string    `json:"answer,omitempty"`  // to the last attempt, or the connection's error; without secrets
	Since       time.Time `json:"since"`             // the first attempt
	IsUnheard   bool      `json:"unheard,omitempty"` // no other destination has accepted it either
}

// DrillResult is one entry of GET /api/v1/drills/<ID of the remark>: what became of one coordinator's alert
// at one destination.
type DrillResult struct {
	Coordinator string  `json:"coordinator"`
	Destination string  `json:"destination"`
	Trigger     Attempt `json:"trigger"`
	Resolve     Attempt `json:"resolve"`
}

// IsIncomplete reports whether the destination lacks the alert or its resolve.
func (r DrillResult) IsIncomplete() bool { return r.Trigger != Accepted || r.Resolve != Accepted }

// Attempt says how far a notification has got.
type Attempt string

// The values of Attempt.
const (
	NotTried    Attempt = "not tried"    // or that coordinator is not heard
	BeingSent   Attempt = "being sent"   // the first attempt has no result yet
	NotAccepted Attempt = "not accepted" // an attempt has failed
	Accepted    Attempt = "accepted"
)
