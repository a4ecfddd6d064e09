package store

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/sqlite"
)

// incidentsKept is how many incidents stay in memory. Older ones are read from disk.
const incidentsKept = 1000

// evictedFor is for how long those that were read from disk are kept. The months of a report and the pages of a list ask
// for the same ones, one after the other.
const evictedFor = time.Minute

// evicted is all incidents that closed at a Unix time or later, and were only on disk when they were read. It never
// changes.
type evicted struct {
	since     int64
	incidents []*api.Incident
}

// IncidentsBetween returns all incidents that overlap a period, in the order of Incidents.
// It may read the disk.
func (s *Store) IncidentsBetween(from, to time.Time) ([]api.Incident, error) {
	overlaps := func(in *api.Incident) bool {
		return (in.Closed.IsZero() || !in.Closed.Before(from)) && !in.Onset.After(to)
	}

	s.mu.Lock()
	var found []*api.Incident
	isInMemory := make(map[string]bool, len(s.incidents.rows))
	for id, in := range s.incidents.rows {
		isInMemory[id] = true
		if overlaps(&in) {
			found = append(found, new(cloneIncident(in)))
		}
	}
	old, evictions := s.evicted, s.evictions
	s.mu.Unlock()

	if since := max(1, from.Unix()); old == nil || since < old.since {
		var err error
		if old, err = s.readEarlier(old, since, isInMemory, evictions); err != nil {
			return nil, fmt.Errorf("reading old incidents: %w", err)
		}
	}
	for _, in := range old.incidents {
		if overlaps(in) && !isInMemory[in.ID] {
			found = append(found, in)
		}
	}

	slices.SortFunc(found, func(a, b *api.Incident) int { return keyOf(a).compare(keyOf(b)) })
	all := make([]api.Incident, len(found))
	for i, in := range found {
		all[i] = cloneIncident(*in)
	}
	return all, nil
}

// readEarlier returns what is known, which may be nil, and the incidents from an earlier time on. It keeps the result
// unless further incidents have been evicted meanwhile.
func (s *Store) readEarlier(known *evicted, since int64, isInMemory map[string]bool, evictions int) (*evicted, error) {
	if known == nil {
		known = &evicted{since: math.MaxInt64}
	}
	db, err := s.diskOfEvicted()
	if db == nil {
		return known, err
	}

	isEvicted := func(id string) bool { return !isInMemory[id] }
	read, err := s.readIncidents(db, isEvicted, `closed >= ? AND closed < ?`, since, known.since) // only incidents close
	if err != nil {
		return nil, err
	}
	all := &evicted{since, slices.Concat(known.incidents, read)}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.evictions == evictions {
		if s.evicted == nil {
			time.AfterFunc(evictedFor, s.forgetEvicted)
		}
		s.evicted = all
	}
	return all, nil
}

func (s *Store) forgetEvicted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evicted = nil
}

// Incident returns the incident with that ID. It may read the disk.
func (s *Store) Incident(id string) (api.Incident, bool) {
	s.mu.Lock()
	in, ok := s.incidents.rows[id]
	in = cloneIncident(in)
	s.mu.Unlock()
	if ok {
		return in, true
	}

	if db, _ := s.diskOfEvicted(); db != nil { // unreadable counts as not found
		if old, _ := s.readIncidents(db, func(string) bool { return true }, `kind = 'incident' AND id = json_quote(?)`, id); old != nil {
			return *old[0], true
		}
	}
	return api.Incident{}, false
}

// diskOfEvicted returns the file, or nil if memory has all incidents.
func (s *Store) diskOfEvicted() (*sql.DB, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.incidents.rows) < incidentsKept || s.path == "":
		return nil, nil
	case s.db == nil:
		return nil, sqlite.ErrUnwritable
	}
	return s.db.DB(), nil
}

// readIncidents reads the wanted ones of the incidents that match an SQL condition. It skips those that are damaged.
func (s *Store) readIncidents(db *sql.DB, isWanted func(id string) bool, where string, args ...any) ([]*api.Incident, error) {
	var all []*api.Incident
	err := readEntries(db, where, args, func(e entry) error {
		var id string
		if err := json.Unmarshal([]byte(e.id), &id); err != nil || !isWanted(id) {
			return err
		}

		in := new(api.Incident)
		err := api.UnmarshalStored([]byte(e.body), in)
		if err == nil {
			all = append(all, in)
		}
		return err
	})
	if errors.Is(err, sqlite.ErrCorrupt) {
		s.log.Error("skipping damaged old incidents", "err", err)
		err = nil
	}
	return all, err
}

// evictIncidents drops the oldest closed incidents from memory once they are on disk.
func (s *Store) evictIncidents() {
	excess := len(s.incidents.rows) - incidentsKept
	if excess <= 0 {
		return
	}

	var saved []incidentKey
	for _, in := range s.incidents.rows {
		if !in.Closed.IsZero() && !s.incidents.dirty[in.ID] {
			saved = append(saved, keyOf(&in))
		}
	}
	slices.SortFunc(saved, func(a, b incidentKey) int { return a.closed.Compare(b.closed) })
	for _, key := range saved[:min(excess, len(saved))] {
		delete(s.incidents.rows, key.id)
	}
	s.evicted = nil
	s.evictions++
}
