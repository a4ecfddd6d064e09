package imap

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

const host = "mail.provider.test"

var ours, theirs = probes.NewKey([]byte("ours")), probes.NewKey([]byte("theirs"))

// world is a provider, a mailbox that watches an account of it, and the mailbox's results.
type world struct {
	*testing.T
	net  *memnet.Network
	p    *mailsim.Provider
	box  *Mailbox
	stop context.CancelFunc
	done chan error
	log  strings.Builder // logger's output; read it after end

	logger *slog.Logger

	mu     sync.Mutex
	seen   []reader.Sighting
	scans  []time.Time
	unread time.Time // from the newest scan
	proven time.Time // likewise
	failed []*probes.Error
	resets []string
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, net: memnet.NewNetwork()}
	w.logger = slog.New(slog.NewTextHandler(&w.log, nil))
	return w
}

// inWorld runs a test in virtual time with a provider.
func inWorld(t *testing.T, test func(w *world)) {
	t.Helper()
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p, err := mailsim.StartProvider(mailsim.ProviderConfig{
			Listen: w.net.Listen, IMAPS: host + ":993", IMAP: host + ":143", IdleDelay: 500 * time.Millisecond,
			Users: []mailsim.User{{Name: "agent1", Password: "secret-1"}, {Name: "agent2", Password: "secret-2"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		w.p = p
		defer func() {
			w.end()
			if err := p.Close(); err != nil {
				t.Error(err)
			}
		}()
		test(w)
	})
}

// inScript runs a test in virtual time with a server of the test's own making.
func inScript(t *testing.T, serve func(*script), test func(w *world)) {
	t.Helper()
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		l, err := w.net.Listen(host + ":143")
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		wg.Go(func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				wg.Go(func() { defer c.Close(); serve(newScript(c)) })
			}
		})
		defer wg.Wait()
		defer l.Close()
		defer w.end()
		test(w)
	})
}

func (w *world) config() reader.Config {
	cfg := reader.Config{Name: "box", Address: host + ":993", Username: "agent1", Password: secret.New("secret-1"),
		Dial: w.net.Dial("agent.test"), Log: w.logger, Senders: []string{"a@x.test"}, Keys: []probes.Key{ours}}
	if w.p != nil {
		cfg.TLSConfig = &tls.Config{RootCAs: w.p.RootCAs()}
	} else {
		cfg.Address, cfg.TLS = host+":143", probes.Plain
	}
	return cfg
}

// eachSeen is a Handler.Seen that takes one mail at a time.
func eachSeen(one func(reader.Sighting) (own bool)) func([]reader.Sighting) []bool {
	return func(mails []reader.Sighting) []bool {
		own := make([]bool, len(mails))
		for i, s := range mails {
			own[i] = one(s)
		}
		return own
	}
}

// start watches; change may be nil.
func (w *world) start(change func(*reader.Config)) {
	w.Helper()
	cfg := w.config()
	if change != nil {
		change(&cfg)
	}
	w.box = New(cfg, reader.Handler{
		Seen: eachSeen(func(s reader.Sighting) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.seen = append(w.seen, s)
			for _, tag := range s.Tags {
				if _, ok := ours.Verify(tag); ok {
					return true
				}
			}
			return false
		}),
		AttachmentDeadline: attachmentDeadline,
		IsMissing:          func(id probes.ID) bool { return !slices.Contains(w.own(), int(id[0])) },
		Scanned: func(at, unread time.Time) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.scans, w.unread = append(w.scans, at), unread
		},
		Proven: func(asOf, _ time.Time) { w.mu.Lock(); defer w.mu.Unlock(); w.proven = asOf },
		Failed: func(err *probes.Error) { w.mu.Lock(); defer w.mu.Unlock(); w.failed = append(w.failed, err) },
		Reset:  func(why string) { w.mu.Lock(); defer w.mu.Unlock(); w.resets = append(w.resets, why) },
	})
	ctx, stop := context.WithCancel(context.Background())
	w.stop, w.done = stop, make(chan error, 1)
	box, done := w.box, w.done
	go func() { done <- box.Run(ctx) }()
	synctest.Wait()
}

// end stops watching: promptly, in no time at all.
func (w *world) end() {
	w.Helper()
	if w.stop == nil {
		return
	}
	before := time.Now()
	w.stop()
	if err := <-w.done; err != nil {
		w.Error("Run:", err)
	}
	if d := time.Since(before); d > 0 {
		w.Errorf("Run took %v to end", d)
	}
	w.stop = nil
}

