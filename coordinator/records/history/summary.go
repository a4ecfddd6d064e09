package history

import (
	"cmp"
	"database/sql"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/sqlite"
)

// ResolvedAfter is the age at which a canary's outcome is final. Agents track it for seven days.
const ResolvedAfter = 8 * 24 * time.Hour

// Durations in milliseconds, the unit of all stored times.
const (
	hour = 3_600_000
	day  = 24 * hour
)

// summary is one day of one service, from midnight UTC. It is kept for ever, and all downtime is
// measured from it. So they stay the same when the canaries are deleted.
type summary struct {
	_        struct{}  `cbor:",toarray"`
	Service  string    `cbor:"0"`
	Start    int64     `cbor:"1"`
	Canaries int64     `cbor:"2"`
	Hours    [24]int64 `cbor:"3"` // the sums of their checksums: equal if two histories have the same
	Lanes    []byte    `cbor:"4"` // []downtime.Lane as CBOR
}

func (s summary) digest() (sum int64) {
	for _, h := range s.Hours {
		sum += h
	}
	return sum
}

// How far a day's canaries are pruned. The column pruned stores these numbers.
const (
	whole    = 0
	stripped = 1 // timely ones have no signed entry
	deleted  = 2
)

// lanesMode allows for a day in which each canary is a run.
var lanesMode, _ = cbor.DecOptions{MaxArrayElements: 1 << 20}.DecMode() // constant options

// dayOf names a summary.
type dayOf struct {
	service string
	start   int64
}

// markStale has the summaries of these days made anew. It locks their rows in the order of the canaries.
func markStale(tx *sql.Tx, rows []row) error {
	var last dayOf
	for _, r := range rows {
		d := dayOf{r.Service, r.Sent - r.Sent%day}
		if d == last {
			continue
		}
		last = d

		_, err := tx.Exec(
			`INSERT INTO summary (service, start, stale, pruned, canaries, digest, crc, body) VALUES ($1, $2, 1, 0, 0, 0, 0, NULL)
			ON CONFLICT (service, start) DO UPDATE SET stale = 1, pruned = 0 WHERE summary.stale = 0`, d.service, d.start)
		if err != nil {
			return err
		}
	}
	return nil
}

// withoutDeletedDays returns the rows of those days whose canaries this history still has.
func withoutDeletedDays(tx *sql.Tx, rows []row, now time.Time) (kept []row, err error) {
	// A summary that was copied from another history may have come without its canaries.
	const query = `SELECT count(*) FROM summary WHERE service = $1 AND start = $2 AND (pruned = $3 OR
		canaries > (SELECT count(*) FROM canary WHERE service = $1 AND sent >= $2 AND sent < $4))`

	isDeleted := map[dayOf]bool{}
	for _, r := range rows {
		d := dayOf{r.Service, r.Sent - r.Sent%day}
		if _, isKnown := isDeleted[d]; !isKnown && d.start+day <= now.Add(-ResolvedAfter).UnixMilli() {
			var found int
			if err := tx.QueryRow(query, d.service, d.start, deleted, d.start+day).Scan(&found); err != nil {
				return nil, err
			}
			isDeleted[d] = found > 0
		}
		if !isDeleted[d] {
			kept = append(kept, r)
		}
	}
	return kept, nil
}

func (h *History) listDays(query string, args ...any) (days []dayOf, err error) {
	var d dayOf
	err = h.read(query, args, []any{&d.service, &d.start}, func() { days = append(days, d) })
	return days, err
}

// Summarize brings the summaries up to date. It reads the canaries of each day that has changed.
func (h *History) Summarize() error {
	days, err := h.listDays(`SELECT service, start FROM summary WHERE stale = 1`)
	if err != nil {
		return err
	}

	// markStale locks rows in this order too, so coordinators that share a database cannot deadlock.
	slices.SortFunc(days, func(a, b dayOf) int {
		return cmp.Or(cmp.Compare(a.service, b.service), cmp.Compare(a.start, b.start))
	})

	for group := range slices.Chunk(days, daysPerCommit) {
		if err := h.Write(func(tx *sql.Tx) error { return h.summarizeDays(tx, group) }); err != nil {
			return err
		}
	}
	return nil
}

// daysPerCommit is how many summaries share a transaction. More would keep new canaries waiting.
const daysPerCommit = 16

