// Package node is one process of a cluster: it has one key, one entry in the roster, one place in
// the mesh and one report. It runs one or both jobs, agent and coordinator:
//
//	n, err := node.New(cfg)
//	a, err := agent.New(agent.Config{Node: n, ...})             // calls AddJob
//	c, err := coordinator.New(coordinator.Config{Node: n, ...}) // likewise
//	err = n.Run(ctx)
//
// Two jobs in one node exchange the same signed messages as they would over the mesh.
package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/internal/telemetry"
	"mailquorum/probes/outbound"
)

// Config describes a node. Roster, Name and Key are required.
type Config struct {
	Roster   *roster.Roster
	Name     string             // in the roster
	Key      roster.PrivateKey  // the private half of its key in the roster
	Listener net.Listener       // a coordinator's mesh port; Run closes it
	Metrics  *telemetry.Metrics // nil: a new set
	Log      *slog.Logger       // nil: discard; New adds the node's name
	Claim    roster.PublicKey   // goes into each report; nil unless the node is joining
	Claims   *Claims            // of the joining nodes; nil: a new set
	Setups   *Setups            // which mail has worked; nil: none so far

	// Bundles holds the signed configuration that this node spreads. Nil: it spreads none.
	Bundles *bundle.Latest

	// LastBoot is Node.Boot of the node that this process ran before, or 0. A node without a database could
	// otherwise take the same number from the clock twice, and peers would believe that two hosts use the key.
	LastBoot uint64

	// ConfigState returns what each report says about the configuration. Nil: nothing.
	ConfigState func() wire.Config

	// Upkeep returns what each report asks of the administrator. It must not block. Nil: nothing.
	Upkeep func() Upkeep

	// ServeOperator serves a connection from the signer of the bundles. Nil: there is none.
	ServeOperator func(*Node, net.Conn)

	// Dial opens connections to coordinators. Nil: the system's, with its proxy.
	Dial mesh.DialFunc

	// ClockOffset lets tests give the node a wrong wall clock. Nil: no offset.
	ClockOffset func() time.Duration
}

// Upkeep is what a host needs from its administrator. The fields are those of wire.NodeState.
type Upkeep struct {
	Expiring       []wire.Credential
	HasDamagedFile bool
	ClosedPorts    []wire.ClosedPort
}

// Job connects an agent or a coordinator to its node. The node holds no lock while it calls these
// functions, so a job may call the node while it holds its own lock.
type Job struct {
	Role roster.Role // roster.Agent or roster.Coordinator

	Run         func(context.Context)  // works until the context ends, and calls Heartbeat regularly
	Ready       func() error           // why the job cannot do its work yet, or nil; optional
	NextBoot    func() (uint64, error) // counts this start in the job's database
	Unwritable  func() bool            // whether the job's database cannot be written
	Damaged     func() bool            // whether it was found damaged since the start
	ReportHeard func(time.Time)        // called after each report, except good news while Node.IsCalm; must not block
	Handlers    map[wire.Kind]Handler  // for messages other than reports and bundles

	FillReport func(time.Time, *wire.NodeState) // adds the job's own state to the node's; optional
	UseFeed    func(func(*observation.Feed))    // lends the region's observations, under the job's lock; optional
	Serve      func(peer string, conn net.Conn) // serves connections from DialPeer; optional
}

// Node is one process of a cluster. Its exported fields are read-only. Its methods, except for
// AddJob, are safe for concurrent use.
type Node struct {
	Config
	Self   roster.Node   // its entry in the roster
	Timing roster.Timing // the roster's, with defaults

	created   time.Time
	jobs      []Job
	mesh      atomic.Pointer[mesh.Mesh]               // nil before Run
	seen      *lru.Cache[[sha256.Size]byte, struct{}] // SHA-256 of recent messages other than reports and bundles
	reportDue chan struct{}                           // capacity 1

	setupsChanged chan struct{} // capacity 1

	mu         sync.Mutex
	board      *wire.Board
	exchange   *wire.Exchange
	judge      *verdict.Judge
	result     *verdict.Result // of the judge; nil before the first
	judged     time.Time
	isStale    bool // a report with urgent news has come since then
	pruned     time.Time
	regions    []verdict.RegionState // those of the last judgement
	settingUp  []int                 // the services that Setups lists; a change replaces the slice
	retained   wire.RetainedMessages
	refusals   refusals
	boot, seq  uint64 // of its newest report
	heartbeats map[roster.Role]time.Time
}

