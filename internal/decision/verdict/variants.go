package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file adds two further kinds of trouble to a verdict: that of a single test mailbox, and that of the content
// canaries, which have a link and an attachment. Both are found by the same rules as the trouble of a domain.

// Content is what a service's content canaries show while its plain mail arrives.
type Content struct {
	Trouble *Finding // their blockage or failing share, or nil if they have neither
	Share   *Share   // the same, if it is a failing share

	// PlainArrived shows that plain mail to the same mailbox works. Each region of a quorum has received a plain canary
	// that was sent at this time or later.
	PlainArrived time.Time

	// IsFailing is set from a failure until the next content canary arrives. They are sent so rarely that their failures
	// can expire from the verdict before that.
	IsFailing bool

	Refusal *ContentRefusal // nil unless the sender refuses to send them
}

// ContentRefusal is a sender's refusal to accept content canaries, while it accepts plain ones. A relay does that if
// only its usual address is verified. It says nothing about the domain.
type ContentRefusal struct {
	Route  string
	Since  time.Time    // when the first refused canary was sent
	Region string       // the region that has sent the newest one
	Reply  probes.Reply // the sender's reply to the newest one
}

// Mailbox is the trouble of one of a domain's several mailboxes.
type Mailbox struct {
	Finding
	Address   string
	IsBlocked bool // it gets no mail at all; otherwise a share of its mail fails
}

// listMailboxes returns a scope for each of the domain's mailboxes, or nil if it has only one.
func (s *scope) listMailboxes() (parts []*scope) {
	for mailbox := range s.service().Mailboxes {
		parts = append(parts, &scope{
			monitor:   s.monitor,
			group:     s.group,
			timing:    s.timing,
			services:  s.services,
			mailboxes: 1 << mailbox,
		})
	}
	for _, c := range s.samples {
		if parts != nil {
			parts[c.Mailbox].samples = append(parts[c.Mailbox].samples, c)
		}
	}
	return parts
}

// isOfMailboxAlone reports whether a sample concerns only one of a domain's several test mailboxes: that is full, or it
// is an additional one that cannot be read. The other mailboxes still show whether the domain's mail works.
func (s *scope) isOfMailboxAlone(c *sample) bool {
	if c.Excuse == excuse.Full && c.kind != arrived {
		return s.parts != nil
	}
	return c.Mailbox > 0 && (c.IsScan && c.kind.isInconclusive() || c.kind == unknown)
}

// selectContent returns a domain's content canaries, without those that failed while its plain mail failed too.
func (s *scope) selectContent(content []*sample, whole *scope) []*sample {
	return slices.DeleteFunc(content, func(c *sample) bool {
		return c.IsScan || c.kind != arrived && (s.explainsContent(c) || whole != nil && whole.explainsContent(c))
	})
}

func (s *scope) explainsContent(c *sample) bool {
	isDuring := func(b *blockage) bool {
		return c.Known.After(b.from) && (b.ended.IsZero() || c.at.Before(b.ended))
	}
	isCovered := func(sh *share) bool {
		return sh.isFound && sh.where.has(c) && sh.question.routes.Has(c.Route) && c.Known.After(sh.evidence.failures[0].at)
	}
	isInMailbox := func(part *scope) bool { return part.mailboxes.Has(c.Mailbox) && part.explainsContent(c) }

	return slices.ContainsFunc(s.blockages, isDuring) || slices.ContainsFunc(s.shares, isCovered) ||
		len(s.services) == 1 && slices.ContainsFunc(s.parts, isInMailbox) ||
		len(s.services) > 1 && s.plainFailsAround(c)
}

// plainFailsAround reports whether the last plain canary before a content canary, or the first after it, has failed on
// its way to the same mailbox. A domain of a group can be down with too few canaries for a blockage of its own.
func (s *scope) plainFailsAround(content *sample) (hasFailed bool) {
	for _, c := range s.samples {
		isSameMailbox := c.Service == content.Service && c.Mailbox == content.Mailbox
		if !isSameMailbox || !s.isCounted(c) || c.kind != arrived && !c.kind.isFailure() {
			continue
		}
		if c.at.After(content.at) {
			return hasFailed || c.kind != arrived
		}
		hasFailed = c.kind != arrived
	}
	return hasFailed
}

// unsteadyAfterBlockage is how long the content canaries get no follow-ups after a blockage, since that may come back.
const unsteadyAfterBlockage = 30 * time.Minute

// isUnsteady reports whether a share of the scope's mail fails, or whether a blockage may yet come back.
func (s *scope) isUnsteady(now time.Time) bool {
	b := s.lastBlockage()
	return s.wholeShare() != nil || s.isBlocked() || b != nil && now.Sub(b.ended) < s.timing.Scale(unsteadyAfterBlockage)
}

// askFirstMailbox asks for plain canaries to a domain's first mailbox when its content canaries fail. All content
// canaries go there, so the mailbox may be the cause, and not their content.
func (s *scope) askFirstMailbox(content *scope, doubts *[]Doubt) {
	if b := content.lastBlockage(); s.parts != nil && content.isBlocked() {
		s.parts[0].followUp(doubts).askOnce(b.from, s.routes, Suspecting, -1)
	}
}