func (h *History) summarizeDays(tx *sql.Tx, days []dayOf) error {
	for _, d := range days {
		if err := h.summarizeDay(tx, d); err != nil {
			return err
		}
	}
	return nil
}

func (h *History) summarizeDay(tx *sql.Tx, d dayOf) error {
	_, err := tx.Exec(`UPDATE summary SET stale = 0 WHERE service = $1 AND start = $2`, d.service, d.start)
	if err != nil {
		return err
	}

	s := summary{Service: d.service, Start: d.start}
	var canaries []downtime.Canary
	err = forEachCanary(tx, d.service, d.start, d.start+day, func(r *row) {
		if !r.isIntact() {
			h.noteDamagedRow("canary")
			return
		}
		s.Canaries++
		s.Hours[r.Sent%day/hour] += r.CRC
		canaries = append(canaries, r.toDowntime())
	})
	if err != nil {
		return err
	}

	s.Lanes = wire.Marshal(downtime.Summarize(canaries))
	return putSummary(tx, s, `summary.canaries <= excluded.canaries`) // else some have been deleted since
}

// putSummary saves a summary, and replaces an old one on a condition.
func putSummary(tx *sql.Tx, s summary, condition string) error {
	body := wire.Marshal(&s)
	_, err := tx.Exec(
		`INSERT INTO summary (service, start, stale, pruned, canaries, digest, crc, body) VALUES ($1, $2, 0, 0, $3, $4, $5, $6) ON CONFLICT (service, start)
		DO UPDATE SET canaries = excluded.canaries, digest = excluded.digest, crc = excluded.crc, body = excluded.body
		WHERE `+condition,
		s.Service, s.Start, s.Canaries, s.digest(), sqlite.Sum(body), body)
	return err
}

// putFullerSummary saves the summary of an old day from another history, if it is of more canaries than ours. That
// history may have deleted them.
func (h *History) putFullerSummary(s summary) error {
	return h.Write(func(tx *sql.Tx) error {
		return putSummary(tx, s, `(summary.canaries, summary.digest) < (excluded.canaries, excluded.digest)`)
	})
}

// storedSummary is a summary's row.
type storedSummary struct {
	dayOf
	body []byte
	crc  int64
}

const summaryColumns = `service, start, body, crc`

func (r *storedSummary) columns() []any { return []any{&r.service, &r.start, &r.body, &r.crc} }

// decode returns false if the row is damaged.
func (r *storedSummary) decode() (s summary, ok bool) {
	ok = r.crc == sqlite.Sum(r.body) && wire.Unmarshal(r.body, &s) == nil
	return s, ok && r.dayOf == dayOf{s.Service, s.Start}
}

// readSummaries calls f with the summaries that an SQL clause selects. It counts damaged ones,
// and has them made anew or copied.
func (h *History) readSummaries(clause string, args []any, f func(summary)) (int, error) {
	var stored storedSummary
	var damaged []dayOf
	query := `SELECT ` + summaryColumns + ` FROM summary WHERE canaries > 0 AND ` + clause
	err := h.read(query, args, stored.columns(), func() {
		if s, ok := stored.decode(); ok {
			f(s)
		} else {
			damaged = append(damaged, stored.dayOf)
		}
	})

	for _, d := range damaged {
		h.noteDamagedRow("summary")
		_ = h.Write(func(tx *sql.Tx) error { // if it fails, the next reader tries again
			const reset = `UPDATE summary SET stale = 1, canaries = 0, digest = 0 WHERE service = $1 AND start = $2`
			_, err := tx.Exec(reset, d.service, d.start)
			return err
		})
	}
	return len(damaged), err
}

// ReadLanes returns a service's canaries of all days that overlap [from, to), as of the last Summarize.
// It skips and counts damaged days.
func (h *History) ReadLanes(service string, from, to time.Time) (lanes []downtime.Lane, damaged int, err error) {
	const overlapping = `service = $1 AND start > $2 AND start < $3 ORDER BY start`
	args := []any{service, from.UnixMilli() - day, to.UnixMilli()}
	skipped, err := h.readSummaries(overlapping, args, func(s summary) {
		var own []downtime.Lane
		if lanesMode.Unmarshal(s.Lanes, &own) != nil {
			damaged++
			return
		}
		lanes = downtime.Join(lanes, own)
	})
	return lanes, damaged + skipped, err
}
