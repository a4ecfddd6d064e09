//go:build !race

package cluster

import (
	"slices"
	"strings"
	"time"

	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
)

// ticketLimit is the time in which the ticket about a host that is off must have arrived. It is due after five minutes.
const ticketLimit = 8 * time.Minute

// checkTickets judges by what has arrived in the chat room and in the mailbox for tickets. Each ticket must be there
// once, and none may be about a slow neighbour.
func (d *dayTale) checkTickets() {
	mails := slices.DeleteFunc(d.Outside1.Deliveries(), func(m mailsim.Delivery) bool { return m.User != "spare" })
	d.checkMailedOnce(mails)
	d.checkPostedOnce()

	for _, f := range d.ownFaults {
		text, due := "The monitor host "+f.region+" has not reported", window{f.from, f.from.Add(ticketLimit)}
		if f.kind == passwordIsWrong {
			text, due.until = "password", f.from.Add(longExcuse)
		}
		needsTicket := (f.kind == hostIsOff || f.kind == passwordIsWrong) && f.covers(due)
		isHindered := d.countRegions(due, hostIsOff) > 1 || d.countRegions(due, hostReloads, relayIsPaused, serversAreCut) > 0
		if !needsTicket || isHindered {
			continue
		}

		isMailed := func(m mailsim.Delivery) bool { return due.contains(m.At) && strings.Contains(m.Subject, text) }
		if !d.Room.has(text) || !slices.ContainsFunc(mails, isMailed) {
			d.Errorf("no ticket says %q from %v: the mailbox has %q, and the room %.120q", text, due, d.tickets(), d.Room.Messages())
		}
	}

	untrue := []string{"is overloaded", "cannot be reached from", "on-call is not accepting"}
	if d.countRegions(window{until: time.Now()}, relayIsPaused, serversAreCut) == 0 {
		untrue = append(untrue, "tickets is not accepting")
	}
	for _, text := range untrue {
		if d.Room.has(text) {
			d.Errorf("a false ticket says %q: %.200q", text, d.Room.Messages())
		}
	}
}

// mayBeRepeated reports whether the sender of a notification may have missed the answer, because it has stopped or was
// cut off around that time.
func (d *dayTale) mayBeRepeated(arrived time.Time) bool {
	attempt := window{arrived.Add(-smtp.DefaultTimeout), arrived.Add(SlowestAnswer + transit)}
	return slices.ContainsFunc(d.ownFaults, func(f ownFault) bool {
		isInterruption := f.kind == hostReloads || f.kind == serversAreCut
		return f.kind == hostIsOff && attempt.contains(f.from) || isInterruption && attempt.overlaps(f.window)
	})
}

// checkMailedOnce goes by the Message-ID. That has the sender's domain, so it allows the two copies that take different
// ways while inbound mail is stuck. A second host repeats the notice of a silence on purpose, so that no thief can hide one.
func (d *dayTale) checkMailedOnce(mails []mailsim.Delivery) {
	arrived := map[string]time.Time{}
	for _, m := range mails {
		isSilence := strings.Contains(m.Subject, "] info: ") || strings.Contains(m.Subject, "] repeated, info: ")
		if before, isCopy := arrived[m.MessageID]; isCopy && !isSilence && !d.mayBeRepeated(before) {
			d.Errorf("a ticket was mailed at %s and again at %s: %s", clockTime(before), clockTime(m.At), m.Subject)
		}
		arrived[m.MessageID] = m.At
	}
}

// checkPostedOnce takes two messages with the same summary for copies if they come within a minute. Later, the trouble
// may have come back.
func (d *dayTale) checkPostedOnce() {
	arrived := map[string]time.Time{}
	for _, p := range d.Room.Posts() {
		summary := strings.Join(strings.SplitN(p.Text, "\n", 3)[:2], ": ")
		before := arrived[summary]
		if strings.HasPrefix(summary, "warning") && p.At.Sub(before) < time.Minute && !d.mayBeRepeated(before) {
			d.Errorf("a ticket was posted at %s and again at %s: %s", clockTime(before), clockTime(p.At), summary)
		}
		arrived[summary] = p.At
	}
}
