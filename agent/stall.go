package agent

import (
	"slices"
	"sync"
	"time"

	"mailquorum/internal/instant"
)

// stalls notices when this process does not run, because its machine is paused, swapping or overloaded. A
// time-out then says nothing about a server. It is safe for concurrent use.
type stalls struct {
	period time.Duration // of the ticks, unless expect says otherwise

	mu   sync.Mutex
	due  time.Time // of the next tick; zero before the first
	past []stall   // oldest first
}

// stall is a time in which a tick was due and did not come.
type stall struct{ from, to time.Time }

const (
	minStall    = time.Second      // a tick that is less late is the scheduler's usual noise
	stallMemory = 10 * time.Minute // no attempt at a server takes longer
)

// tick must be called once a period.
func (s *stalls) tick(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.past = slices.DeleteFunc(s.all(now), func(old stall) bool { return now.Sub(old.to) > stallMemory })
	s.due = now.Add(s.period)
}

// expect sets when the next tick is due, if it will come earlier or later than after one period.
func (s *stalls) expect(due time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.past = s.all(time.Now())
	s.due = due
}

// all includes a stall that no tick has ended yet: when the process runs again, its time-outs may come first.
// The caller holds the lock.
func (s *stalls) all(now time.Time) []stall {
	if !s.due.IsZero() && now.Sub(s.due) > minStall {
		return append(slices.Clip(s.past), stall{s.due, now})
	}
	return s.past
}

// between returns for how long the process has stood still between two times.
func (s *stalls) between(from, to time.Time) (total time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.all(time.Now()) {
		total += max(0, instant.Min(to, st.to).Sub(instant.Max(from, st.from)))
	}
	return total
}

// first returns when the oldest stall began that is remembered, or zero.
func (s *stalls) first() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if all := s.all(time.Now()); len(all) > 0 {
		return all[0].from
	}
	return time.Time{}
}
