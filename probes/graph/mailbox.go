package graph

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/transcript"
)

// Graph notifies only public web servers of new mail, so the mailbox polls. It may make 16
// requests a second on average, together with the other agents that share it.
const (
	fastestPoll = 250 * time.Millisecond // of the inbox, while a canary is expected
	ageToPause  = 32                     // the pause grows by a 32nd of the canary's age
	busyScan    = 3 * time.Second        // between scans of all folders then, or during a backlog
	idleScan    = 10 * time.Second       // and otherwise
)

// Mailbox is a reader.Reader for Microsoft Graph.
type Mailbox struct {
	cfg  reader.Config
	wake chan struct{} // capacity 1

	mu           sync.Mutex
	expected     int       // canaries that may arrive any moment
	since, until time.Time // of the newest of them
	scanWanted   bool
	scanned      probes.Transcript // of the last complete scan
	failed       probes.Transcript

	// Owned by Run's goroutine.
	client   client
	recorder *reader.Recorder
	folders  []*folder // the inbox first, sent mail last
	lastUID  uint32    // numbers the sightings
	withheld withheld
	search   search
}

// NewMailbox returns a mailbox that Run watches. It needs Address (see probes.GraphServer),
// Username and Tokens, and ignores TLS, Password, Mechanism, Places, Poll and Idle. Folders are
// Graph's well-known names or IDs. Junk defaults to junkemail, and Sent to sentitems.
func NewMailbox(cfg reader.Config, h reader.Handler) *Mailbox {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)).With("mailbox", cfg.Name)
	cfg.Backoff = cmp.Or(cfg.Backoff, 30*time.Second)
	cfg.Folder = cmp.Or(cfg.Folder, "inbox")
	cfg.Junk = cmp.Or(cfg.Junk, "junkemail")
	cfg.Sent = cmp.Or(cfg.Sent, "sentitems")

	m := &Mailbox{
		cfg:      cfg,
		wake:     make(chan struct{}, 1),
		recorder: reader.NewRecorder(cfg, h),
		client: client{
			address:  cfg.Address,
			user:     cfg.Username,
			tokens:   cfg.Tokens,
			tls:      cfg.TLSConfig,
			dial:     cfg.Dial,
			timeout:  cmp.Or(cfg.Watchdog, 30*time.Second),
			throttle: new(throttle),
			tap:      transcript.New(transcript.HTTP),
		},
	}
	for _, f := range reader.Folders(cfg) {
		m.folders = append(m.folders, &folder{Folder: f})
	}
	return m
}

// Run watches the mailbox until ctx ends, and returns nil. It may be called again afterwards.
func (m *Mailbox) Run(ctx context.Context) error {
	defer m.client.close()
	defer m.recorder.RecordRest()

	pauses := &backoff.ExponentialBackOff{
		InitialInterval:     min(time.Second, m.cfg.Backoff),
		Multiplier:          2,
		RandomizationFactor: 0.3,
		MaxInterval:         m.cfg.Backoff,
	}
	for {
		f := m.watch(ctx, pauses.Reset)
		if ctx.Err() != nil {
			return nil
		}

		dialogue := m.client.tap.Transcript()
		wasHeldBack := f == m.client.throttle.current() && len(dialogue.Lines) <= 1
		if !wasHeldBack { // else keep the transcript of the refusal itself
			m.mu.Lock()
			m.failed = dialogue
			m.mu.Unlock()
		}
		m.client.close() // the next connection may reach a healthy server
		m.recorder.RecordFailure(&f.probe)

		retryAfter := min(time.Until(f.retryAt), m.cfg.Backoff)
		select {
		case <-time.After(max(pauses.NextBackOff(), retryAfter)):
		case <-ctx.Done():
			return nil
		}
	}
}

// watch scans all folders, and polls the inbox between scans, until a request fails or ctx ends.
func (m *Mailbox) watch(ctx context.Context, scanned func()) *failure {
	m.recorder.RecordLogin(false)
	for ctx.Err() == nil {
		if f := m.scan(ctx); f != nil {
			return f
		}
		scanned()
		m.searchStrays(ctx)

		for last := time.Now(); m.waitForPoll(ctx, last); {
			began := time.Now()
			if f := m.readFolder(ctx, m.folders[0]); f != nil {
				return f
			}
			m.recorder.RecordQuiet(began)
			if m.folders[0].unreadSince().After(last) {
				m.Scan() // tell the handler before it takes that mail for overdue
			}
		}
	}
	return nil
}

