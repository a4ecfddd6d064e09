package mesh

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestMessageReachesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 40*time.Millisecond).startAll()
		defer c.stop()
		t.Log("whole after", c.within(3*time.Second, "five members everywhere", func() bool { return c.whole(5) }))
		c.nodes["a"].say("hello")
		t.Log("everywhere after", c.within(100*time.Millisecond, "hello everywhere", func() bool { return c.all("hello") }))
		big := strings.Repeat("x", MaxMessage)
		c.nodes["b"].say(big)
		c.within(time.Second, "a large message everywhere", func() bool { return c.all(big) })
		time.Sleep(10 * time.Second)
		for _, n := range c.nodes {
			if got := n.countReceived(); got > 2 {
				t.Errorf("%s was given %d messages", n.name, got)
			}
			if got := strings.Join(n.Members(), " "); got != "a b c d e" {
				t.Errorf("%s sees %s", n.name, got)
			}
			if n.HealthScore() != 0 {
				t.Errorf("%s has health score %d", n.name, n.HealthScore())
			}
			if s := n.Stats(); s.Dropped+s.Strangers != 0 {
				t.Errorf("%s: %+v", n.name, s)
			}
		}
	})
}

func TestLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 40*time.Millisecond).startAll()
		defer c.stop()
		c.within(10*time.Second, "five members everywhere", func() bool { return c.whole(5) })
		c.net.setLoss(0.3)
		var slowest time.Duration
		for i := range 30 {
			msg := fmt.Sprint("message ", i)
			c.nodes[string(rune('a'+i%5))].say(msg)
			slowest = max(slowest, c.within(30*time.Second, msg, func() bool { return c.all(msg) }))
			time.Sleep(time.Second)
		}
		t.Log("slowest of 30:", slowest)
		if !c.whole(5) {
			t.Error("members were lost")
		}
	})
}

func TestForwardAroundCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond)
		c.net.setCut("a", "c", true)
		c.startAll()
		defer c.stop()
		c.within(10*time.Second, "a and b, b and c linked", func() bool { return c.nodes["b"].Stats().Links == 2 })
		c.nodes["a"].say("round the corner")
		t.Log("after", c.within(200*time.Millisecond, "the message at c", func() bool { return c.all("round the corner") }))
	})
}

func TestPartitionHeals(t *testing.T) {
	for _, long := range []time.Duration{20 * time.Second, 3 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 5, 40*time.Millisecond).startAll()
			defer c.stop()
			c.within(3*time.Second, "five members everywhere", func() bool { return c.whole(5) })
			side := func(n string) bool { return n < "c" }
			cut := func(on bool) {
				for a := range c.nodes {
					for b := range c.nodes {
						if side(a) != side(b) {
							c.net.setCut(a, b, on)
						}
					}
				}
			}
			cut(true)
			time.Sleep(long)
			c.nodes["a"].say("of the few")
			c.nodes["e"].say("of the many")
			time.Sleep(10 * time.Second)
			if c.nodes["c"].has("of the few") || c.nodes["b"].has("of the many") || !c.nodes["b"].has("of the few") {
				t.Error("the cut does not cut")
			}
			t.Log("members in the cut:", c.nodes["a"].Members(), c.nodes["e"].Members())
			cut(false)
			said := c.within(15*time.Second, "all is known everywhere", func() bool { return c.all("of the few", "of the many") })
			whole := c.within(15*time.Second, "five members everywhere", func() bool { return c.whole(5) })
			t.Logf("cut %v: messages everywhere %v after healing, members %v", long, said, said+whole)
		})
	}
}

func TestRestartElsewhere(t *testing.T) {
	for _, how := range []string{"killed", "left", "vanished"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 4, 40*time.Millisecond).startAll()
			defer c.stop()
			c.within(3*time.Second, "four members everywhere", func() bool { return c.whole(4) })
			c.nodes["a"].say("before")
			time.Sleep(time.Second)
			switch old := c.nodes["d"]; how {
			case "killed":
				old.close(0)
			case "left":
				old.Close()
			case "vanished": // no FIN, no RST: the old host just falls silent
				for _, n := range []string{"a", "b", "c"} {
					c.net.setCut(n, "d", true)
				}
				defer old.close(0)
			}
			c.mu.Lock()
			c.dns["d:7946"] = "elsewhere:7946"
			c.mu.Unlock()
			time.Sleep(2 * time.Second)
			if how == "vanished" {
				c.net.listeners["d:7946"].Close()
			}
			began := time.Now()
			// its own dials come from the new host
			n := &node{name: "d", have: map[string]bool{}}
			cfg := c.config("d", n, c.net.listen("elsewhere:7946"))
			cfg.Dial = c.net.dial("elsewhere", c.resolve)
			m, err := Start(cfg)
			if err != nil {
				t.Fatal(err)
			}
			n.Mesh, c.nodes["d"] = m, n
			c.within(15*time.Second, "it knows what was said before", func() bool { return n.has("before") })
			known := time.Since(began)
			c.within(15*time.Second, "four members everywhere", func() bool { return c.whole(4) })
			t.Logf("%s: caught up %v after the restart, linked and member everywhere after %v", how, known, time.Since(began))
			c.nodes["a"].say("after")
			n.say("from d")
			t.Log("talk in both directions after", c.within(3*time.Second, "talk in both directions", func() bool { return c.all("after", "from d") }))
		})
	}
}

