package history

import (
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/secret"
)

// tenant is a monitor that was given a database.
type tenant struct {
	*History
	file     *History // its fallback
	refusals []string // the owners that it was told of
}

func connectAs(t *testing.T, name, address string) *tenant {
	t.Helper()
	m := &tenant{file: inFile(t)}
	fallback := func(owner string) (*History, error) {
		m.refusals = append(m.refusals, owner)
		return m.file, nil
	}

	var err error
	if m.History, err = Connect(t.Context(), secret.New(address), Monitor{name, fallback}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

// wantRefusals uses the history, and compares the owners that the monitor was told of.
func (m *tenant) wantRefusals(t *testing.T, owners ...string) {
	t.Helper()
	markOf(t, m.History, "a")
	if !slices.Equal(m.refusals, owners) {
		t.Errorf("other owners for which the database was refused to the monitor = %q, want %q", m.refusals, owners)
	}
}

func TestADatabaseServesOneMonitor(t *testing.T) {
	address := newDatabase(t)
	first := connectAs(t, "first", address)
	first.wantRefusals(t)

	second := connectAs(t, "second", address)
	fillTables(t, second.History)
	second.wantRefusals(t, "first")
	if diff := cmp.Diff(readTables(t, second.History), readTables(t, second.file)); diff != "" {
		t.Errorf("the refused monitor's fallback file, against what it has saved (-want +got):\n%s", diff)
	}

	if upto, _ := markOf(t, first.History, "a"); upto != 0 {
		t.Errorf("mark in the database after only the refused monitor has saved = revision %d, want 0", upto)
	}
	if ranks, err := first.ListRanks(); len(ranks) > 0 || err != nil {
		t.Errorf("records in the database after only the refused monitor has saved = %v (error %v), want none", ranks, err)
	}
	connectAs(t, "first", address).wantRefusals(t) // another host, or a restart
}

func TestOneOfManyMonitorsGetsAnEmptyDatabase(t *testing.T) {
	address := newDatabase(t)
	var monitors []*tenant
	var wg sync.WaitGroup
	for _, name := range []string{"a", "b", "c", "d"} {
		monitors = append(monitors, connectAs(t, name, address))
	}
	for _, m := range monitors {
		wg.Go(func() {
			if _, _, err := m.Mark("a"); err != nil {
				t.Errorf("error when four monitors use an empty database at once = %v, want none", err)
			}
		})
	}
	wg.Wait()

	owners := slices.DeleteFunc(monitors, func(m *tenant) bool { return len(m.refusals) > 0 })
	if len(owners) != 1 {
		t.Errorf("%d of four monitors got the empty database, want 1", len(owners))
	}
}
