package check

import (
	"time"

	"mailquorum/agent"
	"mailquorum/probes/reader"
	"mailquorum/probes/receiver"
)

// noteUnverifiedBounce gives a bounce without a tag to the canaries that were sent before it, to the address that it
// names.
func (c *run) noteUnverifiedBounce(s reader.Sighting) {
	const clockSkew = 30 * time.Second // of the mailbox's server
	for _, stored := range c.awaited.Range {
		fl := stored.(*inFlight)
		isOld := !s.Internal.IsZero() && s.Internal.Before(fl.sent.Add(-clockSkew))
		if !isOld && s.Unverified.Names(fl.recipient) {
			fl.bounce.Store(s.Unverified)
		}
	}
}

// addClues adds what was seen while a canary stayed away, and replaces the general advice. Anybody can fake a clue,
// so the outcome stays as it is.
func (c *run) addClues(res *Result, r agent.Route, fl *inFlight) {
	if b := fl.bounce.Load(); b != nil {
		res.Clues = append(res.Clues, b.String())
		res.Hint = "confirm the bounce in your provider's message trace. " +
			"It does not quote the test message, so anybody could have sent it"
	}

	if port, isPort := c.mailboxes[r.Mailbox].Reader.(receiver.HandshakeWatcher); isPort {
		if f := port.LastHandshakeFailure(); !f.At.Before(fl.sent) {
			res.Clues = append(res.Clues, f.Reason)
			res.Hint = f.Hint
		}
	}
}
