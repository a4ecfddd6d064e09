package wire

import (
	"cmp"
	"slices"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/plaintext"
	"mailquorum/probes"
)

// Change is the wire form of a vote.Change.
type Change struct {
	Service uint16          `cbor:"1,keyasint"` // index into Roster.Services
	Kind    vote.ChangeKind `cbor:"2,keyasint"`
	Route   string          `cbor:"3,keyasint,omitempty"`
	Old     string          `cbor:"4,keyasint,omitempty"` // at most maxValue bytes
	New     string          `cbor:"5,keyasint,omitempty"` // the same
	At      int64           `cbor:"6,keyasint"`           // Unix milliseconds of the sender's clock
}

// Limits on the changes in a report. Each report repeats them, so they must stay small.
const (
	maxChanges = 4
	maxValue   = 120
)

// AddChange adds a change of the service with that roster index. A report keeps only the newest few.
func (r *NodeState) AddChange(service int, c vote.Change) {
	r.Changes = append(r.Changes, Change{
		Service: uint16(service),
		Kind:    c.Kind,
		Route:   c.Route,
		Old:     clip(c.Old, maxValue),
		New:     clip(c.New, maxValue),
		At:      c.At.UnixMilli(),
	})

	slices.SortStableFunc(r.Changes, func(a, b Change) int { return cmp.Compare(b.At, a.At) })
	r.Changes = r.Changes[:min(len(r.Changes), maxChanges)]
}

// ChangesByService returns the changes by the roster index of their service, safe to show. It returns nil
// if there are none.
func (r *NodeState) ChangesByService() (changes map[int][]vote.Change) {
	for _, c := range r.Changes[:min(len(r.Changes), maxChanges)] {
		if changes == nil {
			changes = map[int][]vote.Change{}
		}
		changes[int(c.Service)] = append(changes[int(c.Service)], vote.Change{
			Kind:  vote.ChangeKind(clip(string(c.Kind), 16)),
			Route: clip(c.Route, maxValue),
			Old:   clip(c.Old, maxValue),
			New:   clip(c.New, maxValue),
			At:    fromMillis(c.At),
		})
	}
	return changes
}

// clip returns a text as printable ASCII of at most n bytes.
func clip(s string, n int) string { return plaintext.ShortenBytes(probes.Clean(s), n, "...") }
