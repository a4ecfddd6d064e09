package region

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// Breakdown says since when and why a part of the monitor does not work, and what to do. The zero value means that it
// works.
type Breakdown observer.Refusal

// IsZero reports whether there is no trouble.
func (t Breakdown) IsZero() bool { return t.Since.IsZero() }

// recordRefusal takes the result of the newest attempt to use an account. An attempt that failed before the server
// could judge the account changes nothing.
func (t *Breakdown) recordRefusal(now time.Time, err *probes.Error) {
	switch {
	case err != nil && err.Outcome.Weight() == probes.WeightAccount:
		*t = Breakdown{Since: cmp.Or(t.Since, now), Reason: err.Reason(), Hint: err.Hint}
	case err == nil, err.ShowsWorkingSecret():
		*t = Breakdown{}
	}
}

// Faults are problems of the monitor itself, which its own operators must fix.
type Faults []vote.Fault

// Add adds a fault of the whole host, unless the trouble is zero.
func (all *Faults) Add(part vote.Part, name string, t Breakdown) { all.addFor(part, name, t) }

// addFor is Add for a fault that affects only the services of some routes.
func (all *Faults) addFor(part vote.Part, name string, t Breakdown, routes ...*route) {
	if t.IsZero() {
		return
	}

	f := vote.Fault{Part: part, Name: name, Reason: t.Reason, Hint: t.Hint, Since: t.Since.Unix()}
	for _, r := range routes {
		if service := uint16(r.ID.Service); !slices.Contains(f.Services, service) {
			f.Services = append(f.Services, service)
		}
	}
	*all = append(*all, f)
}

// byUrgency is the order of the faults in a report, which has room for only a few.
var byUrgency = []vote.Part{
	vote.PartPath, vote.PartMailbox, vote.PartRoute, vote.PartPort, vote.PartControl, vote.PartSlow, vote.PartScan,
	vote.PartCleanup, vote.PartAddress, vote.PartCertificate, vote.PartReserve, vote.PartFolder, vote.PartContent,
	vote.PartClue,
}

// Faults adds the region's faults to those that the caller has found, and returns them with the most urgent first.
// handshake is the newest failed TLS handshake at the region's port, or zero.
func (g *Region) Faults(now time.Time, found Faults, handshake Breakdown) Faults {
	if now.Sub(handshake.Since) > g.timing.Scale(handshakeMemory) {
		handshake = Breakdown{}
	}

	for _, m := range g.mailboxes {
		g.addMailboxFaults(&found, m)
	}
	for _, r := range g.routes {
		g.addRouteFaults(&found, r)
		found.Add(vote.PartClue, r.Name, g.findClue(r, handshake))
	}
	g.addContentFaults(&found)
	found.Add(vote.PartPort, "25", g.portTrouble(handshake))
	for _, r := range g.pacer.EmptyReserves(now) {
		found.Add(vote.PartReserve, r.Name, Breakdown{Since: r.Since})
	}

	slices.SortStableFunc(found, func(a, b vote.Fault) int {
		return slices.Index(byUrgency, a.Part) - slices.Index(byUrgency, b.Part)
	})
	return found
}

func (g *Region) addMailboxFaults(all *Faults, m *mailbox) {
	affected := m.routes
	if affected == nil && m.bouncing != nil { // a mailbox for bounces alone must make only one ticket
		affected = m.bouncing[:1]
	}

	login := Breakdown(g.observer.LoginTrouble(m.login()))
	space := Breakdown(g.observer.SpaceTrouble(m.Name))
	all.addFor(vote.PartMailbox, m.Name, cmp.Or(login, m.Refusal, space), affected...)

	if !m.slowness.IsZero() {
		all.Add(vote.PartSlow, "reading "+m.Name, m.slowness)
	}
	if m.Refusal.IsZero() && !m.IsPort {
		all.addFor(vote.PartScan, m.Name, m.Failure, affected...)
	}
	all.Add(vote.PartFolder, m.Name, m.misfilingTrouble())
}

