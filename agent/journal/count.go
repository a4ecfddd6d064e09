package journal

import (
	"database/sql"
	"errors"
	"fmt"
	"time"

	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// runningCount is the last result of Count for a service. Sync keeps it current.
type runningCount struct {
	since     int64 // Unix milliseconds
	byOutcome map[string]int
}

// countChange adds to one outcome of a running count.
type countChange struct {
	count   *runningCount
	outcome string
	delta   int
}

// Count counts the canaries of a service sent since then, by outcome. It leaves out confirm canaries.
// It reads the rows only if since differs from that of the last call for the service.
func (j *Journal) Count(service string, since time.Time) (wire.Count, error) {
	_ = j.Sync()
	j.syncing.Lock()
	defer j.syncing.Unlock()

	running := j.counts[service]
	if running == nil || running.since != since.UnixMilli() {
		byOutcome, err := j.readCounts(service, since)
		if err != nil {
			return wire.Count{}, fmt.Errorf("counting canaries: %w", err)
		}
		running = &runningCount{since: since.UnixMilli(), byOutcome: byOutcome}
		j.counts[service] = running
	}

	var count wire.Count
	for name, n := range running.byOutcome {
		var outcome probes.Outcome
		if err := outcome.UnmarshalText([]byte(name)); err != nil {
			return wire.Count{}, fmt.Errorf("counting canaries: %w", err)
		}
		count.Put(outcome, uint32(max(0, n)))
	}
	return count, nil
}

func (j *Journal) readCounts(service string, since time.Time) (map[string]int, error) {
	rows, err := j.Database.DB().Query(`SELECT outcome, count(*) FROM canary
		WHERE service = ? AND sent >= ? AND confirm = 0 GROUP BY outcome`, service, since.UnixMilli())
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	byOutcome := map[string]int{}
	for rows.Next() {
		var outcome string
		var n int
		if err := rows.Scan(&outcome, &n); err != nil {
			return nil, err
		}
		byOutcome[outcome] = n
	}
	return byOutcome, rows.Err()
}

// countRow returns the change that adds the canary's stored row delta times to its service's running count.
// It returns none if the row does not count. The caller holds syncing.
func (j *Journal) countRow(tx *sql.Tx, c *probes.Canary, delta int) ([]countChange, error) {
	running := j.counts[c.Service]
	if running == nil {
		return nil, nil
	}

	var outcome string
	const query = `SELECT outcome FROM canary WHERE id = ? AND sent >= ? AND confirm = 0`
	err := tx.QueryRow(query, c.ID[:], running.since).Scan(&outcome)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	return []countChange{{running, outcome, delta}}, err
}
