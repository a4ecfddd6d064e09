package notify_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

const (
	cluster = "test"
	rank    = 4 * time.Second
	settle  = 15 * time.Second
)

// world is three coordinators, the gossip between them, and PagerDuty.
type world struct {
	t      testing.TB
	roster *roster.Roster
	keys   map[string]roster.PrivateKey
	mu     sync.Mutex // guards the nodes' fields: stories change them while pipelines run
	pd     *pagersim.Server
	called string           // the name under which pd is configured; "" is the default
	second *pagersim.Server // the second destination
	nodes  []*node
	routes []notify.Route // besides the route to PagerDuty
	delay  time.Duration  // how long gossip takes
	lose   func() bool    // whether gossip loses the next message, which repair delivers later
	late   []string       // triggers sent by a node that knew of the close

	revision int             // the revision of the next decisions; 0: alerts have no revisions
	severity notify.Severity // the severity of that revision
}

// node is a coordinator: a store that outlives crashes and a pipeline that does not.
type node struct {
	w      *world
	name   string
	store  *store.Store
	p      *notify.Pipeline
	cancel context.CancelFunc
	done   chan struct{}
	life   int           // counts starts; work from an earlier one has no effect
	group  int           // nodes of different groups do not hear each other
	noPD   bool          // PagerDuty cannot be reached from here
	slow   time.Duration // an answer takes this long
	open   map[api.AlertID]notify.Need
	since  map[api.AlertID]time.Time // when each entry of open was set
}

func newWorld(t testing.TB) *world {
	w := &world{
		t:      t,
		keys:   map[string]roster.PrivateKey{},
		pd:     &pagersim.Server{},
		second: &pagersim.Server{},
		delay:  50 * time.Millisecond,
		lose:   func() bool { return false },
	}
	w.roster = &roster.Roster{Cluster: cluster}
	for _, name := range []string{"c1", "c2", "c3"} {
		w.keys[name] = roster.GenerateKey()
		w.roster.Nodes = append(w.roster.Nodes, roster.Node{Name: name, Role: roster.Coordinator, Key: w.keys[name].Public()})
	}
	w.keys["a1"] = roster.GenerateKey()
	w.roster.Nodes = append(w.roster.Nodes, roster.Node{Name: "a1", Role: roster.Agent, Key: w.keys["a1"].Public()})
	for _, n := range w.roster.Coordinators() {
		w.nodes = append(w.nodes, &node{
			w:     w,
			name:  n.Name,
			store: store.NewInMemory(),
			open:  map[api.AlertID]notify.Need{},
			since: map[api.AlertID]time.Time{},
		})
	}
	return w
}

// start starts every node and lets it settle.
func (w *world) start() {
	for _, n := range w.nodes {
		n.start()
	}
	time.Sleep(settle)
	synctest.Wait()
}

func (w *world) stop() {
	for _, n := range w.nodes {
		n.stop()
	}
}

// ranked returns the nodes in the order in which they try to send the alert.
func (w *world) ranked(alert api.AlertID) []*node {
	out := make([]*node, len(w.nodes))
	for _, n := range w.nodes {
		out[notify.CoordinatorRank(alert.Key(), n.name, []string{"c1", "c2", "c3"})] = n
	}
	return out
}

// calls returns PagerDuty's calls with that action. If accepted is set, it returns only accepted
// calls.
func (w *world) calls(action store.Action, accepted bool) (out []pagersim.Call) {
	for _, c := range w.pd.RecordedCalls() {
		if c.Action == string(action) && (c.Accepted || !accepted) {
			out = append(out, c)
		}
	}
	return out
}

func (w *world) openAlerts() (n int) {
	for _, i := range w.pd.Incidents() {
		if i.Open() {
			n++
		}
	}
	return n
}

func (n *node) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w := n.w
	w.mu.Lock()
	n.life++
	life := n.life
	w.mu.Unlock()
	transport := roundTripper(func(r *http.Request) (*http.Response, error) { return n.roundTrip(r, life, w.pd) })
	first, err := pagerduty.New(pagerduty.Config{
		Name:       w.called,
		URL:        "https://pd.test",
		RoutingKey: secret.New("routing-key-marker"),
		Transport:  transport,
		Sharing:    3,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	second, err := pagerduty.New(pagerduty.Config{Name: "second", URL: "https://second.test",
		RoutingKey: secret.New("routing-key-marker"),
		Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			if !n.lives(life) {
				return nil, errors.New("crashed")
			}
			return (testnet.Transport{Handler: w.second}).RoundTrip(r)
		})})
	if err != nil {
		w.t.Fatal(err)
	}
	p, err := notify.New(notify.Config{
		Self:   n.name,
		Roster: w.roster,
		Store:  n.store,
		Routes: append([]notify.Route{{To: first, StandIn: second, Only: &notify.Selection{Alerts: []string{"mx"}}}},
			w.routes...),
		Needed: func(e notify.Event) notify.Need {
			w.mu.Lock()
			need := n.open[e.Alert]
			w.mu.Unlock()
			if e.Action == store.Resolve && need != notify.Hold {
				return notify.Send + notify.Drop - need
			}
			return need
		},
		Seal: func(b []byte) []byte { return wire.Seal(cluster, wire.KindReceipt, n.name, w.keys[n.name], b) },
		Gossip: func(msg []byte) {
			if n.lives(life) {
				n.gossip(msg)
			}
		},
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	done := make(chan struct{})
	w.mu.Lock()
	for k, need := range n.open {
		if need == notify.Send {
			p.RequeueUndelivered(notify.TriggerJob(time.Now(), w.event(k)))
		}
	}
	n.p, n.cancel, n.done = p, cancel, done
	w.mu.Unlock()
	go func() { defer close(done); p.Run(ctx) }()
	w.meet()
}

// meet is a round of push/pull between all that can hear each other.
func (w *world) meet() {
	for _, n := range w.nodes {
		for _, o := range w.nodes {
			if n == o || n.p == nil || o.p == nil || o.group != n.group {
				continue
			}
			for _, c := range o.store.AllReceipts() {
				n.receive(n.p, c.Raw)
			}
		}
	}
}

func (n *node) stop() {
	if n.p != nil {
		n.cancel()
		<-n.done
		n.w.mu.Lock()
		n.p = nil
		n.w.mu.Unlock()
	}
}

func (n *node) lives(life int) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.life == life
}

