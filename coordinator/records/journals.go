package records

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

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
	"mailquorum/probes"
)

const (
	fetchTimeout = 30 * time.Second // for an agent's answer

	// maxEntryAge keeps an agent from rewriting the past. It allows for a canary that was tracked for a week, and whose
	// region was then offline for another.
	maxEntryAge = roster.TrackedFor + history.ResolvedAfter

	// These two count Timing.Upkeep.
	calmPause = 5  // between two polls of a journal while all is calm
	calmAfter = 60 // from the close of an incident until all is calm: its mail may still come
)

// replicator copies the agents' journals into the history, and counts each
// incident's canaries from it.
type replicator struct {
	*Config
	terms  func() terms.Log
	traces failedTraces

	pollNow  map[string]chan struct{} // by agent, capacity 1; the keys never change
	caughtUp chan struct{}            // capacity 1: a poll that CatchUp asked for is done, or something was copied
	counting sync.Mutex               // keeps an older tally from replacing a newer one

	rowsCounted atomic.Int64 // by all recounts
	isCalm      atomic.Bool  // the last recount has found no open or recent incident, and no backlog
	isFailing   atomic.Bool  // the history has failed to take canaries, and has not taken any since

	mu     sync.Mutex
	synced map[string]time.Time // by region: when the history last had its whole journal
	// changedSince is when the oldest canary was sent that has changed since the last count, or zero if none has.
	changedSince time.Time
	recounted    time.Time // when RecountIncidents last succeeded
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

// Refresh copies the journals for a reader, unless that was done within a quarter of Timing.Upkeep. It waits
// for at most half of Timing.Tick, and not for an agent that is silent.
func (r *replicator) Refresh() {
	began := time.Now()
	timing := r.Node.Timing
	peers := r.Node.Peers(began)
	isBehind := func(p node.Peer) bool {
		synced := r.LastSync(p.Region)
		return p.IsAgent() && p.Fresh && !synced.IsZero() && began.Sub(synced) > timing.Upkeep/4
	}

	for _, p := range peers {
		if isBehind(p) {
			wait.Signal(r.pollNow[p.Name])
		}
	}
	for slices.ContainsFunc(peers, isBehind) && time.Since(began) < timing.Tick/2 {
		time.Sleep(timing.Tick / 100)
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

// replicateJournal copies an agent's journal until ctx ends. It fetches a backlog as fast as the disk allows.
func (r *replicator) replicateJournal(ctx context.Context, agent roster.Node) {
	for first := true; ctx.Err() == nil; first = false {
		began := time.Now()
		if err := r.pollJournal(ctx, agent); first && ctx.Err() == nil {
			r.Node.Log.Info("cannot copy an agent's test messages: retrying", "agent", agent.Name, "err", err)
		}
		wait.For(ctx, r.Node.Timing.Upkeep/4-time.Since(began)) // a connection that broke while idle is replaced at once
	}
}

// pollJournal polls an agent over one connection, and returns the error that ended it.
func (r *replicator) pollJournal(ctx context.Context, agent roster.Node) error {
	if _, err := r.readMark(agent); err != nil {
		return err // do not dial while the database is unavailable
	}

	conn, err := r.Node.DialPeer(ctx, agent.Name, roster.Agent)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	for urgent := true; ctx.Err() == nil; {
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
		urgent = r.awaitPoll(ctx, agent)
	}
	return ctx.Err()
}

// awaitPoll waits until an agent's journal is due to be polled again, and reports whether CatchUp has asked for that.
// Around an incident, it is due four times per Timing.Upkeep. Otherwise all journals are due together, and rarely:
// a commit costs the disk far more than the canaries in it.
func (r *replicator) awaitPoll(ctx context.Context, agent roster.Node) (isUrgent bool) {
	upkeep := r.Node.Timing.Upkeep
	for period := time.Now().Truncate(calmPause * upkeep); ; {
		select {
		case <-ctx.Done():
			return false
		case <-r.pollNow[agent.Name]:
			return true
		case <-time.After(instant.UntilTick(time.Now(), upkeep/4)):
		}

		if !r.isCalm.Load() || !time.Now().Truncate(calmPause*upkeep).Equal(period) {
			return false
		}
	}
}

// fetchBatch copies the agent's next entries. It reads the mark each time, because another
// coordinator may share the history.
func (r *replicator) fetchBatch(conn net.Conn, agent roster.Node) (more bool, err error) {
	mark, err := r.readMark(agent)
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
	mustWrite := r.isFailing.Load() || r.History.Writable() != nil // only a write shows that a failure is over
	if !hasNews && !mustWrite {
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

		if time.Since(e.Canary.Sent) > maxEntryAge {
			continue
		}
		r.traces.update(e.Canary)
		batch.Entries = append(batch.Entries, history.Entry{Entry: e, Node: signer, Raw: raw})
	}

	err = r.History.Take(batch, time.Now())
	r.isFailing.Store(err != nil)
	for _, e := range batch.Entries {
		r.noteChange(e.Canary.Sent)
		if e.Canary.IsJournalStart() { // the region no longer looks for its missing mail
			r.noteChange(e.Canary.Sent.Add(-roster.TrackedFor))
		}
	}
	return answer.More, err
}

// readMark returns the revision up to which an agent's journal has been copied.
func (r *replicator) readMark(agent roster.Node) (int64, error) {
	mark, _, err := r.History.Mark(agent.Name)
	if err != nil {
		r.isFailing.Store(true)
	}
	return mark, err
}

// IsPostgresAway reports whether the history is in PostgreSQL, and new canaries cannot be saved there.
func (r *replicator) IsPostgresAway() bool { return r.isFailing.Load() && r.History.IsInPostgres() }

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
	isFine := !c.HasFailed && (c.Outcome.Open() || c.Outcome == probes.Delivered || c.Outcome == probes.Junked)
	if len(traceparent) != 4 || isFine {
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