// describeContent sums up the trouble of a domain's content canaries. own has those of the domain, and whole has those
// of its group, or is nil.
func describeContent(own, whole *scope) (content Content) {
	service := own.services[0]
	for _, s := range []*scope{whole, own} {
		switch {
		case s == nil:
		case s.isBlocked():
			content = Content{Trouble: new(s.exportBlockage(s.lastBlockage(), service).Finding)}
		case s.wholeShare() != nil:
			sh := s.exportShare(s.wholeShare(), service)
			content = Content{Trouble: &sh.Finding, Share: &sh}
		}
	}

	for _, c := range slices.Backward(own.samples) {
		if c.kind == arrived || c.kind.isFailure() || c.isRefusedBySender() {
			content.IsFailing = c.kind != arrived
			break
		}
	}
	return content
}

// isRefusedBySender reports whether the server of the sending account has refused a canary's envelope or text.
func (c *sample) isRefusedBySender() bool {
	isAboutMessage := c.Stage == probes.StageEnvelope || c.Stage == probes.StageData
	return c.kind.isOwnEnd() && isAboutMessage && c.Reply.Code >= 400
}

// findContentRefusal returns the first route whose sender refuses content canaries but accepts plain ones, or nil.
// Content canaries are half an hour apart, so one refusal is enough if the reply cites a policy. Otherwise it takes two
// in a row.
func (s *scope) findContentRefusal(content *scope) *ContentRefusal {
	for _, route := range s.routes.Members() {
		var run []*sample
		for _, c := range content.samples {
			switch {
			case c.Route != route, c.kind == pending, c.kind == unknown:
			case !c.isRefusedBySender():
				run = nil
			case s.acceptsPlainMailAround(c):
				run = append(run, c)
			}
		}

		if len(run) > 1 || len(run) == 1 && run[0].Outcome == probes.Policy {
			newest := run[len(run)-1]
			return &ContentRefusal{
				Route:  s.service().Routes[route].Name,
				Since:  run[0].at,
				Region: s.roster.Regions[newest.Region].Name,
				Reply:  newest.Reply,
			}
		}
	}
	return nil
}

// accountTroubleSpan is the time within which the refusals of a plain canary and of a content canary are taken to have
// the same cause.
const accountTroubleSpan = 5 * time.Minute

// acceptsPlainMailAround reports whether the sender that has refused a content canary was accepting plain ones at that
// time. It must have accepted the next one, and refused neither the one before nor any within accountTroubleSpan.
// Otherwise the whole account was in trouble.
func (s *scope) acceptsPlainMailAround(content *sample) bool {
	var before, after *sample
	for _, c := range s.samples {
		switch {
		case c.Route != content.Route, c.IsScan, c.kind == pending, c.kind == unknown:
		case c.kind.isOwnEnd() && c.at.Sub(content.at).Abs() <= s.timing.Scale(accountTroubleSpan):
			return false
		case c.at.Before(content.at):
			before = c
		case after == nil:
			after = c
		}
	}

	if after == nil || after.kind.isOwnEnd() {
		return false
	}
	if before == nil { // the monitor is new, or the plain canaries of that time are forgotten
		return after.at.Sub(content.at) <= s.timing.Scale(accountTroubleSpan)
	}
	return !before.kind.isOwnEnd()
}

// addMailboxes adds the trouble of a domain's single test mailboxes to its verdict. If two or more get no mail, that
// counts as a share of the domain's mail that is being lost, which is an outage.
func (s *scope) addMailboxes(v *Verdict) {
	service := s.services[0]
	var blocked []Finding
	for i, part := range s.parts {
		address := s.service().Mailboxes[i]
		if part.isBlocked() {
			f := part.exportBlockage(part.lastBlockage(), service).Finding
			blocked = append(blocked, f)
			v.Mailboxes = append(v.Mailboxes, Mailbox{Finding: f, Address: address, IsBlocked: true})
			v.UnfitMailboxes |= 1 << i
		} else if sh := part.wholeShare(); sh != nil {
			v.Mailboxes = append(v.Mailboxes, Mailbox{Finding: part.exportShare(sh, service).Finding, Address: address})
		}
	}
	if len(blocked) < 2 || v.Blockage() != nil || v.Share != nil && !v.Share.LosingSince.IsZero() {
		return
	}

	slices.SortStableFunc(blocked, func(a, b Finding) int { return a.From.Compare(b.From) })
	sh := &Share{Finding: blocked[1], LosingSince: blocked[1].From, BlockedMailboxes: len(blocked)}
	sh.First = blocked[0].First
	sh.Lost = float64(len(blocked)) / float64(len(s.parts))
	sh.Failed = sh.Lost
	for _, f := range blocked[1:] {
		sh.Until = instant.Max(sh.Until, f.Until)
	}
	v.Share = sh
	for i := range v.Ballots {
		if b := &v.Ballots[i]; b.Vote.Opinion == vote.Up && slices.Contains(sh.Regions, b.Region.Name) {
			b.Vote.Opinion = vote.Down
			b.Vote.Reason = sh.Cause.Reason
			b.Vote.Since = sh.From
		}
	}

	// Only the mailbox provider and the gateway can treat one recipient differently from another.
	v.Suspects = s.model.Path.OfKind(roster.Mailbox)
	if sh.Cause.Reason != vote.Unreadable {
		v.Suspects |= s.model.Path.OfKind(roster.Gateway)
	}
}