func (g *Region) addRouteFaults(all *Faults, r *route) {
	refused := r.refusal
	if r.ID.Variant == (roster.Variant{}) || !refused.IsZero() {
		refused = cmp.Or(Breakdown(g.observer.LoginTrouble(r.login())), refused)
	}
	isMailboxFull := refused.Hint == probes.HintOfFullMailbox && r.Account == r.mailbox.Name
	if !isMailboxFull { // that is the mailbox's fault
		all.addFor(vote.PartRoute, r.Name, refused, r)
	}

	if since := g.observer.AddressTrouble(r.ID); !since.IsZero() {
		name := r.service.Name
		if path := r.service.Path; path != nil {
			name = path.Domain
		}
		reason := fmt.Sprintf("test messages to %s do not arrive, but those to %s do",
			r.To, probes.WithPlus(r.To, g.observer.Plus(r.ID)))
		all.addFor(vote.PartAddress, name, Breakdown{Since: since, Reason: reason}, r)
	}
}

// portTrouble returns since when and why mail does not seem to reach the region's own port.
func (g *Region) portTrouble(handshake Breakdown) Breakdown {
	for _, m := range g.mailboxes {
		if failure := m.Failure; m.IsPort && !failure.IsZero() {
			failure.Reason = strings.TrimPrefix(failure.Reason, probes.StageRetrieve.String()+": ")
			return failure
		}
	}

	since, hasWorked := g.observer.PortTrouble()
	t := Breakdown{Since: since, Reason: "neither the outbound test messages nor the mail of an outside account arrive"}
	sent := since
	if !hasWorked {
		t.Reason = "no outbound test message has ever arrived there"
		sent = since.Add(-g.timing.Deadline) // since is when the first was missed
	}
	if handshake.Since.After(sent) {
		t.Reason, t.Hint = handshake.Reason, handshake.Hint
	}
	return t
}

// A clue may explain why a route's mail is missing: a bounce without a tag, or a failed TLS handshake at our port 25.
// Anybody can fake either. So the operator sees a clue only while that mail is missing anyway, and it changes no
// canary.

// handshakeMemory is for how long a failed TLS handshake is shown as a possible cause of missing mail.
const handshakeMemory = time.Hour

// findClue returns the clue of a route whose mail is missing, or zero.
func (g *Region) findClue(r *route, handshake Breakdown) Breakdown {
	clue := r.bounce
	if clue.IsZero() && r.mailbox.IsPort && !r.stalled.IsZero() && handshake.Since.After(r.stalled.Add(-clockSkew)) {
		clue = handshake
	}
	if clue.IsZero() || g.observer.View(r.ID).Opinion != vote.Down {
		return Breakdown{}
	}
	return clue
}

// RecordUnverifiedBounce keeps mail.Unverified as a clue for the routes that await mail to the address that it names.
// It returns the names of those for which it is the first since their last arrival.
func (g *Region) RecordUnverifiedBounce(mailbox int, mail reader.Sighting) (routes []string) {
	for _, r := range g.mailboxes[mailbox].bouncing {
		if !mail.Unverified.Names(r.To) || !g.isMissingMail(r, mail) {
			continue
		}
		if r.bounce.IsZero() {
			routes = append(routes, r.Name)
		}
		r.bounce = Breakdown{Since: mail.At, Reason: mail.Unverified.String()}
	}
	return routes
}

// isMissingMail reports whether a route is missing mail that it had sent before a bounce was written.
func (g *Region) isMissingMail(r *route, bounce reader.Sighting) bool {
	pending, age := g.tracker.pending(bounce.At, r.track)
	if !r.stalled.IsZero() {
		age = max(age, bounce.At.Sub(r.stalled))
	} else if pending == 0 {
		return false
	}
	return bounce.Internal.IsZero() || bounce.At.Sub(bounce.Internal) <= age+time.Minute // its clock may be behind
}
