package wire

import (
	"slices"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
)

// MaxClockError is by how much the clocks of two nodes may differ before one of them is wrong.
const MaxClockError = 500 * time.Millisecond

// Exchange keeps one node's log of observations complete. Each report says with a Cursor how much its sender
// has of each agent's observations, and each agent's report has the changes that its peers lack. So a node
// that was away, or is new, gets the whole window again. It is not safe for concurrent use.
type Exchange struct {
	roster  *roster.Roster
	log     *observation.Log
	streams []stream // by index in Roster.Nodes
}

// stream is how much a node has of one agent's observations.
type stream struct {
	boot, revision uint64
	completed      time.Time // when it last had all of them
}

// NewExchange returns an exchange with an empty log.
func NewExchange(r *roster.Roster) *Exchange {
	return &Exchange{roster: r, log: observation.NewLog(len(r.Services)), streams: make([]stream, len(r.Nodes))}
}

// Log returns the observations of all regions, with times by this node's clock.
func (x *Exchange) Log() *observation.Log { return x.log }

// Receive takes the observations in a report that the board has just accepted, and that is at most age
// old. It reports whether it took some, but lacks more.
//
// If the sender's clock differs from ours by more than the report's age explains, its times are
// corrected. So a region with a wrong clock still fails at the same time as the others.
func (x *Exchange) Receive(e *Entry, age time.Duration) (wantsMore bool) {
	region := x.roster.RegionIndex(e.Node.Region)
	if !e.Node.IsAgent() || region < 0 {
		return false
	}

	s := &x.streams[x.roster.NodeIndex(e.Node.Name)]
	if s.boot != e.State.Boot {
		*s = stream{boot: e.State.Boot, completed: s.completed}
	}

	now := e.Received.Round(0)
	skew := now.Sub(fromMillis(e.State.Wall))
	if -MaxClockError <= skew && skew <= age+MaxClockError {
		skew = 0
	}

	before := s.revision
	for _, b := range e.State.Batches[:min(len(e.State.Batches), maxBatches)] {
		if b.After > s.revision || b.Upto <= s.revision {
			continue // it would leave a gap, or has nothing new
		}
		for _, w := range b.Observations {
			if o, ok := w.decode(x.roster, region, skew, now.Add(MaxClockError)); ok {
				x.log.Put(o)
			}
		}
		s.revision = b.Upto
	}

	if s.revision >= e.State.Revision {
		s.completed = e.Received
		return false
	}
	return s.revision > before
}

// Completed returns when this node last had all observations of a node, or zero if it never had.
func (x *Exchange) Completed(node int) time.Time { return x.streams[node].completed }

// Cursors returns the cursors for this node's next report.
func (x *Exchange) Cursors() (cursors []Cursor) {
	for i, s := range x.streams {
		if s.boot != 0 {
			cursors = append(cursors, Cursor{Node: uint16(i), Boot: s.boot, Revision: s.revision})
		}
	}
	return cursors
}

const (
	maxBatches = 2

	// maxLag is how many changes a peer may lack and still get them in each report.
	maxLag = 200
)

// AddObservations adds those changes of the sender's feed to its report that it or its peers lack. self is
// the sender's index in the roster, and the report must have its Boot, Seq and Cursors. Peers that lack much
// take turns, so one that never confirms anything cannot starve another.
func (r *NodeState) AddObservations(
	feed *observation.Feed, self int, peers []*NodeState, wall func(time.Time) time.Time,
) {
	r.Revision = feed.Revision()
	near := r.findCursor(self, r.Boot)
	var far []uint64
	for _, p := range peers {
		revision := p.findCursor(self, r.Boot)
		if len(feed.After(revision)) <= maxLag {
			near = min(near, revision)
		} else {
			far = append(far, revision)
		}
	}

	if len(far) > 0 {
		slices.Sort(far)
		far = slices.Compact(far)
		if after := far[r.Seq%uint64(len(far))]; after != near {
			r.Batches = append(r.Batches, MakeBatch(feed, after, wall))
		}
	}
	if near < r.Revision {
		r.Batches = append(r.Batches, MakeBatch(feed, near, wall))
	}
}

// findCursor returns the newest revision that the report's sender has from one boot of a node, or 0.
func (r *NodeState) findCursor(node int, boot uint64) uint64 {
	for _, c := range r.Cursors {
		if int(c.Node) == node && c.Boot == boot {
			return c.Revision
		}
	}
	return 0
}
