package verdict

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// Record is what nodes gossip about a provider: the newest epoch that was opened,
// and the newest that was closed. An incident is open while the first is ahead.
// The opening certificate proves both counters, because regions vote on an epoch
// only after the one before it was closed. Both are 0 before the first incident.
type Record struct {
	Provider string      `cbor:"1,keyasint"`
	Opened   uint64      `cbor:"2,keyasint,omitempty"`
	Closed   uint64      `cbor:"3,keyasint,omitempty"`
	Service  string      `cbor:"4,keyasint,omitempty"` // whose quorum opened the epoch
	Down     Certificate `cbor:"5,keyasint,omitzero"`  // of that quorum
	Up       Certificate `cbor:"6,keyasint,omitzero"`  // of its close; see ClosingService

	// Hints for a coordinator that missed the epoch. Nothing proves them.
	Onset    int64  `cbor:"7,keyasint,omitempty"`  // the first failure, in Unix seconds
	Outage   bool   `cbor:"8,keyasint,omitempty"`  // it opened as an outage
	Downtime []Span `cbor:"9,keyasint,omitempty"`  // the newest MaxSpans of its incident, once it is closed
	First    uint64 `cbor:"10,keyasint,omitempty"` // the epoch that names its incident

	// How many episodes have ended, so that coordinators number the next alike.
	Blinds    uint64 `cbor:"11,keyasint,omitempty"`
	Regionals uint64 `cbor:"12,keyasint,omitempty"`
	Accounts  uint64 `cbor:"13,keyasint,omitempty"`
	Routes    uint64 `cbor:"14,keyasint,omitempty"`
	Changes   uint64 `cbor:"15,keyasint,omitempty"`
}

// Span is the wire form of an api.Downtime. Times are Unix milliseconds.
type Span struct {
	_        struct{} `cbor:",toarray"`
	Service  string
	From, To int64
	Suspects roster.PartySet // of the service's path
}

// ErrRecord is wrapped by every error about a record.
var ErrRecord = errors.New("invalid incident record")

// MaxSpans fit into a message beside the largest certificates.
const MaxSpans = 50

// MaxOnsetAge returns how long before its quorum an incident may begin: by default a day.
func MaxOnsetAge(t roster.Timing) time.Duration { return 24 * t.Reopen }

// VotingEpoch returns the epoch that is open, or the next to open.
func (r Record) VotingEpoch() uint64 { return r.Closed + 1 }

// Open reports whether the newest epoch is open.
func (r Record) Open() bool { return r.Opened > r.Closed }

// Progress returns the sum of the counters. A record is worth gossiping when that has grown.
func (r Record) Progress() uint64 { return r.Opened + r.Closed + r.countEpisodes() }

// EpisodeCounters returns Blinds, Regionals, Accounts, Routes and Changes, in that order.
func (r *Record) EpisodeCounters() []*uint64 {
	return []*uint64{&r.Blinds, &r.Regionals, &r.Accounts, &r.Routes, &r.Changes}
}

func (r Record) countEpisodes() (n uint64) {
	for _, count := range r.EpisodeCounters() {
		n += *count
	}
	return n
}

// OnsetTime returns the first failure of the newest epoch, or zero before the first.
func (r Record) OnsetTime() time.Time {
	if r.Onset == 0 {
		return time.Time{}
	}
	return time.Unix(r.Onset, 0).UTC()
}

// MergeRecords joins two records of one provider. It is commutative, associative and
// idempotent, and verifies nothing. The greater record wins as a whole, because
// parts of two would not prove each other.
func MergeRecords(a, b Record) Record {
	if CompareRecords(a, b) < 0 {
		a, b = b, a
	}

	a.Provider = max(a.Provider, b.Provider)
	for i, count := range a.EpisodeCounters() {
		*count = max(*count, *b.EpisodeCounters()[i])
	}
	return a
}

// CompareRecords is a total order: higher counters win, and then the earlier onset.
func CompareRecords(a, b Record) int {
	order := cmp.Or(
		cmp.Compare(a.Opened, b.Opened),
		cmp.Compare(a.Closed, b.Closed),
		cmp.Compare(a.onsetRank(), b.onsetRank()),
	)
	if order != 0 {
		return order
	}

	for _, count := range slices.Concat(a.EpisodeCounters(), b.EpisodeCounters()) {
		*count = 0
	}
	return bytes.Compare(wire.Marshal(&a), wire.Marshal(&b))
}

func (r Record) onsetRank() int64 {
	if r.Onset == 0 {
		return math.MinInt64
	}
	return -r.Onset
}

// ToRetained ranks a coordinator's signed record, so that nodes keep only its newest.
func (r Record) ToRetained(coordinator string, raw []byte) wire.Retained {
	return wire.Retained{
		Key:  "incident/" + r.Provider + "/" + coordinator,
		At:   1000 * r.Onset,
		Rank: []int64{int64(r.Opened), int64(r.Closed), int64(r.countEpisodes()), r.onsetRank()},
		Raw:  raw,
	}
}

// ClosingService returns the service whose up votes prove the close: the one that
// opened the epoch, or the provider's first if that has left the roster. Coordinators
// wait for the other services too. If one does not, they open the next epoch at once.
func (r Record) ClosingService(ro *roster.Roster) string {
	services := ro.ServicesOf(r.Provider)
	if slices.Contains(services, r.Service) {
		return r.Service
	}
	return cmp.Or(services...)
}

// Verify checks that a quorum's down votes opened the epoch and, if it is closed,
// that a quorum's later up votes closed it. The record of a provider without incidents needs no proof.
func (r Record) Verify(ro *roster.Roster) error {
	fail := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s: %w", ErrRecord, r.Provider, fmt.Errorf(format, args...))
	}
	isMalformed := func(s Span) bool { return !roster.ValidName(s.Service) }

	switch {
	case len(ro.ServicesOf(r.Provider)) == 0:
		return fail("no such provider")
	case CompareRecords(r, Record{Provider: r.Provider}) == 0:
		return nil
	case r.Opened == 0:
		return fail("no epoch was opened")
	case r.Opened != r.Closed && r.Opened != r.Closed+1:
		return fail("opened %d, closed %d", r.Opened, r.Closed)
	case r.First > r.Opened:
		return fail("epoch %d is of an incident that began with %d", r.Opened, r.First)
	case len(r.Downtime) > MaxSpans || slices.ContainsFunc(r.Downtime, isMalformed):
		return fail("malformed downtime")
	case r.Open() != r.Up.IsZero():
		return fail("the certificate of the close does not match the counters")
	case !slices.Contains(r.Down.Roster(ro).ServicesOf(r.Provider), r.Service):
		return fail("the provider has no service %q", r.Service)
	}

	if err := r.Down.Verify(ro, wire.Delivery, r.Service, r.Opened, vote.Down); err != nil {
		return fail("opened(%d): %w", r.Opened, err)
	}
	voted := r.Down.ReportTime()
	maxAge := MaxOnsetAge(r.Down.Roster(ro).Timing.WithDefaults()) + time.Second
	if age := voted.Sub(r.OnsetTime()); age < 0 || age > maxAge {
		return fail("onset %v, votes of %v", r.OnsetTime(), voted)
	}
	if r.Open() {
		return nil
	}

	service := r.ClosingService(r.Up.Roster(ro))
	if err := cmp.Or(r.Up.After(ro, r.Down), r.Up.Verify(ro, wire.Delivery, service, r.Closed, vote.Up)); err != nil {
		return fail("closed(%d): %w", r.Closed, err)
	}
	return nil
}
