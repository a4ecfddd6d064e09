//go:build linux && !race

package crash

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"

	agentjournal "mailquorum/agent/journal"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// rot flips a bit in each journal in dir, and returns the positions.
func rot(dir string, rng *rand.Rand) (what string, err error) {
	for _, name := range []string{"agent.db", "coordinator.db", "history.db"} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return what, err
		}
		at, bit := rng.IntN(len(b)), rng.IntN(8)
		b[at] ^= 1 << bit
		what += fmt.Sprintf(" %s:%d.%d", name, at, bit)
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return what, err
		}
	}
	return what, nil
}

// remembered opens the journals in dir, and returns an error when they lack acknowledged data or are
// damaged. If corruption is allowed, they may lack data that they report as lost.
func remembered(dir string, acked map[string]int, rot bool) error {
	return errors.Join(agentRemembers(dir, acked[ofAgent], rot), storeRemembers(dir, acked[ofStore], rot), historyRemembers(dir, acked[ofHistory], rot))
}

// lookBack is how many of the newest changes are looked for one by one.
const lookBack = 500

func agentRemembers(dir string, acked int, rot bool) error {
	j, err := agentjournal.Resume(filepath.Join(dir, "agent.db"))
	if err != nil {
		return err
	}
	defer j.Close()
	if !rot && j.CorruptionError() != nil {
		return j.CorruptionError()
	}
	for i := max(0, acked-lookBack); i <= acked; i++ {
		c, ok, err := j.FindCanary(canary(i/2, 0).ID)
		if rot && (err != nil || !ok) {
			continue
		}
		if !ok || err != nil || i%2 == 1 && c.Outcome != probes.Delivered {
			return fmt.Errorf("the journal lacks change %d, which it had acknowledged: found %v, outcome %v, error %v",
				i, ok, c.Outcome, err)
		}
	}
	return j.Check()
}

func storeRemembers(dir string, acked int, rot bool) error {
	s, err := store.Open(filepath.Join(dir, "coordinator.db"), slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer s.Close()
	damaged := len(s.DamageErrors()) > 0
	if damaged && !rot || s.IsUnjournaled() {
		return fmt.Errorf("store: damaged %v, unjournaled %v", s.DamageErrors(), s.IsUnjournaled())
	}
	for i := max(0, acked-lookBack); i <= acked && !damaged; i++ {
		in, known := s.Incident(incidentID(i))
		_, decided := s.FindJob(store.JobID{Alert: api.AlertID{Subject: api.Subject(incidentID(i))}, Action: store.Trigger})
		if !known || !decided || len(in.Timeline) == 0 {
			return fmt.Errorf("the store lacks change %d, which it had acknowledged: incident %v, alert %v, timeline %v",
				i, known, decided, in.Timeline)
		}
	}
	return nil
}

func historyRemembers(dir string, acked int, rot bool) error {
	b, err := history.Open(filepath.Join(dir, "history.db"), slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer b.Close()
	if !rot && b.DamageError() != nil {
		return b.DamageError()
	}
	for i := max(0, acked-lookBack); i <= acked; i++ {
		c, ok, err := b.FindCanary(canary(i, 0).ID)
		if rot && (err != nil || !ok) {
			continue
		}
		if !ok || err != nil || c.Outcome != probes.Lost {
			return fmt.Errorf("the history lacks change %d, which it had acknowledged: found %v, outcome %v, error %v",
				i, ok, c.Outcome, err)
		}
	}
	if upto, _, err := b.Mark("agent"); err != nil || !rot && upto < int64(acked)+1 {
		return fmt.Errorf("history: known up to %d, %v", upto, err)
	}
	return b.Check()
}
