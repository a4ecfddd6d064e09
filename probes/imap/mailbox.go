// Package imap watches a mailbox over one connection. It passes each new message to a Handler
// and deletes our own canaries. It changes no other mail.
//
// It waits in IDLE, but polls with NOOP while a canary is expected, because IDLE notifications
// can be late: Dovecot's are by half a second. A canary counts as missing only after a
// complete scan of the watched folders by a new login (Handler.Proven). The other folders are then searched for it.
package imap

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/emersion/go-imap/v2/imapclient"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/reader"
	"mailquorum/probes/transcript"
)

// Mailbox is a reader.Reader for IMAP.
type Mailbox struct {
	cfg reader.Config
	err error // of the configuration

	wake chan struct{} // capacity 1: Expect or Scan was called

	mu       sync.Mutex
	expected []expectation // oldest first
	scan     bool          // a complete scan was asked for
	places   map[string]reader.Place
	dialogue probes.Transcript
	tap      *transcript.Tap // of the current or last session; nil before the first

	// Owned by Run's goroutine, and kept from one connection to the next.
	recorder     *reader.Recorder
	inbox        *folder
	others       []*folder          // all but the inbox
	unlisted     reader.Folder      // stands for the folders that a failed LIST has not found
	strays       map[string]*folder // the folders that the last search has listed, by name
	unsearched   []*folder          // those that it has yet to come to
	canQuota     bool               // false once GETQUOTAROOT has failed
	warnedNoJunk bool
	throttled    time.Time // when the server last said that it slows us down
}

// New returns a mailbox that Run watches.
func New(cfg reader.Config, h reader.Handler) *Mailbox {
	m := &Mailbox{
		wake:     make(chan struct{}, 1),
		places:   map[string]reader.Place{},
		unlisted: reader.Folder{Name: "(the list of folders)"},
		canQuota: true,
	}
	m.cfg, m.err = withDefaults(cfg)
	maps.Copy(m.places, m.cfg.Places)
	m.recorder = reader.NewRecorder(m.cfg, h)

	folders := reader.Folders(m.cfg)
	m.inbox = m.newFolder(folders[0])
	for _, f := range folders[1:] {
		m.others = append(m.others, m.newFolder(f))
	}
	return m
}

// stableAfter is how long a session must work before its failure counts as a new problem.
const stableAfter = 10 * time.Second

// Run watches the mailbox and reconnects after failures. It returns nil when ctx ends, or an
// error at once if the configuration is invalid. It may be called again afterwards.
func (m *Mailbox) Run(ctx context.Context) error {
	if m.err != nil {
		return m.err
	}
	defer m.recorder.RecordRest()

	usual := newBackoff(time.Second, m.cfg.Backoff)
	refused := newBackoff(m.cfg.Backoff, m.cfg.Refused)
	isCheck := false
	for ctx.Err() == nil {
		m.recorder.AwaitLogin(ctx)
		endTurn := m.cfg.Logins.Await(ctx, m.cfg.Address)
		m.recorder.RecordLogin(isCheck)
		up, err := m.runSession(ctx, endTurn)
		endTurn()
		isCheck = err.wantsLogin
		switch {
		case ctx.Err() != nil:
		case isCheck:
			m.cfg.Log.Debug("a test message is absent: logging in again to make sure")
		case err.lost && up >= stableAfter:
			// Healthy servers restart and drop idle clients. The next attempt decides.
			m.cfg.Log.Info("connection lost, connecting again", "err", err)
		case err.isOfSearch:
			sleep(ctx, usual.InitialInterval, nil)
		case err.skipsMessage:
			m.cfg.Log.Info("cannot fetch a message: connecting again to skip it", "err", err)
			sleep(ctx, usual.InitialInterval, nil)
		default:
			if up >= stableAfter {
				usual.Reset()
			}
			if err.unexplained != "" && m.recorder.ConfirmSecret() {
				err.probe = err.refusalOfRightSecret()
			}

			pauses := refused
			if err.probe.Outcome.Weight() != probes.WeightAccount {
				refused.Reset()
				pauses = usual
			}

			pause := pauses.NextBackOff()
			m.cfg.Log.Debug("connecting again later", "pause", pause)
			m.recorder.RecordFailure(err.probe)
			sleep(ctx, pause, nil)
		}
	}
	return nil
}

