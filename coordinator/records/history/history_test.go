package history

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// postgres is the URL of a database in which the tests may make schemas of their own. Without it they
// test only files. `make postgres` starts one.
var postgres = os.Getenv("MAILQUORUM_TEST_POSTGRES")

// testMonitor is the only one in its databases, so it needs no fallback.
var testMonitor = Monitor{Name: "test"}

// everywhere runs a test or benchmark on an empty history in each backend.
func everywhere[T interface {
	testing.TB
	Run(string, func(T)) bool
}](t T, f func(T, *History)) {
	t.Run("file", func(t T) { f(t, inFile(t)) })
	if postgres != "" {
		t.Run("postgres", func(t T) { f(t, inDatabase(t, newDatabase(t))) })
	}
}

func inFile(t testing.TB) *History {
	t.Helper()
	b, err := Open(filepath.Join(t.TempDir(), "history.db"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

// newDatabase makes a schema for a test, and returns an address that leads to it.
func newDatabase(t testing.TB) string {
	t.Helper()
	if postgres == "" {
		t.Skip("MAILQUORUM_TEST_POSTGRES is not set")
	}
	name := "test_" + strings.ToLower(rand.Text())
	admin, err := sql.Open("pgx", postgres)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Exec("CREATE SCHEMA " + name); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := admin.Exec("DROP SCHEMA " + name + " CASCADE"); err != nil {
			t.Error(err)
		}
		admin.Close()
	})
	u, err := url.Parse(postgres)
	if err != nil {
		t.Fatal(err)
	}
	q := u.Query()
	q.Set("search_path", name)
	u.RawQuery = q.Encode()
	return u.String()
}

func inDatabase(t testing.TB, address string) *History {
	t.Helper()
	b, err := Connect(context.Background(), secret.New(address), testMonitor)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

var start = time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)

// fleet is a roster of agents a, b and c, one in each region, and their keys.
type fleet struct {
	*roster.Roster
	keys map[string]roster.PrivateKey
}

func newFleet() fleet {
	f := fleet{&roster.Roster{Cluster: "test", Services: []roster.Service{{Name: "mail", Provider: "acme"}}}, map[string]roster.PrivateKey{}}
	for _, name := range []string{"a", "b", "c"} {
		f.keys[name] = roster.GenerateKey()
		f.Regions = append(f.Regions, roster.Region{Name: "r" + name})
		f.Nodes = append(f.Nodes, roster.Node{Name: name, Role: roster.Agent, Region: "r" + name, Key: f.keys[name].Public()})
	}
	return f
}

// entry returns the agent's entry for a canary.
func (f fleet) entry(t interface {
	Helper()
	Fatal(...any)
}, node string, rev int64, c probes.Canary) Entry {
	t.Helper()
	raw := canarysync.Entry{Rev: rev, Canary: c}.Seal(f.Cluster, node, f.keys[node])
	e, n, err := canarysync.Open(f.Roster, raw)
	if err != nil {
		t.Fatal(err)
	}
	return Entry{e, n, raw}
}

func TestTheNewestStateCounts(t *testing.T) { everywhere(t, testTheNewestStateCounts) }

func testTheNewestStateCounts(t *testing.T, b *History) {
	f := newFleet()
	c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "mail", Sent: start, Outcome: probes.Lost}
	lost := f.entry(t, "a", 7, c)
	c.Outcome, c.Latency = probes.Late, 400*time.Second
	late := f.entry(t, "a", 9, c)
	c.Outcome = probes.Delivered
	forged := f.entry(t, "b", 99, c)
	for i, step := range []struct {
		entry Entry
		want  probes.Outcome
	}{{lost, probes.Lost}, {late, probes.Late}, {lost, probes.Late}, {late, probes.Late}, {forged, probes.Late}} {
		if err := b.Take(Batch{Node: step.entry.Node.Name, Entries: []Entry{step.entry}, Upto: step.entry.Rev}, start); err != nil {
			t.Fatal(err)
		}
		got, ok, err := b.FindCanary(c.ID)
		if err != nil || !ok || got.Outcome != step.want {
			t.Errorf("step %d: %v, %v, %v; want %v", i, got.Outcome, ok, err, step.want)
		}
	}
	if upto, at, err := b.Mark("a"); upto != 9 || !at.Equal(start) || err != nil {
		t.Errorf("known up to %d, at %v, %v", upto, at, err)
	}
	if upto, _, err := b.Mark("c"); upto != 0 || err != nil {
		t.Errorf("of nobody up to %d, %v", upto, err)
	}
	got, _, _ := b.FindCanary(c.ID)
	if diff := cmp.Diff(late.Canary, got); diff != "" {
		t.Errorf("-signed +kept:\n%s", diff)
	}
}

