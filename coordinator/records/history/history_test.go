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
	"mailquorum/internal/testing/enum"
	"mailquorum/probes"
)

// postgres is the URL of a database in which the tests may make schemas of their own. Without it they
// test only files. `make postgres` starts one.
var postgres = os.Getenv("MAILQUORUM_TEST_POSTGRES")

// testMonitor is the only monitor that uses its databases, so it needs no fallback.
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
		t.Skip("it needs a PostgreSQL server in MAILQUORUM_TEST_POSTGRES")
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
	ro := &roster.Roster{Cluster: "test", Services: []roster.Service{{Name: "mail", Provider: "acme"}}}
	f := fleet{ro, map[string]roster.PrivateKey{}}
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

// findCanary returns a canary that the history must have.
func findCanary(t interface {
	Helper()
	Fatalf(string, ...any)
}, h *History, id probes.ID) probes.Canary {
	t.Helper()
	c, ok, err := h.FindCanary(id)
	if err != nil {
		t.Fatalf("reading the canary %v: %v", id, err)
	}
	if !ok {
		t.Fatalf("the history lacks the canary %v, want it kept", id)
	}
	return c
}

// markOf returns up to which revision the history has an agent's journal, and when it saved that.
func markOf(t *testing.T, h *History, agent string) (upto int64, at time.Time) {
	t.Helper()
	upto, at, err := h.Mark(agent)
	if err != nil {
		t.Fatalf("reading the mark of agent %s: %v", agent, err)
	}
	return upto, at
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
	for _, step := range []struct {
		what  string
		entry Entry
		want  probes.Outcome
	}{
		{"the first entry", lost, probes.Lost},
		{"a newer entry", late, probes.Late},
		{"the older entry again", lost, probes.Late},
		{"the newer entry again", late, probes.Late},
		{"another agent's entry with the same ID", forged, probes.Late},
	} {
		batch := Batch{Node: step.entry.Node.Name, Entries: []Entry{step.entry}, Upto: step.entry.Rev}
		if err := b.Take(batch, start); err != nil {
			t.Fatal(err)
		}
		if got := findCanary(t, b, c.ID).Outcome; got != step.want {
			t.Errorf("outcome after %s = %v, want %v", step.what, got, step.want)
		}
	}
	if upto, at := markOf(t, b, "a"); upto != 9 || !at.Equal(start) {
		t.Errorf("mark of agent a = revision %d at %v, want revision 9 at %v", upto, at, start)
	}
	if upto, _ := markOf(t, b, "c"); upto != 0 {
		t.Errorf("mark of an agent that has sent nothing = revision %d, want 0", upto)
	}
	if diff := cmp.Diff(late.Canary, findCanary(t, b, c.ID)); diff != "" {
		t.Errorf("the canary that is kept, against its agent's newest entry (-want +got):\n%s", diff)
	}
}

// A mail server can put invalid text, a huge name or an absurd date into a canary. The history cleans or drops those,
// and keeps the outcome.
func TestAServersValuesCannotLoseAnOutcome(t *testing.T) {
	everywhere(t, func(t *testing.T, b *History) {
		c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "mail", Sent: start, Outcome: probes.Late,
			QueueID: "a\x00b\xff", Folder: strings.Repeat("x", 1<<20), Hops: []probes.Hop{{At: start.AddDate(10_000, 0, 0)}}}
		if err := b.Take(Batch{Node: "a", Entries: []Entry{newFleet().entry(t, "a", 1, c)}, Upto: 1}, start); err != nil {
			t.Fatal(err)
		}

		got := findCanary(t, b, c.ID)
		if got.Outcome != probes.Late {
			t.Errorf("outcome of a canary with hostile values = %v, want %v", got.Outcome, probes.Late)
		}
		if want := "a\x00b\uFFFD"; got.QueueID != want {
			t.Errorf("the queue ID %q is kept as %q, want %q", c.QueueID, got.QueueID, want)
		}
		if got.Folder != "" {
			t.Errorf("%d bytes are kept of a folder name of 1 MiB, want none", len(got.Folder))
		}
	})
}

