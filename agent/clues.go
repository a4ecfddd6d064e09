package agent

import (
	"slices"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/probes/reader"
	"mailquorum/probes/receiver"
)

// A clue may explain why a route's mail is missing: a bounce without a tag, or a failed TLS handshake at our port 25.
// Anybody can fake either. So the operator sees a clue only while that mail is missing anyway, and it changes no
// canary.

// recordUnverifiedBounce keeps a bounce without a tag for the routes that await mail to the address that it names.
func (m *mailbox) recordUnverifiedBounce(s reader.Sighting) {
	a := m.agent
	for _, r := range a.routes {
		if slices.Contains(r.Bounces, m.name) && s.Unverified.Names(r.To) && a.state.keepBounce(r, s) {
			a.log.Info("an unverified bounce names the recipient of a test message",
				"route", r.Name, "reply", s.Unverified.Reply.String())
		}
	}
}

// keepBounce keeps an unverified bounce, unless it is older than the route's missing mail. It reports whether that is
// the first since the route's last arrival.
func (s *state) keepBounce(r *route, mail reader.Sighting) (isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	status := &s.routes[r.number]
	pending, age := s.tracker.pending(mail.At, r.track)
	if !status.stalled.IsZero() {
		age = max(age, mail.At.Sub(status.stalled))
	} else if pending == 0 {
		return false
	}
	if !mail.Internal.IsZero() && mail.At.Sub(mail.Internal) > age+time.Minute { // the server's clock may be behind
		return false
	}

	isFirst = status.bounce.since.IsZero()
	status.bounce = refusal{since: mail.At, reason: mail.Unverified.String()}
	return isFirst
}

// handshakeMemory is for how long a failed TLS handshake is shown as a possible cause of missing mail.
const handshakeMemory = time.Hour

// handshakeFailure returns the newest failed TLS handshake at this host's port, if it is recent and came after some
// time. It returns zero for any other mailbox.
func (m *mailbox) handshakeFailure(after time.Time) refusal {
	port, isPort := m.Reader.(receiver.HandshakeWatcher)
	if !isPort {
		return refusal{}
	}

	f := port.LastHandshakeFailure()
	if !f.At.After(after) || time.Since(f.At) > m.agent.timing.Scale(handshakeMemory) {
		return refusal{}
	}
	return refusal{since: f.At, reason: f.Reason, hint: f.Hint}
}

// listClues returns the clues of the routes whose mail is missing. statuses are by route.number.
func (a *Agent) listClues(statuses []routeStatus) (clues []vote.Fault) {
	for _, r := range a.routes {
		status := statuses[r.number]
		clue := status.bounce
		if clue.since.IsZero() && !status.stalled.IsZero() {
			clue = r.mailbox.handshakeFailure(status.stalled.Add(-clockSkew))
		}

		if !clue.since.IsZero() && a.reporter.view(r).Opinion == vote.Down {
			clues = append(clues, a.newFault(vote.PartClue, r.Name, clue))
		}
	}
	return clues
}