// after lets time pass.
func (w *world) after(d time.Duration) {
	// Tests read w's fields while the bubble is idle. Sleep does not order those
	// reads before the mailbox's next writes; passing through the lock does.
	w.mu.Lock()
	//lint:ignore SA2001 see above
	w.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
}

func canary(k probes.Key, n byte) []byte {
	id := probes.ID{n}
	return message.Message{Canary: probes.Canary{ID: id}, Tag: k.Tag(id), From: "a@x.test", To: "b@x.test", Cluster: "c",
		Region: "r", Date: time.Unix(0, 0)}.Bytes()
}

func foreign(n int) []byte {
	return fmt.Appendf(nil, "From: <a@b>\r\nMessage-ID: <%d@b>\r\nSubject: hello\r\n\r\nhi\r\n", n)
}

func (w *world) put(folder string, raw []byte) {
	w.Helper()
	if err := w.p.Put("agent1", folder, raw); err != nil {
		w.Fatal(err)
	}
}

func (w *world) count(folder string) int {
	w.Helper()
	n, err := w.p.Count("agent1", folder)
	if err != nil {
		w.Fatal(err)
	}
	return n
}

// own returns the numbers of the own canaries seen, in order.
func (w *world) own() (ids []int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.seen {
		for _, tag := range s.Tags {
			if id, ok := ours.Verify(tag); ok {
				ids = append(ids, int(id[0]))
			}
		}
	}
	return ids
}

func (w *world) wantOwn(want ...int) {
	w.Helper()
	if got := w.own(); !slices.Equal(got, want) {
		w.Errorf("own canaries seen: %v, want %v", got, want)
	}
}

func (w *world) last() reader.Sighting {
	w.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.seen) == 0 {
		w.Fatal("nothing was seen")
	}
	return w.seen[len(w.seen)-1]
}

func (w *world) outcomes() (all []probes.Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.failed {
		if e.Stage != probes.StageRetrieve {
			w.Errorf("%v: stage %v", e, e.Stage)
		}
		all = append(all, e.Outcome)
	}
	return all
}

func (w *world) wantFailures(want ...probes.Outcome) {
	w.Helper()
	if got := w.outcomes(); !slices.Equal(got, want) {
		w.Errorf("failures: %v, want %v\n%v", got, want, w.failed)
	}
}

func (w *world) scanCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.scans)
}

func (w *world) told() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.resets)
}

func (w *world) seenCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.seen)
}

func (w *world) first() reader.Sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[0]
}

func (w *world) sightings() []reader.Sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.seen)
}

func (w *world) errors() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("%v", w.failed)
}

// script is a server whose responses the test controls.
type script struct {
	net.Conn
	r    *bufio.Reader
	caps string
}

func newScript(c net.Conn) *script { return &script{c, bufio.NewReader(c), "IMAP4rev1 IDLE UIDPLUS"} }

func (s *script) say(format string, a ...any) { fmt.Fprintf(s, format+"\r\n", a...) }

// command reads one command; ok is false when the client is gone.
func (s *script) command() (tag, name, line string, ok bool) {
	line, err := s.r.ReadString('\n')
	if err != nil {
		return "", "", "", false
	}
	line = strings.TrimRight(line, "\r\n")
	f := strings.Fields(line)
	if len(f) == 1 {
		return "", strings.ToUpper(f[0]), line, true // DONE
	}
	name = strings.ToUpper(f[1])
	if name == "UID" {
		name += " " + strings.ToUpper(f[2])
	}
	return f[0], name, line, true
}

// serve answers as a sane server with one empty folder, but asks answer first,
// which returns true when it has dealt with the command.
func (s *script) serve(answer func(tag, name, line string) bool) {
	s.say("* OK [CAPABILITY %s] ready", s.caps)
	idle := ""
	for {
		tag, name, line, ok := s.command()
		if !ok {
			return
		}
		if answer != nil && answer(tag, name, line) {
			continue
		}
		switch name {
		case "CAPABILITY":
			s.say("* CAPABILITY %s", s.caps)
		case "SELECT":
			s.say("* 0 EXISTS\r\n* OK [UIDVALIDITY 1] x\r\n* OK [UIDNEXT 1] x")
		case "STATUS":
			s.say("* STATUS Junk (UIDNEXT 1 UIDVALIDITY 1)")
		case "IDLE":
			idle = tag
			s.say("+ idling")
			continue
		case "DONE":
			tag = idle
		}
		s.say("%s OK done", tag)
	}
}
