package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/coordinator"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/instant"
	"mailquorum/internal/panics"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/internal/telemetry"
	"mailquorum/internal/wait"
	"mailquorum/probes/reader"
	"mailquorum/setup"
)

// JournalFile is the agent's database in the state directory.
const JournalFile = "agent.db"

// RegionsPath is where every node serves its view of the regions, as a JSON list of setup.RegionState.
const RegionsPath = "/-/regions"

// listenError is the failure to open a port.
type listenError struct {
	error
	address string
}

func (e listenError) Unwrap() error { return e.error }

func (w Network) listen(address string) (l net.Listener, err error) {
	if w.Listen != nil {
		l, err = w.Listen(address)
	} else {
		l, err = net.Listen("tcp", address)
	}
	if err != nil {
		return nil, listenError{err, address}
	}
	return l, nil
}

// isPortFreed reports whether a failure was one to open a port that can be opened now.
func (w Network) isPortFreed(failure error) bool {
	taken, ok := errors.AsType[listenError](failure)
	if !ok {
		return false
	}

	l, err := w.listen(taken.address)
	return err == nil && l.Close() == nil
}

// process holds the parts of a node that outlive a reload. The journal and the store stay open, because on a full disk
// their newest data exists only in memory. The history's file stays open, because checking it takes up to two seconds.
type process struct {
	Options
	configState func() wire.Config
	asked       chan struct{} // see supervisor.asked

	journal  *journal.Journal
	store    *store.Store
	history  *history.History
	spare    *history.Spare
	claims   node.Claims
	port     keptPort
	setups   *node.Setups
	previous *plan  // of the last run that started, with its newest labels
	lastBoot uint64 // of that run

	pagers []setup.Pager // the configured ones and the former; nil until a coordinator has read them

	lastStates coordinator.LastStates // of that run
	mainPort   keptPort
	publicPort keptPort
}

// assembly is a node under construction.
type assembly struct {
	Parts
	plan *plan
	log  *slog.Logger

	mux    *http.ServeMux
	public http.Handler // the public view; nil without a coordinator
	pages  atomic.Pointer[pages]

	changes chan notify.Change // see announceChange

	isLoginClosed atomic.Bool // for lack of a valid web.yml
	optionalPorts []*optionalPort

	mailboxes []reader.Config // of the agent; the providers' notices are read with their tokens

	background []func(context.Context)
	databases  []func() error // whether each can be written; the store and the history replace their own files
	cleanups   []func()
}

func (a *assembly) close() {
	for _, cleanup := range slices.Backward(a.cleanups) {
		cleanup()
	}
}

// runNode runs a node and its jobs with one plan, until ctx ends. It calls ready once the node listens.
func (p *process) runNode(ctx context.Context, first *plan, log *slog.Logger, ready func(runningNode)) error {
	a := &assembly{plan: first, log: log, mux: http.NewServeMux()}
	defer a.close()
	if err := p.assemble(ctx, a); err != nil {
		return err
	}

	ctx, stop := untilDamaged(ctx, a.databases...)
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, task := range a.background {
		wg.Go(func() { task(ctx) })
	}
	wg.Go(func() { reportStartup(ctx, a.Node, first, p.Notify) })

	p.previous = first
	defer func() { p.lastBoot = a.Node.Boot() }()
	if a.Coordinator != nil {
		defer p.keepLastStates(a)
	}
	ready(runningNode{
		isAlive:    a.Node.IsAlive,
		takeLabels: func(next *plan) bool { return p.takeLabels(a, next) },
		reportNow:  a.Node.ReportNow,
	})
	if p.Hooks.Started != nil {
		p.Hooks.Started(a.Parts)
	}
	return errors.Join(a.Node.Run(ctx), stop())
}

// takeLabels gives the running node the labels of a plan. It does nothing, and returns false, if a start with that plan
// could change anything else.
func (p *process) takeLabels(a *assembly, next *plan) bool {
	before := p.previous
	lacksNothing := before.refusal == nil && next.refusal == nil && !a.isLoginClosed.Load()
	isSameHost := before.isAlone == next.isAlone && before.newest.IsSignedBy(next.newest.Signer) &&
		before.newest.Roster.Hash() == next.newest.Roster.Hash()
	if !lacksNothing || !isSameHost || !before.node.DiffersOnlyInLabels(next.node) {
		return false
	}

	if a.Coordinator != nil {
		a.Coordinator.RenameCustomers(next.node.File.CustomerNames())
		p.buildPages(a, next.node)
		a.announceChange(before, next)
	}
	p.previous = next
	return true
}

// keepLastStates keeps the states of a coordinator that has stopped. That runs the code of the status page.
func (p *process) keepLastStates(a *assembly) {
	_ = panics.Catch(a.log, func() error { // without them, the public view says that it does not know
		p.lastStates = a.Coordinator.LastStates()
		return nil
	})
}

