package daemon

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/config"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

// diary records a daemon's events in order.
type diary struct {
	mu    sync.Mutex
	lines []string
}

func (d *diary) write(line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, line)
}

func (d *diary) Write(b []byte) (int, error) {
	d.write(string(b))
	return len(b), nil
}

func (d *diary) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.lines, "")
}

func (d *diary) len() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.lines)
}

// titledFile returns a file that tests tell from others by its title.
func titledFile(title string) string {
	return "accounts: {inside: {username: a@provider.test, smtp: mail.provider.test, imap: mail.provider.test}}\n" +
		"domains: {provider.test: {account: inside, title: " + title + "}}\nlog: {format: text}\n"
}

func titleOf(p *plan) string { return p.node.File.Domains["provider.test"].Title }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func writeFile(path, content string) {
	must(0, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o700)))
}

// newHost returns a host with a file, and the password of the account inside.
func newHost(t *testing.T, text string) setup.Host {
	dir := t.TempDir()
	h := setup.Host{File: filepath.Join(dir, config.FileName), State: filepath.Join(dir, "state")}
	writeFile(h.File, text)
	writeFile(h.ConfigPath(config.SecretsDir, "inside"), "planted-password")
	return h
}

// rig is a supervisor whose node only records that it starts and stops. Its first file has the title "first".
type rig struct {
	*supervisor
	t           *testing.T
	events, out diary
	hup         chan os.Signal
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, hup: make(chan os.Signal, 1)}
	host := newHost(t, titledFile("first"))
	r.supervisor = &supervisor{
		Options: Options{Host: host, Stderr: &r.out, Reload: r.hup, Notify: r.events.write},
		planner: &planner{host: host, region: "eu"},
		run:     r.runStub,

		newLogger: func(c config.Log) *slog.Logger { return NewLogger(c, &r.out) },
	}
	return r
}

func (r *rig) runStub(ctx context.Context, p *plan, _ *slog.Logger, ready func(runningNode)) error {
	r.events.write("start " + titleOf(p))
	ready(runningNode{isAlive: func() bool { return true }, takeLabels: func(*plan) bool { return false }})
	<-ctx.Done()
	r.events.write("stop " + titleOf(p))
	return ctx.Err()
}

// start serves until stop is called.
func (r *rig) start() (stop func() error) {
	ctx, cancel := context.WithCancel(r.t.Context())
	done := make(chan error, 1)
	go func() { done <- r.serve(ctx) }()
	synctest.Wait()

	return func() error {
		cancel()
		return <-done
	}
}

func (r *rig) reload(text string) {
	writeFile(r.Host.File, text)
	r.hup <- syscall.SIGHUP
	synctest.Wait()
}

func (r *rig) wantEvents(want ...string) {
	r.t.Helper()
	if diff := cmp.Diff(want, r.events.lines); diff != "" {
		r.t.Errorf("happened otherwise (-want +got):\n%s\n%s", diff, &r.out)
	}
}

func (r *rig) wantLogged(parts ...string) {
	r.t.Helper()
	for _, part := range parts {
		if !strings.Contains(r.out.String(), part) {
			r.t.Errorf("the log lacks %s:\n%s", part, &r.out)
		}
	}
}

// A bad file is refused and the old one stays. A good one takes over.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		stop := r.start()
		r.reload(titledFile("second") + "intervall: 2m\n")
		r.events.write("refused")
		r.reload(titledFile("second"))
		if err := stop(); err != nil {
			t.Errorf("ended with %v", err)
		}

		r.wantEvents("start first", "READY=1", "refused", "RELOADING=1", "stop first", "start second", "READY=1", "stop second", "STOPPING=1")
		r.wantLogged("the new configuration is refused, the old one stays: unknown field", "line=4 column=1",
			`msg="reloading the configuration"`, `msg="started again" took=0s`, `why="context canceled"`, "msg=stopped took=0s")
	})
}

