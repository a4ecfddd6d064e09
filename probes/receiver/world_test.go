package receiver

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/memnet"
)

const (
	host    = "mon1.example.net"
	address = host + ":25"
)

var (
	key       = probes.NewKey([]byte("present"))
	formerKey = probes.NewKey([]byte("former"))
	recipient = key.Mailbox() + "@" + host
)

// world is a receiver on a network in memory, in virtual time.
type world struct {
	*testing.T
	*Receiver
	network *memnet.Network

	mu       sync.Mutex
	events   []string // "seen", "kept", "scanned", "proven" and "failed"
	seen     []reader.Sighting
	failures []*probes.Error
}

// inWorld plays a story once the receiver runs. prepare may change the world and the configuration before.
func inWorld(t *testing.T, story func(*world), prepare ...func(*world, *reader.Config)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, network: memnet.NewNetwork()}
		c := reader.Config{Name: "regions", Address: address, Host: host, Listen: w.network.Listen, Keys: []probes.Key{key, formerKey}}
		for _, f := range prepare {
			f(w, &c)
		}
		w.Receiver = New(c, w.newHandler())

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- w.Receiver.Run(ctx) }()
		defer func() {
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()

		synctest.Wait()
		story(w)
	})
}

// newHandler returns a handler that owns the canaries of the present key.
func (w *world) newHandler() reader.Handler {
	record := func(event string, more func()) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.events = append(w.events, event)
		more()
	}
	recordScan := func(event string) func(at, unread time.Time) {
		return func(at, unread time.Time) {
			if !at.Equal(time.Now()) || !unread.IsZero() {
				w.Errorf("%s at %v with unread %v, want now and zero", event, at, unread)
			}
			record(event, func() {})
		}
	}

	return reader.Handler{
		Seen: func(mails []reader.Sighting) []bool {
			record("seen", func() { w.seen = append(w.seen, mails...) })
			return []bool{slices.ContainsFunc(mails[0].Tags, func(tag string) bool {
				_, ok := key.Verify(tag)
				return ok
			})}
		},
		Kept: func() bool {
			record("kept", func() {})
			return true
		},
		Scanned: recordScan("scanned"),
		Proven:  recordScan("proven"),
		Failed:  func(err *probes.Error) { record("failed", func() { w.failures = append(w.failures, err) }) },
	}
}

// takeEvents returns the events since the last call.
func (w *world) takeEvents() string {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	events := strings.Join(w.events, " ")
	w.events = nil
	return events
}

func (w *world) firstFailure() *probes.Error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures[0]
}

func (w *world) wantEvents(want string) {
	w.Helper()
	if got := w.takeEvents(); got != want {
		w.Fatalf("the handler got %q, want %q", got, want)
	}
}

func (w *world) wantNoFailure() {
	w.Helper()
	if strings.Contains(w.takeEvents(), "failed") {
		w.Fatalf("the receiver has failed: %v", w.firstFailure())
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func newCanary(k probes.Key) message.Message {
	c := probes.Canary{ID: probes.NewID(), Sent: time.Now()}
	return message.Message{Canary: c, Tag: k.Tag(c.ID), From: "canary@example.com", To: recipient, Cluster: "test", Region: "here"}
}

// client is the other end of a connection.
type client struct {
	net.Conn
	w       *world
	replies *textproto.Reader
}

// dial connects from a host, without waiting for the greeting.
func (w *world) dial(from string) *client {
	w.Helper()
	c, err := w.network.Dial(from)(w.Context(), "tcp", address)
	w.must(err)
	w.Cleanup(func() { c.Close() })
	return &client{c, w, textproto.NewReader(bufio.NewReader(c))}
}

// begin connects from a host, and goes as far as MAIL.
func (w *world) begin(from string) *client {
	w.Helper()
	c := w.dial(from)
	c.want(220)
	c.say("EHLO "+from, 250)
	c.say("MAIL FROM:<canary@example.com>", 250)
	return c
}

// deliver sends a canary from a host, and leaves.
func (w *world) deliver(from string) {
	w.Helper()
	c := w.begin(from)
	c.send(newCanary(key).Bytes(), 250)
	c.say("QUIT", 221)
	synctest.Wait()
}

func (c *client) want(code int) string {
	c.w.Helper()
	_, text, err := c.replies.ReadResponse(code)
	if err != nil {
		c.w.Fatalf("want %d, got %v", code, err)
	}
	return text
}

// say sends a command. code is that of the reply, or its first digit.
func (c *client) say(line string, code int) string {
	c.w.Helper()
	fmt.Fprintf(c, "%s\r\n", line)
	return c.want(code)
}

// send goes on after MAIL. code is that of the reply to the message.
func (c *client) send(message []byte, code int) {
	c.w.Helper()
	c.say("RCPT TO:<"+recipient+">", 250)
	c.say("DATA", 354)
	c.say(string(message)+".", code)
}

// isClosed reads all that has come, and reports whether the receiver has closed the connection.
func (c *client) isClosed() bool {
	synctest.Wait()
	c.SetReadDeadline(time.Now().Add(time.Nanosecond))
	defer c.SetReadDeadline(time.Time{})

	_, err := io.Copy(io.Discard, c.replies.R)
	timeout, ok := err.(net.Error)
	return !ok || !timeout.Timeout()
}
