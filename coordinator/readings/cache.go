package readings

import (
	"cmp"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/internal/panics"
)

// cache shares one reading of the history among all viewers, and shields them from a database
// that hangs. Nothing is read while nobody looks. A reading that panics has only failed.
type cache[T any] struct {
	bugs *bugRecorder // may be nil

	mu        sync.Mutex
	value     T
	err       error
	loaded    time.Time
	isExpired bool
	loading   chan struct{} // closed when the running load ends; nil if none runs
	deadline  time.Time     // until when callers wait for that load
}

// cachePatience is how long callers wait for a load, and how soon a failed load is repeated.
const cachePatience = time.Second

// get returns the value, and loads it first if it is older than maxAge. While a load is slow, the
// old value serves up to four times maxAge. get returns false if it has no such value.
func (c *cache[T]) get(maxAge time.Duration, load func() (T, error)) (value T, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	age := time.Since(c.loaded)
	isRetryDue := c.err != nil && age >= cachePatience
	isStale := age >= maxAge || c.isExpired || isRetryDue
	if isStale {
		c.startLoad(load)
	}

	if loading := c.loading; loading != nil {
		wait := time.Until(c.deadline)
		c.mu.Unlock()
		select {
		case <-loading:
		case <-time.After(wait):
		}
		c.mu.Lock()
	}

	isTooOld := c.loading != nil && time.Since(c.loaded) > 4*maxAge
	if c.err != nil || isTooOld {
		return value, false
	}
	return c.value, true
}

// peek is get for a caller that must not wait. It starts a load if the value is older than refreshAfter, and returns
// the value that it has, or the zero value if that is older than maxAge.
func (c *cache[T]) peek(refreshAfter, maxAge time.Duration, load func() (T, error)) (value T) {
	c.mu.Lock()
	defer c.mu.Unlock()

	age := time.Since(c.loaded)
	if age >= refreshAfter {
		c.startLoad(load)
	}
	if c.err != nil || age > maxAge {
		return value
	}
	return c.value
}

// startLoad starts a load, unless one runs. The caller holds the lock.
func (c *cache[T]) startLoad(load func() (T, error)) {
	if c.loading == nil {
		c.isExpired = false
		c.loading = make(chan struct{})
		c.deadline = time.Now().Add(cachePatience)
		go c.fill(load)
	}
}

func (c *cache[T]) fill(load func() (T, error)) {
	var value T
	err := cmp.Or(c.bugs, &bugRecorder{}).catch(func() (err error) {
		value, err = load()
		return err
	})

	c.mu.Lock()
	defer c.mu.Unlock()
	c.value = value
	c.err = err
	c.loaded = time.Now()
	close(c.loading)
	c.loading = nil
}

// last returns the value of the last load, however old it is, or the zero value.
func (c *cache[T]) last() T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.value
}

// expire makes the next get load the value. The old one serves meanwhile.
func (c *cache[T]) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isExpired = true
}

// cacheSet has a cache for each key. It starts afresh when it is full.
type cacheSet[T any] struct {
	bugs *bugRecorder // for its caches

	mu    sync.Mutex
	byKey map[string]*cache[T]
}

func (s *cacheSet[T]) find(key string, capacity int) *cache[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[key] == nil {
		if s.byKey == nil || len(s.byKey) >= capacity {
			s.byKey = map[string]*cache[T]{}
		}
		s.byKey[key] = &cache[T]{bugs: s.bugs}
	}
	return s.byKey[key]
}

func (s *cacheSet[T]) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.byKey {
		c.expire()
	}
}

// bugRecorder logs the panics of readings, and remembers the last one for the pages.
type bugRecorder struct {
	log  *slog.Logger
	last atomic.Pointer[time.Time]
}

// bugShownFor lasts until a page that has stopped waiting for its reading refreshes itself.
const bugShownFor = 30 * time.Second

func (r *bugRecorder) catch(read func() error) error {
	err := panics.Catch(r.log, read)
	if errors.Is(err, panics.ErrBug) {
		r.last.Store(new(time.Now()))
	}
	return err
}

func (r *bugRecorder) hasRecentBug() bool {
	last := r.last.Load()
	return last != nil && time.Since(*last) < bugShownFor
}