// A command that asks for a reload must not look at the result before there is one.
func TestAReloadIsAnsweredAfterItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.run = func(ctx context.Context, p *plan, log *slog.Logger, ready func(runningNode)) error {
			if titleOf(p) == "slow" {
				time.Sleep(10 * time.Second)
			}
			return r.runStub(ctx, p, log, ready)
		}
		defer r.start()()

		writeFile(r.Host.File, "nonsense")
		must(0, r.Host.RequestReload())
		if advance(t, 5); r.Host.IsReloadPending() || r.planner.configState().Reason == "" {
			t.Error("a refusal is not answered")
		}

		writeFile(r.Host.File, titledFile("slow"))
		must(0, r.Host.RequestReload())
		if advance(t, 9); !r.Host.IsReloadPending() {
			t.Error("answered before the start")
		}
		if advance(t, 10); r.Host.IsReloadPending() {
			t.Error("a start is not answered")
		}
	})
}

// A reload stops the node, which then starts with neither the new nor the old configuration. No failure
// ends the process, because memory may hold unsaved data.
func TestReloadOnAFailingHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		failing := 0
		r.run = func(ctx context.Context, p *plan, log *slog.Logger, ready func(runningNode)) error {
			if failing > 0 {
				failing--
				return errors.New("too many open files")
			}
			_ = r.runStub(ctx, p, log, ready)
			failing = 4
			return errors.New("the disk is full")
		}

		stop := r.start()
		r.reload(titledFile("second"))
		time.Sleep(time.Minute)
		_ = stop()
		r.wantEvents("start first", "READY=1", "RELOADING=1", "stop first", "WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1",
			"start first", "READY=1", "stop first", "STOPPING=1")
	})
}

// A configuration that fails only at startup is refused too, even if another reload is pending.
func TestReloadThatCannotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.run = func(ctx context.Context, p *plan, log *slog.Logger, ready func(runningNode)) error {
			if titleOf(p) == "unstartable" {
				time.Sleep(time.Second)
				return errors.New("no start")
			}
			return r.runStub(ctx, p, log, ready)
		}

		stop := r.start()
		r.reload(titledFile("unstartable"))
		if advance(t, 60); r.planner.configState().Reason != "no start" {
			t.Errorf("it reports %+v", r.planner.configState())
		}
		r.reload(titledFile("unstartable"))
		r.reload(titledFile("third")) // while the second tries to start
		time.Sleep(time.Minute)
		if err := stop(); err != nil {
			t.Errorf("ended with %v", err)
		}

		r.wantLogged(`the new configuration is refused, the old one stays" err="no start"`)
		r.wantEvents("start first", "READY=1", "RELOADING=1", "stop first", "start first", "READY=1",
			"RELOADING=1", "stop first", "start first", "READY=1", "RELOADING=1", "stop first", "start third", "READY=1", "stop third", "STOPPING=1")
	})
}

func TestANodeThatFailsEndsTheDaemon(t *testing.T) {
	r := newRig(t)
	broken := errors.New("the port is taken")
	r.run = func(context.Context, *plan, *slog.Logger, func(runningNode)) error { return broken }
	if err := r.serve(t.Context()); !errors.Is(err, broken) || errors.As(err, new(PermanentError)) {
		t.Errorf("ended with %v", err)
	}
}

// A node whose journal turns out to be damaged restarts, which repairs it.
func TestDamagedJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		damage := sqlite.ErrCorrupt
		r.run = func(ctx context.Context, p *plan, log *slog.Logger, ready func(runningNode)) error {
			found := damage
			damage = nil
			ctx, end := untilDamaged(ctx, func() error { return found })
			return errors.Join(r.runStub(ctx, p, log, ready), end())
		}

		stop := r.start()
		time.Sleep(time.Minute)
		if err := stop(); err != nil {
			t.Errorf("ended with %v", err)
		}
		r.wantLogged("to replace a damaged database")
		r.wantEvents("start first", "READY=1", "stop first", "start first", "READY=1", "stop first", "STOPPING=1")
	})
}

func TestStopDuringReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx, cancel := context.WithCancel(t.Context())
		r.run = func(running context.Context, p *plan, log *slog.Logger, ready func(runningNode)) error {
			defer cancel()
			return r.runStub(running, p, log, ready)
		}

		r.hup <- syscall.SIGHUP
		if err := r.serve(ctx); err != nil {
			t.Errorf("ended with %v", err)
		}
		r.wantEvents("start first", "READY=1", "RELOADING=1", "stop first", "STOPPING=1")
	})
}