// New returns a node without jobs. It fails if the roster has no such node.
func New(cfg Config) (*Node, error) {
	self, ok := cfg.Roster.Node(cfg.Name)
	if !ok {
		return nil, fmt.Errorf("the roster has no node named %q", cfg.Name)
	}

	if cfg.Metrics == nil {
		cfg.Metrics = telemetry.NewMetrics("")
	}
	if cfg.Claims == nil {
		cfg.Claims = &Claims{}
	}
	if cfg.Setups == nil {
		cfg.Setups = &Setups{}
	}
	if cfg.ConfigState == nil {
		cfg.ConfigState = func() wire.Config { return wire.Config{} }
	}
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)).With("node", cfg.Name)

	seen, err := lru.New[[sha256.Size]byte, struct{}](maxSeen + 2*wire.CountRetainedReceipts(cfg.Roster))
	if err != nil {
		return nil, err
	}
	return &Node{
		Config:     cfg,
		Self:       self,
		Timing:     cfg.Roster.Timing.WithDefaults(),
		created:    time.Now(),
		seen:       seen,
		retained:   wire.RetainedMessages{MaxReceipts: wire.CountRetainedReceipts(cfg.Roster)},
		reportDue:  make(chan struct{}, 1),
		board:      wire.NewBoard(cfg.Roster, cfg.Name),
		exchange:   wire.NewExchange(cfg.Roster),
		judge:      verdict.NewJudge(cfg.Roster),
		refusals:   newRefusals(),
		heartbeats: map[roster.Role]time.Time{},

		settingUp:     cfg.Setups.list(cfg.Roster),
		setupsChanged: make(chan struct{}, 1),
	}, nil
}

// AddJob adds a job, before Run. It fails if the roster does not give the node that job, or if
// NextBoot fails for another reason than a full or read-only disk.
func (n *Node) AddJob(j Job) error {
	if !n.Self.Role.Includes(j.Role) {
		return fmt.Errorf("the roster has no %s named %q", j.Role, n.Name)
	}

	boot, err := j.NextBoot()
	if errors.Is(err, sqlite.ErrUnwritable) {
		n.Log.Error("the database cannot be written: working from memory until it can", "job", string(j.Role), "err", err)
	} else if err != nil {
		return fmt.Errorf("starting the %s: %w", j.Role, err)
	}

	n.boot = max(n.boot, boot)
	n.jobs = append(n.jobs, j)
	return nil
}

// Run joins the mesh and runs the jobs until ctx ends. It leaves the mesh when they have
// returned. Call it once.
func (n *Node) Run(ctx context.Context) error {
	cfg := mesh.Config{
		Name:     n.Name,
		Key:      n.Key.Crypto(),
		Listener: n.Listener,
		Dial:     outbound.Dialer{Dial: n.Dial}.Tunnel,
		Receive:  n.Receive,
		State:    n.meshState,
		Digest:   n.meshDigest,
		Serve:    n.serve,
		Log:      n.Log,

		ReceiveRoutine: n.receiveRoutine,
	}
	for _, p := range n.Roster.Nodes {
		cfg.Peers = append(cfg.Peers, MeshPeer(p))
	}
	if n.ServeOperator != nil {
		cfg.Operator = []byte(n.Bundles.Get().Signer)
		cfg.ServeOperator = func(conn net.Conn) { n.ServeOperator(n, conn) }
	}
	if len(n.jobs) == 0 { // no database counts its starts
		n.boot = sqlite.BootFromClock()
	}
	n.boot = max(n.boot, n.LastBoot+1)

	m, err := mesh.Start(cfg)
	if err != nil {
		return err
	}
	n.mesh.Store(m)
	n.registerMetrics()

	var wg sync.WaitGroup
	for _, j := range n.jobs {
		n.Log.Info(string(j.Role)+" started", "region", n.Self.Region, "boot", n.boot)
		wg.Go(func() { j.Run(ctx) })
	}
	wg.Go(func() { n.saveSetups(ctx) })
	n.sendReports(ctx)
	wg.Wait()
	return m.Close()
}

