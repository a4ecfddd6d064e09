package incident

import (
	"cmp"
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
)

// contentCondition says whether a service needs the ticket about content canaries: only those with a link and an
// attachment fail, or cannot be sent. The ticket stays open until one has arrived, so a filter that always stops them
// causes only one. If only a few fail, the flap suppression applies.
func (m *Machine) contentCondition(v *verdict.Verdict) condition {
	if r := v.Content.Refusal; r != nil {
		return condition{holds: true, since: r.Since, isDue: m.now.Sub(r.Since) >= m.timing.Ticket}
	}

	f := v.Content.Trouble
	if f == nil || f.IsInferred(v.Service) {
		return condition{isOver: f == nil && !v.Content.IsFailing && !v.IsAlone()}
	}

	isPlainWell := v.Trouble() == nil && v.Content.PlainArrived.After(f.From)
	c := condition{holds: isPlainWell, since: f.From, isDue: f.Length() >= m.timing.Ticket}
	if v.Content.Share != nil {
		c.shares = []verdict.Share{*v.Content.Share}
	}
	return c
}

// mailboxCondition says whether a service needs the ticket about single test mailboxes that get no mail. It needs none
// while the whole domain is in trouble. A deleted mailbox refuses our login too, and gets only one ticket: this one or
// that about the account, whichever is first.
func (m *Machine) mailboxCondition(v *verdict.Verdict) (c condition) {
	if v.Trouble() != nil {
		return c
	}

	for _, box := range v.Mailboxes {
		if m.hasRefusedMailbox(v, box.Address) && !slices.Contains(m.s.Episodes[api.SubjectMailbox].Notes, box.Address) {
			continue
		}
		c.holds = true
		c.since = instant.Min(cmp.Or(c.since, box.From), box.From)
		c.isDue = c.isDue || box.Length() >= m.timing.Ticket && m.s.findMember(v.Service) == nil
		c.notes = append(c.notes, box.Address)
	}
	c.isOver = !c.holds && !v.IsAlone()
	return c
}

// hasRefusedMailbox reports whether some region is refused access to the test mailbox with that address.
func (w *situation) hasRefusedMailbox(v *verdict.Verdict, address string) bool {
	return slices.ContainsFunc(v.Ballots, func(b verdict.Ballot) bool {
		return b.Fresh && slices.ContainsFunc(b.Faults, func(f vote.Fault) bool {
			return f.Part == vote.PartMailbox && w.Contacts.Account(f.Name, b.Region.Name).Address == address
		})
	})
}

// hasMailboxTicket reports whether a fault is a refused access to a test mailbox that already has a ticket.
func (m *Machine) hasMailboxTicket(f vote.Fault) bool {
	return f.Part == vote.PartMailbox &&
		slices.Contains(m.s.Episodes[api.SubjectMailbox].Notes, m.Contacts.Accounts[f.Name].Address)
}
