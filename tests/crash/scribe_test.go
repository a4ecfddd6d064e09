//go:build linux && !race

package crash

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	agentjournal "mailquorum/agent/journal"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// asScribe in its environment makes this test binary write journals below the directory that it names,
// and print acknowledgements to standard output.
const asScribe = "MAILQUORUM_CRASH_SCRIBE"

// Journals that a scribe writes, and the letters of its acknowledgements: "a 7" means that change 7 of
// the agent's journal, and all before it, is on disk.
const (
	ofAgent   = "a"
	ofStore   = "s"
	ofHistory = "b"
)

// began is when a scribe's canaries are sent: they must not depend on a clock.
var began = time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)

// canary is the i-th of a scribe.
func canary(i int, o probes.Outcome) probes.Canary {
	c := probes.Canary{Route: "r", Service: "mail", Sent: began.Add(time.Duration(i) * time.Second), Outcome: o}
	binary.BigEndian.PutUint64(c.ID[:], uint64(i)+1)
	return c
}

func incidentID(i int) string { return fmt.Sprintf("delivery/provider/%d", i) }

// scribe writes until it is killed. It retries failed writes.
func scribe(dir string) error {
	log := slog.New(slog.DiscardHandler)
	j, err := agentjournal.Open(filepath.Join(dir, "agent.db"))
	if err != nil {
		return err
	}
	s, err := store.Open(filepath.Join(dir, "coordinator.db"), log)
	if err != nil {
		return err
	}
	b, err := history.Open(filepath.Join(dir, "history.db"), log)
	if err != nil {
		return err
	}
	key := roster.GenerateKey()
	node := roster.Node{Name: "agent", Region: "r1", Key: key.Public()}
	var wg sync.WaitGroup
	write := func(what string, change func(i int) error) {
		wg.Go(func() {
			for i := 0; ; i++ {
				for change(i) != nil {
					time.Sleep(time.Millisecond)
				}
				fmt.Println(what, i) // one write to the pipe: it is whole
			}
		})
	}
	write(ofAgent, func(i int) error { // each canary twice: sent, and delivered
		return j.Save(canary(i/2, []probes.Outcome{probes.Ambiguous, probes.Delivered}[i%2]))
	})
	write(ofStore, func(i int) error {
		id := incidentID(i)
		return s.Commit(store.Change{Incident: &api.Incident{ID: id, Subject: "delivery/provider", Key: id, State: "open", Opened: began.Add(time.Duration(i) * time.Second)},
			Events: []api.Event{{At: began, What: "opened"}}, Jobs: []store.Job{{JobID: store.JobID{Alert: api.AlertID{Subject: api.Subject(id)}, Action: store.Trigger}, Event: []byte(`{}`), Created: began}}})
	})
	write(ofHistory, func(i int) error {
		e := canarysync.Entry{Rev: int64(i) + 1, Canary: canary(i, probes.Lost)}
		raw := e.Seal("crash", node.Name, key)
		if _, err := wire.Parse(raw); err != nil {
			return err
		}
		return b.Take(history.Batch{Node: node.Name, Entries: []history.Entry{{Entry: e, Node: node, Raw: raw}}, Upto: e.Rev}, began)
	})
	wg.Wait()
	return nil
}

func init() {
	if dir := os.Getenv(asScribe); dir != "" {
		fmt.Fprintln(os.Stderr, scribe(dir))
		os.Exit(1)
	}
}
