package cluster

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/agent/check"
	"mailquorum/coordinator/incident"
	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/setup"
)

// Host is a machine of the world, on which the daemon and the commands can run. Only Parts and
// the methods that begin with Set are safe for concurrent use.
type Host struct {
	setup.Host
	Name string // on the network: NAME.monitor.test

	world      *World
	region     string
	offset     atomic.Int64 // of its clock, in nanoseconds
	lookupTime atomic.Int64 // in nanoseconds
	stop       func() error // nil while the daemon is stopped

	mu    sync.Mutex
	parts daemon.Parts
}

// NewHost returns a machine with nothing on it. If it runs alone, name is its region. Close stops only
// the hosts that are in w.Hosts.
func (w *World) NewHost(name string) *Host {
	dir := filepath.Join(w.opt.Dir, name)
	files := setup.Host{File: filepath.Join(dir, config.FileName), State: filepath.Join(dir, "state"), Speed: w.opt.Speed}
	h := &Host{Host: files, Name: name + ".monitor.test", world: w, region: name}
	h.SetRoundTrip(2 * cmp.Or(w.delays.OneWay[name], w.delays.OneWay[""]))
	h.SetLookupTime(w.delays.Lookup)
	return h
}

// WriteConfig writes the file, and the first value of each secret that the world knows.
func (h *Host) WriteConfig(text string) error {
	if err := os.MkdirAll(h.ConfigPath(), 0o700); err != nil {
		return err

	}
	for name, value := range secrets {
		if err := h.WriteSecret(config.SecretsDir, name, secret.New(value)); err != nil {
			return err
		}
	}
	for i := 1; i <= MaxCustomers && strings.Contains(text, CustomerDomain(i)); i++ {
		if err := h.WriteSecret(config.SecretsDir, Customer(i), secret.New(Password)); err != nil {
			return err
		}
	}

	return os.WriteFile(h.File, []byte(text), 0o600)
}

// Network returns the world as the host sees it.
func (h *Host) Network() daemon.Network {
	w := h.world
	dial := w.Network.Dial(h.Name)
	return daemon.Network{
		Listen: func(address string) (net.Listener, error) { return w.Network.Listen(h.qualify(address)) },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			name, _, _ := net.SplitHostPort(address)
			if err := h.awaitLookup(ctx, name); err != nil {
				return nil, &net.OpError{Op: "dial", Net: network, Err: err}
			}
			return dial(ctx, network, h.qualify(address))
		},
		RootCAs: w.CA.CertPool(), Resolver: hostResolver{h},
	}
}

// qualify replaces loopback, or all interfaces, by the host's name.
func (h *Host) qualify(address string) string {
	if host, port, err := net.SplitHostPort(address); err == nil && (host == "" || host == "127.0.0.1") {
		return net.JoinHostPort(h.Name, port)
	}
	return address
}

// Start starts the daemon, as `mailquorum run` does. It returns once that listens, or has failed.
func (h *Host) Start() {
	opt := h.world.opt
	started := make(chan struct{})
	signalStart := sync.OnceFunc(func() { close(started) })
	hooks := daemon.Hooks{
		Started: func(p daemon.Parts) {
			h.setParts(p)
			signalStart()
		},
		ClockOffset: func() time.Duration { return time.Duration(h.offset.Load()) },
		Buttons:     opt.Buttons,
	}
	if opt.Observe != nil {
		hooks.Observe = func(n incident.Transition) { opt.Observe(h.region, n) }
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	h.stop = func() error {
		cancel()
		return <-ended
	}

	run := daemon.Options{
		Host:    h.Host,
		Region:  h.region,
		Version: opt.Version,
		Stderr:  opt.Log,
		Network: h.Network(),
		Hooks:   hooks,
	}
	if opt.Adjust != nil {
		opt.Adjust(h.region, &run)
	}

	go func() {
		ended <- daemon.Run(ctx, run)
		h.setParts(daemon.Parts{})
		signalStart()
	}()
	<-started
}

// Stop ends the daemon if it was started, and returns its error. It may have exited by itself.
func (h *Host) Stop() error {
	if h.stop == nil {
		return nil
	}

	err := h.stop()
	h.stop = nil
	h.setParts(daemon.Parts{})
	return err
}

// Parts returns the parts of the daemon's last start or reload. They are nil while it does not run.
func (h *Host) Parts() daemon.Parts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.parts
}

