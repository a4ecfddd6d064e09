// Package wiretest supports other packages' tests, like httptest. It provides a roster's nodes, with
// keys. They exchange reports in memory, under a clock that the test advances. Everything is
// deterministic.
package wiretest

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// Start is when the clock of a Cluster starts.
var Start = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

// Interval is that of the services of NewRoster. With three regions, each sends a canary a minute.
const Interval = 20 * time.Second

// Key returns the private key of the node of that name.
func Key(node string) roster.PrivateKey {
	seed := sha256.Sum256([]byte("reporttest " + node))
	k, err := roster.ParsePrivateKey([]byte("mqkey:" + base64.RawURLEncoding.EncodeToString(seed[:])))
	if err != nil {
		panic(err) // the form is right
	}
	return k
}

// NewRoster returns a roster of the regions and services named, with one agent
// "agent-<region>" a region and three coordinators (fewer with fewer regions),
// each region its own failure domain. Each service has one route of its own name.
func NewRoster(services []string, regions ...string) *roster.Roster {
	r := &roster.Roster{Cluster: "test"}
	for _, s := range services {
		r.Services = append(r.Services, roster.Service{
			Name:     s,
			Provider: "provider",
			Interval: Interval,
			Routes:   []roster.Route{Route(s)},
		})
	}
	for i, g := range regions {
		r.Regions = append(r.Regions, roster.Region{Name: g})
		AddNode(r, "agent-"+g, roster.Agent, g)
		if i < 3 {
			AddNode(r, "coordinator-"+g, roster.Coordinator, g)
		}
	}
	return r
}

// Route returns a route whose account has no daily limit.
func Route(name string) roster.Route {
	return roster.Route{Name: name, Reserves: []roster.Reserve{{Name: name + " sends", Size: 10000}}}
}

// AddNode adds a node with its key and an address that nobody dials.
func AddNode(r *roster.Roster, name string, role roster.Role, region string) {
	r.Nodes = append(r.Nodes, roster.Node{
		Name:    name,
		Role:    role,
		Region:  region,
		Key:     Key(name).Public(),
		Address: name + ":7946",
	})
}

// Cluster is the nodes of a roster. Hears selects the receivers of a node's report. Each report echoes
// the reports that its sender has received.
type Cluster struct {
	Roster *roster.Roster
	Now    time.Time
	Hears  func(to, from string) bool // nil: everybody hears everybody
	Skew   map[string]time.Duration   // of nodes' wall clocks
	Faults map[string][]vote.Fault    // by node: its faults

	hash      [8]byte
	keys      []roster.PrivateKey
	boot, seq []uint64
	heard     []map[int]wire.Echo    // by index of the receiver
	boards    map[string]*wire.Board // of the nodes passed to NodeBoard
}

// New returns a cluster in which no node has reported.
func New(r *roster.Roster) *Cluster {
	c := &Cluster{Roster: r, Now: Start, hash: r.Hash(), boards: map[string]*wire.Board{}}
	c.boot, c.seq = make([]uint64, len(r.Nodes)), make([]uint64, len(r.Nodes))
	for i := range r.Nodes {
		c.boot[i] = 1
		c.keys = append(c.keys, Key(r.Nodes[i].Name))
		c.heard = append(c.heard, map[int]wire.Echo{})
	}
	return c
}

// NodeBoard returns the board of a node. The board receives the node's messages from the first call
// on.
func (c *Cluster) NodeBoard(node string) *wire.Board {
	b := c.boards[node]
	if b == nil {
		b = wire.NewBoard(c.Roster, node)
		c.boards[node] = b
	}
	return b
}

// SendReport sends a node's votes to all nodes that hear it, and returns the message.
func (c *Cluster) SendReport(node string, votes ...wire.Vote) []byte {
	raw := c.Compose(node, votes...)
	c.DeliverReport(raw)
	return raw
}

// Compose returns the next report of a node without sending it.
func (c *Cluster) Compose(node string, votes ...wire.Vote) []byte {
	i := c.nodeIndex(node)
	c.seq[i]++
	r := wire.NodeState{
		Roster: c.hash,
		Boot:   c.boot[i],
		Seq:    c.seq[i],
		Wall:   c.Now.Add(c.Skew[node]).UnixMilli(),
		Votes:  slices.Clone(votes),
	}
	for j := range c.Roster.Nodes {
		if e, ok := c.heard[i][j]; ok {
			r.Echo = append(r.Echo, e)
		}
	}
	r.AddFaults(c.Faults[node])
	if b := c.boards[node]; b != nil {
		b.RecordSent(c.Now, r.Boot, r.Seq)
	}
	return r.Seal(c.Roster.Cluster, node, c.keys[i])
}

// DeliverReport hands a message to all nodes that hear its sender, including the sender.
func (c *Cluster) DeliverReport(raw []byte) {
	e, err := wire.Parse(raw)
	if err != nil {
		return
	}
	rep, err := wire.Open(e)
	if err != nil {
		return
	}
	from := c.nodeIndex(e.Node)
	for i, n := range c.Roster.Nodes {
		if i != from && c.Hears != nil && !c.Hears(n.Name, e.Node) {
			continue
		}
		if old := c.heard[i][from]; i != from && (rep.Boot > old.Boot || rep.Boot == old.Boot && rep.Seq > old.Seq) {
			c.heard[i][from] = wire.Echo{Node: uint16(from), Boot: rep.Boot, Seq: rep.Seq}
		}
		if b := c.boards[n.Name]; b != nil {
			b.Accept(c.Now, e, raw)
		}
	}
}

// Restart makes the node forget the reports that it received and count a new start.
func (c *Cluster) Restart(node string) {
	i := c.nodeIndex(node)
	c.boot[i]++
	c.seq[i] = 0
	clear(c.heard[i])
	if c.boards[node] != nil {
		c.boards[node] = wire.NewBoard(c.Roster, node)
	}
}

// Round lets the coordinators report and then the agents, so that the agents' reports are fresh. An
// agent without votes sends nothing. Round then advances the clock by d.
func (c *Cluster) Round(d time.Duration, votes func(agent roster.Node) []wire.Vote) {
	for _, n := range c.Roster.Coordinators() {
		c.SendReport(n.Name)
	}
	for _, n := range c.Roster.Nodes {
		if n.Role != roster.Agent {
			continue
		}
		if v := votes(n); v != nil {
			c.SendReport(n.Name, v...)
		}
	}
	c.Now = c.Now.Add(d)
}

func (c *Cluster) nodeIndex(node string) int {
	i := c.Roster.NodeIndex(node)
	if i < 0 {
		panic(fmt.Sprintf("no node is named %q", node))
	}
	return i
}

// SetCredentials puts a region into a credential domain, for all services that the roster has so far.
func SetCredentials(r *roster.Roster, region, domain string) {
	for i := range r.Services {
		s := &r.Services[i]
		if s.Credentials == nil {
			s.Credentials = map[string]string{}
		}
		s.Credentials[region] = domain
	}
}
