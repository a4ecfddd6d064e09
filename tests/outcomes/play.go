// Package outcomes checks that the agent classifies each fault correctly, with one story
// per outcome. It runs the daemon from a mailquorum.yaml. This package's tests use
// mailsim's provider and graphtest's tenant, in virtual time.
// tests/integration uses Postfix with Dovecot, and Exim with Courier.
package outcomes

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/daemon"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// Provider is a mail provider with one account reserved for a story.
type Provider interface {
	// Servers returns its addresses and login.
	Servers() Servers
	// Set turns on a fault for the account. Besides the names of
	// mailsim.Mode, such as "late 3s", there are "release", and for the whole
	// provider "smtp-down", "smtp-hang", "imap-down", "imap-hang" and "mended".
	// "folder junk fails" and "folder inbox throttled" refuse to read a folder: inbox, junk or sent.
	Set(t testing.TB, name string)
	// Put puts a message into the inbox.
	Put(t testing.TB, message []byte)
	// Count returns the number of messages in the inbox.
	Count(t testing.TB) int
	// Network returns the agent's network.
	Network() Network
}

// Servers are a provider's addresses, as host:port, and an account.
type Servers struct {
	SMTPS, IMAPS      string
	Address, Password string // mail address, which is the login too
	Tenant            string // URL of the authorization server; if set, SMTPS is the server of Graph
	CA                []byte // PEM
}

// Network is the network between an agent and its provider.
type Network struct {
	HTTP   string // where the agent listens; port 0 picks one
	Spare  string // where a server of the story's own may listen, on loopback
	Listen func(address string) (net.Listener, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

// Kind describes a type of provider and how to start one.
type Kind struct {
	Name   string
	Timing roster.Timing // its interval and deadline go into the file
	// Exact means that time is virtual: then no canary is late because the machine
	// is busy.
	Exact bool
	// Start starts a provider for a story. Alone: its faults concern the whole
	// provider, which no other story may share.
	Start func(t testing.TB, alone bool) Provider
}

// The names of the kinds, for Story.Not.
const (
	Memory = "memory" // package mailsim, in virtual time
	Graph  = "graph"  // package graphtest, in virtual time
	Real   = "real"   // servers that people use
)

// PlayOnProvider plays a story's acts in order, and then checks the journal.
func (s Story) PlayOnProvider(t *testing.T, k Kind) {
	if why := s.Not[k.Name]; why != "" {
		t.Skip(why)
	}
	p := k.Start(t, s.Alone)
	at := p.Servers()
	server, _, err := net.SplitHostPort(at.SMTPS)
	if err != nil {
		t.Fatal(err)
	}
	_, domain, _ := strings.Cut(at.Address, "@")
	set := settings{
		smtp:       at.SMTPS,
		imap:       at.IMAPS,
		serverName: server,
		domain:     domain,
		to:         at.Address,
		password:   at.Password,
	}
	if s.Configure != nil {
		s.Configure(&set)
	}
	if set.gibberish = set.gibberish && k.Name != Graph; set.gibberish { // Graph has a switch for that
		set.imap = startUnparsableIMAP(t, p.Network())
	}
	if set.strangers {
		for _, mail := range strangersMail(at.Address) {
			p.Put(t, []byte(mail))
		}
	}
	r := &running{T: t, kind: k, provider: p, timing: k.Timing.WithDefaults(), neverDown: s.NeverDown}
	host := set.write(t, p, r.timing)
	p.Set(t, r.expand(s.Acts[0].Switch))
	stop := r.start(host)
	for i, a := range s.Acts {
		if i > 0 && a.Switch != "" {
			p.Set(t, r.expand(a.Switch))
		}
		r.waitForAct(a)
	}
	stop()
	s.checkJournal(t, k, host.StatePath(daemon.JournalFile))
	if n := p.Count(t); set.strangers && n < 2 {
		t.Errorf("%d of 2 foreign messages are left", n)
	}
}

// checkJournal fails the test if a canary has an outcome that the story does not expect.
func (s Story) checkJournal(t *testing.T, k Kind, path string) {
	t.Helper()
	j, err := journal.Open(path)
	// Another test's forked child may still hold our lock.
	for try := 0; errors.Is(err, sqlite.ErrLocked) && try < 100; try++ {
		time.Sleep(100 * time.Millisecond)
		j, err = journal.Open(path)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	all, err := readCanaries(j)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		expected := slices.ContainsFunc(s.Acts, func(a Act) bool { return a.Outcome == c.Outcome && a.Stage == c.Stage })
		expected = expected || slices.Contains(s.May, c.Outcome)
		isCutOff := c.Outcome == probes.Unknown && strings.HasSuffix(c.Error, context.Canceled.Error())
		ended := c.Outcome.Open() || isCutOff // when the agent was stopped
		if !expected && !ended && (k.Exact || !s.mayComeOfLoad(c)) {
			t.Errorf("canary %v: %v at stage %v (%s %s), which this story does not expect",
				c.ID, c.Outcome, c.Stage, c.Reply, c.Error)
		}
	}
}

// mayComeOfLoad reports whether a busy machine explains a canary's outcome.
func (s Story) mayComeOfLoad(c probes.Canary) bool {
	isTimeout := strings.Contains(c.Error, " within ")
	switch c.Outcome {
	case probes.Late:
		return true
	case probes.Failed:
		return isTimeout
	case probes.Throttled: // all stories come from one address
		return c.Stage == probes.StageConnect
	case probes.Unknown: // an agent that has stood still blames no server
		return isTimeout ||
			slices.ContainsFunc(s.Acts, func(a Act) bool { return a.Outcome == probes.Failed && a.Stage == c.Stage })
	}
	return false
}

// readCanaries returns all canaries in a journal.
func readCanaries(j *journal.Journal) (all []probes.Canary, err error) {
	rows, err := j.DB().Query(`SELECT id FROM canary`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var id []byte
		if err := rows.Scan(&id); err != nil {
			return nil, err
		}
		c, _, err := j.FindCanary(probes.ID(id))
		if err != nil {
			return nil, err
		}
		if !c.IsScan {
			all = append(all, c)
		}
	}
	return all, rows.Err()
}

// FastTiming is the timing for real time. A canary has nearly all of an interval to be
// submitted: the machine may be busy.
func FastTiming(deadline time.Duration) roster.Timing {
	return roster.Timing{
		Interval: deadline / 5,
		Deadline: deadline,
		Speed:    int(roster.DefaultDeadline / deadline),
	}.WithDefaults()
}

// PlayAll plays every story at the same time, in real time.
func PlayAll(t *testing.T, k Kind) {
	var all sync.WaitGroup
	for _, s := range Stories {
		all.Go(func() { t.Run(s.Name, func(t *testing.T) { s.PlayOnProvider(t, k) }) })
	}
	all.Wait()
}