// crash stops the node between two instructions. Its later actions have no effect on the world and
// none on its store.
func (n *node) crash() {
	if n.p == nil {
		return
	}
	n.w.mu.Lock()
	n.life++
	n.p = nil
	n.w.mu.Unlock()
	n.cancel()
	kept := store.NewInMemory()
	for _, j := range n.store.ListJobs(true) {
		kept.Note(store.Change{Jobs: []store.Job{j}})
	}
	for _, j := range n.store.ListJobs(true) {
		kept.UpdateJob(j.JobID, func(k *store.Job) { *k = j })
	}
	kept.Note(store.Change{Receipts: n.store.AllReceipts()})
	n.store = kept
}

func (n *node) roundTrip(r *http.Request, life int, pd *pagersim.Server) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	n.w.mu.Lock()
	unreachable, slow := n.noPD, n.slow
	for k, need := range n.open {
		if need == notify.Drop && n.since[k].Before(time.Now()) && n.life == life &&
			bytes.Contains(body, []byte(`"trigger"`)) && bytes.Contains(body, []byte(`"`+k.Key()+`"`)) {
			n.w.late = append(n.w.late, n.name+" triggered "+k.Key()+" after it had closed it")
		}
	}
	n.w.mu.Unlock()
	if unreachable || !n.lives(life) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("no route to host")}
	}
	if slow > 0 { // timers that are due at once share the bubble's race context; see golang/go#78156
		select {
		case <-time.After(slow):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	if !n.lives(life) {
		return nil, errors.New("crashed")
	}
	return (testnet.Transport{Handler: pd}).RoundTrip(r)
}

func (n *node) gossip(msg []byte) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, o := range n.w.nodes {
		if o == n || o.p == nil || o.group != n.group {
			continue
		}
		if n.w.lose() {
			time.AfterFunc(repair, o.repair)
			continue
		}
		life, p := o.life, o.p
		time.AfterFunc(n.w.delay, func() {
			if o.lives(life) {
				o.receive(p, msg)
			}
		})
	}
}

// repair is how long it takes until digests have found the lost messages. The mesh takes a second or
// two.
const repair = 2 * time.Second

// repair gives the node the state of the peers that it can reach.
func (n *node) repair() {
	n.w.mu.Lock()
	p, others := n.p, []*store.Store{}
	for _, o := range n.w.nodes {
		if o != n && o.p != nil && o.group == n.group {
			others = append(others, o.store)
		}
	}
	n.w.mu.Unlock()
	for _, o := range others {
		for _, c := range o.AllReceipts() {
			if p != nil {
				n.receive(p, c.Raw)
			}
		}
	}
}

func (n *node) receive(p *notify.Pipeline, msg []byte) {
	e, err := wire.Parse(msg)
	if err == nil {
		_, err = p.ReceiveReceipt(time.Now(), e, msg)
	}
	if err != nil {
		n.w.t.Errorf("%s refused a receipt with the error %v, want it accepted", n.name, err)
	}
}

func event(alert api.AlertID) notify.Event {
	return notify.Event{Alert: alert, Summary: "outage: mx", Severity: notify.Critical, Source: "example",
		Component: "mx", Services: []string{"mx"}, Class: "outage", At: time.Now(),
		Details: map[string]any{"votes": "3 of 5"}}
}

func (w *world) event(alert api.AlertID) notify.Event {
	e := event(alert)
	if w.revision > 0 {
		e.Revision, e.Severity = fmt.Sprint(w.revision), w.severity
	}
	return e
}

func alertID(epoch int) api.AlertID {
	return api.AlertID{Cluster: cluster, Subject: "outage/mx", Epoch: uint64(epoch)}
}

// set sets the coordinator's answer when asked whether the incident is open.
func (n *node) set(k api.AlertID, need notify.Need) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.open[k], n.since[k] = need, time.Now()
}

// decide takes the decision on the node, as its incident machine would.
func (n *node) decide(k api.AlertID, open bool) {
	now := time.Now()
	n.set(k, map[bool]notify.Need{true: notify.Send, false: notify.Drop}[open])
	if open {
		n.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(now, n.w.event(k))}})
	} else {
		n.store.Note(store.Change{Jobs: notify.ResolveJobs(now, rank, n.w.event(k))})
	}
	if n.p != nil {
		n.p.Wake()
	}
}

func (w *world) decide(k api.AlertID, open bool) {
	for i, n := range w.nodes {
		if i > 0 {
			time.Sleep(100 * time.Millisecond)
		}
		n.decide(k, open)
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