// MeshPeer returns a node of the roster as the mesh knows it.
func MeshPeer(n roster.Node) mesh.Peer {
	return mesh.Peer{Name: n.Name, Key: []byte(n.Key), Next: []byte(n.Next), Address: n.Address, Expires: n.Expires}
}

// Heartbeat records that the main loop of a job is running.
func (n *Node) Heartbeat(job roster.Role) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.heartbeats[job] = time.Now()
}

// IsAlive reports whether every job has called Heartbeat in the last 30 s. It feeds the service
// manager's watchdog.
func (n *Node) IsAlive() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.anyJob(func(j Job) bool { return time.Since(n.heartbeats[j.Role]) >= 30*time.Second })
}

func (n *Node) anyJob(f func(Job) bool) bool { return slices.ContainsFunc(n.jobs, f) }

func (n *Node) isUnwritable() bool { return n.anyJob(func(j Job) bool { return j.Unwritable() }) }
func (n *Node) isDamaged() bool    { return n.anyJob(func(j Job) bool { return j.Damaged() }) }

// MeshStats returns the mesh's counters and gauges. They are zero before Run.
func (n *Node) MeshStats() mesh.Stats {
	m := n.mesh.Load()
	if m == nil {
		return mesh.Stats{}
	}

	stats := m.Stats()
	if !slices.ContainsFunc(n.Roster.Nodes, n.isSettledPeer) {
		stats.Health = 0
	}
	return stats
}

// IsStarting reports whether the node has started or reloaded so recently that it may not have heard every peer.
func (n *Node) IsStarting(now time.Time) bool { return now.Sub(n.created) < n.Timing.Settle }

// isSettledPeer reports whether p is another node that has joined. This node judges its own links
// and clock only by those: a joining node may stay away for days.
func (n *Node) isSettledPeer(p roster.Node) bool { return p.Name != n.Name && !p.Joining }

// DialPeer connects to Job.Serve of a job of a node, which may be this one. The caller closes the
// connection. Its first byte names the job.
func (n *Node) DialPeer(ctx context.Context, name string, job roster.Role) (net.Conn, error) {
	conn, err := n.mesh.Load().DialPeer(ctx, name)
	if err != nil {
		return nil, err
	}

	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write([]byte{job[0]}); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (n *Node) serve(peer string, conn net.Conn) {
	var job [1]byte
	if _, err := io.ReadFull(conn, job[:]); err != nil {
		return
	}

	for _, j := range n.jobs {
		if j.Serve != nil && j.Role[0] == job[0] {
			j.Serve(peer, conn)
		}
	}
}

func (n *Node) registerMetrics() {
	registerMeshMetrics(n.Metrics, n.MeshStats)
	for _, result := range wire.AllResults() {
		n.Metrics.Counter("mailquorum_mesh_messages_total", result)
	}

	n.Metrics.GaugeFunc("mailquorum_config_version", func() float64 { return float64(n.ConfigState().Running) })
	n.Metrics.BoolFunc("mailquorum_config_reload_failed", func() bool { return n.ConfigState().Reason != "" })
	n.Metrics.BoolFunc("mailquorum_database_unwritable", n.isUnwritable)
	n.Metrics.BoolFunc("mailquorum_database_damaged", n.isDamaged)
}

// Boot returns the number of this start, which Run chooses.
func (n *Node) Boot() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.boot
}

// registerMeshMetrics registers the metrics of the links to other nodes. read is called at each scrape.
func registerMeshMetrics(m *telemetry.Metrics, read func() mesh.Stats) {
	m.CounterFunc("mailquorum_mesh_received_bytes_total", func() float64 { return float64(read().BytesIn) })
	m.CounterFunc("mailquorum_mesh_sent_bytes_total", func() float64 { return float64(read().BytesOut) })
	m.CounterFunc("mailquorum_mesh_recovered_messages_total", func() float64 { return float64(read().Repaired) })
	m.GaugeFunc("mailquorum_mesh_links", func() float64 { return float64(read().Links) })
	m.CounterFunc("mailquorum_mesh_dropped_total", func() float64 { return float64(read().Dropped) }, "queue_full")
	m.CounterFunc("mailquorum_mesh_dropped_total", func() float64 { return float64(read().Strangers) }, "unknown_key")
}
