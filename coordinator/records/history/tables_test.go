package history

import (
	"errors"
	"testing"
	"time"

	"mailquorum/probes"
)

// fillTables puts a row or two into each table.
func fillTables(t *testing.T, h *History) {
	f := newFleet()
	lost := probes.Canary{
		ID:      probes.ID{1},
		Route:   "in",
		Service: "mail",
		Sent:    start,
		Outcome: probes.Lost,
		QueueID: "4F2",
	}
	delivered := probes.Canary{
		ID:      probes.ID{2},
		Route:   "in",
		Service: "mail",
		Sent:    start.Add(time.Minute),
		Outcome: probes.Delivered,
		Latency: time.Second,
	}
	batch := Batch{Node: "a", Entries: []Entry{f.entry(t, "a", 1, lost), f.entry(t, "a", 2, delivered)}, Upto: 2}
	end := start.Add(time.Hour)

	record := Record{Key: "remark/1", Rank: []byte{1}, Body: []byte("{}")}
	if err := errors.Join(h.Take(batch, end), h.Summarize(), h.PutRecord(record)); err != nil {
		t.Fatal(err)
	}
	if f, ok := h.file(); ok {
		file := f.db.Load()
		if _, err := file.NextBoot(); err != nil {
			t.Fatal(err)
		}
	}
}

// readTables returns the canaries, the summaries and the mark that fillTables has saved, for comparison.
func readTables(t *testing.T, h *History) any {
	t.Helper()
	end := start.Add(time.Hour)
	var rows []Row
	damaged, err := h.ReadCanaries("mail", start, end, func(r Row) { rows = append(rows, r) })
	if err != nil || damaged > 0 {
		t.Fatalf("ReadCanaries = %d damaged rows and the error %v, want neither", damaged, err)
	}
	if len(rows) != 2 {
		t.Fatalf("canaries in the filled history = %d, want 2", len(rows))
	}

	if err := h.Summarize(); err != nil {
		t.Fatal(err)
	}
	lanes, damaged, err := h.ReadLanes("mail", start, end)
	if err != nil || damaged > 0 {
		t.Fatalf("ReadLanes = %d damaged summaries and the error %v, want neither", damaged, err)
	}
	if len(lanes) != 1 {
		t.Fatalf("lanes in the filled history = %d, want 1", len(lanes))
	}

	upto, at := markOf(t, h, "a")
	return []any{rows, lanes, upto, at}
}