// waitForPoll returns true when a poll is due, and false when a scan is due or ctx ends.
func (m *Mailbox) waitForPoll(ctx context.Context, lastScan time.Time) bool {
	for began := time.Now(); ; {
		poll := false
		next := lastScan.Add(idleScan)
		if slices.ContainsFunc(m.folders, (*folder).isBehind) {
			next = lastScan.Add(busyScan)
		}

		m.mu.Lock()
		if m.scanWanted {
			next = lastScan.Add(fastestPoll)
		} else if m.expected > 0 && time.Now().Before(m.until) {
			next = began.Add(fastestPoll + time.Since(m.since)/ageToPause)
			poll = next.Before(lastScan.Add(busyScan))
		}
		m.mu.Unlock()

		select {
		case <-time.After(time.Until(next)):
			return poll
		case <-ctx.Done():
			return false
		case <-m.wake:
		}
	}
}

// scan reads all folders, and reports to the handler whether mail may have stayed unread.
func (m *Mailbox) scan(ctx context.Context) *failure {
	m.mu.Lock()
	isWanted := m.scanWanted
	m.scanWanted = false
	m.mu.Unlock()
	if isWanted {
		m.recorder.RecordScanRequest()
	}
	if isWanted && m.recorder.NeedsLogin() {
		m.startAfresh()
	}

	m.client.tap.Begin()
	began := time.Now()
	var unread time.Time
	for _, folder := range m.folders {
		if f := m.scanFolder(ctx, folder); f != nil {
			return f
		}
		unread = reader.Latest(unread, folder.unreadSince())
	}
	if f := m.checkWithheld(); f != nil {
		return f
	}

	m.mu.Lock()
	m.scanned = m.client.tap.Transcript()
	m.mu.Unlock()
	m.recorder.RecordScan(began, unread)
	return nil
}

// maxRelisted is the size of a folder up to which listing it again is cheap enough to check an absence.
const maxRelisted = 200

// startAfresh is Graph's equivalent of a new login: a new connection, and new delta queries.
func (m *Mailbox) startAfresh() {
	m.client.close()
	m.recorder.RecordLogin(true)
	for _, f := range m.folders {
		if f.Role != reader.Sent && f.complete && len(f.unread) == 0 && len(f.messages) <= maxRelisted {
			f.link = ""
		}
	}
}

// scanFolder reads a folder, unless it rests after a failure. It returns a failure that fails the mailbox.
func (m *Mailbox) scanFolder(ctx context.Context, folder *folder) *failure {
	if folder.IsResting() {
		return nil
	}

	f := m.readFolder(ctx, folder)
	switch {
	case f == nil:
		m.recorder.RecordFolder(&folder.Folder, nil)
	case ctx.Err() != nil, m.recorder.RecordFolder(&folder.Folder, &f.probe):
		return f
	}
	return nil
}

// update changes the plan under the lock, and wakes Run.
func (m *Mailbox) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Scan requests a complete scan of all folders. It does not block.
func (m *Mailbox) Scan() { m.update(func() { m.scanWanted = true }) }

// Expect makes the mailbox poll until it sees one more of our canaries, or likely has passed.
func (m *Mailbox) Expect(likely time.Duration) {
	if likely <= 0 {
		return
	}

	m.update(func() {
		m.since = time.Now()
		if m.since.After(m.until) {
			m.expected = 0
		}
		m.expected++
		m.until = m.since.Add(likely)
	})
}

// FolderPlaces returns nil: a new process lists each folder again.
func (m *Mailbox) FolderPlaces() map[string]reader.Place { return nil }

// FailureTranscript returns the requests that led to the last failure, without token and mail.
func (m *Mailbox) FailureTranscript() probes.Transcript {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failed
}

// CurrentTranscript returns the requests of the last complete scan, without token and mail.
func (m *Mailbox) CurrentTranscript() probes.Transcript {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.scanned
}
