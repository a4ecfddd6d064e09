package agent

import (
	"context"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/wire"
)

// TestAConfirmationIsSentOnceForWhoMayAsk: another region's live agent may request two canaries. The
// agent ignores forged, replayed and too frequent requests, and those from coordinators. Confirmation
// canaries are not counted.
func TestAConfirmationIsSentOnceForWhoMayAsk(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		confirms := func() (n int) {
			for _, c := range w.canaries() {
				if c.Confirm {
					n++
				}
			}
			return n
		}
		seq := uint64(0)
		// heard delivers a node's report that echoes this agent's newest report.
		heard := func(node string) {
			boot, newest := w.agent.node.ReportNumber()
			seq++
			r := wire.Report{Roster: w.roster.Hash(), Boot: 1, Seq: seq, Wall: time.Now().UnixMilli(),
				Echo: []wire.Echo{{Node: uint16(w.roster.NodeIndex("agent-here")), Boot: boot, Seq: newest}}}
			w.agent.node.Receive(r.Seal(w.roster.Cluster, node, wiretest.Key(node)))
		}
		request := func(node, key string) []byte {
			body := wire.Marshal(&confirmRequest{Service: 0, Boot: 1, Seq: seq})
			return wire.Seal(w.roster.Cluster, wire.KindConfirm, node, wiretest.Key(key), body)
		}
		asked := func(raw []byte, want int, what string) {
			w.Helper()
			before := confirms()
			w.agent.node.Receive(raw)
			time.Sleep(12 * time.Second)
			if n := confirms() - before; n != want {
				w.Errorf("%s: %d canaries, want %d", what, n, want)
			}
		}
		w.within(time.Minute, "the agent speaks", func() bool {
			_, seq := w.agent.node.ReportNumber()
			return seq > 0
		})
		w.within(time.Minute, "the two canaries of the start", func() bool { return confirms() == 2 })
		asked(request("agent-there", "agent-there"), 0, "from one that was never heard")
		heard("agent-there")
		kept := request("agent-there", "agent-there")
		heard("agent-there")
		keptToo := request("agent-there", "agent-there")
		asked(request("agent-there", "agent-beyond"), 0, "with another's key")
		heard("coordinator-there")
		asked(request("coordinator-there", "coordinator-there"), 0, "from a coordinator")
		heard("agent-there")
		asked(request("agent-there", "agent-there"), 2, "from another region")
		heard("agent-there")
		asked(request("agent-there", "agent-there"), 0, "again within a quarter of an interval")
		time.Sleep(20 * time.Second)
		asked(kept, 0, "one that was kept, from an agent no longer heard")
		for range 30 { // it keeps reporting, so it is fresh, but its request is old
			heard("agent-there")
		}
		asked(keptToo, 0, "one that was kept, from an agent that is heard")

		outcomes := 0
		for _, o := range []string{"delivered", "in_flight", "late", "lost", "failed"} {
			n, _ := strconv.Atoi(w.metric(`mailquorum_canary_outcomes_total{route="here-mail",service="mail",outcome="` + o + `"}`))
			outcomes += n
		}
		if all := len(w.canaries()); outcomes == 0 || outcomes > all-4 {
			w.Errorf("%d outcomes counted of %d canaries, four of which confirm", outcomes, all)
		}
		count, err := w.journal.Count("mail", time.Time{})
		if all := len(w.canaries()); err != nil || int(count.Sent) != all-4 || confirms() != 4 {
			w.Errorf("%d canaries of which %d confirm, and the account has %d (%v)", all, confirms(), count.Sent, err)
		}
	})
}

// Five routes of one account confirm at the same moment. They take turns, and none is left out.
func TestRoutesOfAnAccountTakeTurns(t *testing.T) {
	const routes = 5
	var mu sync.Mutex
	var dialing, most int
	inWorld(t, func(c *Config) {
		r, dial := c.Routes[0], c.Routes[0].Submit.Dial
		r.Submit.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			mu.Lock()
			dialing++
			most = max(most, dialing)
			mu.Unlock()
			time.Sleep(c.Node.Timing.Confirm / 3) // the rest of a submission takes no time
			mu.Lock()
			dialing--
			mu.Unlock()
			return dial(ctx, network, address)
		}
		c.Routes = nil
		for i := range routes {
			r.Name = "route-" + strconv.Itoa(i)
			c.Routes = append(c.Routes, r)
		}
	}, func(w *world) {
		check := func(what string, want int) {
			time.Sleep(3 * w.agent.timing.Confirm)
			mu.Lock()
			defer mu.Unlock()
			if n := len(w.canaries()) - len(w.scheduled()); n != want || most != roster.SubmitsAtOnce {
				t.Errorf("%s: %d confirmation canaries and %d submissions at once, want %d and %d", what, n, most, want, roster.SubmitsAtOnce)
			}
			most = 0
		}
		check("at the start", 2*routes)
		w.agent.voter.admitRequest("there", 0)
		check("after a request", 4*routes)
	})
}
