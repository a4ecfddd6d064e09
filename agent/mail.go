package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/smtp"
)

// SendMail submits a mail to people through an account whose canaries arrive. See the function SendMail.
//
// While inbound mail is blocked, either the outside account or the domain's gateway may hold this mail too. So unless
// the domain's outbound mail is known to work, it sends one copy each way, and fails only if neither is accepted.
func (a *Agent) SendMail(ctx context.Context, to string, compose func(from string) []byte) error {
	working, stuck := a.workingRoutes()
	if len(stuck) == 0 || !a.reporter.mayHoldOutboundMail(working[0].Service) {
		return SendMail(ctx, working, to, compose)
	}

	isStuck := func(r Route) bool {
		return slices.ContainsFunc(stuck, func(s Route) bool { return s.Submit.From == r.Submit.From })
	}
	second := make(chan error, 1)
	go func() { second <- SendMail(ctx, stuck, to, compose) }()

	err := SendMail(ctx, slices.DeleteFunc(working, isStuck), to, compose)
	if <-second == nil {
		return nil
	}
	return err
}

// mayHoldOutboundMail reports whether a service sends from a domain whose inbound mail is blocked, and whose outbound
// mail has not been seen to work since then.
func (v *reporter) mayHoldOutboundMail(service string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()

	sender, _ := v.node.Roster.Service(service)
	if v.result == nil || sender.Path == nil || sender.Path.Direction == roster.Inbound {
		return false
	}

	var inbound *verdict.Blockage
	var outbound verdict.Latest
	for i, s := range v.node.Roster.Services {
		switch {
		case s.Path == nil || s.Path.Domain != sender.Path.Domain:
		case s.Path.Direction == roster.Inbound:
			inbound = v.result.Verdicts[i].Blockage()
		case s.Path.Direction == roster.Outbound:
			outbound = v.result.Verdicts[i].Latest
		}
	}
	return inbound != nil && !outbound.WorksSince(inbound.From)
}

// workingRoutes returns the routes whose canaries arrive, if only late. Before them come those of outside
// accounts that still accept mail: their canaries fail with the watched domain, and their other mail does not.
//
// It then sorts by how many routes of the sender are in trouble, because an account's mail to itself
// still arrives while its gateway holds the rest. stuck are those outside routes whose canaries do not arrive.
func (a *Agent) workingRoutes() (working, stuck []Route) {
	var outside, arriving []Route
	troubled := map[string]int{} // routes, by sender
	for _, r := range a.routes {
		if r.Base != "" {
			continue
		}

		delivery := a.reporter.view(r)
		if delivery.Opinion != vote.Up {
			troubled[r.Submit.From]++
		}

		path := r.service().Path
		isOutside := path != nil && path.Direction == roster.Inbound
		isAccepted := delivery.Reason.IsDelay() || delivery.Reason == vote.BouncedBack ||
			delivery.Reason == vote.Unreadable || delivery.Reason == vote.Junked
		switch {
		case delivery.Reason == vote.OwnAccount:
		case isOutside && (delivery.Opinion == vote.Up || isAccepted):
			outside = append(outside, r.Route)
			if delivery.Opinion != vote.Up {
				stuck = append(stuck, r.Route)
			}
		case delivery.Opinion == vote.Up || delivery.Reason == vote.Slow || delivery.Reason == vote.Junked:
			arriving = append(arriving, r.Route)
		}
	}

	working = slices.Concat(outside, arriving)
	slices.SortStableFunc(working, func(x, y Route) int {
		return cmp.Compare(troubled[x.Submit.From], troubled[y.Submit.From])
	})
	return working, stuck
}

// SendMail submits the mail that compose returns for a sender. It tries each sender of the routes
// once, until one may have sent it, or says that the address does not exist. Another sender might accept the mail
// then, but it would only bounce. The error of a submission is a *probes.Error.
func SendMail(ctx context.Context, routes []Route, to string, compose func(from string) []byte) error {
	err := errors.New("no account on this host is currently delivering its test messages")
	tried := map[string]bool{}
	for _, r := range routes {
		from := r.Submit.From
		if isDirect := r.Submit.Domain != ""; isDirect || tried[from] || ctx.Err() != nil {
			continue // a mail exchanger does not relay
		}
		tried[from] = true

		send, done := r.NewSender()
		_, err = send(ctx, smtp.Message{Content: compose(from), From: from, To: to}, nil)
		done()
		if err == nil {
			break
		}
		if failure := probes.AsError(probes.StageNone, err); failure.Outcome == probes.Ambiguous || isBadAddress(failure) {
			break
		}
	}
	return err
}

// isBadAddress reports whether a server has refused the recipient for good. Without an enhanced status code
// (RFC 3463 section 3.2), any permanent refusal counts that is not about our account or about relaying.
func isBadAddress(e *probes.Error) bool {
	if e.Reply.Enhanced != "" {
		return slices.Contains([]string{"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10"}, e.Reply.Enhanced)
	}
	return e.Stage == probes.StageEnvelope && e.Outcome == probes.Failed && e.Reply.Code >= 550
}
