// Package daemon runs one host of a monitor, as `mailquorum run` does. The demo and the tests of whole
// clusters use it too.
//
//	daemon.go       Run, and the supervisor that restarts the node within the process for each change
//	plan.go         decides which version of the configuration to run
//	node.go         builds the node from that, with agent.go, coordinator.go, destinations.go, feeds.go and http.go
//	startup.go      tells the log and systemd what the node waits for
//	log.go          keeps a log that nobody reads from stopping the node
//	memory.go       keeps a large monitor from taking twice the memory that it uses
//	backup          saves and restores the host's directories
package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"mailquorum/agent"
	"mailquorum/agent/journal"
	"mailquorum/coordinator"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/web"
	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/config"
	"mailquorum/internal/instant"
	"mailquorum/internal/sqlite"
	"mailquorum/internal/wait"
	"mailquorum/probes/outbound"
	"mailquorum/probes/smtp"
	"mailquorum/setup"
)

// Options configure Run. Only Host is required.
type Options struct {
	Host    setup.Host
	Region  string             // names a host that is alone, at its first start; default: setup.DefaultRegion
	Version string             // of the program
	Stderr  io.Writer          // gets the log, and may block; nil: none
	Reload  <-chan os.Signal   // SIGHUP
	Notify  func(state string) // tells the service manager (sd_notify(3)): see NotifySystemd

	Network Network
	Hooks   Hooks
}

// Network replaces the real one, for the demo and for tests. Each field may be nil.
type Network struct {
	Listen   func(address string) (net.Listener, error)
	Dial     mesh.DialFunc
	RootCAs  *x509.CertPool // in place of the system's
	Resolver smtp.Resolver
}

// Dialer returns the dialer for this network.
func (w Network) Dialer() outbound.Dialer {
	return outbound.Dialer{Dial: w.Dial, TLS: &tls.Config{RootCAs: w.RootCAs}}
}

// Hooks let the demo and tests watch a node. Each field may be nil.
type Hooks struct {
	Started     func(Parts)               // after each start and reload
	Observe     func(incident.Transition) // each decision of the coordinator
	ClockOffset func() time.Duration      // makes the node's wall clock wrong
	Pause       func()                    // blocks while the process is to stand still
	Buttons     []web.Button              // on the status page
}

// Parts are the parts of a running node. Those of a job that it lacks are nil.
type Parts struct {
	Node        *node.Node
	Handler     http.Handler
	Agent       *agent.Agent
	Journal     *journal.Journal
	Coordinator *coordinator.Coordinator
	Store       *store.Store
	History     *history.History
}

// PermanentError is an error that a restart would meet again: the configuration is wrong, it no longer
// lists this host, or another release wrote the state.
type PermanentError struct{ Err error }

func (e PermanentError) Error() string { return e.Err.Error() }
func (e PermanentError) Unwrap() error { return e.Err }

// Run runs the host until ctx ends or the node fails. The error may be a PermanentError.
func Run(ctx context.Context, o Options) error {
	o.Region = cmp.Or(o.Region, setup.DefaultRegion())
	o.Stderr = cmp.Or(o.Stderr, io.Discard)
	if o.Notify == nil {
		o.Notify = func(string) {}
	}

	planner := &planner{host: o.Host, region: o.Region}
	process := &process{
		Options:     o,
		configState: planner.configState,
		asked:       make(chan struct{}, 1),
		port:        keptPort{network: o.Network},
		mainPort:    keptPort{network: o.Network},
		publicPort:  keptPort{network: o.Network},
	}
	log := newLogBuffer(o.Stderr)
	defer log.close()

	s := &supervisor{Options: o, planner: planner, newLogger: log.newLogger, run: process.runNode, asked: process.asked}
	err := s.serve(ctx)
	return errors.Join(err, process.close())
}

// runningNode is what the supervisor can ask of a node that has started.
type runningNode struct {
	isAlive    func() bool
	takeLabels func(*plan) bool // see process.takeLabels
	reportNow  func()
}