// LogIn opens a new connection, logs in as Run does, and logs out. It touches no mail, and may be called while Run has
// a session. confirmSecret is as in reader.Handler. Each step blocks for at most Config.Watchdog. The error is one that
// Handler.Failed would get.
func LogIn(ctx context.Context, cfg reader.Config, confirmSecret func() bool) (probes.TLSFacts, *probes.Error) {
	m := New(cfg, reader.Handler{})
	if m.err != nil {
		return probes.TLSFacts{}, probes.AsError(probes.StageRetrieve, m.err)
	}

	tap := transcript.New(transcript.IMAP)
	w, err := m.connect(ctx, tap)
	if err == nil {
		defer w.release()
		c := connection{m: m, wire: w, tap: tap, client: imapclient.New(w, nil)}
		defer c.client.Close()
		if err = c.greetAndLogIn(ctx); err == nil {
			_ = c.runCommand("logout", guard.IMAPReply, func() error { return c.client.Logout().Wait() }) // only good manners
			return w.tls, nil
		}
	}

	f := asFailure(err)
	if f.unexplained != "" && confirmSecret() {
		return probes.TLSFacts{}, f.refusalOfRightSecret()
	}
	return probes.TLSFacts{}, f.probe
}

func newBackoff(first, limit time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval:     min(first, limit),
		Multiplier:          2,
		RandomizationFactor: 0.3,
		MaxInterval:         limit,
	}
}

// sleep waits for d, wake or the end of ctx. It returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Scan requests a complete scan of all folders. It does not block.
func (m *Mailbox) Scan() {
	m.mu.Lock()
	m.scan = true
	m.mu.Unlock()
	m.wakeWatcher()
}

// takeScanRequest reports whether a scan was requested, and clears the request. Only Run's goroutine may call it.
func (m *Mailbox) takeScanRequest() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	yes := m.scan
	m.scan = false
	if yes {
		m.recorder.RecordScanRequest()
	}
	return yes
}

func (m *Mailbox) wakeWatcher() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

const (
	maxExpected = 256 // expectations kept for one mailbox
	// firstPolls is the time between NOOPs until Config.Poll has passed. Mail within one server is that quick.
	firstPolls      = 50 * time.Millisecond
	slowestPoll     = time.Second     // longest pause between two NOOPs
	ageToPause      = 20              // the pause is a 20th of the age: arrivals are timed to 5 %
	statusInterval  = 3 * time.Second // between polls of the other folders while a canary is expected
	ageToStatus     = 4               // that interval grows to a quarter of the age
	pollWithoutIdle = 5 * time.Second // between NOOPs if the server lacks IDLE
)

// expectation is one canary that may arrive any moment.
type expectation struct{ since, until time.Time }

// Expect announces a canary that was just accepted and will probably arrive within likely.
// The mailbox polls until then or until it sees one of our canaries. If the server has IDLE,
// it polls for at most reader.Patience. Expect does not block, and a Handler may call it.
func (m *Mailbox) Expect(likely time.Duration) {
	if likely <= 0 {
		return
	}

	now := time.Now()
	m.mu.Lock()
	m.expected = append(m.expected, expectation{now, now.Add(likely)})
	if len(m.expected) > maxExpected {
		m.expected = append(m.expected[:0], m.expected[1:]...)
	}
	m.mu.Unlock()
	m.wakeWatcher()
}

// removeExpectation drops the oldest expectation. Only their number matters.
func (m *Mailbox) removeExpectation() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.expected) > 0 {
		m.expected = append(m.expected[:0], m.expected[1:]...)
	}
}

// expectationAge returns the age of the newest expectation, false when nothing is expected.
func (m *Mailbox) expectationAge(now time.Time) (age time.Duration, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.expected = slices.DeleteFunc(m.expected, func(e expectation) bool { return !now.Before(e.until) })
	if len(m.expected) == 0 {
		return 0, false
	}
	return now.Sub(m.expected[len(m.expected)-1].since), true
}

// pollPause returns the wait before the next NOOP for a canary of that age.
func (m *Mailbox) pollPause(age time.Duration) time.Duration {
	if age < m.cfg.Poll {
		return min(firstPolls, m.cfg.Poll)
	}
	return max(m.cfg.Poll, min(age/ageToPause, slowestPoll))
}

// saveTranscript keeps the transcript of a failed session.
func (m *Mailbox) saveTranscript(ctx context.Context, tap *transcript.Tap, f *failure) {
	if f == nil || f.wantsLogin || ctx.Err() != nil {
		return
	}

	tap.Note("%s: %s", f.probe.Outcome, f)
	m.mu.Lock()
	m.dialogue = tap.Transcript()
	m.mu.Unlock()
}

// FailureTranscript returns the dialogue of the last failed session, without secrets and mail.
// It is up to date when Handler.Failed runs.
func (m *Mailbox) FailureTranscript() probes.Transcript {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dialogue
}

// CurrentTranscript returns the dialogue of the current session so far, without secrets and
// mail. Between sessions it returns that of the last one.
func (m *Mailbox) CurrentTranscript() probes.Transcript {
	m.mu.Lock()
	tap := m.tap
	m.mu.Unlock()
	if tap == nil {
		return probes.Transcript{}
	}
	return tap.Transcript()
}
