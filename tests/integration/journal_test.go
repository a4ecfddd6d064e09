//go:build integration && linux

package integration

import (
	"os"
	"path/filepath"

	"mailquorum/agent/journal"
	"mailquorum/probes"
)

// wantNoDamage fails the test if a node has set a damaged database aside.
func (c *cluster) wantNoDamage() {
	c.Helper()
	if files, err := filepath.Glob(c.path("*", "state", "*.damaged*")); len(files) > 0 || err != nil {
		c.Errorf("damaged databases: %v (%v)", files, err)
	}
}

// openJournal opens a copy of the journal of an agent that has ended.
func (c *cluster) openJournal(agent string) *journal.Journal {
	c.Helper()
	dir := c.TempDir()
	files, err := filepath.Glob(c.path(agent, "state", "agent.db*"))
	if err != nil || len(files) == 0 {
		c.Fatalf("%s has no journal (%v)", agent, err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, filepath.Base(f)), b, 0o600)
		}
		if err != nil {
			c.Fatal(err)
		}
	}
	j, err := journal.Open(filepath.Join(dir, "agent.db"))
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() {
		if err := j.Close(); err != nil {
			c.Error(err)
		}
	})
	return j
}

// journal returns all canaries in a stopped agent's journal.
func (c *cluster) journal(agent string) map[probes.ID]probes.Canary {
	c.Helper()
	j := c.openJournal(agent)
	rows, err := j.DB().Query(`SELECT id FROM canary`)
	if err != nil {
		c.Fatal(err)
	}
	defer rows.Close()
	var ids []probes.ID
	for rows.Next() {
		var raw []byte
		if err := rows.Scan(&raw); err != nil {
			c.Fatal(err)
		}
		ids = append(ids, probes.ID(raw))
	}
	if err := rows.Err(); err != nil {
		c.Fatal(err)
	}
	out := map[probes.ID]probes.Canary{}
	for _, id := range ids {
		canary, ok, err := j.FindCanary(id)
		if !ok || err != nil {
			c.Fatalf("canary %v: %v", id, err)
		}
		if !canary.IsScan {
			out[id] = canary
		}
	}
	return out
}
