package agent

import (
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file says how far a mail to people can rely on an account. A server that has accepted the mail may still hold it,
// and most mail is sent just when mail fails. So only the account's test messages show whether it will arrive.

// way is what the test messages say about an account's mail to one address.
type way struct {
	// side is the same for accounts that one outage may stop together: the provider of a domain's account, or "" for
	// all outside accounts.
	side string

	isSafe  bool // no mail fails, or this account's has arrived since the newest trouble has settled
	isStuck bool // most regions see that its mail is accepted, and does not arrive

	isSuspect bool // its test messages do not arrive from outside, and nothing clears its own provider
}

// tested is a service for which an account sends test messages.
type tested struct {
	roster.Service
	verdict *verdict.Verdict
}

// findSettled returns when the newest trouble of any service has shown how far it reaches, or zero if no mail is
// stopped or lost. An outage often spreads in its first minutes, for which it allows spread.
func findSettled(verdicts []*verdict.Verdict, spread time.Duration) (settled time.Time) {
	for _, v := range verdicts {
		if isLosingMail(v) {
			settled = instant.Max(settled, v.Trouble().From.Add(spread))
		}
	}
	return settled
}

func isLosingMail(v *verdict.Verdict) bool {
	return v.Blockage() != nil || v.Share != nil && !v.Share.LosingSince.IsZero()
}

// isStuckInTransit leaves out a server that has refused the test messages, since it works again if it accepts a mail.
func isStuckInTransit(v *verdict.Verdict) bool {
	b := v.Blockage()
	return b != nil && b.Cause.Stage >= probes.StageTransit && v.Latest.Stuck.After(v.Latest.Delivered)
}

// maySenderHold reports whether the inbound mail of a service is stuck, and may be so at the only provider that sends it.
func maySenderHold(s tested) bool {
	outside := s.Path.OfKind(roster.Outside) & s.Path.Crossed()
	isMissing := func(b *verdict.Ballot) bool { return b.IsFailing() && b.Vote.Reason == vote.OutsideFails }
	return len(s.Path.List(outside)) == 1 && (isStuckInTransit(s.verdict) && s.verdict.Suspects&outside != 0 ||
		s.verdict.IsMajority(isMissing))
}

// judgeWay judges an account by those of its services whose mail travels most like that to the address.
func judgeWay(services []tested, to string, settled time.Time) way {
	_, domain, _ := strings.Cut(to, "@")
	endsThere := func(s tested) bool {
		return s.Path != nil && s.Path.Direction != roster.Outbound && strings.EqualFold(s.Path.Domain, domain)
	}
	leavesProvider := func(s tested) bool { return s.Path == nil || s.Path.Direction != roster.Internal }

	for _, isAlike := range []func(tested) bool{endsThere, leavesProvider} {
		if slices.ContainsFunc(services, isAlike) {
			services = slices.DeleteFunc(slices.Clone(services), func(s tested) bool { return !isAlike(s) })
			break
		}
	}

	w := way{isSafe: settled.IsZero(), isStuck: true}
	for _, s := range services {
		if !isInbound(s.Service) {
			w.side = s.Provider
		}

		// An outside account's test messages fail with the watched domain, and its other mail does not.
		isTelling := !isInbound(s.Service) || endsThere(s)
		w.isStuck = w.isStuck && isTelling && isStuckInTransit(s.verdict)
		w.isSuspect = w.isSuspect || !isTelling && maySenderHold(s)
		w.isSafe = w.isSafe || !isLosingMail(s.verdict) && s.verdict.Latest.WorksSince(settled)
	}
	return w
}

// judgeWays returns for the senders of some routes the way of their mail to an address. Before the first verdict, all are safe.
func (a *Agent) judgeWays(routes []*route, to string) map[string]way {
	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	ways := map[string]way{}
	if a.state.result == nil {
		for _, r := range routes {
			ways[r.Submit.From] = way{isSafe: true}
		}
		return ways
	}

	verdicts := a.state.result.Verdicts
	services := map[string][]tested{}
	for _, r := range routes {
		if r.Account != "" {
			services[r.Submit.From] = append(services[r.Submit.From], tested{r.service(), verdicts[r.id.Service]})
		}
	}

	settled := findSettled(verdicts, a.node.Timing.Deadline)
	for from := range services {
		ways[from] = judgeWay(services[from], to, settled)
	}
	return ways
}
