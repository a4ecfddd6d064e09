package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
)

const (
	duplicateShown  = time.Hour // how long Peer.DuplicateKey stays set
	rosterLogPeriod = time.Hour // between two warnings that a peer has another roster
)

// refusals remembers refused messages, for the log and the status page.
type refusals struct {
	counts     map[string]uint64        // by wire.Result
	duplicates map[string]time.Time     // by node: its last second report under one number
	rosters    map[string]foreignRoster // by node
}

// foreignRoster is the roster in a peer's newest report, if that is not ours.
type foreignRoster struct {
	hash          string
	heard, logged time.Time
}

func newRefusals() refusals {
	return refusals{
		counts:     map[string]uint64{},
		duplicates: map[string]time.Time{},
		rosters:    map[string]foreignRoster{},
	}
}

// receiveReport puts a report on the board. One that is refused has no news.
func (n *Node) receiveReport(e wire.Envelope, raw []byte) (isAccepted bool, added news) {
	n.recordClaim(e)

	now := time.Now()
	n.mu.Lock()
	earlier := n.board.Entry(e.Node)
	entry, err := n.board.Accept(now, e, raw)
	switch err {
	case nil:
		added = n.noteReport(now, &entry.State, earlier)
		if age, isKnown := n.board.ReportAge(now, entry); isKnown && age <= n.Timing.Fresh && e.Node != n.Name {
			n.takeObservations(entry, age)
		}
	case wire.ErrRoster:
		if e.Node == n.Name || n.hasKnownRoster(e) {
			err = wire.ErrStale // around each version, peers relay old reports, and some reload before us
		} else {
			n.recordForeignRoster(now, e)
		}
	case wire.ErrDuplicate:
		if now.Sub(n.refusals.duplicates[e.Node]) > duplicateShown {
			n.Log.Error("a node has signed two different reports under one number: the first one counts", "from", e.Node,
				"hint", "two processes use its key, or the key is stolen: "+
					"stop the other process, or remove the region and invite it again")
		}
		n.refusals.duplicates[e.Node] = now
	}
	n.mu.Unlock()

	n.CountMessage(err)
	if added == urgentNews {
		n.notifyReportHeard(now)
	}
	return err == nil, added
}

// hasKnownRoster reports whether a report names a roster of the newest bundle, or one before ours.
func (n *Node) hasKnownRoster(e wire.Envelope) bool {
	newest := n.Roster
	if n.Bundles != nil {
		newest = n.Bundles.Get().Roster
	}

	hash, err := wire.RosterHash(e)
	return err == nil && newest.Earlier != nil && newest.Earlier(hash) != nil
}

func (n *Node) notifyReportHeard(now time.Time) {
	for _, j := range n.jobs {
		j.ReportHeard(now)
	}
}

// recordForeignRoster records and logs that a peer uses another roster. The caller holds the lock.
func (n *Node) recordForeignRoster(now time.Time, e wire.Envelope) {
	hash, err := wire.RosterHash(e)
	if err == nil {
		_, err = e.Verify(n.Roster)
	}
	if err != nil {
		return // anybody could have sent it
	}

	f := n.refusals.rosters[e.Node]
	f.hash = fmt.Sprintf("%x", hash)
	f.heard = now
	if now.Sub(f.logged) >= rosterLogPeriod {
		f.logged = now
		n.Log.Warn("a node uses another roster: its reports do not count",
			"from", e.Node, "its_roster", f.hash, "our_roster", fmt.Sprintf("%x", n.Roster.Hash()),
			"hint", "if this lasts, the nodes trust different signing keys: see Node silent in the runbook")
	}
	n.refusals.rosters[e.Node] = f
}

// CountMessage counts a message as accepted (nil), or as refused for that reason.
func (n *Node) CountMessage(err error) {
	n.Metrics.Counter("mailquorum_mesh_messages_total", wire.Result(err)).Inc()
	if err != nil && !errors.Is(err, wire.ErrStale) { // the mesh repeats old reports all the time
		n.mu.Lock()
		defer n.mu.Unlock()
		n.refusals.counts[wire.Result(err)]++
	}
}

