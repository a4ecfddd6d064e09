// Package history keeps all canaries of the fleet at a coordinator. They are copied from the
// agents' journals and kept much longer. Incident reports and the SLA account read them.
//
// The history is an SQLite file, or a PostgreSQL database that several coordinators can
// share. Decisions never wait for it.
package history

import (
	"bytes"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"mailquorum/internal/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// schema serves SQLite, and PostgreSQL after translation by dialect. Table entry holds the
// agents' signed messages, mark how far each journal is copied, and held the periods of
// incidents.
var schema = sqlite.Schema{`
CREATE TABLE canary (
  id      BLOB    PRIMARY KEY,
  node    TEXT    NOT NULL,
  region  TEXT    NOT NULL,
  service TEXT    NOT NULL,
  route   TEXT    NOT NULL,
  sent    INTEGER NOT NULL, -- Unix milliseconds, by the agent's clock
  outcome TEXT    NOT NULL,
  confirm INTEGER NOT NULL, -- 1: left out of figures
  latency INTEGER NOT NULL, -- milliseconds, 0 unless it arrived
  rev     INTEGER NOT NULL,
  crc     INTEGER NOT NULL
) WITHOUT ROWID, STRICT;
CREATE INDEX canary_time ON canary(service, sent, region, route, outcome, confirm, latency);
CREATE INDEX canary_age ON canary(sent);
CREATE TABLE entry (id BLOB PRIMARY KEY, raw BLOB NOT NULL, raw_crc INTEGER NOT NULL) WITHOUT ROWID, STRICT;
CREATE TABLE mark (node TEXT PRIMARY KEY, rev INTEGER NOT NULL, at INTEGER NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID, STRICT;
CREATE TABLE summary (
  service TEXT    NOT NULL,
  start   INTEGER NOT NULL, -- of a quarter of an hour, Unix milliseconds
  region  TEXT    NOT NULL,
  route   TEXT    NOT NULL,
  body    BLOB    NOT NULL, -- a summary as CBOR
  crc     INTEGER NOT NULL,
  canaries INTEGER NOT NULL,
  PRIMARY KEY (service, start, region, route)
) WITHOUT ROWID, STRICT;
CREATE TABLE progress (id INTEGER PRIMARY KEY, rolled INTEGER NOT NULL, stripped INTEGER NOT NULL, deleted INTEGER NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID, STRICT;
CREATE TABLE held (incident TEXT PRIMARY KEY, service TEXT NOT NULL, since INTEGER NOT NULL, until INTEGER NOT NULL) WITHOUT ROWID, STRICT;
`}

// History is safe for concurrent use. Its methods block on the disk or the database.
type History struct {
	backend
	rowsPerInsert int // PostgreSQL pays per statement, SQLite per placeholder
}

// backend is SQLite or PostgreSQL. Both run the same queries.
type backend interface {
	// Write runs fn in a transaction, and returns once its changes are on disk.
	Write(fn func(*sql.Tx) error) error
	// DB is for reading.
	DB() *sql.DB
	// Check reads a whole file and returns sqlite.ErrCorrupt if it is damaged.
	Check() error
	Close() error
}

// Open opens or creates the history at path; see internal/sqlite for its errors. It replaces
// a damaged file with an empty one, which the agents' journals refill.
func Open(path string, log *slog.Logger) (*History, error) {
	j, err := sqlite.OpenOrDefer(path, schema)
	if err != nil {
		return nil, err
	}
	if j.CorruptionError() != nil {
		log.Error("the history was damaged: copying the agents' journals again", "err", j.CorruptionError())
	}
	return &History{j, 8}, nil
}

// DamageError returns the damage that made Open replace the file, or nil.
func (h *History) DamageError() error {
	if j, ok := h.backend.(*sqlite.Database); ok {
		return j.CorruptionError()
	}
	return nil
}

// Writable returns the last known reason why the file cannot be written, or nil.
func (h *History) Writable() error {
	if j, ok := h.backend.(*sqlite.Database); ok {
		return j.Writable()
	}
	return nil
}

// Entry is a verified journal entry with the agent that signed it.
type Entry struct {
	canarysync.Entry
	Node roster.Node
	Raw  []byte
}

// Batch holds the entries of an agent's journal between two revisions.
type Batch struct {
	Node    string
	Entries []Entry
	After   int64 // the revision in the request
	Upto    int64 // below After if the journal was replaced
}

// Take saves a batch and advances the agent's mark in one transaction. It ignores entries
// that are known, outdated, or about another agent's canary. Coordinators that share a
// database can therefore copy the same agent at once.
func (h *History) Take(from Batch, now time.Time) error {
	err := h.Write(func(tx *sql.Tx) error {
		all, err := prepareBackfill(tx, from.Entries, now)
		if err != nil {
			return err
		}
		for _, part := range splitBatches(all, h.rowsPerInsert) {
			if err := putCanaries(tx, part); err != nil {
				return err
			}
		}
		return putMark(tx, from, now)
	})
	if err != nil {
		return fmt.Errorf("saving %d canaries of %s: %w", len(from.Entries), from.Node, err)
	}
	return nil
}

// splitBatches groups the entries into statements, each with at most one entry per canary.
// It sorts them by ID, so that coordinators lock rows in the same order and cannot deadlock.
func splitBatches(all []Entry, size int) (out [][]Entry) {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b Entry) int { return bytes.Compare(a.Canary.ID[:], b.Canary.ID[:]) })
	for i, e := range all {
		if n := len(out); n == 0 || len(out[n-1]) == size || all[i-1].Canary.ID == e.Canary.ID {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], e)
	}
	return out
}

