// Package excuse decides whether a failure is the monitor's own trouble. It is pure.
//
// The monitor has a few parts of its own: each host, its port 25, each outside sender, and for each account its
// sending, its reading and the space in its mailbox. Package observer tracks when each part was broken. A failure is
// set aside if its canary needed a part that was broken.
//
// The region that sent a canary calls [Find], and sends the result with its observation. The alert, the downtime, the
// tickets and the status page all read that result. A new excuse is a constant and a row of the table in this file.
package excuse

import (
	"slices"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// The excuses. The history stores these names, so they never change. Describe says what each means.
const (
	Network    probes.Excuse = "network"
	Clock      probes.Excuse = "clock"
	Host       probes.Excuse = "host"
	Off        probes.Excuse = "off"
	Greylisted probes.Excuse = "greylisted"
	Full       probes.Excuse = "full"
	Account    probes.Excuse = "account"
	Port       probes.Excuse = "port"
	Outside    probes.Excuse = "outside"
	Suppressed probes.Excuse = "suppressed"
	Setup      probes.Excuse = "setup"
	Alias      probes.Excuse = "alias"
	NoAddress  probes.Excuse = "no-address"
)

// Broken says which of the monitor's parts on a canary's route were broken while it was under way.
type Broken struct {
	Network bool // most of the host's control probes failed
	Clock   bool // the host's clock disagreed with those of most other hosts
	Process bool // the process, or its links to the other hosts, were overloaded

	Port   bool // the host's port 25 may have been closed to the domain's servers
	Sender bool // the outside account was also holding or losing its mail to our own port

	Sending bool // the server had refused two logins of the sending account in a row
	Reading bool // the server had refused two logins to the mailbox in a row
	Space   bool // the server had said that the mailbox is full

	Receiver bool // the mailbox could not be read
	Address  bool // mail to a fresh plus address arrived, and mail to this canary's address did not
}

// Case is a canary, or a period in which a mailbox could not be read, with all that its region knows about it.
// Observation.Excuse is the earlier result of Find, if any.
type Case struct {
	*observation.Observation
	Service *roster.Service
	Broken  Broken

	IsMXBroken bool // the domain's MX records are gone, or lead elsewhere

	// HasOwnAddress is set for a content canary whose route has another recipient than the plain canaries.
	HasOwnAddress bool
}

// Effect is what an excuse means for the verdict on the mail.
type Effect uint8

// The effects.
const (
	None          Effect = iota // there is no excuse, so a failure counts
	Ignored                     // the canary is treated as if it had not been sent
	CannotTell                  // the region knows nothing about the mail
	AccountFails                // the route cannot be tested until somebody repairs our account
	OutsideFails                // the route cannot be tested until the outside provider works again
	CannotReceive               // the route cannot be tested until mail reaches our port 25
	Unproven                    // the mail has never worked, so its failure is a ticket and no outage
)

// rule gives one excuse with its condition, its effect, and its words for people.
type rule struct {
	excuse  probes.Excuse
	effect  Effect
	words   string
	applies func(Case) bool

	isProvisional bool // later evidence can take it back; other excuses stay until the canary arrives
}

// rules are in the order in which they decide.
var rules = []rule{
	{
		excuse: Network, effect: CannotTell, words: "the region's own network failed",
		applies: func(c Case) bool { return c.Broken.Network && !c.Outcome.HasArrived() },
	},
	{
		excuse: Clock, effect: CannotTell, words: "the region's clock was wrong",
		applies: func(c Case) bool { return c.Broken.Clock && !c.Outcome.HasArrived() && !c.isPlainRefusal() },
	},
	{
		excuse: Greylisted, effect: Ignored, words: "a server greylisted it, and it was not sent again",
		applies: func(c Case) bool { return c.Outcome == probes.Unknown && !c.IsScan && c.Reply.Code/100 == 4 },
	},
	{
		excuse: NoAddress, effect: Ignored, words: "the address for the test messages with a PDF is unknown",
		applies: func(c Case) bool { return c.HasOwnAddress && !c.IsScan && probes.IsUnknownRecipient(c.Reply) },
	},
	{
		excuse: Full, effect: AccountFails, words: "the test mailbox was full",
		applies: func(c Case) bool {
			isTurnedAway := c.Outcome == probes.Policy && (c.IsScan || probes.ConcernOf(c.Reply) == probes.ConcernsMailbox)
			return c.Broken.Space && (c.IsAbsent() || c.isLate() || isTurnedAway)
		},
	},
	{
		excuse: Account, effect: AccountFails, words: "the monitor's account was refused",
		applies: Case.failsAtAccount,
	},
	{
		excuse: Host, effect: CannotTell, words: "the monitor's host was at fault",
		applies: func(c Case) bool { return c.Broken.Process && !c.Outcome.HasArrived() || c.Outcome == probes.Unknown },
	},
	{
		excuse: Off, effect: CannotTell, words: "the monitor was not running",
		applies: func(Case) bool { return false }, // only a host's time off gets it, and never a canary
	},
	{
		excuse: Port, effect: CannotReceive, words: "the monitor's port 25 may have been closed",
		applies: func(c Case) bool {
			path := c.Service.Path
			isRefusedByUs := path.EndsAtMonitor(c.Route) && c.Refusers == path.OwnEnd(c.Route)
			return c.Broken.Port && (c.IsAbsent() || c.IsRefused()) || isRefusedByUs || c.HasWaited
		},
	},
	{
		excuse: Outside, effect: OutsideFails, words: "the monitor's relay or outside account failed",
		applies: Case.failsAtOutsider,
	},
	{
		excuse: Suppressed, effect: Ignored, words: "the monitor's relay may have been dropping the mail to that address",
		applies:       func(c Case) bool { return c.Broken.Address && !c.Outcome.HasArrived() },
		isProvisional: true,
	},
	{
		excuse: Setup, effect: Unproven, words: "this mail was being set up, and had not worked yet",
		applies:       func(c Case) bool { return c.IsSetup && (c.hasFailed() || c.Outcome.HasArrived()) },
		isProvisional: true,
	},
	{
		// Only the history gets it, for a canary that has arrived in time. No failure is set aside for it.
		excuse: Alias, effect: CannotTell, words: "its sender was replaced by an address in another domain",
		applies:       func(Case) bool { return false },
		isProvisional: true,
	},
}

// Find returns the monitor's own trouble that may explain the fate of a canary, or "" if there is none.
func Find(c Case) probes.Excuse {
	for _, r := range rules {
		if r.applies(c) || r.excuse == c.Excuse && r.lasts(c) {
			return r.excuse
		}
	}
	return ""
}

// lasts reports whether an excuse that was found earlier still holds. It normally ends when the canary arrives: the
// mailbox's server gives the time of arrival, so a delay is real even if the region had trouble meanwhile. It stays if
// the canary had to wait for the broken part, such as a full mailbox.
func (r rule) lasts(c Case) bool {
	switch {
	case r.isProvisional:
		return false
	case c.Outcome.HasArrived():
		return c.isLate() && (r.excuse == Outside || r.excuse == Full || c.Service.Path.EndsAtMonitor(c.Route))
	}
	return true
}

func ruleOf(e probes.Excuse) rule {
	if i := slices.IndexFunc(rules, func(r rule) bool { return r.excuse == e }); i >= 0 {
		return rules[i]
	}
	return rule{effect: CannotTell, words: "the monitor had trouble of its own"} // a later release may have stored it
}

// EffectOf returns what an excuse means for the verdict. It returns None for "".
func EffectOf(e probes.Excuse) Effect {
	if e == "" {
		return None
	}
	return ruleOf(e).effect
}

// Describe says why a canary was set aside, as a clause for people: "the test mailbox was full".
func Describe(e probes.Excuse) string { return ruleOf(e).words }

// DoubtsRegion reports whether a canary was sent while its region distrusted its own network, clock or process.
func DoubtsRegion(o *observation.Observation) bool {
	return o.Excuse == Network || o.Excuse == Clock || o.Excuse == Host && o.Outcome != probes.Unknown
}

// hasFailed reports whether a canary was refused or is overdue, or whether a mailbox cannot be read.
func (c Case) hasFailed() bool {
	if c.Outcome.Open() {
		return c.Known.Sub(c.Sent) > c.Overdue
	}
	return !c.Outcome.HasArrived()
}

func (c Case) isLate() bool { return c.Outcome.HasArrived() && c.Latency > c.Overdue }

// isPlainRefusal reports whether a failure is one that a wrong clock cannot have caused. A wrong clock can make
// certificates and tokens invalid, and hide mail from a search.
func (c Case) isPlainRefusal() bool {
	isRefused := c.Outcome == probes.Failed || c.Outcome == probes.Bounced
	return isRefused && !c.IsScan && c.Stage != probes.StageTLS && c.Stage != probes.StageAuth
}

// failsAtAccount reports whether a server has refused our login, our quota or our sender address. Once it has refused a
// login twice, it may also slow us down or ban us. So any failure to connect counts too, until a login works.
func (c Case) failsAtAccount() bool {
	switch {
	case !c.hasFailed():
		return false
	case c.Outcome.Weight() == probes.WeightAccount:
		return true
	case c.IsScan:
		// A service that is a single route has only one provider, which would be charged for a setting of our mailbox.
		return c.Broken.Reading || c.RefusesLogin && c.Service.Path == nil
	}
	return c.Broken.Sending && c.Stage > probes.StageNone && c.Stage <= probes.StageAuth
}

// failsAtOutsider reports whether our relay or outside account may have caused a failure or a delay.
func (c Case) failsAtOutsider() bool {
	path := c.Service.Path
	isWaiting := c.IsAbsent() || c.isLate()
	switch {
	case path == nil:
		return false
	case path.Direction == roster.Outbound && c.Broken.Receiver && isWaiting:
		// The outside mailbox could not be read, so its server may not have accepted mail either.
		return true
	case c.IsMXBroken:
		return false // a sender may refuse the mail for a domain that does not exist
	}
	return c.Broken.Sender && isWaiting || c.hasFailed() && IsAtOutsider(c.Service, c.Observation)
}

// IsAtOutsider reports whether a failure happened at the servers of the outside provider that the monitor uses for
// testing. If an outside receiver refuses the domain's mail, that counts only when there is no second receiver to
// compare it with, and never when it says that the domain's authentication has failed.
func IsAtOutsider(s *roster.Service, o *observation.Observation) bool {
	switch {
	case s.Path == nil, observation.IsUnauthenticated(s.Path, o.Reply):
		return false
	case s.Path.Direction == roster.Inbound:
		return !o.IsScan && o.IsUnsubmitted()
	case s.Path.Direction == roster.Outbound:
		hasOneReceiver := !slices.ContainsFunc(s.Path.Routes, func(r roster.PathRoute) bool {
			return !s.Path.OwnEnd(o.Route).Has(r.Crosses[len(r.Crosses)-1])
		})
		return o.IsScan || o.Refusers == s.Path.OwnEnd(o.Route) && hasOneReceiver
	}
	return false
}
