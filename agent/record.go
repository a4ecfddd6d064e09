package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"sync"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/internal/wait"
	"mailquorum/probes"
)

// syncEvery is how long an outcome may be in memory only. After a crash in that time the canary is
// an intent again: it is found if it arrives, and unknown if it does not.
const syncEvery = time.Second

// recorder is the journal as the agent uses it. A failed write is logged and does not stop the
// agent. It is safe for concurrent use.
type recorder struct {
	*journal.Journal
	node      *node.Node
	retention time.Duration
	queued    chan struct{} // capacity 1: a state waits for the next sync

	mu         sync.Mutex
	logged     time.Time // when a failure was last logged
	suppressed int       // failures since then
	failing    bool      // nothing was written since then
}

// saveIntent journals a canary before its first SMTP byte, and reports whether it may be sent.
// While the disk is full or slow, or the file is locked, the journal's memory is enough.
func (j *recorder) saveIntent(c probes.Canary) bool {
	switch kept, err := j.Begin(c); {
	case err == nil:
		j.logRecovery()
	case kept:
		j.logError("the journal cannot be written: test messages are kept in memory until it can", err)
		wait.Signal(j.queued)
	default:
		j.logError("no test message sent: it could not be journalled first", err)
		return false
	}
	return true
}

// enqueue queues a canary's state for the next sync.
func (j *recorder) enqueue(c probes.Canary) {
	j.Note(c)
	wait.Signal(j.queued)
}

// keepSynced writes each queued state within syncEvery, until ctx ends. It tries again as often after a failure.
func (j *recorder) keepSynced(ctx context.Context) {
	for ctx.Err() == nil {
		if j.sync() {
			select {
			case <-ctx.Done():
			case <-j.queued:
			}
		}
		wait.For(ctx, instant.UntilTick(time.Now(), syncEvery))
	}
}

// sync writes the queued states, and reports whether they are on disk.
func (j *recorder) sync() bool {
	if err := j.Sync(); err != nil {
		j.logError("outcomes of test messages are not on disk, so the messages stay in the mailboxes", err)
		return false
	}
	j.logRecovery()
	return true
}

func (j *recorder) saveFailure(side journal.Side, name string, f journal.Failure) {
	f.At = time.Now()
	f.Error = probes.Clean(f.Error)
	if err := j.SaveFailure(side, name, f); err != nil {
		j.logError("cannot journal a transcript", err)
	}
}

// saveJSON saves state that the agent could learn again.
func (j *recorder) saveJSON(key string, v any) { j.saveAll(map[string]any{key: v}) }

// saveAll saves several such states, by their keys, with one write to the disk.
func (j *recorder) saveAll(states map[string]any) {
	encoded := map[string][]byte{}
	for key, v := range states {
		b, err := json.Marshal(v)
		if err != nil {
			j.logError("cannot journal the state of a route or mailbox", err)
			continue
		}
		encoded[key] = b
	}

	if err := j.SaveLearned(encoded); err != nil {
		j.logError("cannot journal the state of a route or mailbox", err)
	}
}

// loadJSON loads that state into v. Missing or invalid state is not an error.
func (j *recorder) loadJSON(key string, v any) error {
	b, err := j.LoadLearned(key)
	if b != nil && json.Unmarshal(b, v) != nil {
		j.node.Log.Warn("ignoring invalid state in the journal", "key", key)
	}
	return err
}

// All implements region.Journal. It logs damaged rows, and skips them.
func (j *recorder) All(from, before time.Time, f func(probes.Canary)) error {
	return j.skipDamaged(j.Journal.All(from, before, f))
}

// EachUnfinished implements region.Journal. It logs damaged rows, and skips them.
func (j *recorder) EachUnfinished(since time.Time, f func(probes.Canary)) error {
	return j.skipDamaged(j.Journal.EachUnfinished(since, f))
}

// skipDamaged logs an error about damaged rows, and returns any other error.
func (j *recorder) skipDamaged(err error) error {
	if !errors.Is(err, sqlite.ErrCorrupt) {
		return err
	}
	j.node.Log.Error("skipping damaged rows of the journal", "err", err)
	return nil
}

// expiryKey names the time of the last deletion in the journal.
const expiryKey = "journal/expired"

// deleteExpired deletes the canaries that are older than the retention. That reads the whole journal, so it does
// nothing if it has been done within a day, even if the agent was reloaded since.
func (j *recorder) deleteExpired(ctx context.Context) {
	now := time.Now()
	var last time.Time
	if j.loadJSON(expiryKey, &last) == nil && now.Sub(last).Abs() < roster.Day {
		return
	}

	for ctx.Err() == nil {
		deleted, err := j.Prune(now.Add(-j.retention))
		if err != nil {
			j.logError("cannot delete old test messages from the journal", err)
			return
		}
		if deleted == 0 {
			j.saveJSON(expiryKey, now)
			return
		}
	}
}

// serve lets a coordinator copy the journal into its history.
func (j *recorder) serve(peer string, conn net.Conn) {
	if n, _ := j.node.Roster.Node(peer); n.IsCoordinator() {
		err := canarysync.Serve(conn, j.signedEntries)
		j.node.Log.Debug("a coordinator stopped copying the journal", "peer", peer, "err", err)
	}
}

// signedEntries returns the journal's changes after a revision.
func (j *recorder) signedEntries(rev int64) (canarysync.Answer, error) {
	changed, upto, more, err := j.After(rev, canarysync.MaxEntries)
	out := canarysync.Answer{Upto: upto, More: more}
	if err != nil && (upto == rev || j.skipDamaged(err) != nil) {
		return out, err
	}

	for _, e := range changed {
		out.Entries = append(out.Entries, e.Seal(j.node.Roster.Cluster, j.node.Name, j.node.Key))
	}
	return out, nil
}

// logError counts a failure. It logs one a minute, because a full disk fails for every canary.
func (j *recorder) logError(msg string, err error) {
	j.node.Metrics.Counter("mailquorum_database_write_errors_total").Inc()

	j.mu.Lock()
	defer j.mu.Unlock()
	if time.Since(j.logged) < time.Minute {
		j.suppressed++
		return
	}

	j.node.Log.Error(msg, "not_logged", j.suppressed, "err", err)
	j.logged = time.Now()
	j.suppressed = 0
	j.failing = true
}

func (j *recorder) logRecovery() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failing && j.Writable() == nil { // a sync with nothing to write proves nothing
		j.node.Log.Info("the journal is written again")
		j.failing = false
	}
}
