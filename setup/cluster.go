package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes/outbound"
)

const (
	pollEvery    = 250 * time.Millisecond
	firstPolls   = 50 * time.Millisecond // until pollEvery has passed: a change of labels is that quick
	callTimeout  = 30 * time.Second      // for the answer to a call from the signer, which may include Probe
	retryTimeout = 3 * time.Second       // of a call to an address that has never answered: see callAll
	maxCall      = 4 << 20               // bytes of a request or an answer
)

// request is the signer's call to a node that listens. Each connection carries one, and its answer, as JSON.
type request struct {
	Bundle []byte `json:"bundle,omitempty"` // to take and spread, if it is newer
	Probe  bool   `json:"probe,omitempty"`  // try to call each other node that listens
}

// answer is what a node knows. The signer verifies the bundle and the reports, so that no node can
// claim another's place.
type answer struct {
	Bundle      []byte            `json:"bundle"`
	Reports     [][]byte          `json:"reports,omitempty"`     // the fresh ones, its own included
	LinkErrors  map[string]string `json:"link_errors,omitempty"` // by node
	Duplicates  []string          `json:"duplicates,omitempty"`  // nodes whose key two processes use
	Unreachable map[string]string `json:"unreachable,omitempty"` // after Probe: why, by node

	key    roster.PublicKey // that the node has proved
	newest *bundle.Bundle
}

// ServeSigner answers one call of `mailquorum apply`. It implements node.Config.ServeOperator.
func ServeSigner(n *node.Node, conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(callTimeout))
	var q request
	if json.NewDecoder(io.LimitReader(conn, maxCall)).Decode(&q) != nil {
		return
	}

	if q.Bundle != nil {
		n.SpreadBundle(q.Bundle)
	}

	a := describeNode(n)
	if q.Probe {
		a.Unreachable = probeListeners(context.Background(), n.Dial, n.Key, n.Roster, n.Name)
	}
	_ = json.NewEncoder(conn).Encode(a) // the signer calls again
}

func describeNode(n *node.Node) *answer {
	a := &answer{Bundle: n.Bundles.Get().Signed, LinkErrors: map[string]string{}}
	for _, p := range n.Peers(time.Now()) {
		if p.Fresh && p.Signed != nil {
			a.Reports = append(a.Reports, p.Signed)
		}
		if p.DuplicateKey {
			a.Duplicates = append(a.Duplicates, p.Name)
		}
		a.LinkErrors[p.Name] = p.LinkError
	}
	return a
}

// probeListeners calls each other node that has an address, all at once, and returns why the calls failed,
// by node. It blocks for at most 20 s.
func probeListeners(
	ctx context.Context, dial mesh.DialFunc, key roster.PrivateKey, r *roster.Roster, self string,
) map[string]string {
	tunnel := outbound.Dialer{Dial: dial}.Tunnel
	errs := make([]error, len(r.Nodes))
	var wg sync.WaitGroup
	for i, n := range r.Nodes {
		if n.Address != "" && n.Name != self {
			wg.Go(func() { errs[i] = mesh.TryKey(ctx, tunnel, key.Crypto(), node.MeshPeer(n)) })
		}
	}
	wg.Wait()

	failures := map[string]string{}
	for i, err := range errs {
		if err != nil {
			failures[r.Nodes[i].Name] = err.Error()
		}
	}
	return failures
}

// Stage is how far a region has come in joining.
type Stage string

// The stages, in their order.
const (
	NotInvited Stage = "not invited"
	Expired    Stage = "invitation expired"
	Invited    Stage = "invited"
	OnTrial    Stage = "on trial"
	Member     Stage = "member"
)

// RegionState is the state of one region, as some node sees it.
type RegionState struct {
	Name    string      `json:"name"`
	Jobs    roster.Role `json:"jobs,omitempty"` // that it has now
	Address string      `json:"address,omitempty"`
	Stage   Stage       `json:"stage"`
	Heard   bool        `json:"heard"`             // its newest report is fresh
	Version uint64      `json:"version,omitempty"` // of the configuration that it runs; 0: unknown, or none
	Problem string      `json:"problem,omitempty"` // why it is not heard, or does not run the newest version

	// LoginProblem says why its login port is closed although it runs the version, and what to do. It may be empty.
	LoginProblem string `json:"login_problem,omitempty"`

	// Awaited means that it is not heard, but the node that tells has only just started or reloaded.
	Awaited bool `json:"awaited,omitempty"`

	// HasLostState means that a host of this monitor has answered Apply at its address, but without the member's key.
	HasLostState bool `json:"lost_state,omitempty"`

	refused   uint64           // the version that it cannot run
	claim     roster.PublicKey // its host's own key, while it is joining
	unproven  string           // why its canaries do not show that it works, or ""
	duplicate bool
}

