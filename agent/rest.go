package agent

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"mailquorum/agent/region"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
	"mailquorum/probes"
)

// A domain may have fifteen further mailboxes, and a region's turn at one of them comes about once an hour. So they
// rest: such a mailbox is read only while it awaits a canary. Its reader keeps the read position, and finds at the
// next turn what has come since. Mail that is missing there is also looked for when other mail of the domain arrives.

// mayRest reports whether nothing arrives in the mailbox but the canaries of a domain's further mailbox.
func (m *mailbox) mayRest() bool {
	isFirst := func(r *route) bool { return r.Variant.Mailbox == 0 }
	bouncesHere := func(r *route) bool { return slices.Contains(r.Bounces, m.name) }
	return len(m.routes) > 0 && !slices.ContainsFunc(m.routes, isFirst) &&
		!slices.ContainsFunc(m.agent.routes, bouncesHere)
}

// runOnDemand reads the mailbox whenever it has an open canary or has refused us, until ctx ends.
func (m *mailbox) runOnDemand(ctx context.Context) error {
	a := m.agent
	for {
		m.recordRest()
		since := m.status().Refusal.Since
		if !since.IsZero() {
			wait.For(ctx, refusalPause(time.Since(since), a.timing))
		}
		if ctx.Err() != nil || since.IsZero() && !m.awaitCanary(ctx) {
			return nil
		}
		if err := m.readUntilDone(ctx); err != nil {
			return err
		}
	}
}

// refusalPause returns how long to leave a mailbox alone that has refused our account for some time. The pause
// doubles, so a single refusal is over before it makes a ticket, and a repair shows within ten minutes.
func refusalPause(lasted time.Duration, t roster.Timing) time.Duration {
	return min(max(lasted, t.Scale(time.Minute)), t.Scale(8*time.Minute))
}

// awaitCanary blocks until the mailbox has an open canary, or missing mail may have come. It returns false if ctx ends
// first.
func (m *mailbox) awaitCanary(ctx context.Context) bool {
	for ctx.Err() == nil && !m.hasOpenCanary() {
		select {
		case <-m.canarySent:
		case <-m.missing.scanDue:
			return true
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// missing remembers that a resting mailbox lacks mail, which a queue may yet release. It is safe for concurrent use.
type missing struct {
	scanDue chan struct{} // capacity 1

	mu     sync.Mutex
	since  time.Time // when the first canary went missing since the last arrival there; zero: none has
	looked time.Time
}

// noteOutcome tells the resting mailboxes of a canary's service what has become of it.
func (r *route) noteOutcome(c probes.Canary) {
	for _, other := range r.agent.routes {
		if other.id.Service == r.id.Service && other.Variant.Mailbox > 0 {
			other.mailbox.missing.record(c, other.mailbox == r.mailbox, r.agent.timing)
		}
	}
}

// minRestingScanGap is the shortest time between two scans of a resting mailbox for its missing mail.
const minRestingScanGap = 30 * time.Second

// record asks for a scan when mail arrives elsewhere, less often the longer the mail has been missing.
func (x *missing) record(c probes.Canary, isOwn bool, t roster.Timing) {
	x.mu.Lock()
	defer x.mu.Unlock()

	now := time.Now()
	switch {
	case isOwn && c.Outcome.HasArrived():
		x.since = time.Time{}
	case isOwn && (c.Outcome == probes.Lost || c.IsUnaccounted()):
		x.since = cmp.Or(x.since, now)
	case c.Outcome.HasArrived() && !x.since.IsZero() &&
		now.Sub(x.looked) >= max(t.Scale(minRestingScanGap), now.Sub(x.since)/10):
		x.looked = now
		wait.Signal(x.scanDue)
	}
}

func (m *mailbox) hasOpenCanary() bool {
	return ask(m.agent.state, func(g *region.Region) bool { return g.IsAwaiting(time.Now(), m.index) })
}

// restCheckPeriod is how often a mailbox that is being read checks whether it may rest.
const restCheckPeriod = 10 * time.Second

// readUntilDone runs the reader until the server refuses our account, or until no canary has been open for
// Timing.Negligible. In that time the reader deletes those that it has seen. What is left goes at the next turn.
func (m *mailbox) readUntilDone(ctx context.Context) error {
	ctx, m.endReading = context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	defer m.endReading()

	wasOpen := true
	for tick := time.Tick(m.agent.timing.Scale(restCheckPeriod)); ; {
		select {
		case err := <-ended:
			return err
		case <-m.canarySent:
			wasOpen = true
		case <-tick:
			isOpen := m.hasOpenCanary()
			if !isOpen && !wasOpen {
				m.endReading()
			}
			wasOpen = isOpen
		}
	}
}

// restIfRefused ends the reading of a mailbox that can rest, if a failure is about our account.
func (m *mailbox) restIfRefused(err *probes.Error) {
	if m.endReading != nil && err.Outcome.Weight() == probes.WeightAccount {
		m.endReading()
	}
}

// recordRest ends the troubles that only further reading could confirm. A refusal of our account stays.
func (m *mailbox) recordRest() {
	a := m.agent
	a.state.tell(func(g *region.Region) { g.RecordRest(m.index) })

	watchesServer := func(other *mailbox) bool { return other.server == m.server && !other.mayRest() }
	if !slices.ContainsFunc(a.mailboxes, watchesServer) {
		a.selfCheck.recordFault(m.server, vote.None)
	}
}
