//go:build !race

// The post-quantum key exchange only costs CPU time here.
//go:debug tlsmlkem=0

package demo

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/mailtest"
	"mailquorum/internal/testing/testnet"
)

// The race detector itself can crash on a mesh in virtual time (golang/go#78156), so
// tales in a bubble are left out of its builds; `make race` plays the demo instead.

// bubble is a world in virtual time, with the notices of its coordinators.
type bubble struct {
	*testing.T
	*World
	mu      sync.Mutex
	notices []noticed
	ahead   map[string]time.Duration // agents' clocks that are wrong
}

// The clusters allocate much and keep little, so collect garbage less often.
func init() { debug.SetGCPercent(400) }

// inBubble runs a tale in a new world in which all regions are up. The hosts in cut are isolated
// from the start. Nodes report less often than by default, because verifying reports takes most
// of these tests' CPU time. Agents still report a changed vote at once.
func inBubble(t *testing.T, tale func(b *bubble), cut ...string) {
	skipIfShort(t)
	timing := roster.Timing{Report: 20 * time.Second, Alert: 10 * time.Second, Fresh: 45 * time.Second}
	inBubbleWith(t, timing.WithDefaults(), tale, cut...)
}

// skipIfShort leaves a test to make cluster. Each cluster takes seconds of CPU time.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("make cluster runs it")
	}
}

func inBubbleWith(t *testing.T, timing roster.Timing, tale func(b *bubble), cut ...string) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		b := &bubble{T: t, ahead: map[string]time.Duration{}}
		fabric := testnet.NewNetwork()
		for _, host := range cut {
			fabric.Isolate(host, true)
		}
		w, err := NewWorld(Options{Fabric: fabric, Dir: dir, Timing: timing,
			Transit: 4 * time.Second, Controls: 1, Version: "test", Log: slog.New(slog.DiscardHandler),
			Observe: func(node string, n incident.Notice) {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.notices = append(b.notices, noticed{node, n})
			},
			Ahead: func(node string) time.Duration {
				b.mu.Lock()
				defer b.mu.Unlock()
				return b.ahead[node]
			}})
		if err != nil {
			t.Fatal(err)
		}
		b.World = w
		defer func() {
			if err := w.Close(); err != nil {
				t.Error(err)
			}
			time.Sleep(2 * time.Minute) // timers of the mesh library run out
			synctest.Wait()
		}()
		b.within(5*time.Minute, "all regions up", func() bool { return w.isShownByAll(upEverywhere) })
		b.quiet()
		tale(b)
	})
}

// within fails the test unless ok becomes true in time, and returns how long it took.
func (b *bubble) within(limit time.Duration, what string, ok func() bool) time.Duration {
	b.Helper()
	began := time.Now()
	for !ok() {
		if time.Since(began) > limit {
			b.Errorf("not within %v: %s\n%s", limit, what, b.serviceStatus("coord-1").Drawing)
			return limit
		}
		time.Sleep(500 * time.Millisecond)
	}
	took := time.Since(began)
	b.Logf("%s after %v", what, took)
	return took
}

func (b *bubble) state(want api.State) func() bool {
	return func() bool { return b.isShownByAll(func(s api.Service) bool { return s.State == want }) }
}

// quiet fails the test if anybody was paged or any delivery incident opened.
func (b *bubble) quiet() {
	b.Helper()
	if n := len(b.Pager.RecordedCalls()); n != 0 {
		b.Errorf("%d calls to the paging service: %+v", n, b.Pager.RecordedCalls())
	}
	if n := len(b.of(incident.NoticeOpened, api.SubjectDelivery)); n != 0 {
		b.Errorf("%d incidents opened", n)
	}
}

func (b *bubble) of(kind incident.NoticeKind, subject api.SubjectKind) []noticed {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []noticed
	for _, n := range b.notices {
		if n.Kind == kind && n.Subject.Kind() == subject {
			out = append(out, n)
		}
	}
	return out
}

// oneOfEach fails the test unless exactly one trigger and one resolve had an effect,
// under one key.
func (b *bubble) oneOfEach() {
	b.Helper()
	var opened, resolved []string
	for _, c := range b.Pager.RecordedCalls() {
		switch {
		case c.Accepted && c.Effect == "opened":
			opened = append(opened, c.Key)
		case c.Accepted && c.Effect == "resolved":
			resolved = append(resolved, c.Key)
		}
	}
	if len(opened) != 1 || len(resolved) != 1 || opened[0] != resolved[0] {
		b.Errorf("triggers %v, resolves %v; want one of each, of one key", opened, resolved)
	}
}

