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

// This file reads the findings of the scopes that differ from a domain's in one attribute: a single mailbox, and
// mail with a link and an attachment. The rules that find them are the same.

// Content is what a service's content canaries show while its plain mail arrives.
type Content struct {
	Trouble *Finding // their blockage or failing share; nil if they have neither
	IsShare bool

	// PlainArrived shows that plain mail to the same mailbox works: a quorum of regions has had some arrive that was
	// sent at this time or later.
	PlainArrived time.Time

	// IsFailing is set until one arrives after a failure. They are so few that a finding can leave Timing.Window first.
	IsFailing bool

	Refusal *ContentRefusal // nil unless they cannot be sent
}

// ContentRefusal is a sender's refusal to accept content canaries, while it accepts plain ones. A relay does that if only
// its usual address is verified. It says nothing about the domain.
type ContentRefusal struct {
	Route  string
	Since  time.Time    // when the first was sent
	Region string       // that has sent the newest
	Reply  probes.Reply // to that one
}

// Mailbox is the trouble of one of a domain's several mailboxes.
type Mailbox struct {
	Finding
	Address   string
	IsBlocked bool // else a share of its mail fails
}

// listMailboxes returns a scope for each of the domain's mailboxes, or nil if it has only one.
func (s *scope) listMailboxes() (parts []*scope) {
	for mailbox := range s.service().Mailboxes {
		parts = append(parts, &scope{monitor: s.monitor, group: s.group, timing: s.timing, services: s.services, mailboxes: 1 << mailbox})
	}
	for _, c := range s.samples {
		if parts != nil {
			parts[c.Mailbox].samples = append(parts[c.Mailbox].samples, c)
		}
	}
	return parts
}

// isOfMailboxAlone reports whether a sample says only that one of a domain's several mailboxes is full, or that the region
// cannot look into a further one. It can still tell how the domain fares.
func (s *scope) isOfMailboxAlone(c *sample) bool {
	if c.Excuse == excuse.Full && c.kind != arrived {
		return s.parts != nil
	}
	return c.Mailbox > 0 && (c.IsScan && c.kind.isInconclusive() || c.kind == unknown)
}

// selectContent returns a domain's content samples, without those that the trouble of its plain mail explains.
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
		len(s.services) == 1 && slices.ContainsFunc(s.parts, isInMailbox)
}

// unsteadyAfterBlockage is for how long after a blockage the content canaries get no follow-ups, since it may come
// back.
const unsteadyAfterBlockage = 30 * time.Minute

// isUnsteady reports whether a share of the scope's mail fails, or whether a blockage may yet come back.
func (s *scope) isUnsteady(now time.Time) bool {
	b := s.lastBlockage()
	return s.wholeShare() != nil || s.isBlocked() || b != nil && now.Sub(b.ended) < s.timing.Scale(unsteadyAfterBlockage)
}

// askFirstMailbox asks for plain canaries to a domain's first mailbox when its content canaries fail. They all go
// there, and the mailbox may be the cause.
func (s *scope) askFirstMailbox(content *scope, doubts *[]Doubt) {
	if b := content.lastBlockage(); s.parts != nil && content.isBlocked() {
		s.parts[0].followUp(doubts).askOnce(b.from, s.routes, Suspecting, -1)
	}
}

// describeContent takes the scope of a domain's content canaries, and that of its group's, or nil.
func describeContent(own, whole *scope) (content Content) {
	service := own.services[0]
	for _, s := range []*scope{whole, own} {
		switch {
		case s == nil:
		case s.isBlocked():
			content = Content{Trouble: new(s.exportBlockage(s.lastBlockage(), service).Finding)}
		case s.wholeShare() != nil:
			content = Content{Trouble: new(s.exportShare(s.wholeShare(), service).Finding), IsShare: true}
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

// findContentRefusal takes the scope of a domain's content canaries, and returns the first route's refusal, or nil. Those
// canaries are half an hour apart, so one is enough if the reply cites a policy. Otherwise it takes two in a row.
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

// accountTroubleSpan is how close a refusal of plain mail must be to that of a content canary to have the same cause.
const accountTroubleSpan = 5 * time.Minute

// acceptsPlainMailAround reports whether a content canary's sender has accepted the next plain canary, and has refused
// neither the one before, nor any within accountTroubleSpan. Otherwise the whole account was in trouble.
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

// addMailboxes adds the findings of a domain's single mailboxes to its verdict. Two that are blocked are a share of
// its mail that is being lost.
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

	// Only these know one recipient from another.
	v.Suspects = s.model.Path.OfKind(roster.Mailbox)
	if sh.Cause.Reason != vote.Unreadable {
		v.Suspects |= s.model.Path.OfKind(roster.Gateway)
	}
}