// The order and repetition of an agent's entries do not change the result, and an arrival is
// never forgotten.
func TestAServersValuesCannotLoseAnOutcome(t *testing.T) {
	everywhere(t, func(t *testing.T, b *History) {
		c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "mail", Sent: start, Outcome: probes.Late,
			QueueID: "a\x00b\xff", Folder: strings.Repeat("x", 1<<20), Hops: []probes.Hop{{At: start.AddDate(10_000, 0, 0)}}}
		if err := b.Take(Batch{Node: "a", Entries: []Entry{newFleet().entry(t, "a", 1, c)}, Upto: 1}, start); err != nil {
			t.Fatal(err)
		}

		got, ok, err := b.FindCanary(c.ID)
		if err != nil || !ok || got.Outcome != probes.Late || got.QueueID != "a\x00b\uFFFD" || got.Folder != "" {
			t.Errorf("%v with the queue ID %q: %v, %v", got.Outcome, got.QueueID, ok, err)
		}
	})
}

func TestOneOutcomeInAnyOrder(t *testing.T) { everywhere(t, testOneOutcomeInAnyOrder) }

func testOneOutcomeInAnyOrder(t *testing.T, b *History) {
	f := newFleet()
	rapid.Check(t, func(t *rapid.T) {
		c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "mail", Sent: start, Outcome: probes.InFlight}
		outcome := rapid.SampledFrom([]probes.Outcome{probes.InFlight, probes.Unknown, probes.Lost, probes.Late, probes.Delivered})
		var said []Entry
		for rev := range rapid.Int64Range(1, 5).Draw(t, "entries") {
			c.Outcome = outcome.Draw(t, "outcome")
			said = append(said, f.entry(t, "a", rev+1, c))
		}
		say := func(order []Entry) probes.Canary {
			if err := b.Write(func(tx *sql.Tx) error {
				_, err := tx.Exec(`DELETE FROM canary WHERE id = $1`, c.ID[:])
				return err
			}); err != nil {
				t.Fatal(err)
			}
			for _, e := range order {
				if err := b.Take(Batch{Node: e.Node.Name, Entries: []Entry{e}, Upto: e.Rev}, start); err != nil {
					t.Fatal(err)
				}
			}
			got, ok, err := b.FindCanary(c.ID)
			if err != nil || !ok {
				t.Fatal(ok, err)
			}
			return got
		}
		want := say(said)
		order := append(rapid.Permutation(said).Draw(t, "order"), rapid.SliceOfN(rapid.SampledFrom(said), 0, 3).Draw(t, "again")...)
		if got := say(order); !cmp.Equal(got, want) {
			t.Fatalf("%v, and in another order %v", want.Outcome, got.Outcome)
		}
		for _, e := range said {
			if e.Canary.Outcome.HasArrived() && !want.Outcome.HasArrived() {
				t.Fatalf("one says %v, the history %v", e.Canary.Outcome, want.Outcome)
			}
		}
	})
}

func BenchmarkTake(b *testing.B) { everywhere(b, benchmarkTake) }

