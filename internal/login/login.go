// Package login slows down the guessing of passwords and tokens, and logs it.
//
// Nothing is ever locked, because a stranger could then lock out the person on call. Attempts wait in
// queues, and get status 429 only while their queue is full:
//
//	every attempt                          the queue of its address   10 a second
//	a login that has worked from there     no further queue
//	else, an address's first five          one queue for all of them   4 a second
//	else                                   one queue for all of them   1 a second
package login

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"mailquorum/internal/instant"
)

const (
	addressGap = 100 * time.Millisecond // between the attempts of one address
	firstGap   = 250 * time.Millisecond // between the first attempts of all addresses
	furtherGap = time.Second            // between all further attempts
	maxWait    = 10 * time.Second       // in one queue; two must fit into the server's write timeout

	firstAttempts = 5
	forgetAfter   = 15 * time.Minute // without an attempt, an address starts anew

	// costFactor times the duration of a failed check is added to its queue. So each of the two shared
	// queues takes at most a tenth of a core, with hashes that cost up to a second (bcrypt's cost 14).
	costFactor = 10

	logGap   = 10 * time.Second // between lines of the log
	logBurst = 10

	maxAddresses = 16384
	maxLogins    = 1024
)

// The errors of Guard.Check.
var (
	ErrWrong = errors.New("wrong password or token")
	ErrBusy  = errors.New("too many logins have failed: try again in ten seconds")
)

// RetryAfter is the value of the header Retry-After for ErrBusy, in seconds.
const RetryAfter = "10"

// Guard protects one way to log in. It is safe for concurrent use, and its memory is bounded.
type Guard struct {
	log  *slog.Logger
	salt string
	// logins has digests of the addresses and credentials that have worked. Failures cannot evict them.
	logins *lru.Cache[[sha256.Size]byte, struct{}]

	mu             sync.Mutex
	clients        *lru.Cache[string, *client] // by address
	first, further queue
	lines          queue // of the log
	unlogged       int   // failures since the last line
}

// client is what a guard knows of one address.
type client struct {
	queue
	attempts int // that have failed, or are in progress
}

// queue hands out turns in the order of arrival.
type queue struct{ next time.Time }

// takeTurn returns how long to wait for a turn that lasts gap. It returns false if that would exceed limit.
func (q *queue) takeTurn(now time.Time, gap, limit time.Duration) (time.Duration, bool) {
	turn := instant.Max(now, q.next)
	if turn.Sub(now) > limit {
		return 0, false
	}
	q.next = turn.Add(gap)
	return turn.Sub(now), true
}

// NewGuard returns a guard that logs failed logins as warnings.
func NewGuard(log *slog.Logger) *Guard {
	logins, _ := lru.New[[sha256.Size]byte, struct{}](maxLogins) // fails only for a size below 1
	clients, _ := lru.New[string, *client](maxAddresses)
	return &Guard{log: log, salt: rand.Text(), logins: logins, clients: clients}
}

// Check waits for the request's turn, and then calls verify, which checks its Authorization header. It blocks
// for up to 20 s, and returns nil, ErrWrong or ErrBusy. For the log, describe names whose login has failed.
// It must not return text that the request has chosen, because people type passwords into the wrong field.
func (g *Guard) Check(r *http.Request, verify func() bool, describe func() string) error {
	address := clientAddress(r)
	digest := sha256.Sum256([]byte(g.salt + address + " " + r.Header.Get("Authorization")))
	_, hasWorked := g.logins.Get(digest)

	err := g.verifyInTurn(r, address, hasWorked, verify)
	if err == nil {
		g.logins.Add(digest, struct{}{})
		return nil
	}

	if errors.Is(err, ErrWrong) {
		g.logins.Remove(digest)
	}
	if unlogged, isDue := g.countFailure(); isDue {
		g.log.Warn("a login has failed", "address", address, "login", describe(), "err", err, "failures_not_logged", unlogged)
	}
	return err
}

// verifyInTurn makes even a login that has worked wait behind the guesses from its address. Otherwise a
// quick answer would tell a guesser at that address which password is right.
func (g *Guard) verifyInTurn(r *http.Request, address string, hasWorked bool, verify func() bool) error {
	gap := addressGap
	if hasWorked {
		gap = 0
	}
	c := g.findClient(address)
	if !g.awaitTurn(r, &c.queue, gap) {
		return ErrBusy
	}

	if hasWorked {
		if !verify() {
			return ErrWrong
		}
		return nil
	}

	shared, gap := g.countAttempt(c)
	if !g.awaitTurn(r, shared, gap) {
		return ErrBusy
	}
	began := time.Now()
	isRight := verify()

	g.mu.Lock()
	defer g.mu.Unlock()
	if !isRight {
		// A check can take seconds on a busy host. Without the upper bound, a single typo would then fill the queue.
		shared.next = shared.next.Add(min(costFactor*time.Since(began), maxWait))
		return ErrWrong
	}
	c.attempts--
	return nil
}

func (g *Guard) findClient(address string) *client {
	g.mu.Lock()
	defer g.mu.Unlock()
	if known, ok := g.clients.Get(address); ok && time.Since(known.next) < forgetAfter {
		return known
	}

	c := &client{queue: queue{next: time.Now()}}
	g.clients.Add(address, c)
	return c
}

// countAttempt returns the queue for a client's next attempt. It counts the attempt before its result is
// known, so that parallel connections gain nothing.
func (g *Guard) countAttempt(c *client) (shared *queue, gap time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c.attempts++
	if c.attempts <= firstAttempts {
		return &g.first, firstGap
	}
	return &g.further, furtherGap
}

// awaitTurn returns false if the queue is full, or the client has gone.
func (g *Guard) awaitTurn(r *http.Request, q *queue, gap time.Duration) bool {
	g.mu.Lock()
	wait, hasRoom := q.takeTurn(time.Now(), gap, maxWait)
	g.mu.Unlock()
	if !hasRoom {
		return false
	}

	select {
	case <-time.After(wait):
		return true
	case <-r.Context().Done():
		return false
	}
}

// countFailure reports whether a failure gets a line in the log, and how many before it got none.
func (g *Guard) countFailure() (unlogged int, isDue bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, hasRoom := g.lines.takeTurn(time.Now(), logGap, (logBurst-1)*logGap); !hasRoom {
		g.unlogged++
		return 0, false
	}

	unlogged = g.unlogged
	g.unlogged = 0
	return unlogged, true
}

// clientAddress returns a request's IPv4 address, or its IPv6 network, since one host can have a whole /64.
// It believes X-Forwarded-For only from this machine, and only the last entry, which the proxy has added.
func clientAddress(r *http.Request) string {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	address := peer.Addr().Unmap()

	if address.IsLoopback() {
		entries := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
		if forwarded, err := netip.ParseAddr(strings.TrimSpace(entries[len(entries)-1])); err == nil {
			address = forwarded.Unmap()
		}
	}

	if address.Is6() {
		return netip.PrefixFrom(address, 64).Masked().String()
	}
	return address.String()
}
