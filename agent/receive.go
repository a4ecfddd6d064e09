package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/internal/roster"
	"mailquorum/internal/telemetry"
	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// mailbox passes the events of a mailbox to the tracker and the reporter. Its handlers run on
// one goroutine and may wait for the disk.
type mailbox struct {
	reader.Reader
	agent     *Agent
	name      string
	isPort    bool             // it is this host's own receiver
	server    *server          // nil if isPort
	routes    []*route         // whose canaries arrive here
	placesKey string           // under which the journal keeps how far it was read
	lastScan  *telemetry.Value // Unix seconds; 0: never; nil if the mailbox may rest
	ctx       context.Context  // set by run
	config    reader.Config
	secret    secretCheck
	cleanup   cleanup

	loginsFail chan *probes.Error // capacity 1: see endSession

	// See rest.go.
	canarySent chan struct{} // capacity 1
	missing    missing
	endReading context.CancelFunc // nil unless the mailbox may rest
}

// The defaults of a reader. reader.Config describes them.
const (
	inboxPoll = 250 * time.Millisecond
	otherPoll = 3 * time.Second // junk must be found before it is overdue
	loginGap  = 10 * time.Second
)

func (a *Agent) addMailbox(c reader.Config) error {
	c.Keys = a.tagKeys
	c.Logins = &a.logins
	c.Poll = cmp.Or(c.Poll, max(a.timing.Scale(inboxPoll), 50*time.Millisecond))
	c.Backoff = cmp.Or(c.Backoff, readBackoff(a.timing))
	c.Refused = cmp.Or(c.Refused, min(10*c.Backoff, a.timing.Upkeep*5/4))
	c.LoginGap = cmp.Or(c.LoginGap, a.timing.Scale(loginGap))
	c.OtherPoll = cmp.Or(c.OtherPoll, a.timing.Scale(otherPoll))

	account := sha256.Sum256([]byte(strings.ToLower(c.Address + "\x00" + c.Username + "\x00" + c.Folder)))
	m := &mailbox{
		agent:     a,
		name:      c.Name,
		isPort:    c.Protocol == probes.Receiver,
		placesKey: fmt.Sprintf("mailbox/%x", account[:16]),
	}
	m.loginsFail = make(chan *probes.Error, 1)
	m.canarySent = make(chan struct{}, 1)
	m.missing.scanDue = make(chan struct{}, 1)
	if !m.isPort {
		m.server = a.selfCheck.addReader(c)
	}
	if err := a.journal.loadJSON(m.placesKey, &c.Places); err != nil {
		return err
	}
	m.config = c
	if err := a.journal.loadJSON(m.workedKey(), &m.secret.hasWorked); err != nil {
		return err
	}
	m.cleanup.folders = map[string]failedDeletions{}
	if err := a.journal.loadJSON(m.cleanupKey(), &m.cleanup.folders); err != nil {
		return err
	}

	m.Reader = NewReader(c, reader.Handler{
		Seen:               m.recordSightings,
		AttachmentDeadline: m.attachmentDeadline,
		Kept:               a.journal.sync,
		Scanned:            m.recordScan,
		Proven:             m.recordAbsence,
		AwaitLogin:         m.awaitLogin,
		LoggedIn:           m.recordSession,
		ConfirmSecret:      m.confirmSecret,
		Failed:             m.recordReaderFailure,
		FolderFailed:       m.recordFolderFailure,
		Deleted:            m.recordDeletion,
		Reset:              m.recordReset,
	})

	a.mailboxes = append(a.mailboxes, m)
	return nil
}

// readBackoff returns the longest pause between two attempts to reach a mailbox.
func readBackoff(t roster.Timing) time.Duration {
	return min(max(t.Upkeep/4, time.Second), 30*time.Second)
}

func (m *mailbox) run(ctx context.Context) {
	m.ctx = ctx
	read := m.readWhileLoginsWork
	if m.mayRest() {
		read = m.runOnDemand
	}
	if err := read(ctx); err != nil && !errors.Is(err, context.Canceled) {
		m.agent.log.Error("giving up a mailbox", "mailbox", m.name, "err", err)
	}
}

// recordSightings reports for each new mail whether it may be deleted. The reader syncs the
// journal before it deletes any.
func (m *mailbox) recordSightings(mails []reader.Sighting) (mayDelete []bool) {
	a := m.agent
	var ids []probes.ID
	for _, s := range mails {
		if s.Unverified != nil {
			m.recordUnverifiedBounce(s)
		}

		id, own := m.verifyTags(s)
		ids = append(ids, id)
		mayDelete = append(mayDelete, own && m.recordSighting(id, s))
	}

	a.state.removeBacklog(ids)
	return mayDelete
}