// assemble builds the node with its jobs, and opens its ports.
func (p *process) assemble(ctx context.Context, a *assembly) error {
	p.mainPort.keepAt(a.plan.node.Region.Listen)
	if a.plan.has(roster.Coordinator) {
		p.publicPort.keepAt(a.plan.node.File.HTTP.PublicListen)
	} else {
		p.publicPort.close()
	}

	if err := p.newNode(a); err != nil {
		return err
	}
	if a.plan.has(roster.Agent) {
		if err := p.addAgent(ctx, a); err != nil {
			return err
		}
	} else {
		p.port.close()
	}
	if a.plan.has(roster.Coordinator) {
		if err := p.addCoordinator(ctx, a); err != nil {
			return err
		}
	} else if !a.plan.self.IsCoordinator() {
		p.forgetPagers(a.log)
	}

	if n := a.plan.node; n.PushURL != "" {
		push := telemetry.Push{
			URL:      n.PushURL,
			Login:    n.PushLogin,
			Instance: n.Name,
			Every:    a.Node.Timing.Upkeep / 4,
			Log:      a.log,
		}
		a.background = append(a.background, func(ctx context.Context) { a.Node.Metrics.RunPush(ctx, push) })
	}

	a.Node.HandleHealth(a.mux)
	a.mux.HandleFunc("GET "+RegionsPath, func(w http.ResponseWriter, _ *http.Request) {
		wait.Signal(p.asked)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(setup.DescribeRegions(a.Node)) // the client has gone
	})
	a.Handler = a.mux

	return p.startServers(a)
}

func (p *process) newNode(a *assembly) (err error) {
	plan := a.plan
	cfg := node.Config{
		Roster:        plan.newest.Roster,
		Name:          plan.self.Name,
		Key:           plan.key,
		LastBoot:      p.lastBoot,
		Claims:        &p.claims,
		Setups:        p.loadSetups(a.log),
		Bundles:       plan.latest,
		ConfigState:   func() wire.Config { return p.describeConfig(a) },
		Upkeep:        p.watchUpkeep(a),
		ServeOperator: setup.ServeSigner,
		Dial:          p.Network.Dial,
		ClockOffset:   p.Hooks.ClockOffset,
		Metrics:       telemetry.NewMetrics(p.Version),
		Log:           a.log,
	}
	if plan.self.Joining {
		cfg.Claim = plan.ownKey
	}

	// With an earlier version the host may lack a port for its address. It then only calls out.
	if address := plan.node.Region.MeshListen; address != "" && plan.self.Address != "" {
		cfg.Listener, err = p.Network.listen(address)
		if err != nil {
			return fmt.Errorf("listening for the mesh: %w. Free that port, or give the region's address another", err)
		}
		a.cleanups = append(a.cleanups, func() { cfg.Listener.Close() })
	}

	a.Node, err = node.New(cfg)
	return err
}

// describeConfig returns what the node's reports say about its configuration.
func (p *process) describeConfig(a *assembly) wire.Config {
	state := p.configState()
	state.IsLoginClosed = a.isLoginClosed.Load()
	return state
}

// loadSetups returns which mail has worked, and reads that from the disk the first time. Without it the node still
// starts, because the other nodes and the last day's test messages tell it again.
func (p *process) loadSetups(log *slog.Logger) *node.Setups {
	if p.setups != nil {
		return p.setups
	}

	saved, readErr := p.Host.ReadWorked()
	setups, err := node.LoadSetups(saved, p.Host.SaveWorked)
	if err = errors.Join(readErr, err); err != nil {
		log.Error("cannot read which mail has worked: learning it again", "err", err)
	}
	p.setups = setups
	return setups
}

// openJournal opens the journal, unless it is open and sound.
func (p *process) openJournal(log *slog.Logger) (err error) {
	switch {
	case p.journal == nil:
		p.journal, err = journal.Resume(p.Host.StatePath(JournalFile))
	case p.journal.MustReopen():
		p.journal, err = p.journal.Reopen()
	default:
		return nil
	}
	if err != nil {
		return err
	}

	if err := p.journal.CorruptionError(); err != nil {
		log.Error("the journal was damaged: its test messages are no longer tracked", "err", err)
	}
	return nil
}

func (p *process) close() (err error) {
	p.port.close()
	p.mainPort.close()
	p.publicPort.close()
	if p.journal != nil {
		err = p.journal.Close()
	}
	if p.store != nil {
		err = errors.Join(err, p.store.Close())
	}
	return errors.Join(err, p.closeHistories())
}

// untilDamaged returns a context that ends when a database turns out to be damaged. stop ends it
// too, and returns that damage. The supervisor then restarts the node, which replaces the file.
func untilDamaged(ctx context.Context, writable ...func() error) (_ context.Context, stop func() error) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for wait.For(ctx, instant.UntilTick(time.Now(), 5*time.Second)) {
			for _, check := range writable {
				if err := check(); errors.Is(err, sqlite.ErrCorrupt) {
					cancel(err)
				}
			}
		}
	}()

	return ctx, func() error {
		cancel(nil)
		if err := context.Cause(ctx); errors.Is(err, sqlite.ErrCorrupt) {
			return err
		}
		return nil
	}
}