// isBetterSQL decides whether an entry replaces the stored one, regardless of the order of
// arrival. An arrival beats a failure, and a failure beats an unknown or open outcome. Among
// equals, the higher revision wins.
var isBetterSQL = `(` + outcomeRankSQL("excluded.outcome") + `, excluded.rev) > (` + outcomeRankSQL("canary.outcome") + `, canary.rev)`

func outcomeRankSQL(outcome string) string {
	return `CASE ` + outcome + ` WHEN 'in_flight' THEN 0 WHEN 'ambiguous' THEN 0 WHEN 'unknown' THEN 1
	WHEN 'delivered' THEN 3 WHEN 'junked' THEN 3 WHEN 'late' THEN 3 ELSE 2 END`
}

// putCanaries upserts the canaries, and then the signed entries of those that changed.
func putCanaries(tx *sql.Tx, entries []Entry) error {
	var args []any
	signed := map[probes.ID][]byte{}
	for _, e := range entries {
		row := canaryColumns(e)
		args = append(append(args, row...), sqlite.Sum(row...))
		signed[e.Canary.ID] = e.Raw
	}
	upsert := `INSERT INTO canary VALUES ` + sqlPlaceholders(len(args), len(args)/len(entries)) + ` ON CONFLICT (id)
		DO UPDATE SET region = excluded.region, service = excluded.service, route = excluded.route, sent = excluded.sent,
		  outcome = excluded.outcome, confirm = excluded.confirm, latency = excluded.latency, rev = excluded.rev, crc = excluded.crc
		WHERE canary.node = excluded.node AND ` + isBetterSQL + ` RETURNING id`
	var id []byte
	var changed []any
	err := forEachRow(tx, upsert, args, []any{&id}, func() {
		raw := signed[probes.ID(id)]
		changed = append(changed, id, raw, sqlite.Sum(id, raw))
	})
	if err != nil || changed == nil {
		return err
	}
	_, err = tx.Exec(`INSERT INTO entry VALUES `+sqlPlaceholders(len(changed), 3)+`
		ON CONFLICT (id) DO UPDATE SET raw = excluded.raw, raw_crc = excluded.raw_crc`, changed...)
	return err
}

// sqlPlaceholders returns n placeholders in rows of the given width: "($1,$2),($3,$4)".
func sqlPlaceholders(n, width int) string {
	out := []byte("($1")
	for i := 1; i < n; i++ {
		separator := ","
		if i%width == 0 {
			separator = "),("
		}
		out = fmt.Appendf(out, "%s$%d", separator, i+1)
	}
	return string(out) + ")"
}

func canaryColumns(e Entry) []any {
	c := e.Canary
	var confirm, latency int64
	if c.Confirm {
		confirm = 1
	}
	if c.Outcome.HasArrived() {
		latency = c.Latency.Milliseconds()
	}
	return []any{c.ID[:], e.Node.Name, e.Node.Region, c.Service, c.Route, c.Sent.UnixMilli(), c.Outcome.String(), confirm, latency, e.Rev}
}

// putMark advances the mark, unless another coordinator is ahead. The mark goes back only
// when the agent's journal was replaced.
func putMark(tx *sql.Tx, from Batch, now time.Time) error {
	known, _, err := readMark(tx, from.Node)
	if err != nil {
		return err
	}
	upto, at := from.Upto, now.UnixMilli()
	if upto >= from.After {
		upto = max(upto, known)
	}
	_, err = tx.Exec(`INSERT INTO mark (node, rev, at, crc) VALUES ($1, $2, $3, $4) ON CONFLICT (node) DO UPDATE SET rev = excluded.rev, at = excluded.at, crc = excluded.crc`,
		from.Node, upto, at, sqlite.Sum(from.Node, upto, at))
	return err
}

// Mark returns up to which revision an agent's journal is copied, and when. It returns zeros
// for an unknown agent or a damaged row, so that everything is copied again.
func (h *History) Mark(node string) (upto int64, at time.Time, err error) {
	return readMark(h.DB(), node)
}

func readMark(db querier, node string) (upto int64, at time.Time, err error) {
	var rev, ms, crc int64
	err = forEachRow(db, `SELECT rev, at, crc FROM mark WHERE node = $1`, []any{node}, []any{&rev, &ms, &crc}, func() {
		if crc == sqlite.Sum(node, rev, ms) {
			upto, at = rev, time.UnixMilli(ms).UTC()
		}
	})
	return upto, at, err
}
