package node

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// maxSeen is how many messages a node remembers in order to drop repetitions, besides the receipts and their intents.
const maxSeen = 4096

// Handler receives a new message whose signature is valid, and reports whether to forward it.
// It must not block.
type Handler func(e wire.Envelope, raw []byte) (forward bool)

// Receive handles a message from the mesh and reports whether to forward it.
func (n *Node) Receive(raw []byte) (forward bool) {
	e, err := wire.Parse(raw)
	switch {
	case err != nil:
		n.CountMessage(err)
		return false
	case e.Kind == wire.KindNodeState:
		isAccepted, _ := n.receiveReport(e, raw)
		return isAccepted
	case e.Kind == wire.KindBundle:
		return n.receiveBundle(raw)
	case !n.markSeen(raw):
		return false
	}

	forward, err = n.verifyAndRetain(e, raw)
	if err != nil {
		n.CountMessage(err)
		return false
	}

	for _, j := range n.jobs {
		if handle := j.Handlers[e.Kind]; handle != nil {
			forward = handle(e, raw)
		}
	}
	return forward
}

// receiveRoutine handles a message that its sender claims to have sent to all nodes. It forwards all but a report
// without news, so that a thief cannot tell two coordinators different things.
func (n *Node) receiveRoutine(raw []byte) (forward bool) {
	e, err := wire.Parse(raw)
	if err != nil || e.Kind != wire.KindNodeState {
		return n.Receive(raw)
	}

	_, added := n.receiveReport(e, raw)
	return added != noNews
}

// markSeen remembers a message and reports whether it is new.
func (n *Node) markSeen(raw []byte) bool {
	known, _ := n.seen.ContainsOrAdd(sha256.Sum256(raw), struct{}{})
	return !known
}

// verifyAndRetain checks a message's signature and kind. Every node retains receipts, records
// and remarks for coordinators that are away.
func (n *Node) verifyAndRetain(e wire.Envelope, raw []byte) (retained bool, err error) {
	if _, err := e.Verify(n.Roster); err != nil {
		return false, err
	}

	switch e.Kind {
	case wire.KindReceipt, wire.KindRemark, wire.KindIncident:
		m, err := wire.NewRetained(n.Roster, e, raw)
		return err == nil && n.Retain(m), err
	}
	return false, wire.ErrKind
}

// receiveBundle offers a signed configuration to Bundles, and reports whether it was newer.
func (n *Node) receiveBundle(raw []byte) bool {
	err := wire.ErrKind
	if n.Bundles != nil {
		err = n.Bundles.Offer(raw)
	}
	n.CountMessage(err)
	return err == nil
}

// SpreadBundle takes a signed configuration that is newer, and sends it to the peers. A node that it
// removes can learn of that only now, because nobody will accept its calls later. It does not block.
func (n *Node) SpreadBundle(signed []byte) {
	if m := n.mesh.Load(); n.receiveBundle(signed) && m != nil {
		m.Send(signed)
	}
}

// Retain keeps a message for nodes that missed it. It returns false if newer ones displace it.
func (n *Node) Retain(m wire.Retained) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.retained.Put(m)
}

// RetainSigned retains a signed receipt, record or remark. It returns false if peers would refuse it, for
// example because its signer has left the roster.
func (n *Node) RetainSigned(raw []byte) bool {
	e, err := wire.Parse(raw)
	if err == nil {
		n.markSeen(raw)
		_, err = n.verifyAndRetain(e, raw)
	}
	return err == nil
}

