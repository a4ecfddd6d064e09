package history

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"slices"
	"time"

	"mailquorum/internal/sqlite"
)

// ListDamagedFiles returns the files that this history has put aside, and that are still there.
func (h *History) ListDamagedFiles() []string {
	if f, ok := h.file(); ok {
		return sqlite.ListDamaged(f.path)
	}
	return nil
}

// Salvage takes what this history lacks from a damaged file, as far as that can be read and matches its checksums. That
// matters if no other history has it, and there is no spare. It skips the days on which the two agree,
// so it is cheap to repeat. It returns only errors of this history, and of ctx.
func (h *History) Salvage(ctx context.Context, path string, now time.Time) error {
	old, err := sqlite.View(path)
	if err != nil {
		return nil
	}
	defer old.Close()
	if old.QueryRow(`SELECT count(*) FROM sqlite_master`).Scan(new(int)) != nil {
		return nil // without its list of tables, nothing can be found in it
	}

	s := salvager{ctx: ctx, history: h, old: old, now: now}
	s.takeRecords()
	s.takeDays()
	return errors.Join(s.err, ctx.Err())
}

// salvager is one call of Salvage.
type salvager struct {
	ctx     context.Context
	history *History
	old     *sql.DB
	now     time.Time
	err     error // the first of history; it ends the work
}

func (s *salvager) isOver() bool { return s.err != nil || s.ctx.Err() != nil }

func (s *salvager) do(f func() error) {
	if !s.isOver() {
		s.err = f()
	}
}

// scan calls f for each row that can be read, with a key in [from, to). The query's first column is that key, in
// ascending order from $1 and before $2. After an error, scan goes on further ahead, in steps that grow by an eighth.
// f may see a row twice.
func (s *salvager) scan(query string, from, to int64, args, columns []any, f func()) {
	var key int64
	columns = append([]any{&key}, columns...)

	for step := int64(1); from < to && !s.isOver(); from, step = from+step, step+step/8+1 {
		damage := forEachRow(untilDone{s.ctx, s.old}, query, append([]any{from, to}, args...), columns, func() {
			if key > from && key < to {
				from, step = key, 1
			}
			f()
		})
		if damage == nil {
			return
		}
	}
}

const inRowOrder = ` WHERE rowid >= $1 AND rowid < $2 ORDER BY rowid`

func (s *salvager) takeRecords() {
	var own map[string][]byte
	s.do(func() (err error) {
		own, err = s.history.ListRanks()
		return err
	})

	var r storedRecord
	s.scan(`SELECT rowid, `+recordColumns+` FROM record`+inRowOrder, 0, math.MaxInt32, nil, r.columns(), func() {
		if r.isIntact() && slices.Compare(r.Rank, own[r.Key]) > 0 {
			s.do(func() error { return s.history.PutRecord(r.Record) })
		}
	})
}

// takeDays takes the days that have a summary, and then looks for canaries on all others.
func (s *salvager) takeDays() {
	hasSummary := map[dayOf]bool{}
	var stored storedSummary
	var isStale bool
	const query = `SELECT rowid, stale, ` + summaryColumns + ` FROM summary` + inRowOrder
	s.scan(query, 0, math.MaxInt32, nil, append([]any{&isStale}, stored.columns()...), func() {
		if other, ok := stored.decode(); ok {
			hasSummary[stored.dayOf] = true
			s.takeSummary(other, isStale)
		}
	})

	var known []dayOf
	s.do(func() (err error) {
		known, err = s.history.listDays(`SELECT service, min(start) FROM summary GROUP BY service`)
		return err
	})

	services := s.listServices()
	first := s.now.UnixMilli()
	for _, d := range known {
		services[d.service] = true
		first = min(first, d.start)
	}
	first = (first - maxLostSummaries*day) / day * day

	for service := range services {
		for d, ok := s.findDay(service, 0, first); ok; d, ok = s.findDay(service, d.start+day, first) {
			if !hasSummary[d] {
				s.takeCanaries(d)
			}
		}
	}
}

// listServices returns the services that have canaries, up to the first whose name cannot be read.
func (s *salvager) listServices() map[string]bool {
	services := map[string]bool{}
	const next = `SELECT min(service) FROM canary WHERE service > $1`
	for name := ""; s.old.QueryRow(next, name).Scan(&name) == nil && !services[name]; {
		services[name] = true
	}
	return services
}

// findDay returns the first day from some time on for which a service may have canaries. Where the next one cannot be
// read, any day from earliest on may.
func (s *salvager) findDay(service string, from, earliest int64) (dayOf, bool) {
	var first sql.NullInt64
	err := s.old.QueryRow(`SELECT min(sent) FROM canary WHERE service = $1 AND sent >= $2`, service, from).Scan(&first)
	if err == nil && !first.Valid {
		return dayOf{}, false
	}

	if err == nil {
		from = max(from, first.Int64-first.Int64%day)
	} else {
		from = max(from, earliest)
	}
	return dayOf{service, from}, from <= s.now.UnixMilli() && !s.isOver()
}

// maxLostSummaries is for how many days before the first known summary canaries are looked for, if the first is damaged.
const maxLostSummaries = 16

func (s *salvager) takeSummary(other summary, isStale bool) {
	var own summary
	s.do(func() error {
		const same = `service = $1 AND start = $2`
		_, err := s.history.readSummaries(same, []any{other.Service, other.Start}, func(found summary) { own = found })
		return err
	})
	if own.Hours == other.Hours && !isStale {
		return
	}

	s.takeCanaries(dayOf{other.Service, other.Start})
	if other.Start+day <= s.now.Add(-ResolvedAfter).UnixMilli() {
		s.do(func() error { return s.history.putFullerSummary(other) })
	}
}

func (s *salvager) takeCanaries(d dayOf) {
	var rows []row
	var r row
	const query = `SELECT sent, ` + rowColumns + ` FROM canary
		WHERE sent >= $1 AND sent < $2 AND service = $3 ORDER BY sent`
	s.scan(query, d.start, d.start+day, []any{d.service}, r.columns(), func() {
		if r.isIntact() {
			rows = append(rows, r)
		}
	})

	for page := range slices.Chunk(rows, pageItems) {
		for i := range page {
			r := &page[i]
			err := s.old.QueryRow(`SELECT raw, raw_crc FROM entry WHERE id = $1`, r.ID).Scan(&r.Raw, &r.RawCRC)
			if err != nil || !r.hasIntactEntry() {
				r.Raw = nil
			}
		}
		s.do(func() error { return s.history.Write(func(tx *sql.Tx) error { return s.history.putRows(tx, page) }) })
	}
	if rows != nil {
		s.do(s.history.Summarize)
	}
}
