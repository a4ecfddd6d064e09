package history

import (
	"database/sql"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/sqlite"
)

// A day's summary also keeps the spans that were measured for it. They depend on the days before and after, on the
// other domains of its group, and on the terms. So they are saved with a checksum of all that, and are used only while
// it fits. Histories do not copy them: each finds the same ones in the same summaries.

// MeasuredDay is the spans of one service's day.
type MeasuredDay struct {
	Start time.Time // midnight, UTC
	Basis int64     // the caller's checksum of what they were measured from
	Spans []downtime.Span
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

// PutSpans saves the spans of some days with their summaries. It skips a day that has none.
func (h *History) PutSpans(service string, days []MeasuredDay) error {
	return h.Write(func(tx *sql.Tx) error {
		for _, d := range days {
			var stored []storedSpan
			for _, s := range d.Spans {
				stored = append(stored, storedSpan{
					From:         s.From.UnixMilli(),
					To:           s.To.UnixMilli(),
					State:        s.State,
					IsInferred:   s.IsInferred,
					IsUnreadable: s.IsUnreadable,
				})
			}

			body := wire.Marshal(stored)
			const update = `UPDATE summary SET measured = $3, spans = $4 WHERE service = $1 AND start = $2`
			if _, err := tx.Exec(update, service, d.Start.UnixMilli(), sqlite.Sum(d.Basis, body), body); err != nil {
				return err
			}
		}
		return nil
	})
}

// ReadSpans returns an entry for each day of a service that begins in [from, to) and has a summary, by the Unix
// milliseconds of its start. The entry has the spans if they were saved with the checksum that basisOf returns, and is
// nil otherwise.
func (h *History) ReadSpans(
	service string, from, to time.Time, basisOf func(start time.Time) int64,
) (map[int64][]downtime.Span, error) {
	const query = `SELECT start, measured, spans FROM summary WHERE service = $1 AND start >= $2 AND start < $3`
	days := map[int64][]downtime.Span{}
	var start, measured int64
	var body []byte

	err := h.read(query, []any{service, from.UnixMilli(), to.UnixMilli()},
		[]any{&start, &measured, &body}, func() {
			days[start] = nil
			var stored []storedSpan
			if body == nil || measured != sqlite.Sum(basisOf(time.UnixMilli(start).UTC()), body) ||
				lanesMode.Unmarshal(body, &stored) != nil {
				return
			}

			for _, s := range stored {
				days[start] = append(days[start], downtime.Span{
					From:         time.UnixMilli(s.From).UTC(),
					To:           time.UnixMilli(s.To).UTC(),
					State:        s.State,
					IsInferred:   s.IsInferred,
					IsUnreadable: s.IsUnreadable,
				})
			}
		})
	return days, err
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
