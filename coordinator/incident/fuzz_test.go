package incident

import (
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// FuzzRecord: no input makes verifying or merging a record panic. Only data signed by a quorum changes
// a machine.
func FuzzRecord(f *testing.F) {
	w := newWorld(five(), first)
	w.until(f, first, api.IncidentOpen, vote.Down)
	open := w.machines[first].Record()
	w.until(f, first, api.IncidentClosed, vote.Up)
	closed := w.machines[first].Record()
	f.Add(wire.Marshal(&open))
	f.Add(wire.Marshal(&closed))
	f.Fuzz(func(t *testing.T, b []byte) {
		var rec verdict.Record
		if wire.Unmarshal(b, &rec) != nil {
			return
		}
		rec.OnsetTime()
		m := NewMachine(w.Roster, "provider")
		notices, err := m.Merge(w.Now, rec)
		if len(notices) > 0 && (err != nil || rec.Verify(w.Roster) != nil || rec.Opened != 1) {
			t.Fatalf("%v, %v of %+v", kinds(notices), err, rec)
		}
		if err := m.Record().Verify(w.Roster); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzRestore: a damaged snapshot is refused or harmless, never a panic.
func FuzzRestore(f *testing.F) {
	w := newWorld(five(), first)
	f.Add(w.machines[first].Snapshot())
	w.until(f, first, api.IncidentOpen, vote.Down)
	f.Add(w.machines[first].Snapshot())
	v := verdict.FromBoard(w.NodeBoard(first), w.Now)
	f.Fuzz(func(t *testing.T, b []byte) {
		m := NewMachine(w.Roster, "provider")
		if m.Restore(b) == nil {
			m.Step(w.Now, v)
			m.State()
			m.holdDuration()
			if len(m.Snapshot()) == 0 {
				t.Fatal("no snapshot")
			}
		}
	})
}
