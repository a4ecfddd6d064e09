package graph

import (
	"net/http"
	"slices"
	"time"

	"mailquorum/probes"
)

// Graph lists some items that it cannot convert to MIME, and answers every fetch of them with an error. Anybody can
// mail us such an item, so it is skipped: it counts as unread, and is retried less and less often.
//
// The same errors come from a mailbox that returns no message at all, and their codes do not tell the two apart. Our
// own mail does: the mailbox is unreadable if a message is withheld that came just when a canary was due, and no
// message of any folder has been read since.

const (
	failAfter      = 2                // withheld messages in a row
	withheldFor    = 30 * time.Second // in which the canary may still come, if the withheld message is somebody else's
	listedEarly    = 2 * time.Second  // a canary can be listed before its submission has ended
	receivedMargin = time.Minute      // between Graph's clock and ours
)

// withheld is what Graph has failed to return since it last returned a message.
type withheld struct {
	count   int       // of messages
	since   time.Time // when the first was withheld that may be our canary; zero: none may be
	failure *failure  // of the newest of those
}

// isAboutMessage reports whether the failure of a fetch may concern that message alone, unlike a limit or a refused
// token.
func (f *failure) isAboutMessage() bool {
	isRefused := f.probe.Outcome == probes.Policy && f.status() != 0 && f.status() != http.StatusUnauthorized
	return isRefused || f.probe.Outcome == probes.Failed
}

// recordWithheld records a failed fetch of a message.
func (m *Mailbox) recordWithheld(f *folder, msg *item, failed *failure) {
	w := &m.withheld
	if !msg.wasWithheld {
		msg.wasWithheld = true
		w.count++
		m.recorder.WarnWithheld(&f.Folder, failed.probe.Error())
	}

	if m.mayBeExpected(msg) {
		w.failure = failed
		if w.since.IsZero() {
			w.since = time.Now()
		}
	}
}

// mayBeExpected reports whether a canary may arrive any moment, and the message is new enough to be that canary.
func (m *Mailbox) mayBeExpected(msg *item) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	isOld := msg.listed.Before(m.since.Add(-listedEarly)) ||
		!msg.Received.IsZero() && msg.Received.Before(m.since.Add(-receivedMargin))
	return m.expected > 0 && time.Now().Before(m.until) && !isOld
}

// checkWithheld returns a failure if Graph returns no message at all. Call it after reading all folders. A refusal,
// such as that for a missing permission, is about our account and no evidence of an outage, so one message is enough
// for it.
func (m *Mailbox) checkWithheld() *failure {
	w := m.withheld
	if w.since.IsZero() || slices.ContainsFunc(m.folders, (*folder).hasUntried) {
		return nil
	}
	if w.failure.probe.Outcome == probes.Failed && (w.count < failAfter || time.Since(w.since) < withheldFor) {
		return nil
	}

	for _, f := range m.folders { // so that the next scan notices a recovery
		for _, msg := range f.unread {
			msg.due = time.Now()
		}
	}
	return w.failure
}

// hasUntried reports whether a message still waits for its first fetch.
func (f *folder) hasUntried() bool {
	return !f.IsResting() && slices.ContainsFunc(f.unread, func(msg *item) bool { return msg.failures == 0 })
}
