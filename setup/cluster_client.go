package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/outbound"
)

// This file is the signer's side of the calls that cluster.go answers.

// ErrUnreachable means that no coordinator answers the signer.
var ErrUnreachable = errors.New("no coordinator answers")

// cluster calls the coordinators with the signing key.
type cluster struct {
	key       roster.PrivateKey
	dial      mesh.DialFunc
	addresses []string       // at which they may listen
	newest    *bundle.Bundle // that this key has signed; only its nodes are told anything; may be nil
	preferred string         // the address that answered last

	hasAnswered map[string]bool // by each address that has been called
}

// call makes one request. It offers c.newest if offer is set, and the node is one of that version.
func (c *cluster) call(ctx context.Context, address string, offer, probe bool) (*answer, error) {
	conn, key, err := mesh.Call(ctx, outbound.Dialer{Dial: c.dial}.Tunnel, c.key.Crypto(), address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(callTimeout))

	a := &answer{key: roster.PublicKey(key)}
	q := request{Probe: probe}
	if offer && c.isKnownKey(a.key) {
		q.Bundle = c.newest.Signed
	}
	if err = json.NewEncoder(conn).Encode(q); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxCall)).Decode(a)
	}
	switch {
	case probes.IsTimeout(err):
		return nil, probes.NewTimeout("it accepts the call, but gives no answer", callTimeout)
	case err != nil:
		return nil, errors.New("it hung up")
	}

	a.newest = c.newest
	if c.newest == nil || !bytes.Equal(a.Bundle, c.newest.Signed) {
		a.newest, _ = bundle.Open(a.Bundle)
	}
	if !a.newest.IsSignedBy(c.key.Public()) {
		return nil, errors.New("it trusts another signing key")
	}
	return a, nil
}

// isKnownKey reports whether the newest version or the one before it lists a key. A node that has just
// been removed must learn of that, and may be the only one that can tell the others.
func (c *cluster) isKnownKey(key roster.PublicKey) bool {
	lists := func(r *roster.Roster) bool {
		return r != nil && slices.ContainsFunc(r.Nodes, func(n roster.Node) bool { return n.Has(key) })
	}
	before := c.newest.Rosters[max(0, len(c.newest.Rosters)-2)]
	return lists(c.newest.Roster) || lists(c.newest.Roster.Earlier(roster.HashOf(before)))
}

// callAll calls all addresses at once, and returns the answers by address. The error wraps
// ErrUnreachable if there is none.
//
// A host that is off must not hold up every round. So an address that has had its full time, and has never answered,
// gets only until retryTimeout after the first answer of another. That does not apply to probes, which judge addresses.
func (c *cluster) callAll(ctx context.Context, offer, probe bool) (map[string]*answer, error) {
	answers := make([]*answer, len(c.addresses))
	errs := make([]error, len(c.addresses))
	impatient, giveUp := context.WithCancel(ctx)
	defer giveUp()

	var wg sync.WaitGroup
	for i, address := range c.addresses {
		ctx := ctx
		if hasAnswered, wasCalled := c.hasAnswered[address]; wasCalled && !hasAnswered && !probe {
			ctx = impatient
		}
		wg.Go(func() {
			if answers[i], errs[i] = c.call(ctx, address, offer, probe); errs[i] == nil {
				time.AfterFunc(retryTimeout, giveUp)
			}
		})
	}
	wg.Wait()

	byAddress := map[string]*answer{}
	for i, address := range c.addresses {
		c.hasAnswered[address] = c.hasAnswered[address] || errs[i] == nil
		if errs[i] != nil {
			errs[i] = fmt.Errorf("  %s: %w", address, errs[i])
			continue
		}
		byAddress[address] = answers[i]
	}

	if len(byAddress) == 0 {
		return nil, fmt.Errorf("%w:\n%w", ErrUnreachable, errors.Join(errs...))
	}
	return byAddress, nil
}

// errOvertaken means that a node has a version that this run did not sign.
var errOvertaken = errors.New("somebody else has applied a version meanwhile: run this again")

// survey offers the newest version, and returns the state of its regions. It asks the node that
// answered last while that hears all of them, and else the one that hears most.
func (c *cluster) survey(ctx context.Context) (best []RegionState, err error) {
	if c.preferred != "" {
		if a, err := c.call(ctx, c.preferred, true, false); err == nil && bundle.Equal(a.newest, c.newest) {
			best = a.regionStates(time.Now(), c.newest.Roster)
			if countHeard(best) == len(best) {
				return best, nil
			}
		}
	}

	answers, err := c.callAll(ctx, true, false)
	for _, address := range slices.Sorted(maps.Keys(answers)) {
		a := answers[address]
		if bundle.Newer(c.newest, a.newest) != c.newest {
			return nil, errOvertaken
		}

		states := a.regionStates(time.Now(), c.newest.Roster)
		if best == nil || countHeard(states) > countHeard(best) {
			best = states
			c.preferred = address
		}
	}

	if best != nil {
		return best, nil
	}
	return nil, err
}

// findDuplicates returns the regions whose key or invitation two hosts use. It asks all nodes that listen,
// because each of the two may have reached only some.
func (c *cluster) findDuplicates(ctx context.Context) map[string]bool {
	regions := map[string]bool{}
	answers, _ := c.callAll(ctx, false, false)
	for _, a := range answers {
		for _, name := range a.Duplicates {
			regions[name] = true
		}
	}
	return regions
}

func countHeard(states []RegionState) (n int) {
	for _, s := range states {
		if s.Heard {
			n++
		}
	}
	return n
}

// findBrokenLinks has each coordinator call the others, and says what is wrong for each of the regions.
// It ignores other coordinators that do not answer, because their hosts may be lost.
//
// It offers the newest version too. A coordinator that has missed it refuses the new hosts' keys, so they cannot
// pass it on.
func (c *cluster) findBrokenLinks(ctx context.Context, regions []string) map[string]string {
	answers, _ := c.callAll(ctx, true, true)
	byName := map[string]*answer{}
	for _, n := range c.newest.Roster.Nodes {
		for _, a := range answers {
			if n.Has(a.key) {
				byName[n.Name] = a
			}
		}
	}

	broken := map[string]string{}
	for _, name := range regions {
		n, _ := c.newest.Roster.Node(name)
		if n.Address != "" && byName[name] == nil {
			broken[name] = fmt.Sprintf("it cannot be reached at %s from here: open that TCP port, or correct its address",
				n.Address)
		}
	}

	for _, from := range c.newest.Roster.Nodes {
		caller := byName[from.Name]
		if caller == nil {
			continue
		}

		for _, to := range c.newest.Roster.Nodes {
			why := caller.Unreachable[to.Name]
			if why == "" {
				continue
			}

			text := fmt.Sprintf("%s cannot reach %s at %s: %s", from.Name, to.Name, to.Address, why)
			if slices.Contains(regions, to.Name) {
				broken[to.Name] = text
			} else if slices.Contains(regions, from.Name) && byName[to.Name] != nil {
				broken[from.Name] = text
			}
		}
	}
	return broken
}