func benchmarkTake(b *testing.B, bk *History) {
	f := newFleet()
	c := probes.Canary{Route: "r", Service: "mail", Sent: start, Outcome: probes.Delivered}
	entries := make([]Entry, canarysync.MaxEntries)
	rev := int64(0)
	b.ResetTimer()
	for b.Loop() {
		b.StopTimer()
		for i := range entries {
			rev++
			c.ID = probes.NewID()
			entries[i] = f.entry(b, "a", rev, c)
		}
		b.StartTimer()
		if err := bk.Take(Batch{Node: "a", Entries: entries, Upto: rev}, start); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*len(entries))/b.Elapsed().Seconds(), "canaries/s")
}

// The queries return canaries with every outcome.
func TestAnswers(t *testing.T) { everywhere(t, testAnswers) }

func testAnswers(t *testing.T, b *History) {
	f := newFleet()
	at := func(i int) time.Time { return start.Add(time.Duration(i) * time.Second) }
	var all []Entry
	for i, o := range probes.AllOutcomes() {
		c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "mail", Sent: at(i), Outcome: o, Confirm: o == probes.Policy}
		if o.HasArrived() {
			c.Latency = time.Duration(i+1) * time.Second
		}
		all = append(all, f.entry(t, "a", int64(i+1), c))
	}
	all = append(all, f.entry(t, "b", 1, probes.Canary{ID: probes.NewID(), Service: "other", Sent: at(1)}))
	for _, node := range []string{"a", "b"} {
		var own []Entry
		for _, e := range all {
			if e.Node.Name == node {
				own = append(own, e)
			}
		}
		if err := b.Take(Batch{Node: node, Entries: own, Upto: 99}, start); err != nil {
			t.Fatal(err)
		}
	}
	mail := all[:len(all)-1]
	var want []probes.Canary // but those of the first and the last second
	for _, e := range mail[1 : len(mail)-1] {
		want = append(want, e.Canary)
	}
	from, to := at(1), at(len(mail)-1)

	var got []probes.Canary
	if damaged, err := b.ReadCanaries("mail", from, to, func(r Row) {
		got = append(got, r.Canary)
		if r.Node != "a" || r.Region != "ra" {
			t.Errorf("sent by %s in %s", r.Node, r.Region)
		}
	}); damaged > 0 || err != nil {
		t.Errorf("%d damaged, %v", damaged, err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("all: -want +got:\n%s", diff)
	}

	i := 0
	if err := b.ReadOutcomes("mail", from, to, func(c downtime.Canary) {
		i++
		if w := want[i-1]; c.Outcome != w.Outcome || c.Confirm != w.Confirm || !c.Sent.Equal(w.Sent) || c.Region != "ra" || c.Route != "r" {
			t.Errorf("%+v, want %+v", c, w)
		}
	}); err != nil || i != len(want) {
		t.Errorf("%d of %d, %v", i, len(want), err)
	}
}

// With many domains, the canaries of one commit are each of another service, and share few pages.
func TestACanaryCostsFewBytesOfTheLog(t *testing.T) {
	const services, known, perCommit, commits = 300, 1200, 4, 25
	f := newFleet()
	path := filepath.Join(t.TempDir(), "history.db")
	open := func() *History {
		h, err := Open(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { h.Close() })
		return h
	}

	var rev int64
	take := func(h *History, canaries int) {
		batch := Batch{Node: "a", After: rev}
		for range canaries {
			rev++
			service := fmt.Sprintf("customer-%d.test", rev*7%services)
			c := probes.Canary{ID: probes.NewID(), Service: service, Sent: start.Add(time.Duration(rev) * time.Second), Outcome: probes.Delivered}
			batch.Entries = append(batch.Entries, Entry{canarysync.Entry{Rev: rev, Canary: c}, f.Nodes[0], make([]byte, 2000)})
		}
		batch.Upto = rev
		if err := h.Take(batch, start); err != nil {
			t.Fatal(err)
		}
	}

	h := open()
	take(h, known)
	h.Close() // it empties the log

	h = open()
	for range commits {
		take(h, perCommit)
	}
	log, err := os.Stat(path + "-wal")
	if err != nil {
		t.Fatal(err)
	}
	each := log.Size() / (commits * perCommit)
	t.Logf("a canary of 2,000 bytes costs %d", each)
	if each > 8000 {
		t.Error("want at most 8,000")
	}
}
