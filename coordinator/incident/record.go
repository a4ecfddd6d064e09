package incident

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/coordinator/verdict"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// Record is what nodes gossip about a provider: the newest epoch that was opened,
// and the newest that was closed. An incident is open while the first is ahead.
// The opening certificate proves both counters, because regions vote on an epoch
// only after the one before it was closed. Both are 0 before the first incident.
type Record struct {
	Provider string              `cbor:"1,keyasint"`
	Opened   uint64              `cbor:"2,keyasint,omitempty"`
	Closed   uint64              `cbor:"3,keyasint,omitempty"`
	Service  string              `cbor:"4,keyasint,omitempty"` // whose quorum opened the epoch
	Down     verdict.Certificate `cbor:"5,keyasint,omitzero"`  // of that quorum
	Up       verdict.Certificate `cbor:"6,keyasint,omitzero"`  // of its close; see closingService

	// Hints for a coordinator that missed the epoch. Nothing proves them.
	Onset    int64  `cbor:"7,keyasint,omitempty"`  // the first failure, in Unix seconds
	Outage   bool   `cbor:"8,keyasint,omitempty"`  // it opened as an outage
	Downtime []Span `cbor:"9,keyasint,omitempty"`  // the newest maxSpans of its incident, once it is closed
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

// maxSpans fit into a message beside the largest certificates.
const maxSpans = 50

// VotingEpoch returns the epoch that is open, or the next to open.
func (r Record) VotingEpoch() uint64 { return r.Closed + 1 }

// Open reports whether the newest epoch is open.
func (r Record) Open() bool { return r.Opened > r.Closed }

// Progress returns the sum of the counters. A record is worth gossiping when that has grown.
func (r Record) Progress() uint64 { return r.Opened + r.Closed + r.countEpisodes() }

// episodeCounters returns the counters, in the order of state.episodes.
func (r *Record) episodeCounters() []*uint64 {
	return []*uint64{&r.Blinds, &r.Regionals, &r.Accounts, &r.Routes, &r.Changes}
}

func (s *state) episodes() []*episode {
	return []*episode{&s.Blind, &s.Regional, &s.Account, &s.Route, &s.Change}
}

func (r Record) countEpisodes() (n uint64) {
	for _, count := range r.episodeCounters() {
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

// Merge joins two records of one provider. It is commutative, associative and
// idempotent, and verifies nothing. The greater record wins as a whole, because
// parts of two would not prove each other.
func Merge(a, b Record) Record {
	if compareRecords(a, b) < 0 {
		a, b = b, a
	}

	a.Provider = max(a.Provider, b.Provider)
	for i, count := range a.episodeCounters() {
		*count = max(*count, *b.episodeCounters()[i])
	}
	return a
}

// compareRecords is a total order: higher counters win, and then the earlier onset.
func compareRecords(a, b Record) int {
	order := cmp.Or(
		cmp.Compare(a.Opened, b.Opened),
		cmp.Compare(a.Closed, b.Closed),
		cmp.Compare(a.onsetRank(), b.onsetRank()),
	)
	if order != 0 {
		return order
	}

	for _, count := range slices.Concat(a.episodeCounters(), b.episodeCounters()) {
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

// closingService returns the service whose up votes prove the close: the one that
// opened the epoch, or the provider's first if that has left the roster. Coordinators
// wait for the other services too. If one does not, they open the next epoch at once.
func (r Record) closingService(ro *roster.Roster) string {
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
	case compareRecords(r, Record{Provider: r.Provider}) == 0:
		return nil
	case r.Opened == 0:
		return fail("no epoch was opened")
	case r.Opened != r.Closed && r.Opened != r.Closed+1:
		return fail("opened %d, closed %d", r.Opened, r.Closed)
	case r.First > r.Opened:
		return fail("epoch %d is of an incident that began with %d", r.Opened, r.First)
	case len(r.Downtime) > maxSpans || slices.ContainsFunc(r.Downtime, isMalformed):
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
	maxAge := timingOf(r.Down.Roster(ro)).maxOnsetAge() + time.Second
	if age := voted.Sub(r.OnsetTime()); age < 0 || age > maxAge {
		return fail("onset %v, votes of %v", r.OnsetTime(), voted)
	}
	if r.Open() {
		return nil
	}

	service := r.closingService(r.Up.Roster(ro))
	if err := cmp.Or(r.Up.After(ro, r.Down), r.Up.Verify(ro, wire.Delivery, service, r.Closed, vote.Up)); err != nil {
		return fail("closed(%d): %w", r.Closed, err)
	}
	return nil
}

// Record returns the record to gossip.
func (m *Machine) Record() Record {
	r := m.s.Record
	for i, e := range m.s.episodes() {
		*r.episodeCounters()[i] = e.endedCount()
	}
	return r
}

// Merge takes another coordinator's record, and returns the notices that this one
// has missed. An invalid record returns ErrRecord and changes nothing.
func (m *Machine) Merge(now time.Time, r Record) (out []Notice, err error) {
	if r.Provider != m.s.Record.Provider {
		return nil, fmt.Errorf("%w: %s is not %s", ErrRecord, r.Provider, m.s.Record.Provider)
	}

	newer := compareRecords(r, m.s.Record) > 0
	if newer {
		if err := r.Verify(m.roster); err != nil {
			return nil, err
		}
	}

	for i, e := range m.s.episodes() {
		e.skipTo(*r.episodeCounters()[i])
	}
	if !newer {
		return nil, nil
	}

	m.s.Record = r
	if r.Opened == m.s.Epoch && m.s.Repeats == 0 {
		m.s.Onset = r.OnsetTime()
		if m.s.First == m.s.Epoch {
			m.s.Began = m.s.Onset
		}
	}

	if m.IsOpen() && r.Closed >= m.s.Epoch {
		out = append(out, m.adoptClose(now))
	}
	if r.Opened > m.s.Epoch {
		out = append(out, m.adoptOpening(now))
		if !r.Open() {
			out = append(out, m.adoptClose(now))
		}
	}
	return out, nil
}

// adoptOpening announces the record's epoch from its certificate. The next Step
// finds the other services that it hits.
func (m *Machine) adoptOpening(now time.Time) Notice {
	r := m.s.Record
	v := r.Down.RebuildVerdict(m.roster, wire.Delivery, r.Service, r.Opened)
	live := m.verdicts[r.Service]
	m.verdicts[r.Service] = v
	defer func() { m.verdicts[r.Service] = live }()

	happened := m.missedTime(now, v.At)
	kind := m.beginEpoch(cmp.Or(happened, now), v, r.OnsetTime())

	x := m.addMember(v)
	m.updateRegions(now, x)
	if r.Outage {
		m.markDown(x, v.At, true)
	} else {
		x.Level = api.LevelDegraded
	}

	m.updateSuspects(now, x, v.At)
	m.updateDue(x)
	return m.announceOpening(kind, now, happened)
}

// adoptClose announces a close that another coordinator has proved. If the record is
// of a later epoch, all that is known is that this one was over before that began.
func (m *Machine) adoptClose(now time.Time) Notice {
	r := m.s.Record
	if r.Opened != m.s.Epoch {
		return m.announceClose(now, m.missedTime(now, later(r.OnsetTime(), m.s.Onset)))
	}

	happened := m.missedTime(now, later(r.Up.ReportTime(), m.s.Onset))
	if !happened.IsZero() || m.s.State == api.IncidentOpen { // this coordinator has missed something
		m.importDowntime(r.Downtime, cmp.Or(happened, now))
	}
	return m.announceClose(now, happened)
}

func (m *Machine) exportDowntime() (out []Span) {
	for _, d := range m.s.Downtime[max(0, len(m.s.Downtime)-maxSpans):] {
		out = append(out, Span{
			Service:  d.Service,
			From:     d.From.UnixMilli(),
			To:       d.To.UnixMilli(),
			Suspects: m.pathOf(d.Service).SetOf(d.Suspects...),
		})
	}
	return out
}

// importDowntime adds the spans that lie within the incident. They replace those that they overlap.
func (m *Machine) importDowntime(spans []Span, closed time.Time) {
	for _, x := range m.s.Members {
		m.endDowntime(x, "")
	}

	for _, s := range spans {
		d := api.Downtime{
			Service:  s.Service,
			From:     later(m.s.Began, time.UnixMilli(s.From)).UTC(),
			To:       time.UnixMilli(s.To).UTC(),
			Suspects: m.pathOf(s.Service).List(s.Suspects),
		}
		if d.To.Before(d.From) || d.To.After(closed) || !slices.Contains(m.services, d.Service) {
			continue
		}

		isReplaced := func(own api.Downtime) bool {
			isStart := own.To.Equal(own.From) && own.From.Equal(d.From) // all that the certificate has told
			overlaps := own.From.Before(d.To) && own.To.After(d.From)
			return own.Service == d.Service && (isStart || overlaps)
		}
		m.s.Downtime = append(slices.DeleteFunc(m.s.Downtime, isReplaced), d)
		m.s.Services = sortedSet(append(m.s.Services, d.Service))
	}
}

// missedTime returns t if it is long before now, and otherwise zero.
func (m *Machine) missedTime(now, t time.Time) time.Time {
	if now.Sub(t) <= m.timing.Fresh {
		return time.Time{}
	}
	return t
}
