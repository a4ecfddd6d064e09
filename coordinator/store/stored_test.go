package store

import (
	"log/slog"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/dbtest"
)

func TestStoredFiles(t *testing.T) {
	dbtest.Database[*Store]{
		Open: func(path string) (*Store, error) { return Open(path, slog.New(slog.DiscardHandler)) },
		Fill: fillTables,
		Read: func(_ *testing.T, s *Store) any {
			return []any{s.ListMachines(), s.Incidents(100), s.ListJobs(true), s.AllReceipts(), s.ListRemarks(), s.ServiceStates()}
		},
	}.TestStoredFiles(t)
}

// fillTables adds a row of each kind.
func fillTables(t *testing.T, s *Store) {
	if _, err := s.IncrementBoot(); err != nil {
		t.Fatal(err)
	}

	closed := incidentOf(1)
	closed.State = api.IncidentClosed
	closed.Closed = t0.Add(time.Hour)
	commit(t, s, Change{Incident: closed, Jobs: []Job{resolve(closed.Alert)}})

	in := incidentOf(2)
	note := api.Remark{ID: "note-1", Made: t0, Kind: api.Note, Author: "jane", Text: "ticket 4711", Incident: in.ID, At: t0}
	commit(t, s, Change{
		Machine:  &Machine{Subject: string(in.Subject), Snapshot: []byte(`{}`)},
		Incident: in,
		Events:   []api.Event{{At: t0, What: api.EventOpened, Text: "mx refuses mail"}},
		Jobs:     []Job{trigger(in.Alert), trigger(in.Alert.WithPage(1))},
		Receipts: []Receipt{sent(in.Alert.WithPage(1), Trigger, "c1")},
		Remark:   &Remark{Remark: note, Signer: "c1", Raw: []byte("signed")},
		State:    &ServiceState{Service: "mx", State: api.Down, Since: t0, Seen: t0},
	})
}
