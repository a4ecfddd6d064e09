package history

import (
	"database/sql"
	"errors"
	"fmt"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// Row is a canary with the agent that sent it.
type Row struct {
	probes.Canary
	Node, Region string
	IsThinned    bool // it has only its identity, outcome and times, as an old canary that was delivered in time does
}

// FindCanary returns a canary as its agent signed it, if the history still has these details.
func (h *History) FindCanary(id probes.ID) (c probes.Canary, ok bool, err error) {
	var raw []byte
	var crc int64
	err = h.DB().QueryRow(`SELECT raw, raw_crc FROM entry WHERE id = $1`, id[:]).Scan(&raw, &crc)
	if errors.Is(err, sql.ErrNoRows) {
		return c, false, nil
	}
	if err != nil {
		return c, false, h.NoteDamage(err)
	}
	c, err = decodeEntry(id[:], raw, crc)
	if crc != sqlite.Sum(id[:], raw) {
		h.noteDamagedRow("entry")
	}
	return c, err == nil, err
}

// decodeEntry decodes a signed entry. Its signature was verified before it was stored.
func decodeEntry(id, raw []byte, crc int64) (probes.Canary, error) {
	envelope, err := wire.Parse(raw)
	if err != nil || crc != sqlite.Sum(id, raw) {
		return probes.Canary{}, fmt.Errorf("%w: entry of test message %x", sqlite.ErrCorrupt, id)
	}
	e, err := canarysync.Read(envelope)
	return e.Canary, err
}

// ReadCanaries calls f with each canary of a service that was sent in [from, to), oldest first,
// including follow-up canaries. It skips and counts damaged rows.
func (h *History) ReadCanaries(service string, from, to time.Time, f func(Row)) (damaged int, err error) {
	return h.readRows(`look = 0 AND `+inPeriod, service, from, to, f)
}

// ReadAll is ReadCanaries for one service after another, including removed ones, content canaries and those that
// bypass a gateway. It also passes the records of the times in which a mailbox could not be read.
func (h *History) ReadAll(from, to time.Time, f func(Row)) (damaged int, err error) {
	const nextService = `SELECT coalesce(min(service), '') FROM canary WHERE service > $1` // DISTINCT would read all rows
	for service := ""; ; {
		if err := h.DB().QueryRow(nextService, service).Scan(&service); err != nil || service == "" {
			return damaged, h.NoteDamage(err)
		}

		n, err := h.readRows(inPeriod, service, from, to, f)
		damaged += n
		if err != nil {
			return damaged, err
		}
	}
}

func (h *History) readRows(clause, service string, from, to time.Time, f func(Row)) (damaged int, err error) {
	args := []any{service, from.UnixMilli(), to.UnixMilli()}
	err = h.forEachDetailed(clause, args, func(r *row) {
		short := r.toDowntime()
		c, err := decodeEntry(r.ID, r.Raw, r.RawCRC)
		lacksDetails := err != nil && r.Raw != nil && short.Outcome != probes.Delivered
		if !r.isIntact() || lacksDetails {
			damaged++
			return
		}

		if err != nil { // the details are gone
			c = probes.Canary{
				ID:       probes.ID(r.ID),
				Service:  service,
				Route:    r.Route,
				Outcome:  short.Outcome,
				Confirm:  short.Confirm,
				Sent:     short.Sent,
				Accepted: short.Sent,
				Seen:     short.Sent.Add(short.Latency),
				Latency:  short.Latency,

				HasFailed: short.HasFailed,
				SetAside:  short.SetAside,
				IsScan:    r.Scan == 1,
			}
		}
		f(Row{Canary: c, Node: r.Node, Region: r.Region, IsThinned: err != nil})
	})
	return damaged, err
}

// ReadOutcomes calls f with each canary of a service that was sent in [from, to), oldest first,
// including follow-up canaries. It is faster than ReadCanaries, because it reads no details.
func (h *History) ReadOutcomes(service string, from, to time.Time, f func(downtime.Canary)) error {
	err := forEachCanary(h.DB(), service, from.UnixMilli(), to.UnixMilli(), func(r *row) {
		if r.Scan == 0 {
			f(r.toDowntime())
		}
	})
	return h.NoteDamage(err)
}

// ReadWithScans is ReadOutcomes, but also passes the records of the times in which a mailbox was not read or a region
// did not run. These may begin up to a day before from.
func (h *History) ReadWithScans(service string, from, to time.Time, f func(downtime.Canary)) error {
	return h.readOutcomes(`(look = 1 OR sent >= $4) AND `+inPeriod,
		[]any{service, from.UnixMilli() - day, to.UnixMilli(), from.UnixMilli()}, f)
}

// ReadScheduled is ReadOutcomes without the follow-ups and the canaries that were set aside. It is quicker, because it
// reads only their times, their outcome and whether they have failed.
func (h *History) ReadScheduled(service string, from, to time.Time, f func(downtime.Canary)) error {
	const query = `SELECT sent, latency, outcome, failed FROM canary
		WHERE look = 0 AND confirm = 0 AND set_aside = '' AND ` + inPeriod
	var r row
	args := []any{service, from.UnixMilli(), to.UnixMilli()}
	return h.read(query, args, []any{&r.Sent, &r.Latency, &r.Outcome, &r.Failed}, func() { f(r.toDowntime()) })
}

// ReadNeighbours returns the canaries that the region of c has sent for a service just before and just after it. Each
// is zero if there is none.
func (h *History) ReadNeighbours(service string, c downtime.Canary) (earlier, later downtime.Canary, err error) {
	const (
		inLane = `service = $1 AND region = $2 AND look = 0 AND `
		before = `sent <= $3 AND (sent < $3 OR id < $4) ORDER BY sent DESC, id DESC LIMIT 1`
		after  = `sent >= $3 AND (sent > $3 OR id > $4) ORDER BY sent, id LIMIT 1`
	)
	args := []any{service, c.Region, c.Sent.UnixMilli(), c.ID[:]}
	err = errors.Join(
		h.readOutcomes(inLane+before, args, func(found downtime.Canary) { earlier = found }),
		h.readOutcomes(inLane+after, args, func(found downtime.Canary) { later = found }),
	)
	return earlier, later, err
}

// readOutcomes calls f with the rows that an SQL clause selects, without their details.
func (h *History) readOutcomes(clause string, args []any, f func(downtime.Canary)) error {
	var r row
	query := `SELECT ` + rowColumns + ` FROM canary WHERE ` + clause
	return h.read(query, args, r.columns(), func() { f(r.toDowntime()) })
}

// ReadFirstSent returns when a service's first canary was sent, or the zero time if it has none. If that canary has
// been deleted, it returns the start of its day.
func (h *History) ReadFirstSent(service string) (first time.Time, err error) {
	const query = `SELECT (SELECT min(sent) FROM canary WHERE service = $1),
		(SELECT min(start) FROM summary WHERE service = $1)`
	var sent, start sql.NullInt64
	err = h.read(query, []any{service}, []any{&sent, &start}, func() {
		switch {
		case sent.Valid && sent.Int64 < start.Int64+day:
			first = time.UnixMilli(sent.Int64).UTC()
		case start.Valid:
			first = time.UnixMilli(start.Int64).UTC()
		}
	})
	return first, err
}

const (
	rowColumns = `canary.id, canary.node, region, service, route, mailbox, sent, outcome, stage, confirm, look, failed, set_aside, waited, latency, rev, crc`
	inPeriod   = `service = $1 AND sent >= $2 AND sent < $3 ORDER BY sent, canary.id`
)

func (r *row) columns() []any {
	return []any{
		&r.ID, &r.Node, &r.Region, &r.Service, &r.Route, &r.Mailbox, &r.Sent,
		&r.Outcome, &r.Stage, &r.Confirm, &r.Scan, &r.Failed, &r.SetAside, &r.Waited, &r.Latency, &r.Rev, &r.CRC,
	}
}

// forEachCanary calls f with a service's canaries in [from, to), without their entries. f must not keep the pointer.
func forEachCanary(db querier, service string, from, to int64, f func(*row)) error {
	const query = `SELECT ` + rowColumns + ` FROM canary WHERE ` + inPeriod
	var r row
	return forEachRow(db, query, []any{service, from, to}, r.columns(), func() { f(&r) })
}

// forEachDetailed calls f with the canaries that an SQL clause selects, and their entries. f must not keep the pointer.
func (h *History) forEachDetailed(clause string, args []any, f func(*row)) error {
	const query = `SELECT ` + rowColumns + `, raw, coalesce(raw_crc, 0)
		FROM canary LEFT JOIN entry ON entry.id = canary.id AND entry.node = canary.node WHERE `
	var r row
	return h.read(query+clause, args, append(r.columns(), &r.Raw, &r.RawCRC), func() {
		if !r.isIntact() || r.Raw != nil && !r.hasIntactEntry() {
			h.noteDamagedRow("canary")
		}
		f(&r)
	})
}

// parseOutcome returns probes.Unknown for a damaged name.
func parseOutcome(name string) (o probes.Outcome) {
	if o.UnmarshalText([]byte(name)) != nil {
		return probes.Unknown
	}
	return o
}

// querier is a database or a transaction.
type querier interface {
	Query(query string, args ...any) (*sql.Rows, error)
}

// read is forEachRow outside of a transaction.
func (h *History) read(query string, args, columns []any, f func()) error {
	return h.NoteDamage(forEachRow(h.DB(), query, args, columns, f))
}

// forEachRow runs a query. For each row it scans into columns and calls f.
func forEachRow(db querier, query string, args, columns []any, f func()) error {
	rows, err := db.Query(query, args...)
	if err != nil {
		return fmt.Errorf("querying the history: %w", err)
	}
	defer rows.Close()

	for rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			if rows.Err() == nil { // a column has a value that its type forbids
				err = fmt.Errorf("%w: %w", sqlite.ErrCorrupt, err)
			}
			return fmt.Errorf("reading the history: %w", err)
		}
		f()
	}
	return rows.Err()
}