// recordSighting reads a mail with a valid tag: the canary itself, or a bounce.
func (m *mailbox) recordSighting(id probes.ID, s reader.Sighting) (mayDelete bool) {
	a := m.agent
	isSentCopy := s.DSN == nil && s.Sent
	isStatusReport := s.DSN != nil && !s.DSN.Failed() // of delay or success
	_, isContentTrial := a.extras.findContentTrial(id)
	isIncompleteTrial := isContentTrial && s.LacksAttachment()
	if isSentCopy || isStatusReport || isIncompleteTrial || a.recordExtra(id, isInInbox(s)) {
		return true
	}

	c, found, err := m.findCanary(id)
	if err != nil {
		a.log.Error("cannot look up a test message", "canary", id.String(), "err", err)
		return false
	}

	r := findRoute(a.routes, c)
	if !found || r == nil {
		// Another process with our key may be waiting for it, so it stays until its deadline. The port
		// cannot keep it, and a refusal might get our address suppressed.
		a.counter("mailquorum_unknown_canaries_total", m.name).Inc()
		isPastDeadline := !s.Internal.IsZero() && s.At.Sub(s.Internal) > a.timing.Deadline
		return found || isPastDeadline || m.isPort
	}

	var altered []string
	if s.DSN == nil && !s.LacksAttachment() { // compare outside the lock: the message may be large
		altered = r.composeMessage(c).Altered(s.Fields(), s.Text)
	}

	switch fl, effect := a.state.recordSighting(r, c, s, altered); effect {
	case newCopy:
		r.providerCounter("mailquorum_canary_duplicates_total").Inc()
	case newOutcome:
		r.finishCanary(fl)
	}
	return true
}

// attachmentDeadline returns the deadline of a content canary, and zero for any other.
func (m *mailbox) attachmentDeadline(id probes.ID) time.Time {
	deadline := m.agent.timing.ForContent().Deadline
	if sent, isTrial := m.agent.extras.findContentTrial(id); isTrial {
		return sent.Add(deadline)
	}

	c, found, err := m.findCanary(id)
	if err != nil || !found || !c.IsContent { // recordSighting logs the error
		return time.Time{}
	}
	return c.AttemptStart().Add(deadline)
}

// verifyTags returns the canary of the mail's first tag that this agent has made.
func (m *mailbox) verifyTags(s reader.Sighting) (probes.ID, bool) {
	tags := s.Tags
	if s.DSN != nil {
		tags = s.DSN.Tags
	}

	for _, tag := range tags {
		for _, key := range m.agent.tagKeys {
			if id, ok := key.Verify(tag); ok {
				return id, true
			}
		}
	}

	if len(tags) > 0 {
		m.agent.counter("mailquorum_foreign_tags_total", m.name).Inc()
	}
	return probes.ID{}, false
}

// findCanary looks in memory, then in the journal.
func (m *mailbox) findCanary(id probes.ID) (c probes.Canary, found bool, err error) {
	if c, found := m.agent.state.findCanary(id); found {
		return c, true, nil
	}
	return m.agent.journal.FindCanary(id)
}

// recordScan records that the mailbox can be read.
func (m *mailbox) recordScan(began, _ time.Time) {
	a := m.agent
	if since := a.state.mailboxStatus(m.name).failure.since; m.isPort && !since.IsZero() {
		a.reporter.recordClosedPort(since)
	}

	hasRecovered := a.state.recordScan(m.name, time.Since(began))
	if hasRecovered {
		a.log.Info("mailbox can be read", "mailbox", m.name)
	}
	if !m.isPort {
		a.selfCheck.recordAnswer(m.server, hasRecovered)
	}
	if !m.isPort && hasRecovered { // Graph has no login of its own
		m.recordLogin()
	}
	if m.lastScan != nil {
		m.lastScan.Set(float64(began.UnixMilli()) / 1000)
	}
}

// recordAbsence records that the canaries which were not seen were absent at some time. It resolves those
// that were past their deadline then.
func (m *mailbox) recordAbsence(asOf, unread time.Time) {
	a := m.agent
	now := time.Now()
	a.reporter.recordScan(now, m.routes, asOf, unread)

	c := m.resolveCanaries(func(t *tracker) []*flight { return t.resolveOverdue(now, asOf, unread, m.name) })
	if !c.Sent.IsZero() {
		a.journal.saveFailure(journal.Retrieval, m.name, journal.Failure{
			Canary:   c.ID.String(),
			Outcome:  c.Outcome,
			Stage:    c.Stage,
			Error:    "not found by a full scan of the mailbox",
			Dialogue: m.CurrentTranscript(),
		})
	}
}

func (m *mailbox) recordReset(reason string) {
	m.agent.log.Warn("mailbox was reset: the outcome of test messages in flight is unknown",
		"mailbox", m.name, "reason", reason)
	m.resolveCanaries(func(t *tracker) []*flight { return t.resolveUnknown(time.Now(), m.name) })
}