func TestLateJoiner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond)
		c.start("a")
		c.start("b")
		defer c.stop()
		for i := range 100 {
			c.nodes["a"].say(fmt.Sprintf("%d %s", i, strings.Repeat("x", 600)))
		}
		time.Sleep(time.Minute)
		late := c.start("c")
		t.Log("after", c.within(3*time.Second, "the late one knows everything", func() bool { return len(late.state()) == 100 }))
	})
}

func TestPushPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 40*time.Millisecond)
		c.start("a")
		defer c.stop()
		c.nodes["a"].say("kept")

		late := c.start("b")
		t.Log("after", c.within(15*time.Second, "the state arrived", func() bool { return late.has("kept") }))
	})
}

// Nodes that agree exchange no state. One that has missed a message gets it all the same.
func TestStateIsExchangedWhenItDiffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 40*time.Millisecond)
		var states atomic.Int64
		c.tune = func(cfg *Config) {
			state := cfg.State
			cfg.State = func() [][]byte {
				states.Add(1)
				return state()
			}
		}
		c.startAll()
		defer c.stop()
		time.Sleep(time.Minute)

		states.Store(0)
		time.Sleep(exchangePeriod)
		if exchanges := states.Load() / 2; exchanges > 4 {
			t.Errorf("%d exchanges in %v, want one for each node", exchanges, exchangePeriod)
		}

		for _, name := range []string{"a", "d", "a"} { // d does not listen
			n := c.nodes[name]
			unsent := fmt.Sprint("only ", name, " has it at ", time.Now())
			n.receive([]byte(unsent))
			c.within(repairPause+pingPeriod, unsent, func() bool { return c.all(unsent) })
		}
	})
}

func TestAMessageIsNotSentBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 40*time.Millisecond).startAll()
		defer c.stop()
		time.Sleep(time.Minute)

		var text string
		for range 1000 {
			text += rand.Text()
		}
		before := c.nodes["a"].Stats()
		c.nodes["a"].say(text)
		time.Sleep(time.Second)

		after := c.nodes["a"].Stats()
		in, out := after.BytesIn-before.BytesIn, after.BytesOut-before.BytesOut
		if !c.all(text) || in > out/10 {
			t.Errorf("%d bytes came back for %d; arrived: %v", in, out, c.all(text))
		}
	})
}

func TestRoutineMessagesAreForwardedOnlyAroundADeadLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond)
		var routine atomic.Int32
		c.tune = func(cfg *Config) {
			cfg.ReceiveRoutine = func([]byte) bool {
				routine.Add(1)
				return false
			}
		}
		c.startAll()
		defer c.stop()
		time.Sleep(time.Minute)

		send := func(msg string) {
			c.nodes["a"].SendRoutine([]byte(msg))
			time.Sleep(5 * time.Second)
		}
		send("first")
		if routine.Load() != 2 || c.nodes["b"].has("first") || c.nodes["c"].has("first") {
			t.Errorf("want the message in two pings, and in no other way: it was in %d", routine.Load())
		}

		c.net.setCut("a", "c", true)
		send("lost")
		send("third")
		if !c.nodes["c"].has("third") {
			t.Error("the next message does not go around the dead link")
		}
	})
}

// While no member comes or goes, there are only pings and memberlist's probes, each with its answer.
func TestGossipEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond).startAll()
		defer c.stop()
		time.Sleep(time.Minute)

		before, _ := c.net.traffic()
		time.Sleep(time.Minute)
		after, _ := c.net.traffic()

		const nodes, periods, each = 3, 12 + 1, 2 * (2 + 1)
		if after-before > nodes*periods*each+100 { // an exchange of state may fall into this minute
			t.Errorf("%d packets in an idle minute", after-before)
		}
	})
}

func TestAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0).startAll()
		n := c.nodes["a"]
		n.say("to nobody")
		time.Sleep(time.Minute)
		if s := n.Stats(); s.Members != 1 || s.Health != 0 {
			t.Errorf("%+v", s)
		}
		c.stop()
	})
}

// Each of memberlist's timers has a goroutine, which wakes the process up to twice a second.
func TestOnlyANodeWithPeersHasTimersForGossip(t *testing.T) {
	for nodes, wantsTimers := range map[int]bool{1: false, 2: true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, nodes, 0).startAll()
			synctest.Wait()

			var stacks strings.Builder
			_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2)                                 // a strings.Builder takes everything
			bubble := regexp.MustCompile(`synctest bubble \d+\]`).FindString(stacks.String()) // this goroutine comes first
			hasTimers := slices.ContainsFunc(strings.Split(stacks.String(), "\n\n"), func(g string) bool {
				return strings.Contains(g, bubble) && strings.Contains(g, "memberlist.(*Memberlist).schedule")
			})
			if hasTimers != wantsTimers {
				t.Errorf("%d nodes: memberlist has timers: %v", nodes, hasTimers)
			}
			c.stop()
		})
	}
}

// The agents restore the coordinators' messages, even if all coordinators lose everything at once.
func TestAllHubsRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6, 40*time.Millisecond).startAll()
		defer c.stop()
		c.within(10*time.Second, "six members everywhere", func() bool { return c.whole(6) })
		c.nodes["e"].say("kept")
		time.Sleep(time.Second)
		for _, name := range []string{"a", "b", "c"} {
			c.nodes[name].close(0)
		}
		time.Sleep(2 * time.Minute)
		if h := c.nodes["e"].HealthScore(); h != 8 {
			t.Errorf("health %d without any hub", h)
		}
		for _, name := range []string{"a", "b", "c"} {
			c.start(name)
		}
		t.Log("kept everywhere after", c.within(10*time.Second, "they know what was said", func() bool { return c.all("kept") }))
		t.Log("members after", c.within(time.Minute, "six members everywhere", func() bool { return c.whole(6) }))
	})
}

// TestUnreachedPeerIsToldOnce: the mesh logs each reason once, also that a peer's name does not resolve.
func TestUnreachedPeerIsToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 10*time.Millisecond)
		var log bytes.Buffer
		var fault atomic.Pointer[error]
		c.tune = func(cfg *Config) {
			if cfg.Name != "a" { // only a dials: two simultaneous links would close each other, and be logged
				cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
				return
			}
			cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
			dial := cfg.Dial
			cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				if err := fault.Load(); err != nil {
					return nil, &net.OpError{Op: "dial", Err: *err}
				}
				return dial(ctx, network, address)
			}
		}
		for i, f := range []struct {
			err error
			why string
		}{
			{&net.DNSError{Err: "no such host", Name: "b", IsNotFound: true}, "its name does not resolve"},
			{os.NewSyscallError("connect", syscall.ECONNREFUSED), "nothing listens at its address"},
			{os.ErrDeadlineExceeded, "it does not answer"},
		} {
			fault.Store(&f.err)
			if i == 0 {
				c.start("a")
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			if why := c.nodes["a"].LinkStates()[0].Why; why != f.why || strings.Count(log.String(), f.why) != 1 {
				t.Errorf("%v: it says %q:\n%s", f.err, why, log.String())
			}
		}
		fault.Store(nil)
		c.start("b")
		time.Sleep(time.Minute)
		synctest.Wait()
		if why := c.nodes["a"].LinkStates()[0].Why; why != "" || strings.Count(log.String(), "mesh link up") != 1 || strings.Count(log.String(), "\n") != 4 {
			t.Errorf("reached, and it says %q:\n%s", why, log.String())
		}
		c.stop()
	})
}

// A node behind a bad line is slow with everyone, and only that node is unwell.
func TestSlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 40*time.Millisecond).startAll()
		defer c.stop()
		c.within(3*time.Second, "five members everywhere", func() bool { return c.whole(5) })
		c.net.setSlow("c", 900*time.Millisecond)
		time.Sleep(10 * time.Second)
		for name, n := range c.nodes {
			if h := n.HealthScore(); (h > 2) != (name == "c") {
				t.Errorf("%s has health score %d: %+v", name, h, n.Stats())
			}
		}
		c.net.setSlow("c", 0)
		c.within(10*time.Second, "all well again", func() bool { return c.nodes["c"].HealthScore() == 0 })
	})
}