// meshState returns the newest message of each kind and sender, for a peer that may have missed some.
func (n *Node) meshState() [][]byte {
	var bundles [][]byte
	if n.Bundles != nil {
		bundles = append(bundles, n.Bundles.Get().Signed)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Concat(bundles, n.board.Raw(), n.retained.Raw())
}

// meshDigest sums up the configuration and the retained messages. It leaves out the reports, because
// each node sends a new one within seconds.
func (n *Node) meshDigest() (sum uint64) {
	if n.Bundles != nil {
		sum = wire.Fingerprint(n.Bundles.Get().Signed)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	return sum + n.retained.Digest()
}

// Seal signs body as a message of this node.
func (n *Node) Seal(kind wire.Kind, body []byte) []byte {
	return wire.Seal(n.Roster.Cluster, kind, n.Name, n.Key, body)
}

// Send sends a job's signed message to this node's other job and, during Run, to all other nodes.
// It does not wait for the network.
func (n *Node) Send(from roster.Role, raw []byte) {
	e, err := wire.Parse(raw)
	if err != nil {
		n.Log.Error("cannot send a message", "err", err)
		return
	}

	n.markSeen(raw)
	if m := n.mesh.Load(); m != nil {
		m.Send(raw)
	}
	for _, j := range n.jobs {
		if handle := j.Handlers[e.Kind]; handle != nil && j.Role != from {
			handle(e, raw)
		}
	}
}

// ReportNow makes the node send its report without waiting for the next period. It does not block.
func (n *Node) ReportNow() {
	select {
	case n.reportDue <- struct{}{}:
	default:
	}
}

// sendReports sends this node's report every Timing.Report, and whenever ReportNow asks for one. A node
// without an agent reports too: the echoes of its reports date those of its peers.
func (n *Node) sendReports(ctx context.Context) {
	for {
		n.sendReport(time.Now())

		// A node that has just started reports often, because no report counts before it was echoed.
		pause := n.Timing.Report
		if n.IsStarting(time.Now()) {
			pause = n.Timing.Tick
		} else if len(n.Roster.Nodes) == 1 { // nobody waits for it, so it shares a wake-up with the other periodic work
			pause = instant.UntilTick(time.Now(), pause)
		}

		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		case <-n.reportDue:
		}
	}
}

func (n *Node) sendReport(now time.Time) {
	r := wire.NodeState{
		Roster:      n.Roster.Hash(),
		Wall:        n.WallTime(now).UnixMilli(),
		Unjournaled: n.isUnwritable(),
		Config:      n.ConfigState(),
		Claim:       n.Claim,
		Unlinked:    n.listUnlinked(),
	}
	if n.Upkeep != nil {
		upkeep := n.Upkeep()
		r.Expiring = upkeep.Expiring
		r.HasDamagedFile = upkeep.HasDamagedFile
		r.ClosedPorts = upkeep.ClosedPorts
	}
	for _, j := range n.jobs {
		if j.FillReport != nil {
			j.FillReport(now, &r)
		}
	}

	var raw []byte
	var added news
	seal := func(feed *observation.Feed) { raw, added = n.sealReport(now, &r, feed) }
	if i := slices.IndexFunc(n.jobs, func(j Job) bool { return j.UseFeed != nil }); i >= 0 {
		n.jobs[i].UseFeed(seal)
	} else {
		seal(nil)
	}

	if added == urgentNews {
		n.notifyReportHeard(now)
	}
	if added == noNews {
		n.mesh.Load().SendRoutine(raw)
	} else {
		n.mesh.Load().Send(raw)
	}
}

// sealReport numbers and signs this node's report, and puts it on the board. feed may be nil.
func (n *Node) sealReport(now time.Time, r *wire.NodeState, feed *observation.Feed) (raw []byte, added news) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if boot, raised := n.board.RaiseBoot(now, n.boot); raised {
		n.boot = boot
		n.seq = 0
		n.Log.Warn("peers know a higher boot number of this node: continuing above it", "boot", boot,
			"hint", "the clock was set back, or another process uses this node's key")
	}

	n.seq++
	r.Boot = n.boot
	r.Seq = n.seq
	r.Echo = n.board.Echo()
	r.HasTwin = n.board.HasTwin(now)
	r.Cursors = n.exchange.Cursors()
	for _, service := range n.settingUp {
		r.SettingUp = append(r.SettingUp, uint16(service))
	}
	if feed != nil {
		wall := func(t time.Time) time.Time { return n.WallTime(t.Add(clockStep(now, t))) }
		r.AddObservations(feed, n.Roster.NodeIndex(n.Name), n.freshReports(now), wall)
	}

	raw = r.Seal(n.Roster.Cluster, n.Name, n.Key)
	added = n.noteReport(now, r, n.board.Entry(n.Name))
	n.board.PutOwn(now, *r, raw)
	n.takeObservations(&wire.Entry{Node: n.Self, State: *r, Received: now}, 0)
	return raw, added
}
