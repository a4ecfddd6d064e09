// Package store is the coordinator's database. It holds the state of the incident
// machines, the incidents, people's remarks, the outbox of notifications, and the
// coordinators' receipts.
//
// The store answers from memory and writes every change through to SQLite. When the disk
// is full or gone, the store logs that, keeps working, and writes the changes later.
package store

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/sqlite"
)

// Machine is the saved state of one subject's incident machine, opaque to the store.
type Machine struct {
	Subject  string `json:"Subject"`
	Snapshot []byte `json:"Snapshot"`
}

// ServiceState is the state that the status page shows for a service.
type ServiceState struct {
	Service string    `json:"Service"`
	State   api.State `json:"State"`
	Since   time.Time `json:"Since"` // when the service entered the state
	Seen    time.Time `json:"Seen"`  // when the state was last confirmed
}

// Remark is a person's remark with the signed message that carries it.
type Remark struct {
	api.Remark
	Signer string `json:"Signer"` // the coordinator that signed Raw
	Raw    []byte `json:"Raw"`
}

// Change is the effect of one decision. It reaches the disk as a whole or not at all.
type Change struct {
	Machine *Machine // replaces the subject's machine

	// Incident replaces the incident with the same ID. The store keeps the timeline, and
	// the fields that it derives from receipts and remarks, such as Alerted and Answered.
	Incident *api.Incident
	Events   []api.Event // appended to the timeline of Incident

	Jobs     []Job         // added to the outbox; see Job
	Receipts []Receipt     // merged with the known receipts
	Remark   *Remark       // added, unless its ID is known
	State    *ServiceState // replaces the service's state
}

// tables are the rows of a store.
type tables struct {
	machines  table[string, Machine]      // by subject
	incidents table[string, api.Incident] // by ID
	jobs      table[JobID, Job]
	receipts  table[ReceiptID, Receipt]
	remarks   table[string, Remark]       // by ID
	states    table[string, ServiceState] // by service
}

// Store is safe for concurrent use.
type Store struct {
	log  *slog.Logger
	path string // empty: memory only

	mu sync.Mutex
	tables
	db       *sqlite.Database // nil while the file cannot be opened
	waiting  []chan error     // callers of Commit
	writeErr error            // result of the last write
	damage   []string

	evicted   *evicted // nil unless some were read lately
	evictions int      // how often evicted has become outdated

	sortedRemarks []Remark      // for ListRemarks, which each alert and each page calls
	receiptIndex  *receiptIndex // see indexReceipts

	changed chan struct{} // capacity 1; wakes the writer
	stop    chan struct{}
	stopped chan struct{}
}

// NewInMemory returns a store without a file.
func NewInMemory() *Store {
	return &Store{log: slog.New(slog.DiscardHandler)}
}

// commitTimeout is how long Commit waits for a disk that does not answer.
const commitTimeout = 5 * time.Second

// Commit applies a change and waits up to 5 s until it is on disk. It does not wait while
// the disk is known to fail. The change always takes effect in memory: an error, usually
// sqlite.ErrUnwritable, only means that it is not on disk yet.
func (s *Store) Commit(c Change) error {
	done := make(chan error, 1)
	s.mu.Lock()
	s.apply(c)
	if s.path == "" || s.writeErr != nil {
		done <- s.writeErr
	} else {
		s.waiting = append(s.waiting, done)
	}
	s.mu.Unlock()
	s.wakeWriter()

	select {
	case err := <-done:
		return err
	case <-time.After(commitTimeout):
		err := fmt.Errorf("%w: no answer for %v", sqlite.ErrUnwritable, commitTimeout)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.setWriteError(err)
		return err
	}
}

// Note applies a change and returns at once. The store writes it in the background.
func (s *Store) Note(c Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.apply(c)
	s.wakeWriter()
}

func (s *Store) apply(c Change) {
	if m := c.Machine; m != nil && !bytes.Equal(s.machines.rows[m.Subject].Snapshot, m.Snapshot) {
		s.machines.put(m.Subject, *m)
	}
	if c.Incident != nil {
		s.putIncident(*c.Incident, c.Events)
	}
	for _, j := range c.Jobs {
		s.addJob(j)
	}
	for _, r := range c.Receipts {
		s.addReceipt(r)
	}
	if c.Remark != nil {
		s.addRemark(*c.Remark)
	}
	if c.State != nil {
		s.states.put(c.State.Service, *c.State)
	}
}

// ListMachines returns the saved machines, sorted by subject.
func (s *Store) ListMachines() []Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.machines.rows), func(a, b Machine) int {
		return cmp.Compare(a.Subject, b.Subject)
	})
}

// ServiceStates returns the last saved state of each service.
func (s *Store) ServiceStates() map[string]ServiceState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.states.rows)
}

// ListRemarks returns all remarks, oldest first.
func (s *Store) ListRemarks() []Remark {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sortedRemarks) != len(s.remarks.rows) { // some were read from the disk
		s.sortedRemarks = slices.SortedFunc(maps.Values(s.remarks.rows), compareRemarks)
	}
	return slices.Clone(s.sortedRemarks)
}

func compareRemarks(a, b Remark) int { return cmp.Or(a.Made.Compare(b.Made), cmp.Compare(a.ID, b.ID)) }

// CountRemarks returns how many remarks the store has. It never deletes one.
func (s *Store) CountRemarks() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.remarks.rows)
}

// HasRemark reports whether the store has a remark with that ID.
func (s *Store) HasRemark(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.remarks.rows[id]
	return known
}

// IsUnjournaled reports whether changes currently stay in memory only.
func (s *Store) IsUnjournaled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.path == "" || s.writeErr != nil
}

// DamageErrors describes the damage that the store has found on disk since Open.
func (s *Store) DamageErrors() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.damage)
}
