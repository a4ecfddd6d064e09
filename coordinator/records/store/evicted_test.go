package store

import (
	"path/filepath"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// Each question gets each incident once and as it is now, whichever were read from the disk for an earlier one.
func TestEvictedIncidentsStayCurrent(t *testing.T) {
	s := open(t, filepath.Join(t.TempDir(), "store.db"))
	defer shut(t, s)
	added := 0
	add := func(n int) {
		for ; n > 0; n, added = n-1, added+1 {
			in := incidentOf(added)
			in.Onset, in.Closed = in.Opened, in.Opened.Add(time.Second)
			if s.Note(Change{Incident: in}); n%50 == 1 {
				commit(t, s, Change{})
			}
		}
	}
	want := func(when string, first, last, sent int) {
		t.Helper()
		all, err := s.IncidentsBetween(incidentOf(first).Opened, incidentOf(last).Opened)
		if err != nil || len(all) != last-first+1 {
			t.Fatalf("%s, the incidents %d to %d are %d, with the error %v", when, first, last, len(all), err)
		}
		for i, in := range all {
			if in.ID != incidentOf(last-i).ID || in.Epoch == 0 && in.Mail.Sent != sent {
				t.Fatalf("%s, incident %d is %s with %d messages", when, last-i, in.ID, in.Mail.Sent)
			}
		}
	}

	add(incidentsKept + 10)
	want("at first", 5, 20, 0)
	want("for an earlier time", 0, 7, 0)
	want("for a later time", 8, 30, 0)
	add(10)
	want("after further evictions", 0, added-1, 0)

	oldest, _ := s.Incident(incidentOf(0).ID)
	oldest.Mail = api.Mail{Sent: 3}
	s.SetTally(oldest)
	want("after a recount", 0, 30, 3)
	commit(t, s, Change{})
	want("once that is saved", 0, 30, 3)
}
