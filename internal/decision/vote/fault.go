package vote

import (
	"regexp"
	"slices"

	"mailquorum/probes"
)

// Fault is a control or a path that fails, an account of ours that is refused, or a failed scan. The status page
// and tickets show it. No verdict on delivery depends on it.
type Fault struct {
	Part     Part     `cbor:"1,keyasint"`
	Name     string   `cbor:"2,keyasint"`           // at most roster.MaxName bytes
	Reason   string   `cbor:"3,keyasint,omitempty"` // the server's reply or the error; at most probes.MaxServerText bytes
	Since    int64    `cbor:"4,keyasint,omitempty"` // Unix seconds of the sender's clock
	Services []uint16 `cbor:"5,keyasint,omitempty"` // the affected ones, as indexes into Roster.Services
	Hint     string   `cbor:"6,keyasint,omitempty"` // what to do; at most probes.MaxServerText bytes
}

// Part is the component of an agent that has a fault.
type Part uint8

// The parts.
const (
	PartControl     Part = iota + 1
	PartMailbox          // refuses our login, throttles us, or is full
	PartRoute            // the submission server refuses us, or our mail
	PartScan             // a mailbox cannot be read, and our account is not the cause
	PartPath             // this host cannot reach a mail server; the name is a vote.Reason, and the reason says what to check
	PartSlow             // this process, or its reading of a mailbox, is slow; the name says which
	PartPort             // mail does not seem to reach this host's own receiver; the name is the port
	PartReserve          // a daily limit allows no more mail beyond the schedule; the name is that of the roster.Reserve
	PartCleanup          // old canaries in a mailbox cannot be deleted
	PartClue             // what may have stopped a route's mail; a stranger may have written the reason, so no notification may quote it
	PartAddress          // a relay's mail arrives only at a plus address; the name is the domain, and the reason has both addresses
	PartCertificate      // of a mail server, expires soon; the name is that server, and the reason is a whole clause
)

// IsAccount reports whether the fault is a refusal of one of our accounts.
func (f Fault) IsAccount() bool { return f.Part == PartMailbox || f.Part == PartRoute }

// IsFullMailbox reports whether the fault is a mailbox that is over its quota.
func (f Fault) IsFullMailbox() bool {
	return f.Part == PartMailbox && f.Hint == probes.HintOfFullMailbox
}

func (f Fault) isOfHost() bool {
	return f.Part == PartControl || f.Part == PartPath || f.Part == PartSlow || f.Part == PartPort || f.Part == PartReserve
}

// CanAffect reports whether the fault concerns the service with that roster index. One of the host
// itself concerns all services.
func (f Fault) CanAffect(service int) bool {
	return f.isOfHost() || slices.Contains(f.Services, uint16(service))
}

// PartName returns the component and its name, such as "mailbox inbox".
func (f Fault) PartName() string {
	prefixes := map[Part]string{PartControl: "control ", PartMailbox: "mailbox ", PartScan: "mailbox ", PartCleanup: "mailbox ", PartRoute: "route ", PartClue: "route ", PartPort: "port "}
	return prefixes[f.Part] + probes.Clean(f.Name)
}

// String describes the fault and its reason.
func (f Fault) String() string {
	s := f.PartName() + " fails"
	switch f.Part {
	case PartMailbox, PartScan:
		s = f.PartName() + " cannot be read"
		if f.IsFullMailbox() {
			s = f.PartName() + " is full"
		}
	case PartAddress:
		s = f.PartName() + ": test messages arrive only at a plus address, so a rule or the relay's suppression list stops the plain one"
	case PartCertificate:
		return probes.Clean(f.Reason)
	case PartRoute:
		s = "mail over " + f.PartName() + " is refused"
	case PartSlow:
		s = f.PartName() + " is slow"
	case PartReserve:
		s = "the daily limit on what " + f.PartName() + " has no reserve left for follow-up messages, so an alert would come later than usual"
	case PartCleanup:
		s = "old test messages in " + f.PartName() + " cannot be deleted"
	case PartPort:
		s = f.PartName() + " receives no mail"
	case PartPath, PartClue:
		s = f.PartName()
	}
	if f.Reason != "" {
		s += ": " + probes.Clean(f.Reason)
	}
	return s
}

// Public is String without the server's text, because the status page may be public.
func (f Fault) Public() string {
	if !f.isOfHost() && f.Part != PartCertificate {
		f.Reason = replyCodes.FindString(f.Reason)
	}
	return f.String()
}

// replyCodes matches the codes at the start of a refusal: "535 5.7.8", "login: NO [EXPIRED]".
var replyCodes = regexp.MustCompile(`^(\w+: )?(\d{3}( \d\.\d{1,3}\.\d{1,3})?|(NO|BAD|BYE)( \[[A-Z-]+\])?)`)