// The order and repetition of an agent's entries do not change the result, and an arrival is never forgotten.
func TestOneOutcomeInAnyOrder(t *testing.T) { everywhere(t, testOneOutcomeInAnyOrder) }

func testOneOutcomeInAnyOrder(t *testing.T, b *History) {
	f := newFleet()
	rapid.Check(t, func(t *rapid.T) {
		c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "mail", Sent: start, Outcome: probes.InFlight}
		outcome := rapid.SampledFrom([]probes.Outcome{
			probes.InFlight, probes.Unknown, probes.Lost, probes.Late, probes.Delivered,
		})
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
			return findCanary(t, b, c.ID)
		}
		want := say(said)
		order := append(rapid.Permutation(said).Draw(t, "order"),
			rapid.SliceOfN(rapid.SampledFrom(said), 0, 3).Draw(t, "again")...)
		if diff := cmp.Diff(want, say(order)); diff != "" {
			t.Fatalf("the canary after its entries came in another order (-want +got):\n%s", diff)
		}
		for _, e := range said {
			if e.Canary.Outcome.HasArrived() && !want.Outcome.HasArrived() {
				t.Fatalf("outcome after an entry said %v = %v, want an arrival", e.Canary.Outcome, want.Outcome)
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

// ReadCanaries and ReadOutcomes return one service's canaries of a period, whatever their outcome.
func TestAnswers(t *testing.T) { everywhere(t, testAnswers) }

func testAnswers(t *testing.T, b *History) {
	f := newFleet()
	at := func(i int) time.Time { return start.Add(time.Duration(i) * time.Second) }
	var all []Entry
	for i, o := range enum.Outcomes() {
		c := probes.Canary{
			ID:      probes.NewID(),
			Route:   "r",
			Service: "mail",
			Sent:    at(i),
			Outcome: o,
			Confirm: o == probes.Policy,
		}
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
	var want []probes.Canary // all of the service "mail" but the first and the last
	for _, e := range mail[1 : len(mail)-1] {
		want = append(want, e.Canary)
	}
	from, to := at(1), at(len(mail)-1)

	var got []probes.Canary
	damaged, err := b.ReadCanaries("mail", from, to, func(r Row) {
		got = append(got, r.Canary)
		if r.Node != "a" || r.Region != "ra" {
			t.Errorf("ReadCanaries says that %s in %s sent a canary, want a in ra", r.Node, r.Region)
		}
	})
	if damaged > 0 || err != nil {
		t.Errorf("ReadCanaries = %d damaged rows and the error %v, want neither", damaged, err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("canaries from ReadCanaries (-want +got):\n%s", diff)
	}

	type outcome struct {
		Region, Route string
		Sent          time.Time
		Outcome       probes.Outcome
		Confirm       bool
	}
	var wantOutcomes, gotOutcomes []outcome
	for _, c := range want {
		wantOutcomes = append(wantOutcomes, outcome{"ra", "r", c.Sent, c.Outcome, c.Confirm})
	}
	if err := b.ReadOutcomes("mail", from, to, func(c downtime.Canary) {
		gotOutcomes = append(gotOutcomes, outcome{c.Region, c.Route, c.Sent, c.Outcome, c.Confirm})
	}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(wantOutcomes, gotOutcomes); diff != "" {
		t.Errorf("canaries from ReadOutcomes (-want +got):\n%s", diff)
	}
}

// With many domains, each canary of a commit belongs to another service, so they share few pages of the database.
// SQLite's write-ahead log must still grow little.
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
			c := probes.Canary{
				ID:      probes.NewID(),
				Service: service,
				Sent:    start.Add(time.Duration(rev) * time.Second),
				Outcome: probes.Delivered,
			}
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
		t.Errorf("a canary of 2,000 bytes adds %d bytes to the write-ahead log, want at most 8,000", each)
	}
}
