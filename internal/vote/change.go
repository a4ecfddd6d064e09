package vote

import (
	"fmt"
	"strings"
	"time"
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
	Kind     ChangeKind
	Route    string // empty for a fact of the domain
	Old, New string
	At       time.Time // when the region noticed it
}

// IsSame reports whether two regions tell of the same change.
func (c Change) IsSame(other Change) bool {
	return c.Kind == other.Kind && c.Route == other.Route && c.New == other.New
}

// Describe words the change as a sentence. domain may be empty unless it is about exchangers.
func (c Change) Describe(domain string) string {
	switch c.Kind {
	case ChangedMX:
		return fmt.Sprintf("The MX records of %s changed from %s to %s.", domain, c.Old, c.New)
	case IdleExchanger:
		return fmt.Sprintf("No mail to %s comes through %s any more, although its MX records prefer that host.",
			domain, c.New)
	case ClearText:
		return fmt.Sprintf("Mail on route %s travels further in clear text: its hops without TLS went from %s to %s.",
			c.Route, c.Old, c.New)
	}
	method := strings.ToUpper(string(c.Kind))
	return fmt.Sprintf("The %s result on route %s changed from %s to %s.", method, c.Route, c.Old, c.New)
}
