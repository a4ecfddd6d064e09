package readings

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// wantEqual checks one value. what names the value and the situation.
func wantEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

// wantContains checks that a text has each of the parts.
func wantContains(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s: want %q in it, got:\n%s", what, part, text)
		}
	}
}

// newReadings returns the readings of a coordinator with the service "mail" in three regions. It has no history.
func newReadings(t testing.TB) *Readings {
	t.Helper()
	r := wiretest.NewRoster([]string{"mail"}, "eu", "us", "ap")
	name := r.Coordinators()[0].Name
	n, err := node.New(node.Config{Roster: r, Name: name, Key: wiretest.Key(name)})
	if err != nil {
		t.Fatal(err)
	}
	return New(records.New(records.Config{
		Node:            n,
		Store:           store.NewInMemory(),
		Keep:            100 * day,
		Started:         time.Now(),
		Zone:            time.UTC,
		ListMaintenance: func(time.Time, time.Time) []api.Remark { return nil },
		Changed:         func() {},
	}))
}

// fillTimed gives the readings a history, with a canary of every agent for each minute.
func fillTimed(
	tb testing.TB, rd *Readings, from time.Time, minutes int,
	fate func(minute int, region string) (probes.Outcome, time.Duration),
) {
	tb.Helper()
	bk, err := history.Open(filepath.Join(tb.TempDir(), "history.db"), slog.New(slog.DiscardHandler))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { bk.Close() })
	rd.records.History = bk
	for _, region := range rd.node.Roster.Regions {
		n := rd.node.Roster.Nodes[rd.node.Roster.AgentIndex(region.Name)]
		var all []history.Entry
		for i := range minutes {
			outcome, latency := fate(i, region.Name)
			all = append(all, history.Entry{Node: n, Raw: []byte{0},
				Entry: canarysync.Entry{Rev: int64(i + 1), Canary: probes.Canary{ID: probes.NewID(),
					Route:     "in",
					Service:   "mail",
					Sent:      from.Add(time.Duration(i) * time.Minute),
					Outcome:   outcome,
					Latency:   latency,
					HasFailed: outcome != probes.Delivered || latency > time.Minute}}})
		}
		if err := bk.Take(history.Batch{Node: n.Name, Entries: all, Upto: int64(minutes)}, from); err != nil {
			tb.Fatal(err)
		}
	}
}
