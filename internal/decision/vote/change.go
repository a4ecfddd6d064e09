package vote

import (
	"time"

	"mailquorum/internal/decision/blame"
)

// ChangeKind is a fact about a service's path that the regions watch for changes.
type ChangeKind string

// The kinds of change.
const (
	ChangedMX     ChangeKind = "mx"    // the domain's MX records, or "none"
	ChangedSPF    ChangeKind = "spf"   // the receiver's SPF result for a route (RFC 8601), or "none"
	ChangedDKIM   ChangeKind = "dkim"  // its DKIM result
	ChangedDMARC  ChangeKind = "dmarc" // its DMARC result
	ClearText     ChangeKind = "tls"   // how many hops of a route use no TLS; only an increase counts
	IdleExchanger ChangeKind = "idle"  // the preferred MX servers through which no mail comes any more
)

// Change says that a watched fact, such as the domain's MX records, has a new value.
type Change struct {
	Kind  ChangeKind `json:"Kind"`
	Route string     `json:"Route"` // empty for a fact of the domain
	Old   string     `json:"Old"`
	New   string     `json:"New"`
	At    time.Time  `json:"At"` // when the region noticed it
}

// IsSame reports whether two regions have seen the same change.
func (c Change) IsSame(other Change) bool {
	return c.Kind == other.Kind && c.Route == other.Route && c.New == other.New
}

// MX is what one region's DNS lookups say about the MX records of a domain.
type MX struct {
	_       struct{} `cbor:",toarray"`
	Service uint16   // the domain's inbound service, as an index into Roster.Services
	State   blame.MX
	IsUsual bool // the domain has records, and they have not changed within a day
}
