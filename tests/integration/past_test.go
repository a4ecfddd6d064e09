//go:build linux

package integration

import (
	"crypto/rand"
	"database/sql"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/coordinator/records/history"
	mqdaemon "mailquorum/daemon"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
	"mailquorum/setup"
)

// detailsFor is for how long the history keeps the signed entry of a test message.
const detailsFor = 14 * roster.Day

// writePast returns a directory with the databases of a healthy monitor after some days: history.db, and a journal for
// each region. Their test messages follow the schedule of a stopped monitor, and are copies of those that it has sent.
// To save time and disk, the signed entries in the history are stubs. Their index is as large as a real one.
func writePast(b *testing.B, m *islandMonitor, until time.Time, days int) (dir string) {
	state, err := setup.NewHost(m.configFile(0)).ReadState()
	noError(b, err)
	ro := state.Running.Roster
	models := readModels(b, m, ro)

	dir = b.TempDir()
	h, err := history.Open(filepath.Join(dir, "history.db"), slog.Default())
	noError(b, err)

	journals := map[string][]probes.Canary{} // by region
	for i, s := range ro.Services {
		var batch history.Batch
		phase := s.Interval * time.Duration(i+1) / time.Duration(len(ro.Services))
		for n, age := i, phase; age < time.Duration(days)*roster.Day; n, age = n+1, age+s.Interval {
			route := n / len(ro.Regions) % len(s.Routes)
			c := copyCanary(models[routeKind{s.Path.Direction, route}], until.Add(-age))
			c.Service, c.Route = s.Name, s.Routes[route].Name

			e := history.Entry{Entry: canarysync.Entry{Canary: c, Rev: c.Seen.UnixMicro()}, Node: ro.Nodes[n%len(ro.Nodes)]}
			if age < detailsFor {
				e.Raw = []byte{0}
			}
			if age < roster.TrackedFor {
				journals[e.Node.Region] = append(journals[e.Node.Region], c)
			}
			batch.Entries = append(batch.Entries, e)
		}
		noError(b, h.Take(batch, until))
	}

	for _, n := range ro.Nodes {
		newest := writeJournal(b, filepath.Join(dir, n.Region), journals[n.Region])
		noError(b, h.Take(history.Batch{Node: n.Name, Upto: newest}, until))
	}
	noError(b, h.Summarize())
	noError(b, h.Prune(b.Context(), time.Unix(0, 0), until.Add(-detailsFor), func(string) []history.Period { return nil }))
	noError(b, h.Close())
	return dir
}

// routeKind is what the routes of different domains have in common.
type routeKind struct {
	direction roster.Direction
	route     int
}

// readModels returns a delivered test message for each kind of route. If one has none yet, another stands in for it.
func readModels(b *testing.B, m *islandMonitor, ro *roster.Roster) map[routeKind]probes.Canary {
	models := map[routeKind]probes.Canary{}
	add := func(c probes.Canary) {
		s, _ := ro.Service(c.Service)
		for i, r := range s.Routes {
			kind := routeKind{s.Path.Direction, i}
			if _, exists := models[kind]; c.Outcome == probes.Delivered && (r.Name == c.Route || !exists) {
				models[kind] = c
			}
		}
	}

	m.readJournals(b, time.Unix(0, 0), time.Now(), add)
	for _, s := range ro.Services {
		if _, exists := models[routeKind{s.Path.Direction, 0}]; !exists {
			b.Fatalf("no %s test message has arrived", s.Path.Direction)
		}
	}
	return models
}

// copyCanary returns a scheduled test message that was sent at another time.
func copyCanary(c probes.Canary, sent time.Time) probes.Canary {
	shift := sent.Sub(c.Sent)
	for _, t := range []*time.Time{&c.Sent, &c.Accepted, &c.Seen, &c.Resolved} {
		*t = t.Add(shift)
	}
	rand.Read(c.ID[:]) // new ones would all have the present minute
	c.Confirm, c.IsSetup = false, false
	return c
}

// writeJournal returns the journal's newest revision. It writes the rows itself, because a revision is the time of the
// last change, and the journal would take that from the clock.
func writeJournal(b *testing.B, path string, canaries []probes.Canary) (newest int64) {
	slices.SortFunc(canaries, func(x, y probes.Canary) int { return x.Sent.Compare(y.Sent) })
	j, err := journal.Open(path)
	noError(b, err)

	noError(b, j.Write(func(tx *sql.Tx) error {
		insert, err := tx.Prepare(`INSERT INTO canary (id, service, sent, outcome, confirm, detail, crc, rev) VALUES (?, ?, ?, ?, 0, ?, ?, ?)`)
		for i := 0; i < len(canaries) && err == nil; i++ {
			c := canaries[i]
			detail := c.Encode()
			newest = max(newest+1, c.Seen.UnixMicro())
			_, err = insert.Exec(c.ID[:], c.Service, c.Sent.UnixMilli(), c.Outcome.String(), detail, sqlite.Sum(c.ID[:], detail), newest)
		}
		return err
	}))
	noError(b, j.Close())
	return newest
}

// takePast replaces the databases of the stopped hosts with those of writePast.
func (m *islandMonitor) takePast(b *testing.B, past string) {
	for i, h := range m.hosts {
		host := setup.NewHost(m.configFile(i))
		for from, to := range map[string]string{"history.db": "history.db", h.name: mqdaemon.JournalFile} {
			noError(b, os.RemoveAll(host.StatePath(to+"-wal")))
			mustRun(b, exec.Command("cp", filepath.Join(past, from), host.StatePath(to)))
		}
		if len(m.hosts) == 1 {
			noError(b, os.RemoveAll(host.StatePath(mqdaemon.SpareFile+"-wal")))
			mustRun(b, exec.Command("cp", filepath.Join(past, "history.db"), host.StatePath(mqdaemon.SpareFile)))
		}
	}

	mustRun(b, exec.Command("sync", "--file-system", m.dir)) // or the copies would count as the hosts' writes
}
