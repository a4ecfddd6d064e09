package wire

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
	Control     Part = iota + 1
	Mailbox          // refuses our login, throttles us, or is full
	Route            // the submission server refuses us, or our mail
	Scan             // a mailbox cannot be read, and our account is not the cause
	Path             // this host cannot reach a mail server; the name is a vote.Reason, and the reason says what to check
	Slow             // this process, or its reading of a mailbox, is slow; the name says which
	Port             // mail does not seem to reach this host's own receiver; the name is the port
	Reserve          // a daily limit allows no more mail beyond the schedule; the name is that of the roster.Reserve
	Cleanup          // old canaries in a mailbox cannot be deleted
	Clue             // what may have stopped a route's mail; a stranger may have written the reason, so no notification may quote it
	Address          // a relay's mail arrives only at a plus address; the name is the domain, and the reason has both addresses
	Certificate      // of a mail server, expires soon; the name is that server, and the reason is a whole clause
)

// IsAccount reports whether the fault is a refusal of one of our accounts.
func (f Fault) IsAccount() bool { return f.Part == Mailbox || f.Part == Route }

// IsFullMailbox reports whether the fault is a mailbox that is over its quota.
func (f Fault) IsFullMailbox() bool { return f.Part == Mailbox && f.Hint == probes.HintOfFullMailbox }

func (f Fault) isOfHost() bool {
	return f.Part == Control || f.Part == Path || f.Part == Slow || f.Part == Port || f.Part == Reserve
}

// Limits on the faults in a report. Each report repeats them, so they must stay small.
const (
	maxFaults        = 4
	maxFaultServices = 4
)

// CanAffect reports whether the fault concerns the service with that roster index. One of the host
// itself concerns all services.
func (f Fault) CanAffect(service int) bool {
	return f.isOfHost() || slices.Contains(f.Services, uint16(service))
}

// PartName returns the component and its name, such as "mailbox inbox".
func (f Fault) PartName() string {
	prefixes := map[Part]string{Control: "control ", Mailbox: "mailbox ", Scan: "mailbox ", Cleanup: "mailbox ", Route: "route ", Clue: "route ", Port: "port "}
	return prefixes[f.Part] + probes.Clean(f.Name)
}

// String describes the fault and its reason.
func (f Fault) String() string {
	s := f.PartName() + " fails"
	switch f.Part {
	case Mailbox, Scan:
		s = f.PartName() + " cannot be read"
		if f.IsFullMailbox() {
			s = f.PartName() + " is full"
		}
	case Address:
		s = f.PartName() + ": test messages arrive only at a plus address, so a rule or the relay's suppression list stops the plain one"
	case Certificate:
		return probes.Clean(f.Reason)
	case Route:
		s = "mail over " + f.PartName() + " is refused"
	case Slow:
		s = f.PartName() + " is slow"
	case Reserve:
		s = "the daily limit on what " + f.PartName() + " has no reserve left for follow-up messages, so an alert would come later than usual"
	case Cleanup:
		s = "old test messages in " + f.PartName() + " cannot be deleted"
	case Port:
		s = f.PartName() + " receives no mail"
	case Path, Clue:
		s = f.PartName()
	}
	if f.Reason != "" {
		s += ": " + probes.Clean(f.Reason)
	}
	return s
}

// Public is String without the server's text, because the status page may be public.
func (f Fault) Public() string {
	if !f.isOfHost() && f.Part != Certificate {
		f.Reason = replyCodes.FindString(f.Reason)
	}
	return f.String()
}

// replyCodes matches the codes at the start of a refusal: "535 5.7.8", "login: NO [EXPIRED]".
var replyCodes = regexp.MustCompile(`^(\w+: )?(\d{3}( \d\.\d{1,3}\.\d{1,3})?|(NO|BAD|BYE)( \[[A-Z-]+\])?)`)

// AddFaults adds faults to the report, truncated to the limits.
func (r *Report) AddFaults(all []Fault) {
	for _, f := range all[:min(len(all), maxFaults)] {
		f.Reason = probes.Clean(f.Reason)
		f.Hint = probes.Clean(f.Hint)
		f.Services = f.Services[:min(len(f.Services), maxFaultServices)]
		r.Faults = append(r.Faults, f)
	}
}

// MayOmitFaults reports whether the sender may have more faults than the report has room for.
func (r *Report) MayOmitFaults() bool {
	return len(r.Faults) >= maxFaults && r.Faults[len(r.Faults)-1].Part != Clue // clues come last
}

// FindFault returns the report's first fault of a part, and whether it has one.
func (r *Report) FindFault(p Part) (Fault, bool) {
	if i := slices.IndexFunc(r.Faults, func(f Fault) bool { return f.Part == p }); i >= 0 {
		return r.Faults[i], true
	}
	return Fault{}, false
}