// resolveCanaries calls resolve, finishes the canaries that it returns, and returns the newest of
// them. It loads evicted canaries in batches, because there may be 100,000.
func (m *mailbox) resolveCanaries(resolve resolveFunc) (newest probes.Canary) {
	a := m.agent
	now := time.Now()

	var batch []probes.Canary
	flush := func() {
		for _, fl := range a.state.resolveCanaries(m.name, batch, resolve) {
			if c := findRoute(m.routes, fl.Canary).finishCanary(fl); c.Sent.After(newest.Sent) {
				newest = c
			}
		}
		batch = batch[:0]
	}

	flush()
	if !a.state.clearEvicted(m.name) {
		return newest
	}

	err := a.journal.eachOpen(now, func(c probes.Canary) {
		if findRoute(m.routes, c) != nil && now.Sub(c.AttemptStart()) >= a.timing.Deadline {
			batch = append(batch, c)
			if len(batch) == 256 {
				flush()
			}
		}
	})
	flush()
	if err != nil {
		a.log.Error("cannot read evicted test messages", "mailbox", m.name, "err", err)
	}
	return newest
}

// readPatience is the longest that a reader waits for an answer.
const readPatience = 30 * time.Second

// recordReaderFailure implements reader.Handler.Failed.
func (m *mailbox) recordReaderFailure(err *probes.Error) {
	if m.isPort {
		m.recordClosedPort(err)
		return
	}
	m.agent.reporter.recordLogin(m.login(), err)
	m.recordFailure(err)
}

// recordFailure records that the mailbox cannot be read. That is evidence about retrieval, never
// about delivery.
func (m *mailbox) recordFailure(err *probes.Error) {
	a := m.agent
	err = a.selfCheck.diagnose(m.ctx, m.server, time.Now().Add(-readPatience), err)
	now := time.Now()
	a.state.recordScanFailure(now, m.name, err)

	a.reporter.recordFailedScan(now, m.routes, err)
	a.counter("mailquorum_mailbox_errors_total", m.name, err.Outcome.String()).Inc()
	a.journal.saveFailure(journal.Retrieval, m.name, journal.Failure{
		Outcome:  err.Outcome,
		Stage:    err.Stage,
		Error:    err.Error(),
		Hint:     err.Hint,
		Dialogue: m.FailureTranscript(),
	})

	a.log.Warn("mailbox cannot be read", "mailbox", m.name, "outcome", err.Outcome.String(), "err", err, "hint", err.Hint)
	m.restIfRefused(err)
}

// recordClosedPort records that this host's receiver cannot listen, or has turned a sender away. It is certain all
// the same that no other mail has come in.
func (m *mailbox) recordClosedPort(err *probes.Error) {
	a := m.agent
	now := time.Now()
	if a.state.mailboxStatus(m.name).failure.since.IsZero() {
		a.log.Warn("outbound test messages may not reach this host", "err", err.Err, "hint", err.Hint)
	}
	a.counter("mailquorum_mailbox_errors_total", m.name, err.Outcome.String()).Inc()

	a.state.recordScanFailure(now, m.name, err)
	a.reporter.recordClosedPort(a.state.mailboxStatus(m.name).failure.since)
	m.recordAbsence(now, time.Time{})
}

// recordFolderFailure records that one folder cannot be read. That is no evidence: canaries still
// arrive in the others.
func (m *mailbox) recordFolderFailure(folder string, err *probes.Error) {
	a := m.agent
	a.counter("mailquorum_mailbox_errors_total", m.name, err.Outcome.String()).Inc()
	a.log.Warn("a folder cannot be read: missing test messages may be there",
		"mailbox", m.name, "folder", folder, "err", err, "hint", err.Hint)
}

// serviceIndexes returns the services whose canaries arrive here. A mailbox for bounces alone
// belongs to the first service that uses it, so that its failure makes one ticket.
func (m *mailbox) serviceIndexes() (services []uint16) {
	for _, r := range m.routes {
		if !slices.Contains(services, uint16(r.serviceIndex)) {
			services = append(services, uint16(r.serviceIndex))
		}
	}
	if services != nil {
		return services
	}

	for _, r := range m.agent.routes {
		if slices.Contains(r.Bounces, m.name) {
			return []uint16{uint16(r.serviceIndex)}
		}
	}
	return nil
}

// finishCanary passes a canary's new outcome to the journal, the reporter, the metrics, the log and
// the trace. It returns the canary.
func (r *route) finishCanary(fl *flight) probes.Canary {
	a := r.agent
	c, submission := a.state.recordOutcome(r, fl)
	r.noteOutcome(c)
	r.countOutcome(c)
	logOutcome(a.log, c)
	if !c.Outcome.HasArrived() && len(submission.dialogue.Lines) > 0 { // else keep the previous transcript
		a.journal.saveFailure(journal.Submission, r.Name, submission.toFailure(c))
	}
	r.traceTransit(c)
	return c
}
