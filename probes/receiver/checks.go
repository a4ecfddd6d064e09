package receiver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

// `mailquorum check` cannot open the port while the daemon has it. So it tags its canaries with
// probes.Key.ForChecks of the host's key. The daemon's receiver keeps those, and the check fetches them by HTTP.

// Path is where the daemon serves its Receiver.
const Path = "/debug/receiver"

const (
	maxKeptBytes = 8 << 20 // of the newest canaries of checks
	pollPause    = 250 * time.Millisecond
)

// State is what a Receiver tells a check.
type State struct {
	Host    string            // its public name
	Address string            // at which it listens
	Failure string            // why it may keep out mail, or ""
	Hint    string            // what to do about that
	Mails   []reader.Sighting // canaries of checks, oldest first, with only UID, At, Size, Header and Text

	Handshake HandshakeFailure // the newest
}

// checks holds what a check may ask for. It is safe for concurrent use.
type checks struct {
	keys []probes.Key // that checks use

	mu    sync.Mutex
	state State
	bytes int // of state.Mails
}

func newChecks(c reader.Config) *checks {
	ch := &checks{state: State{Host: c.Host, Address: c.Address}}
	for _, key := range c.Keys {
		ch.keys = append(ch.keys, key.ForChecks())
	}
	return ch
}

// keep keeps a mail if it is the canary of a check, and reports whether it is.
func (c *checks) keep(mail reader.Sighting) bool {
	if _, isCheck := message.SearchTags(mail.Text, c.keys); !isCheck {
		return false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Mails = append(c.state.Mails, mail)
	c.bytes += len(mail.Header) + len(mail.Text)
	for c.bytes > maxKeptBytes {
		c.bytes -= len(c.state.Mails[0].Header) + len(c.state.Mails[0].Text)
		c.state.Mails = slices.Delete(c.state.Mails, 0, 1)
	}
	return true
}

func (c *checks) setFailure(text, hint string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Failure = text
	c.state.Hint = hint
}

func (c *checks) setHandshake(f HandshakeFailure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Handshake = f
}

func (c *checks) lastHandshake() HandshakeFailure {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Handshake
}

// stateAfter returns the state without the mails up to a UID.
func (c *checks) stateAfter(uid uint64) State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.state
	s.Mails = slices.DeleteFunc(slices.Clone(s.Mails), func(m reader.Sighting) bool { return uint64(m.UID) <= uid })
	return s
}

// ServeHTTP answers a Client with the State as JSON. The mails name the secret recipient, so the request
// needs a tag of a check as its bearer token. The parameter "after" leaves out the mails up to that UID.
func (r *Receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	token := strings.TrimPrefix(req.Header.Get("Authorization"), "Bearer ")
	hasMadeToken := func(k probes.Key) bool {
		_, ok := k.Verify(token)
		return ok
	}
	if !slices.ContainsFunc(r.checks.keys, hasMadeToken) {
		http.Error(w, "This is only for mailquorum check on this host.", http.StatusForbidden)
		return
	}

	after, _ := strconv.ParseUint(req.FormValue("after"), 10, 32) // 0 if it is missing
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(r.checks.stateAfter(after))
}

// Client asks the Receiver of a running daemon for the canaries of checks.
type Client struct {
	URL  string     // of the daemon's local HTTP port, without a final slash
	Key  probes.Key // the host's
	HTTP *http.Client
}

// Fetch returns the receiver's state, with the mails after a UID. It fails unless a daemon with the same key
// runs a receiver there. It blocks for at most 10 s.
func (c Client) Fetch(ctx context.Context, after uint32) (s State, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 10*time.Second, errors.New("no answer within 10 s"))
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s%s?after=%d", c.URL, Path, after), nil)
	if err != nil {
		return s, err
	}
	req.Header.Set("Authorization", "Bearer "+c.Key.ForChecks().Tag(probes.NewID()))

	resp, err := c.HTTP.Do(req)
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return s, fmt.Errorf("%s answers with status %d", c.URL, resp.StatusCode)
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, 4*maxKeptBytes)).Decode(&s)
	return s, err
}

// NewReader returns a reader that polls the daemon. Of the configuration it uses Name, Keys and Senders.
func (c Client) NewReader(cfg reader.Config, h reader.Handler) reader.Reader {
	return &poller{client: c, recorder: reader.NewRecorder(cfg, h)}
}

// poller is the reader of a Client.
type poller struct {
	storeless
	client   Client
	recorder *reader.Recorder
	uid      uint32 // of the newest mail that was fetched

	handshake atomic.Value // a HandshakeFailure
}

// LastHandshakeFailure implements HandshakeWatcher.
func (p *poller) LastHandshakeFailure() HandshakeFailure {
	f, _ := p.handshake.Load().(HandshakeFailure)
	return HandshakeFailure{At: f.At, Reason: probes.Clean(f.Reason), Hint: probes.Clean(f.Hint)}
}

func (p *poller) Run(ctx context.Context) error {
	for {
		p.poll(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pollPause):
		}
	}
}

func (p *poller) poll(ctx context.Context) {
	began := time.Now()
	s, err := p.client.Fetch(ctx, p.uid)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		p.uid = 0 // the daemon may be restarting
		p.recorder.RecordFailure(probes.AsError(probes.StageRetrieve, fmt.Errorf("asking the running daemon: %w", err)))
		return
	}

	p.handshake.Store(s.Handshake)
	for _, mail := range s.Mails {
		p.uid = mail.UID
		p.recorder.RecordMail(&reader.Folder{Name: inbox}, []reader.Sighting{mail})
	}

	if s.Failure != "" {
		p.recorder.RecordFailure(newFailure(errors.New(probes.Clean(s.Failure)), probes.Clean(s.Hint)))
		return
	}
	recordScan(p.recorder, began)
}

// Scan does nothing, because each poll is a scan.
func (*poller) Scan() {}
