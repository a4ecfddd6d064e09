// Package vote defines how one region sees a service: its opinion with the reason, the faults of its own host and
// accounts, and the changes that it has noticed. Package verdict derives the opinion from the region's observations.
// The votes are counted by package quorum. Both are pure, like this one.
package vote

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/probes"
)

// Opinion is a region's answer to "is something wrong?".
type Opinion uint8

// The opinions.
const (
	Unsettled Opinion = iota // there is too little evidence either way
	Up
	Down    // mail fails or is slow
	Abstain // the region distrusts its own network, clock or process
)

var opinionNames = []string{
	Unsettled: "unsettled",
	Up:        "up",
	Down:      "down",
	Abstain:   "abstain",
}

// String returns the opinion's name.
func (o Opinion) String() string { return nameOf(opinionNames, "opinion", o) }

// MarshalText returns the opinion's name.
func (o Opinion) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText parses an opinion's name.
func (o *Opinion) UnmarshalText(b []byte) error { return parseName(opinionNames, "opinion", b, o) }

// Reason is the main reason for a vote.
type Reason uint8

// The reasons. Those up to Slow say why canaries fail. The others say why a region abstains, or has no opinion.
const (
	None          Reason = iota
	Unreachable          // DNS, connection or TLS failed, or the server stopped answering
	Refused              // the server replied 4xx or 5xx
	Overdue              // accepted, and absent for unusually long
	Missing              // accepted, and absent after the deadline
	BouncedBack          // a non-delivery report arrived
	Unreadable           // the mailbox cannot be read, so delivery is unknown
	Slow                 // mail arrives much later than usual
	ControlFails         // our own network fails
	BadClock             // our clock disagrees with most peers
	Starved              // our process or its mesh links are overloaded
	OwnAccount           // a server refuses our credentials, or finds fault with our quota or reputation
	NoData               // no canary has arrived lately
	Starting             // no canary of the region has a result yet
	Junked               // mail arrives in the junk folder
	OutsideFails         // each route fails at an outside provider
	BadResolver          // our DNS resolver gives other answers than the public ones
	PortsClosed          // the mail servers of unrelated companies have fallen silent together
	CannotReceive        // mail may not reach our own port 25
)

// reasonNames are stored with each incident, so they never change.
var reasonNames = []string{
	None:          "",
	Unreachable:   "unreachable",
	Refused:       "refused",
	Overdue:       "overdue",
	Missing:       "missing",
	BouncedBack:   "bounced",
	Unreadable:    "unreadable",
	Slow:          "slow",
	ControlFails:  "control probe failed",
	BadClock:      "bad clock",
	Starved:       "starved",
	OwnAccount:    "own account",
	NoData:        "no data",
	Starting:      "starting",
	Junked:        "junked",
	OutsideFails:  "outside provider fails",
	BadResolver:   "bad resolver",
	PortsClosed:   "mail ports closed",
	CannotReceive: "cannot receive mail",
}

// String returns the reason as people see it.
func (r Reason) String() string { return nameOf(reasonNames, "reason", r) }

// MarshalText returns the reason as people see it.
func (r Reason) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses the result of MarshalText.
func (r *Reason) UnmarshalText(b []byte) error { return parseName(reasonNames, "reason", b, r) }

// IsDelay reports whether the provider accepted the mail and may still deliver it.
func (r Reason) IsDelay() bool { return r == Overdue || r == Missing || r == Slow }

// IsPathFault reports whether the region cannot reach some mail servers through a fault of its own host.
func (r Reason) IsPathFault() bool { return r == BadResolver || r == PortsClosed }

func nameOf[T ~uint8](names []string, kind string, v T) string {
	if int(v) < len(names) {
		return names[v]
	}
	return fmt.Sprintf("%s(%d)", kind, uint8(v))
}

func parseName[T ~uint8](names []string, kind string, name []byte, v *T) error {
	i := slices.Index(names, string(name))
	if i < 0 {
		return fmt.Errorf("unknown %s %q", kind, name)
	}
	*v = T(i)
	return nil
}

// Vote is what one region's newest observations say about a service or a route. It is for people to read:
// the verdict is taken from the observations themselves.
type Vote struct {
	Opinion  Opinion      `json:"opinion"`
	Reason   Reason       `json:"reason,omitempty"`
	Stage    probes.Stage `json:"stage,omitempty"`    // where canaries fail
	Code     int          `json:"code,omitempty"`     // SMTP reply code of the newest failure; 0 if none
	Enhanced string       `json:"enhanced,omitempty"` // its enhanced status code (RFC 3463)
	Routes   []string     `json:"routes,omitempty"`   // the routes that are down

	Since   time.Time `json:"since,omitzero"`   // when the trouble or the abstention began
	Last    time.Time `json:"last,omitzero"`    // when the newest canary in trouble was sent
	Arrived time.Time `json:"arrived,omitzero"` // when the newest canary that has arrived was sent

	Usual time.Duration `json:"-"` // the median delivery time of the last few canaries that were not overdue

	Reply  string `json:"reply,omitempty"`  // the reply to the newest refused canary, with its codes
	Remote string `json:"remote,omitempty"` // the host that gave it, if a bounce names it

	// Error says why a server could not be reached or a mailbox could not be read. Only notifications quote it.
	Error string `json:"-"`

	// AccountReply takes the place of Reply if our own account is refused. Only notifications quote it.
	AccountReply probes.Reply `json:"-"`

	// RefusesLogin is set with Unreadable if the mailbox's server refuses a login whose secret is right.
	RefusesLogin bool `json:"refuses_login,omitempty"`

	// BlocksTenant is set if the domain's own provider refuses all outbound mail of the tenant, as after spam.
	BlocksTenant bool `json:"blocks_tenant,omitempty"`

	// IsUnauthenticated is set if outbound mail is refused because the domain fails SPF, DKIM or DMARC.
	IsUnauthenticated bool `json:"-"`

	// HasBadCertificate is set with Unreadable if the certificate of the mailbox's server is not accepted.
	HasBadCertificate bool `json:"bad_certificate,omitempty"`
}

// IsSuspicious reports whether the region's canaries fail, but too few of them for a down vote.
func (v Vote) IsSuspicious() bool {
	return v.Opinion == Unsettled && v.Reason != None && v.Reason <= Slow
}

// Codes returns the reply code and the enhanced status code, as far as the vote has them: "550 5.7.1".
func (v Vote) Codes() string {
	if v.Code == 0 {
		return v.Enhanced
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", v.Code, v.Enhanced))
}
