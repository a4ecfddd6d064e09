// Package demo runs a cluster in one process: a mail provider with faults, five regions,
// three coordinators on a real mesh, and a paging service. `mailquorum demo` plays an
// outage over loopback. The tests run the same cluster in virtual time on an in-memory
// network.
package demo

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"mailquorum/agent"
	"mailquorum/agent/journal"
	"mailquorum/coordinator"
	"mailquorum/coordinator/history"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
	"mailquorum/internal/node"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/telemetry"
	"mailquorum/internal/testing/mailtest"
	"mailquorum/internal/testing/pagerdutytest"
	"mailquorum/probes"
	"mailquorum/probes/control"
	"mailquorum/probes/imap"
	"mailquorum/probes/smtp"
)

// Service is the name of the one service in the world.
const Service = "acme-inbound"

// regions of the world, with their failure domains.
var regions = []roster.Region{
	{Name: "eu-west", Domain: "cloud-a"}, {Name: "us-east", Domain: "cloud-a"}, {Name: "ap-south", Domain: "cloud-b"},
	{Name: "sa-east", Domain: "cloud-b"}, {Name: "eu-north", Domain: "cloud-c"},
}

const (
	routingKey   = "demo0000demo0000demo0000demo0000"
	providerHost = "mail.acme.test"
	pagerHost    = "events.pager.test"
	coordinators = 3
)

// Options configure a World.
type Options struct {
	Fabric   Fabric
	Dir      string // for the databases
	Timing   roster.Timing
	Transit  time.Duration // the provider's healthy delay
	Controls int           // targets outside the provider; three or more are advised
	Version  string
	Log      *slog.Logger
	Observe  func(node string, n incident.Notice) // may be nil
	Ahead    func(node string) time.Duration      // offset of an agent's clock; may be nil
	Pages    []notify.Route                       // besides the paging service
}

// World is a running cluster with its provider and paging service.
type World struct {
	opt      Options
	Roster   *roster.Roster
	Provider *mailtest.Provider
	Pager    *pagerdutytest.Server
	Agents   map[string]*Node[*agent.Agent]
	Coords   map[string]*Node[*coordinator.Coordinator]

	ca        *mailtest.CA
	keys      map[string]roster.PrivateKey
	targets   []control.Target
	pagerURL  string
	journals  map[string]*journal.Journal
	histories map[string]*history.History
	stores    map[string]*store.Store
	closers   []func() error
}

// Node is a daemon of the world, which can be stopped and started again.
type Node[T any] struct {
	Daemon  T
	Metrics *telemetry.Metrics
	stop    context.CancelFunc
	done    chan struct{}
	close   func() error
}

// Stop ends the daemon and closes its databases.
func (n *Node[T]) Stop() error {
	n.stop()
	<-n.done
	return n.close()
}

// NewWorld builds and starts everything.
func NewWorld(opt Options) (*World, error) {
	w := &World{opt: opt, Agents: map[string]*Node[*agent.Agent]{}, Coords: map[string]*Node[*coordinator.Coordinator]{},
		keys: map[string]roster.PrivateKey{}, journals: map[string]*journal.Journal{}, histories: map[string]*history.History{}, stores: map[string]*store.Store{}}
	if err := w.start(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

func (w *World) start() error {
	for _, start := range []func() error{w.startProvider, w.startControls, w.startPager} {
		if err := start(); err != nil {
			return err
		}
	}
	listeners, err := w.buildRoster()
	if err != nil {
		return err
	}
	for _, n := range w.Roster.Nodes {
		if err := w.StartNode(n.Name, listeners[n.Name]); err != nil {
			return fmt.Errorf("starting %s: %w", n.Name, err)
		}
	}
	return nil
}

func (w *World) startProvider() (err error) {
	if w.ca, err = mailtest.NewCA(); err != nil {
		return err
	}
	users := make([]mailtest.User, len(regions))
	for i, g := range regions {
		users[i] = mailtest.User{Name: "canary-" + g.Name, Password: "demo-" + g.Name}
	}
	w.Provider, err = mailtest.StartProvider(mailtest.ProviderConfig{
		Listen: w.opt.Fabric.Listen,
		Host:   providerHost, Domain: "acme.test", SMTPS: providerHost + ":0", IMAPS: providerHost + ":0",
		Users: users, CA: w.ca,
	})
	if err != nil {
		return fmt.Errorf("starting the provider: %w", err)
	}
	w.closers = append(w.closers, w.Provider.Close)
	w.Provider.Set(mailtest.Delay(w.opt.Transit))
	return nil
}

// listen opens any port of a host, and returns the address to dial.
func (w *World) listen(host string) (net.Listener, string, error) {
	l, err := w.opt.Fabric.Listen(host + ":0")
	if err != nil {
		return nil, "", err
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	return l, net.JoinHostPort(host, port), err
}

// startControls starts TLS servers for the agents' control probes.
func (w *World) startControls() error {
	for i := range w.opt.Controls {
		host := fmt.Sprintf("control-%d.test", i+1)
		cert, err := w.ca.Leaf(host)
		if err != nil {
			return err
		}
		l, address, err := w.listen(host)
		if err != nil {
			return err
		}
		w.targets = append(w.targets, control.Target{Name: fmt.Sprintf("control-%d", i+1), Kind: control.TLS, Address: address})
		w.serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{cert}}), http.NotFoundHandler())
	}
	return nil
}

