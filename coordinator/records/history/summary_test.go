package history

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/probes"
)

func dayNumber(n int) time.Time { return start.AddDate(0, 0, n) }

// tenDays returns a delivered and a lost canary of an agent, for each day and each of two services.
func tenDays(t *testing.T, f fleet, agent string) (all []Entry) {
	for n := range 10 {
		for i, o := range []probes.Outcome{probes.Delivered, probes.Lost} {
			for _, service := range []string{"mail", "other"} {
				c := probes.Canary{
					ID:      probes.NewID(),
					Service: service,
					Sent:    dayNumber(n).Add(time.Duration(i) * time.Minute),
					Outcome: o,
				}
				all = append(all, f.entry(t, agent, int64(len(all)+1), c))
			}
		}
	}
	return all
}

// forget summarizes the history and prunes it. That deletes all canaries of the first three days, and the delivered
// ones of the next three. It spares the first hour of day 1 for the service "other".
func forget(t *testing.T, h *History) {
	t.Helper()
	keep := func(service string) []Period {
		return map[string][]Period{"other": {{dayNumber(1), dayNumber(1).Add(time.Hour)}}}[service]
	}
	if err := errors.Join(h.Summarize(), h.Prune(t.Context(), dayNumber(3), dayNumber(6), keep)); err != nil {
		t.Fatal(err)
	}
}

func readLanes(t *testing.T, h *History, service string) []downtime.Lane {
	t.Helper()
	lanes, damaged, err := h.ReadLanes(service, start, dayNumber(10))
	if err != nil || damaged > 0 {
		t.Fatalf("ReadLanes(%q) = %d damaged summaries and the error %v, want neither", service, damaged, err)
	}
	return lanes
}

func take(t *testing.T, h *History, entries []Entry) {
	t.Helper()
	if err := h.Take(Batch{Node: entries[0].Node.Name, Entries: entries}, start); err != nil {
		t.Fatal(err)
	}
}

func TestForget(t *testing.T) { everywhere(t, testForget) }

func testForget(t *testing.T, h *History) {
	all := tenDays(t, newFleet(), "a")
	take(t, h, all)
	// Nothing is summarized yet, so this must delete nothing.
	if err := h.Prune(t.Context(), dayNumber(20), dayNumber(20), func(string) []Period { return nil }); err != nil {
		t.Fatal(err)
	}
	forget(t, h)

	// An agent sends one of the deleted canaries again. That must not become its day's summary.
	take(t, h, all[:1])
	forget(t, h)

	for _, e := range all {
		n, c := int(e.Canary.Sent.Sub(start)/(24*time.Hour)), e.Canary
		_, ok, err := h.FindCanary(c.ID)
		if err != nil {
			t.Fatal(err)
		}
		isSpared := n == 1 && c.Service == "other"
		if want := n >= 6 || n >= 3 && c.Outcome != probes.Delivered || isSpared; ok != want {
			t.Errorf("the %s canary of %q on day %d is kept after pruning = %t, want %t", c.Outcome, c.Service, n, ok, want)
		}
	}
	for _, service := range []string{"mail", "other"} {
		count := downtime.Watch{Now: dayNumber(10).Add(-time.Second), Lanes: readLanes(t, h, service)}.CountScheduled(start, dayNumber(10))
		if diff := cmp.Diff(api.Mail{Sent: 20, OnTime: 10, Lost: 3, Missing: 7}, count); diff != "" {
			t.Errorf("count of %q from the summaries, after pruning (-want +got):\n%s", service, diff)
		}
	}
}

// overWire returns a Source that asks h as another node would, with queries and answers encoded. It adds the number
// of canaries in each answer to sent.
func overWire(h *History, sent *int) Source {
	return func(q Query) (p Page, err error) {
		var received Query
		if err := wire.Unmarshal(wire.Marshal(&q), &received); err != nil {
			return p, err
		}
		answer, err := h.Answer(received)
		*sent += len(answer.Canaries)
		err = errors.Join(err, wire.Unmarshal(wire.Marshal(&answer), &p))
		return p, err
	}
}

func copyAll(t *testing.T, to, from *History) (canaries int) {
	t.Helper()
	ask := overWire(from, &canaries)
	_, err := to.CopyCanaries(ask, dayNumber(30), dayNumber(30))
	if err := errors.Join(err, to.CopyRecords(ask)); err != nil {
		t.Fatal(err)
	}
	return canaries
}

