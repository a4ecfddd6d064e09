package agent

import (
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// While the journal cannot be written, the agent is not ready and logs the reason once a minute. It
// recovers when writes succeed.
func TestAnUnwritableJournalIsNotReady(t *testing.T) {
	var log lines
	inWorld(t, func(c *Config) { c.Node.Log = slog.New(slog.NewTextHandler(&log, nil)) }, func(w *world) {
		ready := func() bool { code, _ := w.get("/-/ready"); return code == http.StatusOK }
		w.within(time.Minute, "ready", ready)
		pages := func(most int) func() bool { // a disk of this many pages, or of the pages in use if those are more
			return func() bool { // false: a concurrent write found the disk full, so the whole batch failed
				return w.journal.Write(func(tx *sql.Tx) error {
					_, err := tx.Exec(fmt.Sprintf("PRAGMA max_page_count = %d", most))
					return err
				}) == nil
			}
		}
		w.within(time.Minute, "a small disk", pages(1))
		fill := strings.Repeat("x", 4096)
		save := func() {
			w.agent.journal.enqueue(probes.Canary{ID: probes.NewID(), Route: "here-mail", Service: "mail", Sent: time.Now(), Error: fill})
			w.agent.journal.sync()
		}
		w.within(2*time.Minute, "not ready", func() bool { save(); return !ready() })
		for range 100 {
			save()
			time.Sleep(6 * time.Second)
		}
		if n := log.count("level=ERROR", "cannot be written"); n < 8 || n > 14 {
			w.Errorf("%d lines in ten minutes, want about one a minute", n)
		}
		w.within(time.Minute, "a large disk", pages(1<<30))
		w.within(2*time.Minute, "ready again", ready)
		save()
		if n := log.count("level=INFO", "written again"); n == 0 || n > 14 { // small writes may still fit
			w.Errorf("said %d times that the journal works again", n)
		}
	})
}

// An agent without a disk keeps its journal in memory, and does not report it as saved.
func TestAStandInIsNoDisk(t *testing.T) {
	var log lines
	var standIn *journal.Journal
	inWorld(t, func(c *Config) {
		c.Node.Log = slog.New(slog.NewTextHandler(&log, nil))
		var err error
		if standIn, err = journal.Resume("/sys/none.db"); err != nil { // not even root can write there
			t.Fatal(err)
		}
		c.Journal = standIn
	}, func(w *world) {
		if err := w.journal.Close(); err != nil {
			w.Fatal(err)
		}
		w.journal = standIn
		w.within(10*time.Minute, "it tells of it", func() bool { return log.count("level=ERROR", "not_logged", "cannot be written") > 0 })
		time.Sleep(5 * time.Minute)
		if log.count("written again") > 0 {
			w.Error("it says that the journal is written again")
		}
	})
}

func TestARemovedStateDirectoryIsNoticed(t *testing.T) {
	var log lines
	inWorld(t, func(c *Config) { c.Node.Log = slog.New(slog.NewTextHandler(&log, nil)) }, func(w *world) {
		w.within(time.Minute, "ready", func() bool { code, _ := w.get("/-/ready"); return code == http.StatusOK })
		synctest.Wait() // no submission is under way
		files, err := filepath.Glob(filepath.Join(w.dir, "*"))
		if err != nil {
			w.Fatal(err)
		}
		for _, f := range files {
			if err := os.Remove(f); err != nil {
				w.Fatal(err)
			}
		}
		if code, text := w.get("/-/ready"); code != http.StatusServiceUnavailable || !strings.Contains(text, "agent.db was removed") {
			w.Errorf("%d %s", code, text)
		}
		sent := len(w.provider.Deliveries())
		time.Sleep(5 * time.Minute)
		if n := len(w.provider.Deliveries()); n != sent {
			w.Errorf("%d canaries were sent that no journal knows", n-sent)
		}
		if log.count("level=ERROR", "no test message sent", "was removed") == 0 {
			w.Error("it is not logged")
		}
	})
}

// The agent saves a canary's acceptance soon, and before it stops.
func TestAcceptedCanariesAreJournalled(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		accepted := func(n int) {
			w.Helper()
			for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
				have := 0
				for _, c := range w.tracked() {
					if !c.Accepted.IsZero() {
						have++
					}
				}
				if have == n {
					return
				}
				if time.Since(began) > 2*time.Minute {
					w.Fatalf("%d of %d canaries are accepted", have, n)
				}
			}
		}
		journalled := func(n int) {
			w.Helper()
			cs := w.canaries()
			if len(cs) != n {
				w.Fatalf("%d canaries, want %d", len(cs), n)
			}
			for _, c := range cs {
				if c.Outcome != probes.InFlight || c.Accepted.IsZero() {
					w.Errorf("the journal has %v, accepted %v", c.Outcome, c.Accepted)
				}
			}
		}
		w.provider.Set(mailsim.Hold)
		accepted(1)
		time.Sleep(syncEvery + 100*time.Millisecond)
		journalled(1)
		accepted(2)
		w.stop()
		w.start()
		journalled(2)
	})
}