func (w *World) startPager() error {
	l, address, err := w.listen(pagerHost)
	if err != nil {
		return err
	}
	w.Pager = &pagerdutytest.Server{}
	w.pagerURL = "http://" + address
	w.serve(l, w.Pager)
	return nil
}

// serve serves HTTP on l until the world closes.
func (w *World) serve(l net.Listener, h http.Handler) {
	srv := &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, ErrorLog: log.New(io.Discard, "", 0)}
	go srv.Serve(l)
	w.closers = append(w.closers, srv.Close)
}

// buildRoster makes keys, opens the coordinators' mesh ports and writes the roster.
func (w *World) buildRoster() (map[string]net.Listener, error) {
	w.Roster = &roster.Roster{Cluster: "demo", Regions: regions, Timing: w.opt.Timing,
		Services: []roster.Service{{Name: Service, Provider: "acme"}}}
	listeners := map[string]net.Listener{}
	add := func(name string, role roster.Role, region string) error {
		w.keys[name] = roster.GenerateKey()
		n := roster.Node{Name: name, Role: role, Region: region, Key: w.keys[name].Public()}
		if role == roster.Coordinator {
			l, address, err := w.listen(name)
			if err != nil {
				return err
			}
			listeners[name], n.Address = l, address
		}
		w.Roster.Nodes = append(w.Roster.Nodes, n)
		return nil
	}
	for _, g := range regions {
		if err := add("agent-"+g.Name, roster.Agent, g.Name); err != nil {
			return nil, err
		}
	}
	for i := range coordinators {
		if err := add(fmt.Sprintf("coord-%d", i+1), roster.Coordinator, regions[i].Name); err != nil {
			return nil, err
		}
	}
	return listeners, w.Roster.Validate()
}

// StartNode starts a node. l is a coordinator's mesh listener. If it is nil, StartNode
// opens one.
func (w *World) StartNode(name string, l net.Listener) error {
	n, ok := w.Roster.Node(name)
	if !ok {
		return fmt.Errorf("no node is named %q", name)
	}
	if n.Role == roster.Agent {
		return w.startAgent(n)
	}
	if l == nil {
		var err error
		if l, err = w.opt.Fabric.Listen(n.Address); err != nil {
			return err
		}
	}
	return w.startCoordinator(n, l)
}

func (w *World) startAgent(n roster.Node) error {
	j, err := journal.Open(filepath.Join(w.opt.Dir, n.Name+".db"))
	if err != nil {
		return err
	}
	user := "canary-" + n.Region
	pass := secret.New("demo-" + n.Region)
	dial := w.opt.Fabric.Dial(n.Name)
	trust := &tls.Config{RootCAs: w.ca.CertPool()}
	m := telemetry.NewMetrics(w.opt.Version)
	route := agent.Route{Name: n.Region + "-acme", Service: Service, To: user + "@acme.test", Mailbox: "canaries",
		Submit: smtp.Config{Address: w.Provider.Addr("smtps"), TLS: smtp.Implicit, TLSConfig: trust, Username: user, Password: pass,
			From: user + "@acme.test", To: user + "@acme.test", Hello: n.Name + ".test", Dial: dial, Timeout: w.opt.Timing.Interval}}
	var ahead func() time.Duration
	if w.opt.Ahead != nil {
		ahead = func() time.Duration { return w.opt.Ahead(n.Name) }
	}
	nd, err := node.New(node.Config{Roster: w.Roster, Name: n.Name, Key: w.keys[n.Name], Dial: dial, Metrics: m, Log: w.opt.Log, ClockOffset: ahead})
	if err != nil {
		return errors.Join(err, j.Close())
	}
	a, err := agent.New(agent.Config{
		Node: nd, Journal: j, Dial: dial,
		Controls: w.targets, ControlTLS: trust,
		Mailboxes: []imap.Config{{Name: "canaries", Address: w.Provider.Addr("imaps"), TLS: imap.Implicit, TLSConfig: trust,
			Username: user, Password: pass, Dial: dial, Log: w.opt.Log, Watchdog: 10 * time.Second, Backoff: w.opt.Timing.Interval}},
		Routes: []agent.Route{route},
	})
	if err != nil {
		return errors.Join(err, j.Close())
	}
	w.journals[n.Name] = j
	w.Agents[n.Name] = run(a, m, nd.Run, j.Close, w.opt.Log)
	return nil
}