// An empty history gets the summaries of deleted days, the canaries that were kept, and the records.
func TestAnEmptyHistoryCatchesUp(t *testing.T) {
	everywhere(t, func(t *testing.T, empty *History) {
		full := inFile(t)
		all := tenDays(t, newFleet(), "a")
		take(t, full, all)
		forget(t, full)
		record := Record{Key: "incident/1", Rank: []byte{1}, Body: []byte("{}")}
		if err := full.PutRecord(record); err != nil {
			t.Fatal(err)
		}

		copyAll(t, empty, full)
		for _, service := range []string{"mail", "other"} {
			if diff := cmp.Diff(readLanes(t, full, service), readLanes(t, empty, service)); diff != "" {
				t.Errorf("summaries of %q in the copy, against the source (-want +got):\n%s", service, diff)
			}
		}
		for _, e := range all {
			_, want, _ := full.FindCanary(e.Canary.ID)
			if _, got, err := empty.FindCanary(e.Canary.ID); got != want || err != nil {
				t.Errorf("the copy has the canary of %q from %v = %t (error %v), want %t like the source",
					e.Canary.Service, e.Canary.Sent, got, err, want)
			}
		}
		if got, err := empty.ReadRecord(record.Key); string(got.Body) != "{}" || err != nil {
			t.Errorf("body of the copied record = %q (error %v), want %q", got.Body, err, record.Body)
		}

		if n := copyAll(t, empty, full) + copyAll(t, full, empty); n > 0 {
			t.Errorf("histories that agree send each other %d canaries, want 0", n)
		}
	})
}

// Each of two histories has a region that the other lacks, and the higher rank of one of two records. The second also
// has more canaries in one day than fit a page.
func TestTwoHistoriesAgree(t *testing.T) {
	everywhere(t, func(t *testing.T, a *History) {
		b, f := inFile(t), newFleet()
		for i, h := range []*History{a, b} {
			agent := f.Nodes[i].Name
			entries := tenDays(t, f, agent)
			for n := range i * (pageItems + 1) {
				entries = append(entries, f.entry(t, agent, 1, probes.Canary{
					ID:      probes.NewID(),
					Service: "mail",
					Sent:    dayNumber(4).Add(time.Duration(n/2) * time.Second),
					Outcome: probes.Failed,
				}))
			}
			take(t, h, entries)

			for key := range 2 {
				if err := h.PutRecord(Record{Key: fmt.Sprint(key), Rank: []byte{byte(key ^ i)}, Body: []byte(agent)}); err != nil {
					t.Fatal(err)
				}
			}
		}

		copyAll(t, a, b)
		copyAll(t, b, a)
		lanes := readLanes(t, a, "mail")
		if len(lanes) != 2 {
			t.Errorf("lanes after copying both ways = %d, want 2, one for each region", len(lanes))
		}
		if diff := cmp.Diff(lanes, readLanes(t, b, "mail")); diff != "" {
			t.Errorf("summaries differ after copying both ways, want them equal (-a +b):\n%s", diff)
		}
		for name, h := range map[string]*History{"a": a, "b": b} {
			for key, want := range map[string]string{"0": "b", "1": "a"} {
				if got, err := h.ReadRecord(key); string(got.Body) != want || err != nil {
					t.Errorf("record %s in history %s = %q (error %v), want %q, which has the higher rank",
						key, name, got.Body, err, want)
				}
			}
		}
	})
}

func TestDamageIsMendedFromAnotherHistory(t *testing.T) {
	good, bad := inFile(t), inFile(t)
	take(t, good, tenDays(t, newFleet(), "a"))
	forget(t, good)
	copyAll(t, bad, good)

	if err := bad.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(`UPDATE summary SET crc = crc + 1 WHERE service = 'mail' AND start = $1`, start.UnixMilli())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if _, damaged, err := bad.ReadLanes("mail", start, dayNumber(1)); damaged != 1 || err != nil {
		t.Fatalf("damaged summaries after one checksum was changed = %d (error %v), want 1", damaged, err)
	}

	copyAll(t, bad, good)
	if diff := cmp.Diff(readLanes(t, good, "mail"), readLanes(t, bad, "mail")); diff != "" {
		t.Errorf("summaries of the damaged history after copying from a sound one (-want +got):\n%s", diff)
	}
}

func TestASourceThatRepeatsItselfIsRefused(t *testing.T) {
	source := inFile(t)
	take(t, source, tenDays(t, newFleet(), "a"))

	if _, err := inFile(t).CopyCanaries(source.Answer, dayNumber(30), dayNumber(30)); err != nil {
		t.Errorf("error for a source that answers each query = %v, want none", err)
	}

	for name, stuck := range map[string]list{"days": listDays, "summaries": listSummaries, "canaries": listCanaries} {
		t.Run(name, func(t *testing.T) {
			var first *Query
			_, err := inFile(t).CopyCanaries(func(q Query) (Page, error) {
				if q.List == stuck && first == nil {
					first = &q
				} else if q.List == stuck {
					q = *first
				}
				return source.Answer(q)
			}, dayNumber(30), dayNumber(30))

			if !errors.Is(err, errMalformed) {
				t.Errorf("error for a source that always answers with the first page = %v, want %v", err, errMalformed)
			}
		})
	}
}