// LostStateAdvice is a sentence that says how to bring back a region whose host no longer has its key.
const LostStateAdvice = "A host that has lost its state directory or volume must be invited anew: " +
	"delete its region from the file and apply, then list it again and run `mailquorum region add`."

// DescribeRegions returns the state of each node of this node's roster.
func DescribeRegions(n *node.Node) []RegionState {
	now := time.Now()
	states := describeNode(n).regionStates(now, n.Roster)

	own := &states[n.Roster.NodeIndex(n.Name)] // its last report may be older than its last reload
	current := n.ConfigState()
	own.Heard = true
	own.Version = current.Running
	own.Problem = current.Refusal()
	own.LoginProblem = describeLogin(current)

	for i, s := range states {
		if !s.Heard && s.Stage == Member && n.IsStarting(now) {
			states[i].Awaited = true
			states[i].Problem = "it has not reported yet, because this host has just started or reloaded: try again in a moment"
		}
	}
	return states
}

// regionStates returns the state of each node of r. It uses only reports that r verifies.
func (a *answer) regionStates(now time.Time, r *roster.Roster) (states []RegionState) {
	reports := map[string]wire.NodeState{}
	for _, raw := range a.Reports {
		if name, report, err := openReport(raw, r); err == nil {
			reports[name] = report
		}
	}

	for _, n := range r.Nodes {
		report, isHeard := reports[n.Name]
		s := RegionState{
			Name:      n.Name,
			Jobs:      n.Role,
			Address:   n.Address,
			Stage:     stageOf(now, n),
			Heard:     isHeard,
			Version:   report.Config.Running,
			Problem:   report.Config.Refusal(),
			refused:   report.Config.Refused,
			claim:     report.Claim,
			unproven:  findUnproven(r, n, report),
			duplicate: slices.Contains(a.Duplicates, n.Name),
		}
		s.LoginProblem = describeLogin(report.Config)
		if !isHeard {
			s.Problem = cmp.Or(a.LinkErrors[n.Name], "it sends no reports")
		}
		states = append(states, s)
	}
	return states
}

// describeLogin returns RegionState.LoginProblem.
func describeLogin(c wire.Config) string {
	if !c.IsLoginClosed {
		return ""
	}
	return "its login is closed, because " + LoginFile + " is missing or faulty. " + LoginFileAdvice
}

// LoginFileAdvice says what to do about a host's missing or faulty LoginFile.
const LoginFileAdvice = "`apply` does not copy that file, " +
	"so put it into that host's configuration directory, and reload the service there"

func openReport(raw []byte, r *roster.Roster) (string, wire.NodeState, error) {
	e, err := wire.Parse(raw)
	if err == nil {
		_, err = e.Verify(r)
	}
	if err != nil {
		return "", wire.NodeState{}, err
	}

	report, err := wire.Open(e)
	if err == nil && report.Roster != r.Hash() {
		err = wire.ErrRoster
	}
	return e.Node, report, err
}

func stageOf(now time.Time, n roster.Node) Stage {
	switch {
	case !n.Joining:
		return Member
	case n.OwnKey() != nil:
		return OnTrial
	case now.After(n.Expires):
		return Expired
	}
	return Invited
}

// findUnproven says on which service an agent does not vote up yet, or returns "". A domain that waits
// for its first turn is proven by the same direction of any other domain.
func findUnproven(r *roster.Roster, n roster.Node, report wire.NodeState) string {
	if !n.IsAgent() {
		return ""
	}

	for i, s := range r.Services {
		v, _ := report.FindVote(i)
		watches := len(s.Regions) == 0 || slices.Contains(s.Regions, n.Region)
		switch {
		case !watches || v.Opinion == vote.Up || report.OnlyAwaitsTurn(r, i):
		case v.Opinion == vote.Abstain:
			return fmt.Sprintf("it cannot test %s (%s): run `mailquorum check` there", s.Name, v.Reason)
		default:
			return fmt.Sprintf("its test messages of %s do not arrive (%s): run `mailquorum check` there",
				s.Name, cmp.Or(v.Reason.String(), "no data"))
		}
	}
	return ""
}