// supervisor runs a node, and restarts it within the process for each reload that changes more than labels.
type supervisor struct {
	Options
	planner   *planner
	newLogger func(config.Log) *slog.Logger
	run       func(ctx context.Context, p *plan, log *slog.Logger, ready func(runningNode)) error
	asked     <-chan struct{} // a command has asked for this host's state, as it does after Host.RequestReload

	log      *slog.Logger
	good     *plan     // the last that started
	stopping time.Time // when the last run began to stop
	request  string    // the last of Host.ReloadRequest that was served
}

const (
	retryPause   = 5 * time.Second        // between attempts to restart, or to open an optional port
	requestPoll  = 5 * time.Second        // between looks for Host.RequestReload
	forwardPause = 250 * time.Millisecond // lets a new version leave for the peers before the links close
)

// serve runs the node until ctx ends or the node fails. A failed reload never ends the process,
// because memory may hold data that a full disk refused.
func (s *supervisor) serve(ctx context.Context) error {
	s.request = s.Host.ReloadRequest()
	p, err := s.planner.makePlan(true)
	if err != nil {
		return PermanentError{err}
	}

	defer s.Notify("STOPPING=1")
	for {
		s.log = s.newLogger(p.node.File.Log)
		logProblems(s.log.Warn, "configuration: ", p.warnings)
		logRefused(s.log, p.refusal)

		next, started, err := s.runOnce(ctx, p)
		switch {
		case ctx.Err() != nil:
			s.log.Info("stopped", "took", time.Since(s.stopping).Round(time.Millisecond))
			return err
		case errors.Is(err, setup.ErrRemoved):
			return PermanentError{err}
		case next != nil:
			if started && err != nil {
				s.log.Error("stopping for the reload", "err", err)
			}
			p = next
		case started && errors.Is(err, sqlite.ErrCorrupt):
			s.log.Error("restarting to replace a damaged database", "err", err)
		case started:
			return markPermanent(err)
		default:
			p, err = s.planAfterFailure(ctx, p, err)
			if err != nil {
				return markPermanent(err)
			}
		}
	}
}

// planAfterFailure returns what to run after p has failed to start. It gives up only if nothing has
// started yet.
func (s *supervisor) planAfterFailure(ctx context.Context, p *plan, failure error) (*plan, error) {
	if earlier := s.planner.fallBack(p, s.good, failure); earlier != nil {
		return earlier, nil
	}
	if s.good == nil {
		return nil, failure
	}

	s.log.Error("cannot restart with the old configuration either; retrying", "err", failure, "next", retryPause)
	s.Notify("WATCHDOG=1")
	wait.For(ctx, retryPause)
	return p, nil
}

// runOnce runs the node with one plan. If a reload stopped it, next is the new one.
func (s *supervisor) runOnce(ctx context.Context, p *plan) (next *plan, started bool, err error) {
	if err := s.planner.prepareStart(p); err != nil {
		s.log.Error("cannot save the configuration: after a restart, the peers must send it again", "err", err)
	}

	running, stop := context.WithCancel(ctx)
	var removed error
	var wg sync.WaitGroup
	watch := func(n runningNode) {
		defer stop()
		next, removed = s.awaitReload(running, p, n)
		s.stopping = time.Now()
		if ctx.Err() != nil {
			s.log.Info("stopping: this node leaves the mesh and closes its databases", "why", context.Cause(ctx))
		}
	}

	err = s.run(running, p, s.log, func(n runningNode) {
		started = true
		s.recordStart(p)
		wg.Go(func() { watch(n) })
		wg.Go(func() { feedWatchdog(running, s.Notify, n.isAlive) })
	})
	if running.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}

	stop()
	wg.Wait()
	return next, started, cmp.Or(removed, err)
}

func (s *supervisor) recordStart(p *plan) {
	if s.good != nil {
		s.log.Info("started again", "took", time.Since(s.stopping).Round(time.Millisecond))
	}
	s.recordPlan(p)
	s.Notify("READY=1")
}

func (s *supervisor) recordPlan(p *plan) {
	s.good = p
	if err := s.planner.recordStart(p); err != nil {
		s.log.Error("cannot save the configuration", "err", err)
	}
	s.answerReload()
}

