package history

import (
	"slices"
	"testing"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/probes"
)

func TestReadScheduled(t *testing.T) {
	everywhere(t, func(t *testing.T, h *History) {
		noon := time.Date(2026, 12, 14, 12, 0, 0, 0, time.UTC)
		f := newFleet()
		for i, c := range []probes.Canary{{HasFailed: true}, {Confirm: true}, {IsScan: true}, {SetAside: "port"}} {
			c.ID, c.Service, c.Sent = probes.ID{byte(i + 1)}, "mail", noon
			c.Outcome, c.Latency = probes.Delivered, time.Minute
			if err := h.Take(Batch{Node: "a", Entries: []Entry{f.entry(t, "a", int64(i+1), c)}}, noon); err != nil {
				t.Fatal(err)
			}
		}

		var got []downtime.Canary
		err := h.ReadScheduled("mail", noon, noon.Add(time.Hour), func(c downtime.Canary) { got = append(got, c) })
		want := downtime.Canary{Sent: noon, Latency: time.Minute, Result: downtime.Result{Outcome: probes.Delivered, HasFailed: true}}
		if err != nil || !slices.Equal(got, []downtime.Canary{want}) {
			t.Errorf("ReadScheduled = %+v, %v; want only %+v", got, err, want)
		}
	})
}

func TestReadingsOfTheStatusPage(t *testing.T) { everywhere(t, testReadingsOfTheStatusPage) }

func testReadingsOfTheStatusPage(t *testing.T, h *History) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	noon := time.Date(2026, 12, 14, 12, 0, 0, 0, time.UTC)
	wantFirst := func(want time.Time) {
		t.Helper()
		if got, err := h.ReadFirstSent("mail"); err != nil || !got.Equal(want) {
			t.Errorf("ReadFirstSent = %v, %v; want %v", got, err, want)
		}
	}
	wantFirst(time.Time{})

	// The ID of each record is its place in this list. The third and the fourth are sent in the same millisecond.
	f := newFleet()
	for i, r := range []struct {
		node   string
		minute time.Duration
		isScan bool
	}{{"a", 0, false}, {"a", 1, true}, {"a", 2, false}, {"a", 2, false}, {"b", 3, false}, {"a", 4, false}} {
		c := probes.Canary{ID: probes.ID{byte(i + 1)}, Service: "mail", Outcome: probes.Delivered, IsScan: r.isScan}
		c.Sent = noon.Add(r.minute * time.Minute)
		must(h.Take(Batch{Node: r.node, Entries: []Entry{f.entry(t, r.node, int64(i+1), c)}}, noon))
	}
	wantFirst(noon)

	var read []downtime.Canary
	add := func(c downtime.Canary) { read = append(read, c) }
	want := func(what string, ids ...byte) {
		t.Helper()
		var got []byte
		for _, c := range read {
			got = append(got, c.ID[0])
		}
		if !slices.Equal(got, ids) {
			t.Errorf("%s = %v, want %v", what, got, ids)
		}
	}

	must(h.ReadWithScans("mail", noon.Add(2*time.Minute), noon.Add(4*time.Minute), add))
	want("minutes 2 and 3, with the scan that began before", 2, 3, 4, 5)

	for c, ids := range map[downtime.Canary][]byte{read[1]: {1, 4}, read[2]: {3, 6}, read[3]: {0, 0}} {
		earlier, later, err := h.ReadNeighbours("mail", c)
		must(err)
		read = []downtime.Canary{earlier, later}
		want("neighbours of "+c.ID.String(), ids...)
	}

	must(h.Summarize())
	nextWeek := noon.AddDate(0, 0, 7)
	must(h.Prune(t.Context(), nextWeek, nextWeek, func(string) []Period { return nil }))
	wantFirst(noon.Add(-12 * time.Hour))
}