// A node stays healthy when others die, as long as one peer is left.
func TestHealthOfSurvivors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 40*time.Millisecond).startAll()
		defer c.stop()
		c.within(3*time.Second, "four members everywhere", func() bool { return c.whole(4) })
		for _, name := range []string{"d", "c", "b"} {
			c.nodes[name].close(0)
			delete(c.nodes, name)
			began := time.Now()
			c.within(10*time.Minute, name+" is gone", func() bool { return c.nodes["a"].Stats().Members == len(c.nodes) })
			s := c.nodes["a"].Stats()
			t.Logf("%d nodes left: noticed after %v, health %d", len(c.nodes), time.Since(began), s.Health)
			if want := map[bool]int{true: 8}[len(c.nodes) == 1]; s.Health != want {
				t.Errorf("%d nodes left: health score %d", len(c.nodes), s.Health)
			}
		}
	})
}

// ours returns the stacks of goroutines that this package started.
func ours() []string {
	b := make([]byte, 1<<20)
	var out []string
	for _, g := range strings.Split(string(b[:runtime.Stack(b, true)]), "\n\n") {
		if strings.Contains(g, "internal/cluster/mesh.(*Mesh)") || strings.Contains(g, "internal/cluster/mesh.(*link)") {
			out = append(out, g)
		}
	}
	return out
}

func TestCloseLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond).startAll()
		c.within(3*time.Second, "three members everywhere", func() bool { return c.whole(3) })
		if len(ours()) == 0 {
			t.Error("this test looks for the wrong names")
		}
		began := time.Now()
		c.nodes["a"].say("farewell")
		if err := c.nodes["a"].Close(); err != nil {
			t.Error(err)
		}
		t.Log("closed after", time.Since(began))
		if !c.nodes["b"].has("farewell") || !c.nodes["c"].has("farewell") {
			t.Error("what was said before Close is lost")
		}
		if n := c.nodes["a"].countReceived(); n != 0 {
			t.Errorf("a was told its own words %d times", n)
		}
		time.Sleep(time.Second)
		if got := strings.Join(c.nodes["b"].Members(), " "); got != "b c" {
			t.Errorf("b sees %s after a has left", got)
		}
		c.nodes["a"].Send([]byte("from the grave")) // harmless
		c.nodes["b"].Close()
		c.nodes["c"].Close()
		synctest.Wait() // for goroutines that end with their context
		if left := ours(); len(left) > 0 {
			t.Errorf("%d goroutines left:\n%s", len(left), strings.Join(left, "\n\n"))
		}
		time.Sleep(5 * time.Minute) // memberlist's
	})
}

// A node whose network is dead closes in seconds all the same.
func TestCloseInTheDark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond).startAll()
		defer c.stop()
		c.within(3*time.Second, "three members everywhere", func() bool { return c.whole(3) })
		c.net.setCut("a", "b", true)
		c.net.setCut("a", "c", true)
		c.nodes["a"].say("nobody hears")
		began := time.Now()
		if err := c.nodes["a"].Close(); err != nil {
			t.Error(err)
		}
		if d := time.Since(began); d > 5*time.Second {
			t.Errorf("took %v", d)
		}
	})
}

// Two processes run under one identity by mistake: a nuisance, not a storm.
func TestTwins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond).startAll()
		c.within(3*time.Second, "three members everywhere", func() bool { return c.whole(3) })
		first := c.nodes["c"]
		c.startAt("c", "twin")
		defer c.stop()
		defer first.Close()
		time.Sleep(time.Second)
		before := c.nodes["a"].Stats()
		time.Sleep(time.Minute)
		s := c.nodes["a"].Stats()
		t.Logf("bytes in a minute: %d in, %d out", s.BytesIn-before.BytesIn, s.BytesOut-before.BytesOut)
		if n := s.BytesOut - before.BytesOut; n > 1e6 {
			t.Errorf("%d bytes in a minute", n)
		}
		c.nodes["a"].say("to both")
		c.within(10*time.Second, "a and b talk", func() bool { return c.nodes["b"].has("to both") })
	})
}

// A line as slow as a satellite's is stable.
func TestLongLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 40*time.Millisecond)
		c.net.setSlow("c", 350*time.Millisecond)
		c.startAll()
		defer c.stop()
		c.within(10*time.Second, "three members everywhere", func() bool { return c.whole(3) })
		for range 60 {
			time.Sleep(time.Second)
			if !c.whole(3) {
				t.Fatal("a link was lost")
			}
		}
		for name, n := range c.nodes {
			if n.HealthScore() != 0 {
				t.Errorf("%s: %+v", name, n.Stats())
			}
		}
	})
}