func TestAFileWithRegionsNeverRunsAlone(t *testing.T) {
	withRegions := titledFile("second") + "regions: {eu: {address: eu.test}}\n"
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		stop := r.start()
		r.reload(withRegions)
		_ = stop()
		r.wantLogged("never runs it alone")
		r.wantEvents("start first", "READY=1", "stop first", "STOPPING=1")

		fresh := newHost(t, withRegions)
		for _, host := range []setup.Host{r.Host, fresh} {
			if err := Run(t.Context(), Options{Host: host, Region: "eu"}); !errors.Is(err, setup.ErrNotAlone) || !errors.As(err, new(PermanentError)) {
				t.Errorf("ended with %v", err)
			}
		}
		if _, err := os.Stat(fresh.State); err == nil {
			t.Error("a new host has created its state")
		}
	})
}

// TestNotifySocketStaysOpen: the watchdog must be fed while the process can open no more files, so that it is not ended then.
func TestNotifySocketStaysOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	notify := NotifySystemd()
	for _, state := range []string{"READY=1", "WATCHDOG=1"} {
		notify(state)
		manager.SetReadDeadline(time.Now().Add(10 * time.Second))
		b := make([]byte, 100)
		n, err := manager.Read(b)
		if string(b[:n]) != state {
			t.Errorf("the manager hears %q, want %s: %v", b[:n], state, err)
		}
		os.Remove(path) // nobody can connect to it any more
	}
}

// TestWatchdog feeds the watchdog twice per interval, while the daemon is alive.
func TestWatchdog(t *testing.T) {
	t.Setenv("WATCHDOG_USEC", "30000000")
	synctest.Test(t, func(t *testing.T) {
		var d diary
		alive := true
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			feedWatchdog(ctx, d.write, func() bool { d.mu.Lock(); defer d.mu.Unlock(); return alive })
		}()
		advance(t, 44)
		if got := d.len(); got != 3 {
			t.Errorf("fed %d times in 44 s, want at 0, 15 and 30 s", got)
		}
		d.mu.Lock()
		alive = false
		d.mu.Unlock()
		advance(t, 60)
		if got := d.len(); got != 3 {
			t.Errorf("fed %d times though it was dead", got-3)
		}
		cancel()
		<-done
	})
}

// Each reload once skipped a feeding, so systemd could kill a node while regions joined.
func TestWatchdogIsFedBeforeTheFirstHeartbeat(t *testing.T) {
	t.Setenv("WATCHDOG_USEC", "30000000")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		fed := 0
		feedWatchdog(ctx, func(string) { fed++ }, func() bool { return false })
		if fed != 1 {
			t.Errorf("fed %d times, want once", fed)
		}
	})
}

// advance lets seconds of the bubble's time pass.
func advance(t *testing.T, seconds int) {
	t.Helper()
	time.Sleep(time.Duration(seconds) * time.Second)
	synctest.Wait()
}

func TestLogsAreLegible(t *testing.T) {
	for _, c := range []struct{ format, want string }{
		{"json", `"level":"WARN","msg":"m","pause":"2.5s","of":{"latency":"1m0s"},"n":0}`},
		{"text", "level=WARN msg=m pause=2.5s of.latency=1m0s n=0"},
	} {
		var b bytes.Buffer
		NewLogger(config.Log{Format: c.format}, &b).Warn("m", "hint", "", "pause", 2500*time.Millisecond, slog.Group("of", "latency", time.Minute, "hint", ""), "n", 0)
		if s := b.String(); !strings.Contains(s, c.want) || strings.Contains(s, "hint") {
			t.Errorf("%s: %s", c.format, s)
		}
		b.Reset()
		NewLogger(config.Log{Format: c.format}, &b).Warn("m", "hint", "do this")
		if s := b.String(); !strings.Contains(s, "do this") {
			t.Errorf("%s: %s", c.format, s)
		}
	}
}