func (w *World) startCoordinator(n roster.Node, l net.Listener) error {
	st, err := store.Open(filepath.Join(w.opt.Dir, n.Name+".db"), w.opt.Log)
	if err != nil {
		return err
	}
	bk, err := history.Open(filepath.Join(w.opt.Dir, n.Name+"-history.db"), w.opt.Log)
	if err != nil {
		return errors.Join(err, st.Close())
	}
	closer := func() error { return errors.Join(bk.Close(), st.Close()) }
	m := telemetry.NewMetrics(w.opt.Version)
	pd, err := w.pagerDuty(n.Name)
	if err != nil {
		return errors.Join(err, closer())
	}
	var observe func(incident.Notice)
	if w.opt.Observe != nil {
		observe = func(x incident.Notice) { w.opt.Observe(n.Name, x) }
	}
	nd, err := node.New(node.Config{Roster: w.Roster, Name: n.Name, Key: w.keys[n.Name], Listener: l, Dial: w.opt.Fabric.Dial(n.Name), Metrics: m, Log: w.opt.Log})
	if err != nil {
		return errors.Join(err, closer())
	}
	c, err := coordinator.New(coordinator.Config{
		Node: nd, Store: st, History: bk, Pages: append([]notify.Route{{To: pd, Subjects: []string{string(api.LevelOutage), string(api.LevelBlind)}}}, w.opt.Pages...),
		Version: w.opt.Version, Observe: observe,
	})
	if err != nil {
		return errors.Join(err, closer())
	}
	w.histories[n.Name], w.stores[n.Name] = bk, st
	w.Coords[n.Name] = run(c, m, nd.Run, closer, w.opt.Log)
	return nil
}

// run starts a daemon on a goroutine of its own.
func run[T any](d T, m *telemetry.Metrics, f func(context.Context) error, closer func() error, lg *slog.Logger) *Node[T] {
	ctx, cancel := context.WithCancel(context.Background())
	n := &Node[T]{Daemon: d, Metrics: m, stop: cancel, done: make(chan struct{}), close: closer}
	go func() {
		defer close(n.done)
		if err := f(ctx); err != nil {
			lg.Error("a daemon failed", "err", err)
		}
	}()
	return n
}

// Close stops everything, the daemons first.
func (w *World) Close() error {
	var errs []error
	for _, n := range w.Agents {
		errs = append(errs, n.Stop())
	}
	for _, n := range w.Coords {
		errs = append(errs, n.Stop())
	}
	for _, closer := range slices.Backward(w.closers) {
		errs = append(errs, closer())
	}
	return errors.Join(errs...)
}

// CountPending counts all agents' unresolved canaries that were sent before the given
// time.
func (w *World) CountPending(before time.Time) (n int, err error) {
	for _, j := range w.journals {
		err = errors.Join(err, j.EachUnfinished(time.Time{}, func(c probes.Canary) {
			neverLeft := c.Outcome == probes.Unknown && c.Accepted.IsZero() // its region had no network
			if c.Sent.Before(before) && !neverLeft {
				n++
			}
		}))
	}
	return n, err
}

// pagerDuty returns a coordinator's destination.
func (w *World) pagerDuty(node string) (notify.Destination, error) {
	return pagerduty.New(pagerduty.Config{RoutingKey: secret.New(routingKey), URL: w.pagerURL,
		Transport: &http.Transport{DialContext: w.opt.Fabric.Dial(node), DisableKeepAlives: true}})
}
