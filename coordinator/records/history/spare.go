package history

import (
	"log/slog"
	"sync"
)

// Spare is a second history on the same host, in a file of its own. It does for a single coordinator what the others do
// in a cluster: the two copy from each other, so either can be filled again after damage.
//
// Its file is opened at the first use, so that no start waits for it. A nil Spare does nothing. It is safe for concurrent
// use.
type Spare struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex
	history *History // nil until it is opened
}

// NewSpare returns the spare history at path, which need not exist.
func NewSpare(path string, log *slog.Logger) *Spare { return &Spare{path: path, log: log} }

// Use calls f with the spare history. If its file has shown damage, before or in that call, it is put aside and f is
// called with an empty one.
func (s *Spare) Use(f func(*History) error) error {
	if s == nil {
		return nil
	}

	h, err := s.open()
	if err != nil {
		return err
	}
	if err := f(h); !h.HasShownDamage() {
		return err
	}
	if err := h.ReopenIfLost(); err != nil {
		return err
	}
	return f(h)
}

func (s *Spare) open() (_ *History, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.history == nil {
		s.history, err = Open(s.path, s.log)
		return s.history, err
	}
	return s.history, s.history.ReopenIfLost()
}

// Close closes the file. The spare must not be used afterwards.
func (s *Spare) Close() error {
	if s == nil || s.history == nil {
		return nil
	}
	return s.history.Close()
}
