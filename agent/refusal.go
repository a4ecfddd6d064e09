package agent

import (
	"slices"

	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

// bounceOutcome returns the outcome of a canary that has bounced. A refusal is a failure of the mail, unless
// it is about our login, quota or sender. The facts decide that before the words of the reply do: no
// fault of ours explains that a later hop refuses two senders, and only our own server's policy is about
// our account.
func (r *route) bounceOutcome(d *message.DSN) probes.Outcome {
	if r.isTenantBlocked(d.Reply) {
		return probes.Bounced
	}

	isLaterHop := d.Remote != "" || r.isLaterProvider(d.Reporter)
	hasSecondSender := slices.ContainsFunc(r.agent.routes, func(other *route) bool {
		return other.serviceIndex == r.serviceIndex && other.Submit.From != r.Submit.From &&
			other.place.Variant == r.place.Variant
	})

	switch probes.ConcernOf(d.Reply) {
	case probes.ConcernsSender:
		if isLaterHop && hasSecondSender {
			return probes.Bounced
		}
	case probes.ConcernsMail:
		if isLaterHop || hasSecondSender {
			return probes.Bounced
		}
	}
	byWords, _ := probes.ClassifyBounce(d.Reply)
	return byWords
}

// isLaterProvider reports whether a host is known to belong to another provider than the sender.
func (r *route) isLaterProvider(host string) bool {
	path := r.service().Path
	way, hasPath := path.Route(r.track.route)
	if !hasPath {
		return false
	}
	owners := path.Owners(host)
	return owners != 0 && !owners.Has(way.Crosses[0])
}

// isTenantBlocked reports whether a reply stops the mail of all the domain's users. At an outside account, the same
// reply stops only ours.
func (r *route) isTenantBlocked(reply probes.Reply) bool {
	path := r.service().Path
	return path != nil && path.Direction != roster.Inbound && probes.BlocksTenant(reply.String())
}

// judgeRefusal corrects the outcome of a submission that seems to be about our account, and is a failure of the mail.
// That is so if the whole tenant is blocked. It is also so if a policy refuses a route straight to the MX after it has
// worked, since such a route has no account there.
func (r *route) judgeRefusal(before greylist, err *probes.Error) *probes.Error {
	byWords, _ := probes.ClassifyRefusal(err.Stage, err.Reply.String())
	isPolicy := err.Outcome == probes.Policy && byWords == probes.Policy &&
		probes.ConcernOf(err.Reply) == probes.ConcernsMail
	isRefusedByMX := r.Submit.Domain != "" && !before.accepted.Sent.IsZero() && isPolicy
	if !isRefusedByMX && !r.isTenantBlocked(err.Reply) {
		return err
	}

	failed := *err
	failed.Outcome = probes.Failed
	return &failed
}
