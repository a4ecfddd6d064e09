package observation

import (
	"cmp"
	"slices"
	"time"
)

// Feed holds a region's own observations in the order in which they last changed. Each change has a
// revision, counted from 1. A peer that has all changes up to some revision needs only the later ones.
// The zero value is empty.
type Feed struct {
	entries []Entry // sorted by revision
	byID    map[uint64]uint64
	newest  uint64
}

// Entry is an observation with the revision of its last change.
type Entry struct {
	Revision uint64
	*Observation
}

// Put adds an observation, or replaces the one with its ID. It does nothing if that is the same.
func (f *Feed) Put(o Observation) {
	if i, exists := f.index(o.ID); exists {
		if *f.entries[i].Observation == o {
			return
		}
		f.entries = slices.Delete(f.entries, i, i+1)
	}
	if f.byID == nil {
		f.byID = map[uint64]uint64{}
	}

	f.newest++
	f.byID[o.ID] = f.newest
	f.entries = append(f.entries, Entry{f.newest, &o})
}

func (f *Feed) index(id uint64) (int, bool) {
	revision, exists := f.byID[id]
	if !exists {
		return 0, false
	}
	return f.search(revision)
}

func (f *Feed) search(revision uint64) (int, bool) {
	return slices.BinarySearchFunc(f.entries, revision, func(e Entry, r uint64) int { return cmp.Compare(e.Revision, r) })
}

// Find returns the observation with that ID, and whether there is one.
func (f *Feed) Find(id uint64) (Observation, bool) {
	if i, exists := f.index(id); exists {
		return *f.entries[i].Observation, true
	}
	return Observation{}, false
}

// Revision returns the revision of the newest change, or 0.
func (f *Feed) Revision() uint64 { return f.newest }

// After returns the observations that changed after a revision, in that order. The caller must not change
// them, and must not use the slice after the feed has changed.
func (f *Feed) After(revision uint64) []Entry {
	if revision >= f.newest {
		return nil
	}
	i, _ := f.search(revision + 1)
	return f.entries[i:]
}

// Prune removes the observations that are older than a time, except the newest canary of each service.
func (f *Feed) Prune(before time.Time) {
	sorted := make([]*Observation, len(f.entries))
	for i, e := range f.entries {
		sorted[i] = e.Observation
	}
	slices.SortFunc(sorted, compare)

	for _, o := range Expired(sorted, before) {
		delete(f.byID, o.ID)
	}
	f.entries = slices.DeleteFunc(f.entries, func(e Entry) bool { return f.byID[e.ID] == 0 })
}