func (h *Host) setParts(p daemon.Parts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.parts = p
}

// SetClockOffset makes the daemon's wall clock wrong by d.
func (h *Host) SetClockOffset(d time.Duration) { h.offset.Store(int64(d)) }

// SetDown makes the host's packets vanish, or ends that.
func (h *Host) SetDown(down bool) { h.world.Network.Isolate(h.Name, down) }

// Join does what `mailquorum join` does with the invitation's file.
func (h *Host) Join(inv *setup.Invitation) error {
	inv, err := setup.DecodeInvitation(inv.Encode())
	if err == nil {
		_, _, err = h.Host.Join(time.Now(), inv)
	}
	return err
}

// Invite does what `mailquorum region add` does. By default an invitation lasts a day.
func (h *Host) Invite(ctx context.Context, o setup.InviteOptions) ([]*setup.Invitation, error) {
	d, err := h.ReadDraft(h.region, nil)
	if err != nil {
		return nil, err
	}

	o.Options = h.completeOptions(o.Options)
	o.Validity = cmp.Or(o.Validity, 24*time.Hour)
	invitations, _, err := h.Host.Invite(ctx, d, o)
	return invitations, err
}

// Apply does what `mailquorum apply` does with a file that has regions.
func (h *Host) Apply(ctx context.Context, o setup.Options) (setup.Result, error) {
	d, err := h.ReadDraft(h.region, nil)
	if err != nil {
		return setup.Result{}, err
	}
	return h.Host.Apply(ctx, d, h.completeOptions(o))
}

// completeOptions adds the host's network, and the defaults of the commands.
func (h *Host) completeOptions(o setup.Options) setup.Options {
	o.Wait = cmp.Or(o.Wait, time.Minute)
	o.Out = cmp.Or(o.Out, h.world.opt.Log, io.Discard)
	o.Dial = h.Network().Dial
	o.Try = func(ctx context.Context, t setup.Trial) error { return h.tryRoutes(ctx, t, o) }
	return o
}

// tryRoutes sends a canary on each route of a trial whose secrets are at hand. It fails unless all arrive.
func (h *Host) tryRoutes(ctx context.Context, t setup.Trial, o setup.Options) error {
	prober := daemon.Prober{Network: h.Network(), Log: slog.New(slog.DiscardHandler)}
	_, isHost := h.KeyOf(t.Node)
	isPortFree := h.Parts().Node == nil // otherwise the real command asks the daemon, which the tests of cmd play
	routes, mailboxes, err := prober.Build(t.Node, func(r config.NodeRoute) bool {
		isAtHand := !t.Node.Accounts[r.From].IsElsewhere && !t.Node.Accounts[r.To].IsElsewhere
		canReceive := isHost && isPortFree || !t.Node.Accounts[r.To].IsRegions
		return isAtHand && canReceive && slices.Contains(t.Routes, r.Name)
	})
	if err != nil {
		return err
	}

	results := check.Run(ctx, check.Options{
		Routes:    routes,
		Mailboxes: mailboxes,
		Cluster:   h.MonitorName(t.Node.File),
		Region:    t.Node.Name,
		Deadline:  max(o.Wait, time.Duration(len(mailboxes))*time.Second/2), // as a user must: logins to a server queue
	})
	if check.Table(o.Out, results, nil) != 0 {
		return errors.New("a test message failed")
	}
	return nil
}
