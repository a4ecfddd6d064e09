package journal

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// maxPending is how many canaries may wait in memory for the disk. Beyond it Begin refuses new ones.
const maxPending = 8192

// Begin saves the intent to send a canary. The caller may send the mail only if kept is true. On a
// full, slow or read-only disk, or while another program locks the file, Begin returns both true and the
// error: the intent then waits in memory.
func (j *Journal) Begin(c probes.Canary) (kept bool, err error) {
	if err = j.Save(c); err == nil {
		return true, nil
	}

	if errors.Is(err, sqlite.ErrUnwritable) && !errors.Is(err, sqlite.ErrDisplaced) && j.pending.len() <= maxPending {
		return true, err
	}
	j.pending.remove(c.ID)
	return false, err
}

// Save is Note followed by Sync. States that it fails to write wait for the next Sync.
func (j *Journal) Save(cs ...probes.Canary) error {
	j.Note(cs...)
	return j.Sync()
}

// Note keeps the canaries' current states in memory until the next Sync. It does not block.
func (j *Journal) Note(cs ...probes.Canary) {
	for _, c := range cs {
		j.pending.add(row{canary: c, detail: c.Encode()})
	}
}

// batchSize limits the canaries in one transaction, because other writes wait for it.
const batchSize = 512

// Sync writes all noted states, and returns nil once they are on disk. It treats a disk that takes longer
// than sqlite.Patience like a full one.
func (j *Journal) Sync() error { return j.syncBy(j.WriteSoon) }

func (j *Journal) syncBy(write func(func(*sql.Tx) error) error) error {
	j.syncing <- struct{}{}
	defer func() { <-j.syncing }()

	for batch := range slices.Chunk(j.pending.all(), batchSize) {
		err := write(func(tx *sql.Tx) error { return writeRows(tx, batch) })
		if err != nil {
			return fmt.Errorf("saving test messages: %w", err)
		}
		j.pending.removeWritten(batch)
	}
	return nil
}

// upsert applies the rule of row.canReplace.
const upsert = `INSERT INTO canary (id, service, sent, outcome, confirm, detail, crc, rev)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
ON CONFLICT(id) DO UPDATE SET sent = ?3, outcome = ?4, detail = ?6, crc = ?7, rev = ?8
WHERE (?4 NOT IN ('in_flight', 'ambiguous'), ?8) > (outcome NOT IN ('in_flight', 'ambiguous'), rev)`

func writeRows(tx *sql.Tx, rows []row) error {
	stmt, err := tx.Prepare(upsert)
	if err != nil {
		return err
	}
	defer stmt.Close()

	for _, r := range rows {
		c := &r.canary
		crc := sqlite.Sum(c.ID[:], r.detail)
		_, err = stmt.Exec(c.ID[:], c.Service, c.Sent.UnixMilli(), c.Outcome.String(), c.Confirm, r.detail, crc, r.rev)
		if err != nil {
			return err
		}
	}
	return nil
}

// row is one state of a canary.
type row struct {
	rev    int64
	canary probes.Canary
	detail []byte // the canary as JSON
}

// canReplace reports whether r supersedes another state of the same canary. States can arrive out of
// order, and a resolved canary must never reopen.
func (r row) canReplace(old row) bool {
	if open := r.canary.Outcome.Open(); open != old.canary.Outcome.Open() {
		return !open
	}
	return r.rev > old.rev
}

// pending holds the states that are not in the database yet. The agent syncs them every second.
type pending struct {
	mu     sync.Mutex
	rows   map[probes.ID]row
	newest int64 // the last revision assigned
}

// add stores a state under a new revision: the Unix time in microseconds, or the last revision plus
// one if that is greater. So a lost or restored journal never reuses a revision.
func (p *pending) add(r row) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = max(p.newest+1, time.Now().UnixMicro())
	r.rev = p.newest
	if old, ok := p.rows[r.canary.ID]; !ok || r.canReplace(old) {
		p.rows[r.canary.ID] = r
	}
}

// all returns the states in the order of their revisions.
func (p *pending) all() []row {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.SortedFunc(maps.Values(p.rows), func(a, b row) int { return cmp.Compare(a.rev, b.rev) })
}

// removeWritten removes states that the database has now.
func (p *pending) removeWritten(rows []row) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range rows {
		if p.rows[r.canary.ID].rev == r.rev {
			delete(p.rows, r.canary.ID)
		}
	}
}

func (p *pending) find(id probes.ID) (c probes.Canary, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, ok := p.rows[id]
	return r.canary, ok
}

func (p *pending) remove(id probes.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.rows, id)
}

// revisions returns the newest revision, and the one up to which the database has every change.
func (p *pending) revisions() (newest, upto int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	upto = p.newest
	for _, r := range p.rows {
		upto = min(upto, r.rev-1)
	}
	return p.newest, upto
}

func (p *pending) len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.rows)
}
