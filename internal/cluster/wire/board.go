package wire

import (
	"bytes"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// maxSentTimes is how many of its own reports a node remembers. That covers four minutes at one report
// a second, far more than Timing.Fresh.
const maxSentTimes = 256

// Entry is the newest report accepted from a node.
type Entry struct {
	Node     roster.Node
	State    NodeState
	Raw      []byte    // the signed envelope, in its one canonical encoding
	Received time.Time // this node's clock

	body   []byte    // the signed bytes
	echoed time.Time // when this node sent the report that this one echoes; zero: no echo
}

// Board keeps the newest report of every node of the roster. Merging is a join
// over (boot, seq): order and repetition of arrival do not matter. It has no
// clock and is not safe for concurrent use.
type Board struct {
	roster    *roster.Roster
	hash      [8]byte
	self      int
	entries   []*Entry             // by index in the roster
	sentTimes map[uint64]time.Time // when this node sent each report of the current boot, by seq
	boot, seq uint64               // of its last report
	raised    time.Time            // see RaiseBoot
	raises    int                  // in a row; see HasTwin
}

// NewBoard returns an empty board for the node named self.
func NewBoard(r *roster.Roster, self string) *Board {
	return &Board{
		roster:    r,
		hash:      r.Hash(),
		self:      r.NodeIndex(self),
		entries:   make([]*Entry, len(r.Nodes)),
		sentTimes: map[uint64]time.Time{},
	}
}

// Snapshot returns a read-only copy of the board.
func (b *Board) Snapshot() *Board {
	return &Board{roster: b.roster, self: b.self, entries: slices.Clone(b.entries)}
}

// RecordSent records that this node sent its report (boot, seq) at now. Reports that
// echo it are not older than that.
func (b *Board) RecordSent(now time.Time, boot, seq uint64) {
	if boot != b.boot {
		clear(b.sentTimes)
		b.boot = boot
	}

	b.seq = seq
	b.sentTimes[seq] = now
	if seq > maxSentTimes {
		delete(b.sentTimes, seq-maxSentTimes)
	}
}

// PutOwn puts a report that this node has just signed on the board, without verifying it. It keeps
// a report with a higher number, for RaiseBoot.
func (b *Board) PutOwn(now time.Time, r NodeState, raw []byte) {
	b.RecordSent(now, r.Boot, r.Seq)
	if old := b.entries[b.self]; old != nil && isNewer(head{Boot: old.State.Boot, Seq: old.State.Seq}, r) {
		return
	}

	b.entries[b.self] = &Entry{
		Node:     b.roster.Nodes[b.self],
		State:    r,
		Raw:      raw,
		Received: now,
		body:     Marshal(&r),
		echoed:   now,
	}
}

// RaiseBoot returns the boot number for this node's next report. If peers know a later report under its
// key, they would drop its reports, so it continues above that. This happens when clock and journal
// were set back, or when two processes share a key. Those would outbid each other for ever, so the
// number rises at most once in Timing.Fresh.
func (b *Board) RaiseBoot(now time.Time, boot uint64) (next uint64, raised bool) {
	e := b.entries[b.self]
	if e == nil {
		return boot, false
	}

	hasHigherSeq := e.State.Boot == b.boot && boot == b.boot && e.State.Seq > b.seq
	isOutbid := e.State.Boot > boot || hasHigherSeq
	if !isOutbid || now.Sub(b.raised) < b.roster.Timing.WithDefaults().Fresh {
		return boot, false
	}

	if !b.wasRaisedLately(now) {
		b.raises = 0
	}
	b.raises++
	b.raised = now
	return e.State.Boot + 1, true
}

// HasTwin reports whether another process uses this node's key, such as that of a cloned host. A journal
// that was set back raises the boot number once or twice, and only a twin does so again and again.
func (b *Board) HasTwin(now time.Time) bool { return b.raises > 2 && b.wasRaisedLately(now) }

func (b *Board) wasRaisedLately(now time.Time) bool {
	return now.Sub(b.raised) < 5*b.roster.Timing.WithDefaults().Fresh
}

// Accept puts a parsed report on the board. It returns the new entry, or why the report does not
// count: ErrMalformed, ErrUnknown, ErrRoster, ErrStale, ErrSignature or ErrDuplicate. Stale reports are
// cheap, because the number is checked before the signature.
func (b *Board) Accept(now time.Time, e Envelope, raw []byte) (*Entry, error) {
	i := b.roster.NodeIndex(e.Node)
	if i < 0 {
		return nil, ErrUnknown
	}
	old := b.entries[i]
	if old != nil && e.Kind == KindNodeState && bytes.Equal(e.Body, old.body) {
		return nil, ErrStale // the most common case
	}

	head, err := peek(e)
	if err != nil {
		return nil, err
	}
	if head.Roster != b.hash {
		return nil, ErrRoster
	}

	// Only signed bytes are compared. A relay could encode the envelope differently, to accuse an honest
	// node of ErrDuplicate.
	same := old != nil && head.Boot == old.State.Boot && head.Seq == old.State.Seq
	if old != nil && !same && !isNewer(head, old.State) {
		return nil, ErrStale
	}

	r, err := Open(e)
	if err != nil {
		return nil, err
	}
	node, err := e.Verify(b.roster)
	if err != nil {
		return nil, err
	}
	if same {
		return nil, ErrDuplicate
	}

	entry := &Entry{Node: node, State: r, Raw: raw, Received: now, body: e.Body}
	for _, echo := range r.Echo {
		if int(echo.Node) == b.self && echo.Boot == b.boot {
			entry.echoed = b.sentTimes[echo.Seq]
		}
	}
	if old != nil && entry.echoed.Before(old.echoed) {
		entry.echoed = old.echoed // a later report is not older than an earlier one
	}
	if i == b.self {
		entry.echoed = now
	}
	b.entries[i] = entry
	return entry, nil
}

func isNewer(a head, b NodeState) bool {
	if a.Boot != b.Boot {
		return a.Boot > b.Boot
	}
	return a.Seq > b.Seq
}

// ReportAge bounds the age of the entry's report by this node's own monotonic clock.
// The second result is false while no echo proves any bound.
func (b *Board) ReportAge(now time.Time, e *Entry) (time.Duration, bool) {
	if e == nil || e.echoed.IsZero() {
		return 0, false
	}
	return now.Sub(e.echoed), true
}

// Entry returns the newest report of a node, or nil.
func (b *Board) Entry(node string) *Entry {
	if i := b.roster.NodeIndex(node); i >= 0 {
		return b.entries[i]
	}
	return nil
}

// At returns the newest report of the node with that index in the roster, or nil.
func (b *Board) At(index int) *Entry { return b.entries[index] }

// Roster returns the roster that all entries refer to.
func (b *Board) Roster() *roster.Roster { return b.roster }

// Echo returns the echoes for this node's next report.
func (b *Board) Echo() []Echo {
	var out []Echo
	for i, e := range b.entries {
		if e != nil && i != b.self {
			out = append(out, Echo{Node: uint16(i), Boot: e.State.Boot, Seq: e.State.Seq})
		}
	}
	return out
}

// Raw returns the newest signed report of every node, for push/pull.
func (b *Board) Raw() [][]byte {
	var out [][]byte
	for _, e := range b.entries {
		if e != nil {
			out = append(out, e.Raw)
		}
	}
	return out
}
