package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/agent/region"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// mailbox passes the events of a mailbox to the region. Its handlers run on
// one goroutine and may wait for the disk.
type mailbox struct {
	reader.Reader
	agent     *Agent
	name      string
	index     int             // in Agent.mailboxes
	isPort    bool            // it is this host's own receiver
	server    *server         // nil if isPort
	routes    []*route        // whose canaries arrive here
	placesKey string          // under which the journal keeps how far it was read
	lastScan  atomic.Int64    // when the last complete scan began, in Unix milliseconds; 0: never
	ctx       context.Context // set by run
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
		index:     len(a.mailboxes),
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
		IsMissing:          m.isMissing,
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

	a.state.use(func(g *region.Region) { g.ForgetBacklog(ids) })
	return mayDelete
}

// recordUnverifiedBounce reads a bounce without a tag, which may explain why some mail is missing.
func (m *mailbox) recordUnverifiedBounce(s reader.Sighting) {
	routes := ask(m.agent.state, func(g *region.Region) []string { return g.RecordUnverifiedBounce(m.index, s) })
	for _, name := range routes {
		m.agent.log.Info("an unverified bounce names the recipient of a test message",
			"route", name, "reply", s.Unverified.Reply.String())
	}
}

// recordSighting reads a mail with a valid tag: the canary itself, or a bounce.
func (m *mailbox) recordSighting(id probes.ID, s reader.Sighting) (mayDelete bool) {
	a := m.agent
	isSentCopy := s.DSN == nil && s.Sent
	isStatusReport := s.DSN != nil && !s.DSN.Failed() // of delay or success
	if isSentCopy || isStatusReport || a.recordExtra(id, s) {
		return true
	}

	c, found, err := m.findCanary(id)
	if err != nil {
		a.log.Error("cannot look up a test message", "canary", id.String(), "err", err)
		return false
	}

	r := a.state.findRoute(c)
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

	var isCopy bool
	a.state.tell(func(g *region.Region) { isCopy = g.RecordSighting(time.Now(), c, s, altered) })
	if isCopy {
		r.providerCounter("mailquorum_canaries_duplicated_total").Inc()
	}
	return true
}

// attachmentDeadline returns the deadline of a content canary, and zero for any other.
func (m *mailbox) attachmentDeadline(id probes.ID) time.Time {
	deadline := m.agent.timing.ForContent().Deadline
	if x, found := m.agent.state.findExtra(id); found && x.Kind.IsAddressTest() && x.IsContent {
		return x.Sent.Add(deadline)
	}

	c, found, err := m.findCanary(id)
	if err != nil || !found || !c.IsContent { // recordSighting logs the error
		return time.Time{}
	}
	return c.AttemptStart().Add(deadline)
}

// isMissing reports whether a canary, or the test of an address, was sent to this mailbox and has not arrived.
func (m *mailbox) isMissing(id probes.ID) bool {
	s := m.agent.state
	if x, found := s.findExtra(id); found {
		return x.Kind.IsAddressTest() && s.routes[x.Route].mailbox == m
	}

	c, found, err := m.findCanary(id)
	if err != nil || !found || c.Outcome.HasArrived() {
		return false
	}
	r := s.findRoute(c)
	return r != nil && r.mailbox == m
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
		m.agent.counter("mailquorum_foreign_canaries_total", m.name).Inc()
	}
	return probes.ID{}, false
}

// findCanary looks in memory, then in the journal.
func (m *mailbox) findCanary(id probes.ID) (c probes.Canary, found bool, err error) {
	m.agent.state.use(func(g *region.Region) { c, found = g.FindCanary(id) })
	if found {
		return c, true, nil
	}
	return m.agent.journal.FindCanary(id)
}

// recordScan records that the mailbox can be read.
func (m *mailbox) recordScan(began, _ time.Time) {
	a := m.agent
	var hasRecovered bool
	a.state.tell(func(g *region.Region) { hasRecovered = g.RecordScan(time.Now(), m.index, began) })
	if hasRecovered {
		a.log.Info("mailbox can be read", "mailbox", m.name)
	}
	if !m.isPort {
		a.selfCheck.recordAnswer(m.server, hasRecovered)
	}
	if !m.isPort && hasRecovered { // Graph has no login of its own
		m.recordLogin()
	}
	m.lastScan.Store(began.UnixMilli())
}

// recordAbsence records that the canaries which were not seen were absent at some time. It resolves those
// that were past their deadline then.
func (m *mailbox) recordAbsence(asOf, unread time.Time) {
	a := m.agent
	c := m.resolveCanaries(func(g *region.Region) { g.RecordAbsence(time.Now(), m.index, asOf, unread) })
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
	m.resolveCanaries(func(g *region.Region) { g.RecordReset(time.Now(), m.index) })
}

// resolveCanaries tells the region of an event that resolves the mailbox's open canaries, and returns the newest of
// them. It loads evicted canaries in batches, because there may be 100,000.
func (m *mailbox) resolveCanaries(event func(*region.Region)) (newest probes.Canary) {
	a := m.agent
	now := time.Now()

	var batch []probes.Canary
	flush := func() {
		resolved := a.state.tell(func(g *region.Region) {
			g.Reload(now, m.index, batch)
			event(g)
		})
		for _, o := range resolved {
			if o.Sent.After(newest.Sent) {
				newest = o.Canary
			}
		}
		batch = batch[:0]
	}

	flush()
	if !ask(a.state, func(g *region.Region) bool { return g.TakeEvicted(m.index) }) {
		return newest
	}

	err := a.journal.EachUnfinished(now.Add(-a.journal.retention), func(c probes.Canary) {
		if c.Outcome.Open() {
			batch = append(batch, c)
		}
		if len(batch) == 256 {
			flush()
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
	m.agent.state.recordLogin(m.login(), err)
	m.recordFailure(err)
}

// recordFailure records that the mailbox cannot be read.
func (m *mailbox) recordFailure(err *probes.Error) {
	a := m.agent
	found := a.selfCheck.diagnose(m.ctx, m.server, time.Now().Add(-readPatience), err)
	a.state.tell(func(g *region.Region) { err = g.RecordFailedScan(time.Now(), m.index, err, found) })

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
	if m.status().Failure.IsZero() {
		a.log.Warn("outbound test messages may not reach this host", "err", err.Err, "hint", err.Hint)
	}
	a.counter("mailquorum_mailbox_errors_total", m.name, err.Outcome.String()).Inc()

	a.state.tell(func(g *region.Region) { g.RecordFailedScan(now, m.index, err, region.Diagnosis{}) })
	m.recordAbsence(now, time.Time{})
}

// recordFolderFailure records that one folder cannot be read. That does not count against the provider, because
// canaries still arrive in the other folders.
func (m *mailbox) recordFolderFailure(folder string, err *probes.Error) {
	a := m.agent
	a.counter("mailquorum_mailbox_errors_total", m.name, err.Outcome.String()).Inc()
	a.log.Warn("a folder cannot be read: missing test messages may be there",
		"mailbox", m.name, "folder", folder, "err", err, "hint", err.Hint)
}
