package history

import (
	"cmp"
	"database/sql"
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/sqlite"
)

// A day's summary also keeps the spans that were measured for it. They depend on the days before and after, on the
// other domains of its group, and on the terms. So they are saved with a checksum of all that, and are used only while
// it fits. Histories do not copy them: each finds the same ones in the same summaries.

// MeasuredDay is the spans of one service's day.
type MeasuredDay struct {
	Service string
	Start   time.Time // midnight, UTC
	Spans   []downtime.Span
	Count   *api.Mail // of its scheduled canaries, none of which is missing; may be nil
}

// Basis returns the caller's checksum of all that the spans of a day are measured from.
type Basis func(start time.Time) int64

type storedDay struct {
	_     struct{}     `cbor:",toarray"`
	Spans []storedSpan `cbor:"0"`
	Count *storedCount `cbor:"1"`
}

type storedCount struct {
	_        struct{}      `cbor:",toarray"`
	Sent     int           `cbor:"0"`
	OnTime   int           `cbor:"1"`
	Delayed  int           `cbor:"2"`
	Failed   int           `cbor:"3"`
	Awaited  int           `cbor:"4"`
	Unknown  int           `cbor:"5"`
	SetAside int           `cbor:"6"`
	Longest  time.Duration `cbor:"7"`
}

// storedSpan is a downtime.Span as Measure returns it. Times are Unix milliseconds.
type storedSpan struct {
	_            struct{}       `cbor:",toarray"`
	From         int64          `cbor:"0"`
	To           int64          `cbor:"1"`
	State        downtime.State `cbor:"2"`
	IsInferred   bool           `cbor:"3"`
	IsUnreadable bool           `cbor:"4"`
}

func (d MeasuredDay) encode() []byte {
	var stored storedDay
	for _, s := range d.Spans {
		stored.Spans = append(stored.Spans, storedSpan{
			From:         s.From.UnixMilli(),
			To:           s.To.UnixMilli(),
			State:        s.State,
			IsInferred:   s.IsInferred,
			IsUnreadable: s.IsUnreadable,
		})
	}
	if m := d.Count; m != nil {
		stored.Count = &storedCount{Sent: m.Sent, OnTime: m.OnTime, Delayed: m.Delayed, Failed: m.Failed,
			Awaited: m.Awaited, Unknown: m.Unknown, SetAside: m.SetAside, Longest: m.Longest}
	}
	return wire.Marshal(stored)
}

// decode leaves the day without spans if the body is malformed.
func (d *MeasuredDay) decode(body []byte) {
	var stored storedDay
	if lanesMode.Unmarshal(body, &stored) != nil {
		return
	}

	for _, s := range stored.Spans {
		d.Spans = append(d.Spans, downtime.Span{
			From:         time.UnixMilli(s.From).UTC(),
			To:           time.UnixMilli(s.To).UTC(),
			State:        s.State,
			IsInferred:   s.IsInferred,
			IsUnreadable: s.IsUnreadable,
		})
	}
	if m := stored.Count; m != nil {
		d.Count = &api.Mail{Sent: m.Sent, OnTime: m.OnTime, Delayed: m.Delayed, Failed: m.Failed,
			Awaited: m.Awaited, Unknown: m.Unknown, SetAside: m.SetAside, Longest: m.Longest}
	}
}

// PutSpans saves some days with their summaries. It skips a day that has none.
func (h *History) PutSpans(days []MeasuredDay, basisOf Basis) error {
	// markStale locks rows in this order too, so coordinators that share a database cannot deadlock.
	slices.SortFunc(days, func(a, b MeasuredDay) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), a.Start.Compare(b.Start))
	})

	return h.Write(func(tx *sql.Tx) error {
		for _, d := range days {
			const update = `UPDATE summary SET measured = $3, spans = $4 WHERE service = $1 AND start = $2`
			body := d.encode()
			if _, err := tx.Exec(update, d.Service, d.Start.UnixMilli(), sqlite.Sum(basisOf(d.Start), body), body); err != nil {
				return err
			}
		}
		return nil
	})
}

// ReadSpans calls f for each day of a service that begins in [from, to) and has a summary. The service "" stands for
// all. A day has spans only if they were saved with the same basis.
func (h *History) ReadSpans(service string, from, to time.Time, basisOf Basis, f func(MeasuredDay)) error {
	query := `SELECT service, start, measured, spans FROM summary WHERE start >= $1 AND start < $2`
	args := []any{from.UnixMilli(), to.UnixMilli()}
	if service != "" {
		query, args = query+` AND service = $3`, append(args, service)
	}

	var start, measured int64
	var body []byte
	return h.read(query, args, []any{&service, &start, &measured, &body}, func() {
		d := MeasuredDay{Service: service, Start: time.UnixMilli(start).UTC()}
		if body != nil && measured == sqlite.Sum(basisOf(d.Start), body) {
			d.decode(body)
		}
		f(d)
	})
}

// ReadFirstDay returns the start of the oldest day that has a summary, or the zero time.
func (h *History) ReadFirstDay() (first time.Time, err error) {
	var start int64
	err = h.read(`SELECT start FROM summary ORDER BY start LIMIT 1`, nil, []any{&start}, func() {
		first = time.UnixMilli(start).UTC()
	})
	return first, err
}

// ReadDigests returns a number for each day that begins in [from, to), by the Unix milliseconds of its start. It
// changes with each summary of that day.
func (h *History) ReadDigests(from, to time.Time) (map[int64]int64, error) {
	const query = `SELECT start, sum(digest) FROM summary WHERE start >= $1 AND start < $2 GROUP BY start`
	digests := map[int64]int64{}
	var d dayDigest
	err := h.read(query, []any{from.UnixMilli(), to.UnixMilli()}, []any{&d.Start, &d.Digest}, func() {
		digests[d.Start] = d.Digest
	})
	return digests, err
}
