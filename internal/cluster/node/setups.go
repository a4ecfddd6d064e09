package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
)

// Every node remembers which directions of mail have worked, whatever its jobs are. It learns that from the
// observations, and from the other nodes: each report lists the services that its sender still takes to be in their
// setup. What one node knows is therefore known to all within seconds, and a host that is new, or has lost its disk,
// gets it with the first report that it hears. A stolen key can end a setup early, but it cannot begin one.

// Setups guards an observation.Setups, which outlives the node's reloads. The zero value knows nothing, and saves
// nothing. It is safe for concurrent use.
type Setups struct {
	save func([]byte) error

	mu        sync.Mutex
	known     observation.Setups
	isUnsaved bool
}

// LoadSetups continues from what save was last given, which may be nil. save may block. If saved is damaged, LoadSetups
// returns an error, and Setups that know nothing.
func LoadSetups(saved []byte, save func([]byte) error) (*Setups, error) {
	s := &Setups{save: save}
	if saved == nil {
		return s, nil
	}
	if err := json.Unmarshal(saved, &s.known); err != nil {
		return &Setups{save: save}, fmt.Errorf("decoding which mail has worked: %w", err)
	}
	return s, nil
}

func (s *Setups) list(r *roster.Roster) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known.List(r)
}

// flush saves what is new. After an error it is still new.
func (s *Setups) flush() error {
	s.mu.Lock()
	if !s.isUnsaved || s.save == nil {
		s.mu.Unlock()
		return nil
	}
	content, err := json.Marshal(s.known)
	s.isUnsaved = false
	s.mu.Unlock()

	if err == nil {
		err = s.save(content)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.isUnsaved = s.isUnsaved || err != nil
	return err
}

// IsSettingUp reports whether the service with that index in the roster has yet to work.
func (n *Node) IsSettingUp(service int) bool {
	n.Setups.mu.Lock()
	defer n.Setups.mu.Unlock()
	return n.Setups.known.IsSettingUp(&n.Roster.Services[service])
}

// learnSetups ends the setups that a report, or the observations that have come with it, show to be over. The caller
// holds the lock.
func (n *Node) learnSetups(r *wire.NodeState) {
	if len(n.settingUp) == 0 {
		return
	}

	s := n.Setups
	s.mu.Lock()
	defer s.mu.Unlock()

	hasLearned := false
	for _, i := range n.settingUp {
		service := &n.Roster.Services[i]
		if _, isListed := slices.BinarySearch(r.SettingUp, uint16(i)); !isListed {
			s.known.End(service)
			hasLearned = true
		} else if len(r.Batches) > 0 && s.known.Learn(service, n.Timing, n.exchange.Log().Of(i)) {
			hasLearned = true
		}
	}

	if hasLearned {
		n.settingUp = s.known.List(n.Roster)
		n.isStale = true
		s.isUnsaved = true
		wait.Signal(n.setupsChanged)
	}
}

// saveSetups saves each change until ctx ends. While the disk refuses that, it tries again every Timing.Upkeep.
func (n *Node) saveSetups(ctx context.Context) {
	for {
		if err := n.Setups.flush(); err != nil {
			n.Log.Warn("cannot save which mail has worked: it is kept in memory", "err", err)
			wait.For(ctx, n.Timing.Upkeep)
			wait.Signal(n.setupsChanged)
		}

		select {
		case <-ctx.Done():
			_ = n.Setups.flush() // the other nodes and the journal know it too
			return
		case <-n.setupsChanged:
		}
	}
}
