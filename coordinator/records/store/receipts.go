package store

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"mailquorum/internal/api"
)

// ReceiptState is the progress of a coordinator's attempt to send a notification.
type ReceiptState uint8

// An attempt begins as an intent and ends in one of the other states.
const (
	Intent ReceiptState = 1 // about to send
	Failed ReceiptState = 2 // the destination did not confirm
	Sent   ReceiptState = 3 // the destination accepted
)

// ReceiptID identifies a receipt. Each coordinator has one per job and destination.
type ReceiptID struct {
	JobID
	Destination string `json:"Destination"`
	Coordinator string `json:"Coordinator"`
}

// Receipt is a coordinator's signed statement about its latest attempt to send one
// notification to one destination.
type Receipt struct {
	ReceiptID
	State   ReceiptState `json:"State"`
	Attempt uint32       `json:"Attempt"` // counts from 1
	Maybe   bool         `json:"Maybe"`   // the destination may have accepted an attempt that failed
	Title   uint32       `json:"Title"`   // CRC-32 of the summary as it was sent
	At      time.Time    `json:"At"`      // by the signer's clock
	Raw     []byte       `json:"Raw"`     // the signed message
	Seen    time.Time    `json:"Seen"`    // when this coordinator received it, by its own clock

	FirstSummary string `json:"FirstSummary,omitempty"` // with which the alert was opened at the destination
	Unconfirmed  uint32 `json:"Unconfirmed,omitempty"`  // how many attempts have set Maybe

	Retrying time.Duration `json:"Retrying,omitempty"` // from the signer's first attempt until At
	Answer   string        `json:"Answer,omitempty"`   // to the last attempt that failed, without secrets

	// A host of 0.9.2 leaves these empty.
	News         uint32 `json:"News,omitempty"`         // a checksum of what the notification has said, never 0
	IsNarrowed   bool   `json:"IsNarrowed,omitempty"`   // it was worded for some domains only
	HidesSubject bool   `json:"HidesSubject,omitempty"` // its key had a digest in place of a name
}

// HasFailed reports whether the receipt shows a failed attempt. The intent of a retry replaces that receipt.
func (r Receipt) HasFailed() bool {
	isRetry := r.State == Intent && r.Attempt > 1
	return r.State == Failed || isRetry
}

// NewestAnswer returns a destination's answer to the newest attempt that has failed there, or "" if none is known.
func NewestAnswer(receipts []Receipt, destination string) string {
	var newest Receipt
	for _, r := range receipts {
		if r.Destination == destination && r.HasFailed() && r.Answer != "" && r.Seen.After(newest.Seen) {
			newest = r
		}
	}
	return newest.Answer
}

// isNewerThan orders the versions of a receipt: Sent wins, then the later attempt, then the
// later state. The order is total, so keeping the newer version is commutative, associative
// and idempotent.
func (r Receipt) isNewerThan(o Receipt) bool {
	if (r.State == Sent) != (o.State == Sent) {
		return r.State == Sent
	}
	return cmp.Or(cmp.Compare(r.Attempt, o.Attempt), cmp.Compare(r.State, o.State),
		r.At.Compare(o.At), bytes.Compare(r.Raw, o.Raw)) > 0
}

// IsNewReceipt reports whether adding r would change the store.
func (s *Store) IsNewReceipt(r Receipt) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isNewReceipt(r)
}

func (s *Store) isNewReceipt(r Receipt) bool {
	old, ok := s.receipts.rows[r.ReceiptID]
	return !ok || r.isNewerThan(old)
}

func (s *Store) addReceipt(r Receipt) {
	if !s.isNewReceipt(r) {
		return
	}

	s.putReceipt(r)
	if in, ok := s.incidentOf(r.Alert); ok && r.State == Sent && r.Round == 0 {
		s.applyReceipt(&in, r)
		s.incidents.put(in.ID, in)
	}
}

// ReplaceReceipt deletes a receipt and adds another in its place, which has no effect on an incident's timeline.
func (s *Store) ReplaceReceipt(old ReceiptID, r Receipt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleteReceipt(old)
	if s.isNewReceipt(r) {
		s.putReceipt(r)
	}
	s.wakeWriter()
}

// AllReceipts returns the receipts of all alerts, sorted by ID.
func (s *Store) AllReceipts() []Receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.receipts.rows), compareReceipts)
}

// ListReceipts returns an alert's receipts, sorted by ID.
func (s *Store) ListReceipts(alert api.AlertID) []Receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listReceipts(alert)
}

func (s *Store) listReceipts(alert api.AlertID) (out []Receipt) {
	for destination := range s.indexReceipts().byAlert[alert] {
		out = s.appendReceiptsAt(out, alert, destination)
	}
	slices.SortFunc(out, compareReceipts)
	return out
}

// ListReceiptsAt returns an alert's receipts for one destination, sorted by ID.
func (s *Store) ListReceiptsAt(alert api.AlertID, destination string) []Receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.appendReceiptsAt(nil, alert, destination)
}

func (s *Store) appendReceiptsAt(out []Receipt, alert api.AlertID, destination string) []Receipt {
	ids := s.indexReceipts().byAlert[alert][destination]
	out = slices.Grow(out, len(ids))
	for _, id := range ids {
		out = append(out, s.receipts.rows[id])
	}
	return out
}

// ListDestinations returns the destinations for which an alert has receipts, in any order.
func (s *Store) ListDestinations(alert api.AlertID) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.indexReceipts().byAlert[alert]))
}

func compareReceipts(a, b Receipt) int { return a.ReceiptID.compare(b.ReceiptID) }

func (a ReceiptID) compare(b ReceiptID) int {
	return cmp.Or(a.JobID.compare(b.JobID), cmp.Compare(a.Destination, b.Destination), cmp.Compare(a.Coordinator, b.Coordinator))
}

// CountReceipts returns how many receipts of a coordinator the store has.
func (s *Store) CountReceipts(coordinator string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.indexReceipts().byCoordinator[coordinator]
}

// receiptIndex finds receipts without a search. One alert can have thousands, and each destination asks for its own.
type receiptIndex struct {
	size          int
	byAlert       map[api.AlertID]map[string][]ReceiptID // by destination, and sorted
	byCoordinator map[string]int
}

func (x *receiptIndex) add(id ReceiptID) {
	if x.byAlert[id.Alert] == nil {
		x.byAlert[id.Alert] = map[string][]ReceiptID{}
	}
	ids := x.byAlert[id.Alert][id.Destination]
	if i, isKnown := slices.BinarySearchFunc(ids, id, ReceiptID.compare); !isKnown {
		x.byAlert[id.Alert][id.Destination] = slices.Insert(ids, i, id)
		x.byCoordinator[id.Coordinator]++
		x.size++
	}
}

// indexReceipts returns the index. It builds it anew after receipts were deleted, or read from the disk.
func (s *Store) indexReceipts() *receiptIndex {
	if s.receiptIndex == nil || s.receiptIndex.size != len(s.receipts.rows) {
		s.receiptIndex = &receiptIndex{byAlert: map[api.AlertID]map[string][]ReceiptID{}, byCoordinator: map[string]int{}}
		for id := range s.receipts.rows {
			s.receiptIndex.add(id)
		}
	}
	return s.receiptIndex
}

func (s *Store) putReceipt(r Receipt) {
	s.indexReceipts().add(r.ReceiptID)
	s.receipts.put(r.ReceiptID, r)
}

func (s *Store) deleteReceipt(id ReceiptID) {
	s.receipts.delete(id)
	s.receiptIndex = nil
}