// BenchmarkServeJournal copies a journal into an empty history over TCP, as a coordinator does. One
// side reads and signs, and the other verifies and saves.
func BenchmarkServeJournal(b *testing.B) {
	const canaries = 10 * canarysync.MaxEntries
	dir, r := b.TempDir(), wiretest.NewRoster([]string{"mail"}, "here")
	j, err := journal.Open(filepath.Join(dir, "agent.db"))
	if err != nil {
		b.Fatal(err)
	}
	defer j.Close()
	now := time.Now().Truncate(time.Millisecond)
	all := make([]probes.Canary, canaries)
	for i := range all {
		all[i] = probes.Canary{ID: probes.NewID(), Route: "inbound", Service: "mail", Sent: now, Accepted: now, Seen: now.Add(time.Second), Resolved: now.Add(time.Second),
			Outcome: probes.Delivered, Latency: time.Second, QueueID: "4c0ffee", Reply: probes.Reply{Code: 250, Text: "2.0.0 Ok: queued as 4c0ffee"}}
	}
	if err := j.Save(all...); err != nil {
		b.Fatal(err)
	}
	a := &recorder{Journal: j, node: newNode(b, r)}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			_ = canarysync.Serve(conn, a.signedEntries) // until the other end closes
		}
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	copied := 0
	for b.Loop() {
		bk, err := history.Open(filepath.Join(b.TempDir(), "history.db"), a.node.Log)
		if err != nil {
			b.Fatal(err)
		}
		for from, more := int64(0), true; more; {
			answer, err := canarysync.FetchEntries(conn, from)
			if err != nil {
				b.Fatal(err)
			}
			got := history.Batch{Node: a.node.Name, After: from, Upto: answer.Upto}
			for _, raw := range answer.Entries {
				e, n, err := canarysync.Open(r, raw)
				if err != nil {
					b.Fatal(err)
				}
				got.Entries = append(got.Entries, history.Entry{Entry: e, Node: n, Raw: raw})
			}
			if err := bk.Take(got, now); err != nil {
				b.Fatal(err)
			}
			copied += len(got.Entries)
			from, more = answer.Upto, answer.More
		}
		if err := bk.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(copied)/b.Elapsed().Seconds(), "canaries/s")
}

// The journal deletes rows older than the retention once a day, however often the agent starts. (An agent's day takes a
// minute to simulate.)
func TestTheJournalForgetsWhatIsOld(t *testing.T) {
	inWorld(t, func(c *Config) {
		c.Retention = 48 * time.Hour
		old := probes.Canary{ID: probes.ID{1}, Route: "here-mail", Service: "mail", Sent: time.Now().Add(-49 * time.Hour), Outcome: probes.Delivered}
		soon := probes.Canary{ID: probes.ID{2}, Route: "here-mail", Service: "mail", Sent: time.Now().Add(-47 * time.Hour), Outcome: probes.Lost}
		young := probes.Canary{ID: probes.ID{3}, Route: "here-mail", Service: "mail", Sent: time.Now(), Outcome: probes.Delivered}
		for _, x := range []probes.Canary{old, soon, young} {
			if err := c.Journal.Save(x); err != nil {
				t.Error(err)
			}
		}
	}, func(w *world) {
		known := func(id probes.ID) bool {
			_, ok, err := w.journal.FindCanary(id)
			return ok && err == nil
		}
		w.within(time.Minute, "the old one is forgotten", func() bool { return !known(probes.ID{1}) })
		if !known(probes.ID{2}) {
			t.Error("what is younger than the retention is forgotten")
		}
		w.change = func(c *Config) { c.Retention = 48 * time.Hour }
		restartAfter := func(pause time.Duration) {
			w.stop()
			time.Sleep(pause)
			w.start()
		}

		restartAfter(2 * time.Hour)
		time.Sleep(time.Minute)
		if !known(probes.ID{2}) {
			t.Error("a start has searched the whole journal again")
		}
		restartAfter(22 * time.Hour)
		w.within(time.Minute, "the other one is forgotten a day later", func() bool { return !known(probes.ID{2}) })
	})
}
