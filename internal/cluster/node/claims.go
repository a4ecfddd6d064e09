package node

import (
	"bytes"
	"sync"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
)

// Claims remembers which hosts have used each invitation, by the keys that their reports claim. It must
// outlast reloads, because apply may sign a version just before it admits a host. The zero value is empty.
// It is safe for concurrent use.
type Claims struct {
	mu        sync.Mutex
	first     map[string][]byte // by the invitation's key
	contested map[string]bool   // by the invitation's key
}

// add records a claim to a joining node, and reports whether it is the first that differs from an earlier one.
func (c *Claims) add(invited roster.Node, claim []byte) (isNewContest bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first == nil {
		c.first = map[string][]byte{}
		c.contested = map[string]bool{}
	}

	invitation := string(invited.Key)
	if own := invited.OwnKey(); own != nil {
		c.first[invitation] = own
	} else if c.first[invitation] == nil {
		c.first[invitation] = claim
	}

	if c.contested[invitation] || bytes.Equal(c.first[invitation], claim) {
		return false
	}
	c.contested[invitation] = true
	return true
}

// isContested reports whether two hosts have used a node's invitation.
func (c *Claims) isContested(n roster.Node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.contested[string(n.Key)]
}

// recordClaim records the claim in a joining node's report. It takes reports of any number and roster, so
// that neither of two hosts can hide the other.
func (n *Node) recordClaim(e wire.Envelope) {
	invited, _ := n.Roster.Node(e.Node)
	if !invited.Joining {
		return
	}

	r, err := wire.Open(e)
	if err == nil {
		_, err = e.Verify(n.Roster)
	}
	if err == nil && len(r.Claim) > 0 && n.Claims.add(invited, r.Claim) {
		n.Log.Error("two hosts have used one invitation: neither will be admitted", "region", e.Node,
			"hint", "run `mailquorum apply`, which revokes it, and invite the region again")
	}
}
