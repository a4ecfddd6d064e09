package agent

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"mailquorum/agent/region"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// cleanup remembers the folders of a mailbox in which old canaries cannot be deleted. The journal has a copy, so that a
// restart does not end the ticket. It is safe for concurrent use.
type cleanup struct {
	mu      sync.Mutex
	folders map[string]failedDeletions // by name
}

// failedDeletions are the attempts in one folder since the last that has succeeded.
type failedDeletions struct {
	First  time.Time `json:"First"`
	Last   time.Time `json:"Last"`
	Reason string    `json:"Reason"` // of the last
}

func (m *mailbox) cleanupKey() string { return m.placesKey + "/cleanup" }

// recordDeletion takes the result of an attempt to delete canaries in a folder.
func (m *mailbox) recordDeletion(folder string, err error) {
	if changed := m.cleanup.record(time.Now(), folder, err); changed != nil {
		m.agent.journal.saveJSON(m.cleanupKey(), changed)
	}
}

// record returns a copy of the folders if they have changed, and else nil. Failures within a minute count as one.
func (c *cleanup) record(now time.Time, folder string, err error) map[string]failedDeletions {
	c.mu.Lock()
	defer c.mu.Unlock()

	f, wasFailing := c.folders[folder]
	switch {
	case err == nil && wasFailing:
		delete(c.folders, folder)
	case err != nil && now.Sub(f.Last).Abs() >= time.Minute:
		c.folders[folder] = failedDeletions{First: cmp.Or(f.First, now), Last: now, Reason: probes.Clean(err.Error())}
	default:
		return nil
	}
	return maps.Clone(c.folders)
}

// trouble returns a folder's failures if they have gone on for Timing.Ticket, and else zero. A single one says little:
// Microsoft Graph also refuses to delete a message that is already gone. A folder that gets no more canaries is
// forgotten after a day.
func (c *cleanup) trouble(now time.Time, t roster.Timing) region.Breakdown {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, name := range slices.Sorted(maps.Keys(c.folders)) {
		if f := c.folders[name]; f.Last.Sub(f.First) >= t.Ticket && now.Sub(f.Last) < roster.Day {
			return region.Breakdown{Since: f.First, Reason: "folder " + name + ": " + f.Reason}
		}
	}
	return region.Breakdown{}
}
