package vote

import (
	"time"

	"mailquorum/internal/decision/blame"
)

// ChangeKind is a fact about a service's path that regions watch.
type ChangeKind string

// The kinds of change.
const (
	ChangedMX     ChangeKind = "mx"    // the domain's MX records, or "none"
	ChangedSPF    ChangeKind = "spf"   // the receiver's result for a route (RFC 8601), or "none"
	ChangedDKIM   ChangeKind = "dkim"  // the same
	ChangedDMARC  ChangeKind = "dmarc" // the same
	ClearText     ChangeKind = "tls"   // how many hops of a route use no TLS; only an increase is told
	IdleExchanger ChangeKind = "idle"  // the preferred exchangers that no longer get mail; told while there are any
)

// Change says that a fact has a new value.
type Change struct {
	Kind  ChangeKind `json:"Kind"`
	Route string     `json:"Route"` // empty for a fact of the domain
	Old   string     `json:"Old"`
	New   string     `json:"New"`
	At    time.Time  `json:"At"` // when the region noticed it
}

// IsSame reports whether two regions tell of the same change.
func (c Change) IsSame(other Change) bool {
	return c.Kind == other.Kind && c.Route == other.Route && c.New == other.New
}

// MX is what the sender's lookups say about the MX records of an inbound service's domain.
type MX struct {
	_       struct{} `cbor:",toarray"`
	Service uint16   // index into Roster.Services
	State   blame.MX
	IsUsual bool // the domain has records, and they have not changed within a day
}
