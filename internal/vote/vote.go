// Package vote defines a region's vote on a service. Package evidence forms it,
// wire carries it and verdict counts it. It is pure.
package vote

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Opinion is a region's answer to "is something wrong?".
type Opinion uint8

// The opinions.
const (
	Unsettled Opinion = iota // too little evidence either way; counts as silence
	Up
	Down    // mail fails or is slow
	Abstain // the region doubts its own network, clock or process
)

var opinionNames = []string{"unsettled", "up", "down", "abstain"}

// String returns the opinion's name.
func (o Opinion) String() string { return nameOf(opinionNames, "opinion", o) }

// MarshalText returns the opinion's name.
func (o Opinion) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText parses an opinion's name.
func (o *Opinion) UnmarshalText(b []byte) error { return parseName(opinionNames, "opinion", b, o) }

// Reason is the main reason for a vote.
type Reason uint8

// The reasons. Those up to Slow explain a down vote or a suspicion. The others
// explain an abstention or the lack of an opinion.
const (
	None         Reason = iota
	Unreachable         // DNS, connection or TLS failed, or the server stopped answering
	Refused             // the server replied 4xx or 5xx
	Overdue             // accepted, and absent for unusually long
	Missing             // accepted, and absent after the deadline
	BouncedBack         // a non-delivery report arrived
	Unreadable          // the mailbox cannot be read, so delivery is unknown
	Slow                // mail arrives much later than usual
	ControlFails        // our own network fails
	BadClock            // our clock disagrees with most peers
	Starved             // our process or its mesh links are overloaded
	Probation           // the region voted down alone too often
	OwnAccount          // our credentials, quota or reputation
	NoData              // no canary has arrived lately
	Starting            // the agent has just started
	Junked              // mail arrives in the junk folder
	OutsideFails        // each route fails at an outside provider
)

var reasonNames = []string{
	"", "unreachable", "refused", "overdue", "missing", "bounced", "unreadable", "slow",
	"control probe failed", "bad clock", "starved", "on probation", "own account", "no data", "starting",
	"junked", "outside provider fails",
}

// String returns the reason as people see it.
func (r Reason) String() string { return nameOf(reasonNames, "reason", r) }

// MarshalText returns the reason as people see it.
func (r Reason) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses the result of MarshalText.
func (r *Reason) UnmarshalText(b []byte) error { return parseName(reasonNames, "reason", b, r) }

// IsDelay reports whether the provider accepted the mail and may still deliver it.
func (r Reason) IsDelay() bool { return r == Overdue || r == Missing || r == Slow }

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

// Vote is an opinion and the facts behind it. Times are on the region's clock.
type Vote struct {
	Opinion  Opinion      `json:"opinion"`
	Reason   Reason       `json:"reason,omitempty"`
	Stage    probes.Stage `json:"stage,omitempty"`    // where canaries fail
	Code     int          `json:"code,omitempty"`     // SMTP reply code of the newest failure; 0 if none
	Enhanced string       `json:"enhanced,omitempty"` // its enhanced status code (RFC 3463)
	Routes   []string     `json:"routes,omitempty"`   // the routes that are down
	Weight   float64      `json:"weight,omitempty"`   // evidence in nats; a down vote takes 5, or 7.9 with three regions

	// Since is when the trouble or abstention began; with Starting, when the region can vote at the latest.
	Since   time.Time `json:"since,omitzero"`
	Last    time.Time `json:"last,omitzero"`    // when the newest canary in trouble was sent
	Arrived time.Time `json:"arrived,omitzero"` // when the newest canary that has arrived was sent
	Recent  Recent    `json:"-"`

	// Blocked is for how long canaries or scans show, without a break, that mail does not get through.
	// It is 0 once the newest has. It depends on no wall clock, and does not grow while a vote lingers.
	Blocked time.Duration `json:"-"`

	Suspects    roster.PartySet `json:"-"`                  // of the service's path: one of them is at fault
	MXUnchanged bool            `json:"-"`                  // the domain's records are as before the trouble
	Reply       string          `json:"reply,omitempty"`    // of the newest refusal, with its codes
	Remote      string          `json:"remote,omitempty"`   // the host that gave it, by the bounce
	Reporter    string          `json:"reporter,omitempty"` // the host that wrote the bounce
}

// IsSuspicious reports whether canaries fail, but too few for a down vote.
func (v Vote) IsSuspicious() bool {
	return v.Opinion == Unsettled && v.Reason != None && v.Reason <= Slow
}

// Recent summarizes the canaries of the last Timing.Deadline plus Timing.Linger.
type Recent struct {
	_               struct{}      `cbor:",toarray"`
	OnTime, Delayed uint32        // of those sent since the trouble began
	Due, Lost       uint32        // scheduled and accepted canaries past their deadline, and the absent ones among them
	Backlog         uint32        // in flight, and sent before the trouble ended
	Delay           time.Duration // the longest of the delayed that are absent, or were until within Timing.Deadline
	Slowest, Usual  time.Duration // the longest latency of an arrival, and the median in health
}

// Add returns the summary of both sets of canaries.
func (r Recent) Add(s Recent) Recent {
	return Recent{
		OnTime:  r.OnTime + s.OnTime,
		Delayed: r.Delayed + s.Delayed,
		Due:     r.Due + s.Due,
		Lost:    r.Lost + s.Lost,
		Backlog: r.Backlog + s.Backlog,
		Delay:   max(r.Delay, s.Delay),
		Slowest: max(r.Slowest, s.Slowest),
		Usual:   max(r.Usual, s.Usual),
	}
}

// CombineRoutes returns a region's vote on a service from its votes on the routes.
// With roster.Any the worst route decides, and with roster.All the best. Its
// mail has stalled only if that of all routes in trouble has.
//
// With roster.All, a route without data or with a refused login cannot tell. It counts only if no
// route can, or one expired password would hide an outage.
func CombineRoutes(how roster.Combine, votes []Vote) Vote {
	if len(votes) == 0 {
		return Vote{Reason: NoData}
	}
	if how == roster.All {
		if telling := slices.DeleteFunc(slices.Clone(votes), Vote.cannotTell); len(telling) > 0 {
			votes = telling
		}
	}

	out := votes[0]
	var down []string
	var arrived, newest time.Time
	for _, v := range votes {
		if v.Arrived.After(newest) {
			newest = v.Arrived
		}
		down = append(down, v.Routes...)
		if v.Opinion != Up && v.Arrived.After(arrived) {
			arrived = v.Arrived
		}

		decides := isWorse(v, out)
		if how == roster.All {
			decides = isWorse(out, v)
		}
		if decides {
			out = v
		}
	}

	if out.Opinion == Down {
		out.Routes = down
		out.Arrived = arrived
	} else if out.Opinion == Up && how == roster.All {
		out.Arrived = newest
	}
	return out
}

func (v Vote) cannotTell() bool {
	isLoginRefused := v.Opinion == Down && v.Stage == probes.StageAuth
	return v.Reason == NoData || isLoginRefused
}

func isWorse(a, b Vote) bool {
	if a.severity() != b.severity() {
		return a.severity() > b.severity()
	}
	return a.Weight > b.Weight
}

func (v Vote) severity() int {
	switch {
	case v.Opinion != Down:
		return slices.Index([]Opinion{Up, Unsettled, Abstain}, v.Opinion)
	case v.Stage == probes.StageAuth: // counts only with a second credential domain
		return 3
	case v.Reason.IsDelay():
		return 4
	}
	return 5
}