// relabel puts a new version in force at once, if it changes only labels. It reports whether it did.
func (s *supervisor) relabel(current, next *plan, n runningNode) bool {
	if bundle.Equal(next.newest, current.newest) || !n.takeLabels(next) {
		return false
	}

	s.log.Info("the new configuration needs no restart", "version", next.newest.Version)
	logProblems(s.log.Warn, "configuration: ", next.warnings)
	if err := s.planner.prepareStart(next); err != nil {
		s.log.Error("cannot save the configuration: after a restart, the peers must send it again", "err", err)
	}
	n.reportNow()
	s.recordPlan(next)
	return true
}

// answerReload tells a command that waits for its reload to look at the result.
func (s *supervisor) answerReload() {
	_ = s.Host.AnswerReload(s.request) // the command gives up, and points to the log
}

// awaitReload waits until a reload yields another plan, or the clock is set back. It returns nil when ctx ends. Its
// only error is setup.ErrRemoved.
func (s *supervisor) awaitReload(ctx context.Context, current *plan, n runningNode) (*plan, error) {
	retry := time.Tick(current.newest.Roster.Timing.WithDefaults().Upkeep)
	clock := newClockWatch(s.Hooks.ClockOffset)
	for {
		isRequested, mayRelabel := false, false
		var forwarded time.Time
		select {
		case <-ctx.Done():
			return nil, nil
		case <-s.Reload:
			s.log.Info("received SIGHUP")
			isRequested = true
		case <-time.After(instant.UntilTick(time.Now(), requestPoll)):
			if step := clock.stepBack(); step > maxStepBack {
				// What the node knows now lies in the future. A start corrects such times, so that is done in one place.
				s.log.Warn("the clock was set back: starting again", "by", step.Round(time.Second))
				s.Notify("RELOADING=1")
				return current, nil
			}
			if !s.takeRequest() {
				continue
			}
			isRequested, mayRelabel = true, current.isAlone
		case <-s.asked:
			if !s.takeRequest() {
				continue
			}
			isRequested, mayRelabel = true, current.isAlone
		case <-current.latest.Changed():
			s.log.Info("received a newer configuration", "version", current.latest.Get().Version)
			mayRelabel, forwarded = true, time.Now().Add(forwardPause)
		case <-retry:
			if current.refusal == nil || current.isAlone {
				continue
			}
			// Another failure to start needs a person: each try stops the node.
			isRequested = s.Network.isPortFreed(current.refusal)
		}

		next, err := s.planner.makePlan(isRequested)
		if err == nil && mayRelabel && s.relabel(current, next, n) {
			current = next
			continue
		}

		if !forwarded.IsZero() {
			wait.For(ctx, time.Until(forwarded))
			if err == nil && !bundle.Equal(next.newest, current.latest.Get()) { // one restart serves both
				next, err = s.planner.makePlan(false)
			}
		}
		switch {
		case errors.Is(err, setup.ErrRemoved):
			return nil, err
		case err != nil:
			logRefused(s.log, err)
			s.answerReload()
		case !isRequested && bundle.Equal(next.newest, current.newest) && bundle.Equal(next.running, current.running):
		default:
			s.log.Info("reloading the configuration", "version", next.newest.Version)
			s.Notify("RELOADING=1")
			return next, nil
		}
	}
}

// takeRequest reports whether a command has asked for a reload since the last call.
func (s *supervisor) takeRequest() bool {
	request := s.Host.ReloadRequest()
	if request == s.request || request == "" {
		return false
	}
	s.request = request
	return true
}

// markPermanent wraps an error that a restart would meet again.
func markPermanent(err error) error {
	op, isNetwork := errors.AsType[*net.OpError](err)
	isPrivilegedPort := isNetwork && op.Op == "listen" && errors.Is(err, fs.ErrPermission)
	if isPrivilegedPort || errors.Is(err, sqlite.ErrVersion) {
		return PermanentError{err}
	}
	return err
}

// logRefused logs why a configuration is not run, if err is not nil.
func logRefused(log *slog.Logger, err error) {
	const message = "the new configuration is refused, the old one stays"
	if problems, ok := errors.AsType[config.Problems](err); ok {
		logProblems(log.Error, message+": ", problems)
	} else if err != nil {
		log.Error(message, "err", err)
	}
}

func logProblems(log func(string, ...any), prefix string, problems config.Problems) {
	for _, p := range problems {
		log(prefix+p.Text, "file", p.File, "line", p.Line, "column", p.Column)
	}
}
