// Package history stores a coordinator's past: all canaries of the fleet, a summary of each day, and
// the records of incidents, remarks and terms. Canaries come from the agents' journals. Histories copy all of
// that from each other (copy.go). That is also how a damaged file is repaired: see file.go, spare.go and salvage.go.
//
// The history is an SQLite file, or a PostgreSQL database that several coordinators can
// share. Decisions never wait for it.
package history

import (
	"bytes"
	"cmp"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// schema serves SQLite, and PostgreSQL after translation by dialect. Table entry holds the
// agents' signed messages, and mark how far each journal is copied.
//
// The canaries are ordered as they are read, so that they need no index. Large rows have a rowid,
// without which SQLite pads them.
var schema = sqlite.Schema{`
CREATE TABLE canary (
  id        BLOB    NOT NULL,
  node      TEXT    NOT NULL,
  region    TEXT    NOT NULL,
  service   TEXT    NOT NULL,
  route     TEXT    NOT NULL,
  mailbox   TEXT    NOT NULL,
  sent      INTEGER NOT NULL, -- Unix milliseconds, by the agent's clock
  outcome   TEXT    NOT NULL,
  stage     INTEGER NOT NULL, -- a probes.Stage
  confirm   INTEGER NOT NULL, -- 1: a follow-up
  look      INTEGER NOT NULL, -- 1: not a mail, but a time in which the mailbox could not be read
  failed    INTEGER NOT NULL, -- 1: its region counts it as a failure
  set_aside TEXT    NOT NULL, -- why its region does not count it
  waited    INTEGER NOT NULL, -- milliseconds until its last attempt
  latency   INTEGER NOT NULL, -- milliseconds, 0 unless it arrived
  rev       INTEGER NOT NULL,
  crc       INTEGER NOT NULL,
  PRIMARY KEY (service, sent, id)
) WITHOUT ROWID, STRICT;
CREATE TABLE entry (id BLOB PRIMARY KEY, node TEXT NOT NULL, raw BLOB NOT NULL, raw_crc INTEGER NOT NULL) STRICT;
CREATE TABLE mark (node TEXT PRIMARY KEY, rev INTEGER NOT NULL, at INTEGER NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID, STRICT;
CREATE TABLE summary (
  service  TEXT    NOT NULL,
  start    INTEGER NOT NULL, -- midnight UTC
  stale    INTEGER NOT NULL, -- 1: its canaries have changed since
  pruned   INTEGER NOT NULL,
  canaries INTEGER NOT NULL,
  digest   INTEGER NOT NULL,
  crc      INTEGER NOT NULL, -- of body
  body     BLOB,             -- a summary as CBOR
  measured INTEGER NOT NULL DEFAULT 0, -- a checksum of the spans, and of all that they were measured from
  spans    BLOB,
  PRIMARY KEY (service, start)
) STRICT;
CREATE INDEX summary_day ON summary(start, digest);
CREATE INDEX summary_stale ON summary(service, start) WHERE stale = 1;
CREATE TABLE record (name TEXT PRIMARY KEY, rank BLOB NOT NULL, crc INTEGER NOT NULL, body BLOB NOT NULL) STRICT;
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
// database can therefore copy the same agent at once. It also ignores the entries of a day whose canaries have been
// deleted, because that day's summary would be made anew from this one agent's word.
func (h *History) Take(from Batch, now time.Time) error {
	var rows []row
	for _, e := range from.Entries {
		if e.Canary.Sent.UnixMilli() >= 0 {
			rows = append(rows, newRow(e))
		}
	}

	err := h.Write(func(tx *sql.Tx) error {
		rows, err := withoutDeletedDays(tx, rows, now)
		if err != nil {
			return err
		}
		if err := h.putRows(tx, rows); err != nil {
			return err
		}
		return putMark(tx, from, now)
	})
	if err != nil {
		return fmt.Errorf("saving %d test messages of %s: %w", len(from.Entries), from.Node, err)
	}
	return nil
}

// putRows saves canaries, with at most one version of each in a statement. It sorts them, so that
// coordinators lock rows in the same order and cannot deadlock.
func (h *History) putRows(tx *sql.Tx, rows []row) error {
	slices.SortStableFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Sent, b.Sent), bytes.Compare(a.ID, b.ID))
	})
	if err := markStale(tx, rows); err != nil {
		return err
	}

	for len(rows) > 0 {
		n := 1
		for n < min(len(rows), h.rowsPerInsert) && !slices.ContainsFunc(rows[:n], rows[n].hasSameID) {
			n++
		}
		if err := putCanaries(tx, rows[:n]); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// isBetterSQL decides whether an entry replaces the stored one, regardless of the order of
// arrival. An arrival beats a refusal, and that beats a lost, unknown or open outcome. Among
// equals, the higher revision wins: a lost canary becomes unknown if its agent stops looking for it.
var isBetterSQL = `(` + outcomeRankSQL("excluded.outcome") + `, excluded.rev) > (` +
	outcomeRankSQL("canary.outcome") + `, canary.rev)`

// lacksEntrySQL lets a canary get its signed entry back, if it was copied from a file that had lost that.
const lacksEntrySQL = `canary.crc = excluded.crc AND NOT EXISTS (SELECT 1 FROM entry WHERE entry.id = canary.id)`

func outcomeRankSQL(outcome string) string {
	return `CASE ` + outcome + ` WHEN 'in_flight' THEN 0 WHEN 'ambiguous' THEN 0 WHEN 'unknown' THEN 1 WHEN 'lost' THEN 1
	WHEN 'delivered' THEN 3 WHEN 'junked' THEN 3 WHEN 'late' THEN 3 ELSE 2 END`
}

// putCanaries upserts the canaries, and then the signed entries of those that changed.
func putCanaries(tx *sql.Tx, rows []row) error {
	var args []any
	for _, r := range rows {
		args = append(append(args, r.fields()...), r.CRC)
	}

	upsert := `INSERT INTO canary VALUES ` + sqlPlaceholders(len(args), len(args)/len(rows)) +
		` ON CONFLICT (service, sent, id)
		DO UPDATE SET region = excluded.region, route = excluded.route, mailbox = excluded.mailbox, outcome = excluded.outcome,
		  stage = excluded.stage, look = excluded.look, failed = excluded.failed, set_aside = excluded.set_aside, waited = excluded.waited,
		  confirm = excluded.confirm, latency = excluded.latency, rev = excluded.rev, crc = excluded.crc
		WHERE canary.node = excluded.node AND (` + isBetterSQL + ` OR ` + lacksEntrySQL + `) RETURNING id`

	var saved row
	var entries []any
	err := forEachRow(tx, upsert, args, []any{&saved.ID}, func() {
		if r := rows[slices.IndexFunc(rows, saved.hasSameID)]; r.Raw != nil {
			entries = append(entries, r.ID, r.Node, r.Raw, r.RawCRC)
		}
	})
	if err != nil || entries == nil {
		return err
	}

	_, err = tx.Exec(`INSERT INTO entry VALUES `+sqlPlaceholders(len(entries), 4)+`
		ON CONFLICT (id) DO UPDATE SET raw = excluded.raw, raw_crc = excluded.raw_crc WHERE entry.node = excluded.node`,
		entries...)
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

// row is a canary as it is stored, with its signed entry if that is kept.
type row struct {
	_                                struct{} `cbor:",toarray"`
	ID                               []byte
	Node, Region, Service, Route     string
	Sent                             int64 // Unix milliseconds
	Mailbox, Outcome, SetAside       string
	Confirm, Scan, Failed            int64 // 0 or 1
	Stage, Waited, Latency, Rev, CRC int64

	Raw    []byte
	RawCRC int64
}

func newRow(e Entry) row {
	c := downtime.NewCanary(e.Node.Region, e.Canary)
	bit := map[bool]int64{true: 1}
	r := row{
		ID:       e.Canary.ID[:],
		Node:     e.Node.Name,
		Region:   c.Region,
		Service:  e.Canary.Service,
		Route:    c.Route,
		Mailbox:  c.Mailbox,
		Sent:     c.Sent.UnixMilli(),
		Outcome:  c.Outcome.String(),
		Stage:    int64(c.Stage),
		Confirm:  bit[c.Confirm],
		Scan:     bit[c.IsScan],
		Failed:   bit[c.HasFailed],
		SetAside: string(c.SetAside),
		Waited:   c.Waited.Milliseconds(),
		Latency:  c.Latency.Milliseconds(),
		Rev:      e.Rev,
		Raw:      e.Raw,
	}

	r.CRC = sqlite.Sum(r.fields()...)
	r.RawCRC = sqlite.Sum(r.ID, r.Raw)
	return r
}

// fields returns the columns of table canary before crc.
func (r *row) fields() []any {
	return []any{
		r.ID, r.Node, r.Region, r.Service, r.Route, r.Mailbox, r.Sent,
		r.Outcome, r.Stage, r.Confirm, r.Scan, r.Failed, r.SetAside, r.Waited, r.Latency, r.Rev,
	}
}

func (r *row) isIntact() bool {
	return len(r.ID) == len(probes.ID{}) && r.CRC == sqlite.Sum(r.fields()...)
}

func (r *row) hasIntactEntry() bool { return r.RawCRC == sqlite.Sum(r.ID, r.Raw) }

func (r *row) hasSameID(other row) bool { return bytes.Equal(r.ID, other.ID) }

func (r *row) toDowntime() downtime.Canary {
	var id probes.ID
	copy(id[:], r.ID) // that of a damaged row may be too short

	return downtime.Canary{
		ID:      id,
		Region:  r.Region,
		Route:   r.Route,
		Mailbox: r.Mailbox,
		Sent:    time.UnixMilli(r.Sent).UTC(),
		Waited:  time.Duration(r.Waited) * time.Millisecond,
		Latency: time.Duration(r.Latency) * time.Millisecond,
		Result: downtime.Result{
			Outcome:   parseOutcome(r.Outcome),
			Stage:     probes.Stage(r.Stage),
			Confirm:   r.Confirm == 1,
			IsScan:    r.Scan == 1,
			HasFailed: r.Failed == 1,
			SetAside:  probes.Excuse(r.SetAside),
		},
	}
}

// putMark advances the mark, unless another coordinator is ahead. The mark goes back only
// when the agent's journal was replaced. It stays if the file was replaced since the request, and lacks the earlier
// entries.
func putMark(tx *sql.Tx, from Batch, now time.Time) error {
	known, _, err := readMark(tx, from.Node)
	if err != nil || known == 0 && from.After > 0 {
		return err
	}

	upto := from.Upto
	if upto >= from.After {
		upto = max(upto, known)
	}

	at := now.UnixMilli()
	_, err = tx.Exec(`INSERT INTO mark (node, rev, at, crc) VALUES ($1, $2, $3, $4)
		ON CONFLICT (node) DO UPDATE SET rev = excluded.rev, at = excluded.at, crc = excluded.crc`,
		from.Node, upto, at, sqlite.Sum(from.Node, upto, at))
	return err
}

// Mark returns up to which revision an agent's journal is copied, and when. It returns zeros
// for an unknown agent or a damaged row, so that everything is copied again.
func (h *History) Mark(node string) (upto int64, at time.Time, err error) {
	upto, at, err = readMark(h.DB(), node)
	return upto, at, h.NoteDamage(err)
}

func readMark(db querier, node string) (upto int64, at time.Time, err error) {
	var rev, ms, crc int64
	err = forEachRow(db, `SELECT rev, at, crc FROM mark WHERE node = $1`, []any{node}, []any{&rev, &ms, &crc}, func() {
		if crc == sqlite.Sum(node, rev, ms) {
			upto = rev
			at = time.UnixMilli(ms).UTC()
		}
	})
	return upto, at, err
}
