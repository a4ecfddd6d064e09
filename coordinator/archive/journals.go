package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/coordinator/history"
	"mailquorum/coordinator/terms"
	"mailquorum/internal/canarysync"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

const (
	fetchTimeout = 30 * time.Second   // for an agent's answer
	trackedFor   = 7 * 24 * time.Hour // how long agents track a canary
)

// replicator copies the agents' journals into the history, and counts each
// incident's canaries from it.
type replicator struct {
	*Config
	terms  func() terms.Log
	traces failedTraces

	pollNow  map[string]chan struct{} // by agent, capacity 1; the keys never change
	caughtUp chan struct{}            // capacity 1: a poll that CatchUp asked for is done
	counting sync.Mutex               // keeps an older tally from replacing a newer one

	rowsCounted atomic.Int64 // by all recounts

	mu           sync.Mutex
	synced       map[string]time.Time // by region: when the history last had its whole journal
	changedSince time.Time            // when the oldest canary was sent that has changed since the last count; zero: none has
}

func newReplicator(cfg *Config, log func() terms.Log) *replicator {
	r := &replicator{
		Config:   cfg,
		terms:    log,
		synced:   map[string]time.Time{},
		pollNow:  map[string]chan struct{}{},
		caughtUp: make(chan struct{}, 1),
	}
	for _, n := range cfg.Node.Roster.Nodes {
		r.pollNow[n.Name] = make(chan struct{}, 1)
	}
	r.traces.byService = map[string]map[probes.ID]failedTrace{}
	return r
}

// CatchUp has all journals copied and the incidents counted now. It never blocks.
func (r *replicator) CatchUp() {
	for _, poll := range r.pollNow {
		wait.Signal(poll)
	}
}

func (r *replicator) run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, n := range r.Node.Roster.Nodes {
		if n.IsAgent() {
			wg.Go(func() { r.replicateJournal(ctx, n) })
		}
	}
	wg.Wait()
}

// replicateJournal copies an agent's journal until ctx ends. It polls four times per probe
// interval, and fetches a backlog as fast as the disk allows.
func (r *replicator) replicateJournal(ctx context.Context, agent roster.Node) {
	pause := r.Node.Timing.Upkeep / 4
	for first := true; ctx.Err() == nil; first = false {
		if err := r.pollJournal(ctx, agent, pause); first && ctx.Err() == nil {
			r.Node.Log.Info("cannot copy an agent's test messages: retrying", "agent", agent.Name, "err", err)
		}
		wait.For(ctx, pause)
	}
}

// pollJournal polls an agent over one connection, and returns the error that ended it.
func (r *replicator) pollJournal(ctx context.Context, agent roster.Node, pause time.Duration) error {
	if _, _, err := r.History.Mark(agent.Name); err != nil {
		return err // do not dial while the database is unavailable
	}

	conn, err := r.Node.DialPeer(ctx, agent.Name, roster.Agent)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	for urgent := false; ctx.Err() == nil; {
		asked := time.Now()
		more, err := r.fetchBatch(conn, agent)
		if err != nil {
			return err
		}
		if more {
			continue
		}

		r.NoteSync(agent.Region, asked)
		if urgent {
			wait.Signal(r.caughtUp)
		}

		select {
		case <-ctx.Done():
		case <-r.pollNow[agent.Name]:
			urgent = true
		case <-time.After(instant.UntilTick(time.Now(), pause)):
			urgent = false
		}
	}
	return ctx.Err()
}

// fetchBatch copies the agent's next entries. It reads the mark each time, because another
// coordinator may share the history.
func (r *replicator) fetchBatch(conn net.Conn, agent roster.Node) (more bool, err error) {
	mark, _, err := r.History.Mark(agent.Name)
	if err != nil {
		return false, err
	}

	if err := conn.SetDeadline(time.Now().Add(fetchTimeout)); err != nil {
		return false, err
	}
	answer, err := canarysync.FetchEntries(conn, mark)
	if err != nil {
		return false, err
	}
	if answer.More && answer.Upto == mark {
		return false, errors.New("the agent reports more entries, but its revision does not advance")
	}

	hasNews := len(answer.Entries) > 0 || answer.Upto != mark
	if !hasNews && r.History.Writable() == nil { // after a failure, only a write shows that the disk has recovered
		return false, nil
	}

	batch := history.Batch{Node: agent.Name, After: mark, Upto: answer.Upto}
	for _, raw := range answer.Entries {
		e, signer, err := canarysync.Open(r.Node.Roster, raw)
		if err == nil && signer.Name != agent.Name {
			err = fmt.Errorf("%w: signed by %s", wire.ErrUnknown, signer.Name)
		}
		if err != nil {
			r.Node.CountMessage(err)
			return false, fmt.Errorf("invalid entry: %w", err)
		}

		r.traces.update(e.Canary)
		batch.Entries = append(batch.Entries, history.Entry{Entry: e, Node: signer, Raw: raw})
	}

	err = r.History.Take(batch, time.Now())
	for _, e := range batch.Entries {
		r.noteChange(e.Canary.Sent)
	}
	return answer.More, err
}

// NoteSync records that the history has all that a region's journal had at a time.
func (r *replicator) NoteSync(region string, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.synced[region] = at
}

// LastSync returns when the history last had a region's whole journal, or the zero time.
func (r *replicator) LastSync(region string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.synced[region]
}

// maxTraces limits the traces that are kept per service.
const maxTraces = 256

// failedTraces keeps the trace IDs of recent canaries that have not arrived in time, so that a
// notification can link to one.
type failedTraces struct {
	mu        sync.Mutex
	byService map[string]map[probes.ID]failedTrace
}

type failedTrace struct {
	sent time.Time
	id   string // W3C trace ID
}

func (f *failedTraces) update(c probes.Canary) {
	f.mu.Lock()
	defer f.mu.Unlock()

	traceparent := strings.Split(c.Trace, "-") // version, trace ID, parent ID, flags
	if len(traceparent) != 4 || c.Outcome == probes.Delivered || c.Outcome == probes.Junked {
		delete(f.byService[c.Service], c.ID)
		return
	}

	if f.byService[c.Service] == nil {
		f.byService[c.Service] = map[probes.ID]failedTrace{}
	}
	traces := f.byService[c.Service]
	traces[c.ID] = failedTrace{c.Sent, traceparent[1]}
	if len(traces) > maxTraces {
		bySent := func(a, b probes.ID) int { return traces[a].sent.Compare(traces[b].sent) }
		delete(traces, slices.MinFunc(slices.Collect(maps.Keys(traces)), bySent))
	}
}

// firstSince returns the ID of the service's first trace since an onset, or "".
func (f *failedTraces) firstSince(service string, onset time.Time) string {
	f.mu.Lock()
	defer f.mu.Unlock()

	var first failedTrace
	for _, t := range f.byService[service] {
		isEarlier := first.id == "" || t.sent.Before(first.sent)
		if isEarlier && !t.sent.Before(onset.Truncate(time.Second)) {
			first = t
		}
	}
	return first.id
}