func (b *bubble) outageAndBack(limit time.Duration, break_, mend func()) api.Incident {
	b.Helper()
	break_()
	b.within(limit, "outage", b.state(api.Down))
	b.within(time.Minute, "page", func() bool { return len(b.Pager.Incidents()) == 1 })
	time.Sleep(2 * time.Minute)
	mend()
	b.within(30*time.Minute, "closed", b.state(api.Up))
	b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
	b.oneOfEach()
	b.within(time.Minute, "the final count", func() bool { _, ok := b.finalTally(); return ok })
	for node := range b.Coords {
		for _, in := range b.Coords[node].Daemon.Incidents() {
			if in.WorstLevel() == api.LevelOutage {
				return in
			}
		}
	}
	b.Fatal("no incident is kept")
	return api.Incident{}
}

func TestSilentQueueIsAnOutageAndNothingIsLost(t *testing.T) {
	inBubbleWith(t, roster.DefaultTiming(), func(b *bubble) {
		in := b.outageAndBack(3*time.Minute, func() { b.Provider.Set(mailtest.Hold) }, func() { b.Provider.Release() })
		if in.Mail.Lost != 0 || in.Mail.Sent == 0 {
			b.Errorf("the account of a held queue: %+v", in.Mail)
		}
		if lowered := b.of(incident.NoticeLowered, api.SubjectDelivery); len(lowered) > 0 || len(b.of(incident.NoticeRecovering, api.SubjectDelivery)) == 0 {
			b.Errorf("want a recovery, and no lowering for the backlog alone: %+v", lowered)
		}
		b.within(10*time.Minute, "one account, with nothing under way, at all coordinators", func() bool {
			accounts := map[api.Mail]bool{}
			for _, c := range b.Coords {
				for _, same := range c.Daemon.Incidents() {
					if same.ID == in.ID {
						accounts[same.Mail] = true
						in = same
					}
				}
			}
			return len(accounts) == 1 && in.Mail.Sent > 0 && in.Mail.Awaited == 0
		})
	})
}

func TestClosedSubmissionPortsAreAnOutage(t *testing.T) {
	inBubble(t, func(b *bubble) {
		in := b.outageAndBack(2*time.Minute, func() { b.Provider.SetSMTPDown(true) }, func() { b.Provider.SetSMTPDown(false) })
		if !strings.Contains(in.Drawing, "submit/connect") {
			b.Errorf("the drawing does not name the stage:\n%s", in.Drawing)
		}
	})
}

func TestOneRegionsCableWakesNobody(t *testing.T) {
	inBubble(t, func(b *bubble) {
		b.opt.Fabric.Isolate("agent-"+cutRegion, true)
		time.Sleep(12 * time.Minute)
		b.quiet()
		b.opt.Fabric.Isolate("agent-"+cutRegion, false)
		b.within(10*time.Minute, "all regions up again", func() bool { return b.isShownByAll(upEverywhere) })
		b.quiet()
	})
}

// Controls that no region can reach, as in a closed network, must not hide an outage.
func TestAnOutageIsSeenWithoutControls(t *testing.T) {
	inBubble(t, func(b *bubble) {
		time.Sleep(8 * time.Minute)
		for _, n := range b.Coords["coord-1"].Daemon.Status().Nodes {
			if told := strings.HasPrefix(fmt.Sprint(n.Troubles), "[{control control-1 fails: "); told != (n.Role == "agent") {
				b.Errorf("%s: %+v", n.Name, n.Troubles)
			}
		}
		b.outageAndBack(2*time.Minute, func() { b.Provider.SetSMTPDown(true) }, func() { b.Provider.SetSMTPDown(false) })
	}, "control-1.test")
}

func TestPageGoesOutThoughTheFirstCoordinatorDies(t *testing.T) {
	inBubble(t, func(b *bubble) {
		b.Provider.Set(mailtest.Hold)
		b.within(3*time.Minute, "opened by one", func() bool { return len(b.of(incident.NoticeOpened, api.SubjectDelivery)) > 0 })
		first := b.of(incident.NoticeOpened, api.SubjectDelivery)[0].node
		node := b.Coords[first]
		delete(b.Coords, first)
		if err := node.Stop(); err != nil {
			b.Error(err)
		}
		b.within(2*time.Minute, "page", func() bool { return len(b.Pager.Incidents()) > 0 })
		b.Provider.Release()
		b.within(30*time.Minute, "closed", b.state(api.Up))
		b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
		b.oneOfEach()
	})
}
