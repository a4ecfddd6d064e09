package history

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"mailquorum/probes"
)

// Period is the time [From, To).
type Period struct{ From, To time.Time }

// Prune deletes the canaries of summarized days that ended before canariesBefore. Of days that ended before
// detailsBefore, it deletes the signed entries of canaries that were delivered in time. It spares a
// service's canaries in the periods that keep returns. It stops early, without an error, when ctx ends.
func (h *History) Prune(
	ctx context.Context, canariesBefore, detailsBefore time.Time, keep func(service string) []Period,
) error {
	for _, step := range []struct {
		level  int
		before time.Time
	}{{deleted, canariesBefore}, {stripped, detailsBefore}} {
		const due = `SELECT service, start FROM summary WHERE pruned < $1 AND start <= $2 AND stale = 0`
		days, err := h.listDays(due, step.level, step.before.UnixMilli()-day)
		if err != nil {
			return err
		}

		byStart := map[int64][]expiringDay{}
		for _, d := range days {
			byStart[d.start] = append(byStart[d.start], expiringDay{d, step.level, keep(d.service)})
		}
		for _, same := range byStart {
			if err := h.pruneDays(ctx, same); err != nil || ctx.Err() != nil {
				return err
			}
		}
	}
	return nil
}

// expiringDay is a day of a service that is due to be pruned to some level.
type expiringDay struct {
	dayOf
	level int
	keep  []Period
}

// entriesPerCommit is how many entries are deleted in a transaction. More would keep new canaries waiting.
const entriesPerCommit = 1000

// pruneDays prunes the same day of some services. It first deletes their entries in the order of sending, in which they
// lie in the file. One service after the other, each entry would rewrite pages of its own.
func (h *History) pruneDays(ctx context.Context, days []expiringDay) error {
	type entry struct {
		sent int64
		id   []byte
	}
	var entries []entry
	for _, d := range days {
		var e entry
		query := `SELECT sent, id` + d.selectCanaries() + ` AND EXISTS (SELECT 1 FROM entry WHERE entry.id = canary.id)`
		err := h.read(query, d.arguments(), []any{&e.sent, &e.id}, func() { entries = append(entries, e) })
		if err != nil || ctx.Err() != nil {
			return err
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.sent, b.sent) })

	for batch := range slices.Chunk(entries, entriesPerCommit) {
		var ids []any
		for _, e := range batch {
			ids = append(ids, e.id)
		}
		err := h.Write(func(tx *sql.Tx) error {
			for part := range slices.Chunk(ids, h.rowsPerInsert) {
				if _, err := tx.Exec(`DELETE FROM entry WHERE id IN `+sqlPlaceholders(len(part), len(part)), part...); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil || ctx.Err() != nil {
			return err
		}
	}

	for _, d := range days {
		if err := h.Write(d.prune); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// selectCanaries returns the clauses FROM and WHERE of the canaries that expire. They take the arguments.
func (d expiringDay) selectCanaries() string {
	clauses := ` FROM canary WHERE service = $1 AND sent >= $2 AND sent < $3`
	for _, p := range d.keep {
		if from, to := p.From.UnixMilli(), p.To.UnixMilli(); from < d.start+day && to > d.start {
			clauses += fmt.Sprintf(` AND (sent < %d OR sent >= %d)`, from, to)
		}
	}
	if d.level == stripped {
		clauses += ` AND outcome = '` + probes.Delivered.String() + `'`
	}
	return clauses
}

func (d expiringDay) arguments() []any { return []any{d.service, d.start, d.start + day} }

func (d expiringDay) prune(tx *sql.Tx) error {
	const mark = `UPDATE summary SET pruned = $3 WHERE service = $1 AND start = $2 AND stale = 0`
	result, err := tx.Exec(mark, d.service, d.start, d.level)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n == 0 {
		return err // canaries have come in meanwhile
	}

	// This finds only the entries that were copied since pruneDays has looked.
	_, err = tx.Exec(`DELETE FROM entry WHERE id IN (SELECT id`+d.selectCanaries()+`)`, d.arguments()...)
	if err != nil || d.level == stripped {
		return err
	}
	_, err = tx.Exec(`DELETE`+d.selectCanaries(), d.arguments()...)
	return err
}