// RefusedCounts returns the number of refused messages and connections since the start, by reason.
func (n *Node) RefusedCounts() map[string]uint64 {
	n.mu.Lock()
	counts := maps.Clone(n.refusals.counts)
	n.mu.Unlock()

	if strangers := n.MeshStats().Strangers; strangers > 0 {
		counts["unknown key"] = strangers
	}
	return counts
}

// Board returns a snapshot of the newest report of every node, this one included.
func (n *Node) Board() *wire.Board {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.board.Snapshot()
}

// Peer is the state of a node of the roster, as this node sees it.
type Peer struct {
	roster.Node
	Report        wire.NodeState // its newest; zero: none
	Signed        []byte         // that report as it was signed
	Age           time.Duration  // upper bound of the report's age; 0: unknown
	Fresh         bool           // the report counts
	Member        bool           // the mesh believes that it is reachable
	LinkError     string         // why there is no link to it, if that is known
	ForeignRoster string         // hash of the roster that it uses now, if that is not ours
	// DuplicateKey is set if it has a twin, shares its invitation, or signed two states under one number within the last
	// hour.
	DuplicateKey bool
}

// Peers returns the state of all nodes, this one included, in roster order.
func (n *Node) Peers(now time.Time) []Peer {
	var members []string
	linkErrors := map[string]string{}
	if m := n.mesh.Load(); m != nil {
		members = m.Members()
		for _, l := range m.LinkStates() {
			linkErrors[l.Name] = l.Why
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	var peers []Peer
	for i, entry := range n.Roster.Nodes {
		p := Peer{Node: entry, Member: slices.Contains(members, entry.Name), LinkError: linkErrors[entry.Name]}
		if e := n.board.At(i); e != nil {
			age, known := n.board.ReportAge(now, e)
			p.Report = e.State
			p.Signed = e.Raw
			p.Age = age
			p.Fresh = known && age <= n.Timing.Fresh
		}

		if p.Name == n.Name {
			p.Age = 0
			p.Fresh = true
			p.Member = true
		}
		if f := n.refusals.rosters[p.Name]; !p.Fresh && now.Sub(f.heard) < n.Timing.Fresh {
			p.ForeignRoster = f.hash
		}
		hasSignedTwice := now.Sub(n.refusals.duplicates[p.Name]) < duplicateShown
		p.DuplicateKey = p.Report.HasTwin || hasSignedTwice || n.Claims.isContested(entry)
		peers = append(peers, p)
	}
	return peers
}

// listUnlinked returns the value of wire.NodeState.Unlinked.
func (n *Node) listUnlinked() (indexes []uint16) {
	for _, l := range n.mesh.Load().LinkStates() {
		i := n.Roster.NodeIndex(l.Name)
		if p := n.Roster.Nodes[i]; !l.Up && p.Address != "" && n.isSettledPeer(p) {
			indexes = append(indexes, uint16(i))
		}
	}
	return indexes
}

// WallTime returns t as this node's wall clock shows it: see Config.ClockOffset.
func (n *Node) WallTime(t time.Time) time.Time {
	if n.ClockOffset == nil {
		return t
	}
	return t.Add(n.ClockOffset())
}

// IsClockWrong reports whether this node's wall clock differs by more than 500 ms from those of
// most peers. It allows for the time that each report may have travelled.
func (n *Node) IsClockWrong() bool {
	board := n.Board()
	var differ, compared int
	for i, p := range n.Roster.Nodes {
		e := board.At(i)
		if e == nil || !n.isSettledPeer(p) {
			continue
		}
		if age, known := board.ReportAge(e.Received, e); known {
			compared++
			diff := n.WallTime(e.Received).Sub(time.UnixMilli(e.State.Wall))
			if diff < -wire.MaxClockError || diff > age+wire.MaxClockError {
				differ++
			}
		}
	}
	return 2*differ > compared
}
