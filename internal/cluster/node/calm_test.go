//go:build !race

// The race detector can crash on a mesh in virtual time (golang/go#78156).

package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/tests/fake/mailsim"
)

// startCalmCluster starts three regions whose reports are out of step, and waits until all are calm.
func startCalmCluster(t *testing.T) *cluster {
	c := startCluster(t, "eu", "us", "ap")
	time.Sleep(3 * time.Minute)
	for _, n := range c.nodes {
		n.ReportNow()
		time.Sleep(1700 * time.Millisecond)
	}

	for _, n := range c.nodes {
		if !n.IsCalm() {
			t.Fatalf("%s is not calm while all mail arrives", n.Name)
		}
	}
	return c
}

// Calm nodes do not forward each other's reports, so they must notice in time that a link has died.
func TestALinkThatDiesSilentlySilencesNobody(t *testing.T) {
	for delay := range 5 {
		synctest.Test(t, func(t *testing.T) {
			c := startCalmCluster(t)
			time.Sleep(time.Duration(delay) * time.Second)
			c.network.Cut("eu", "us", true)

			for range 400 {
				time.Sleep(100 * time.Millisecond)
				for _, n := range c.nodes {
					for _, p := range n.Peers(time.Now()) {
						if !p.Fresh {
							t.Fatalf("%s takes %s for silent: its report is %v old", n.Name, p.Name, p.Age)
						}
					}
				}
			}
		})
	}
}

func TestNewsInAPingIsForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCalmCluster(t)
		eu, us, ap := c.nodes[0], c.nodes[1], c.nodes[2]

		// A thief has the key of ap, and talks only to eu. An exchange of state with the real ap would spread the lie too.
		c.network.Cut("ap", "eu", true)
		self := node.MeshPeer(ap.Self)
		self.Address = ""
		thief := must(mesh.Start(mesh.Config{
			Name: "ap", Key: wiretest.Key("ap").Crypto(), Peers: []mesh.Peer{self, node.MeshPeer(eu.Self)},
			Dial: c.network.Dial("thief"), Receive: func([]byte) bool { return false },
		}))
		defer thief.Close()
		time.Sleep(100 * time.Millisecond)

		lie := eu.Board().Entry("ap").State
		lie.Seq += 100
		lie.Wall = time.Now().UnixMilli()
		lie.Abstains = vote.BadResolver
		thief.SendRoutine(lie.Seal(c.roster.Cluster, "ap", wiretest.Key("ap")))
		time.Sleep(100 * time.Millisecond)

		if got := us.Board().Entry("ap").State; got.Seq != lie.Seq {
			t.Errorf("eu has not passed the lie on: us has report %d, want %d", got.Seq, lie.Seq)
		}
	})
}

func TestTroubleEndsTheCalm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCalmCluster(t)
		c.provider.Set(mailsim.Hold)
		time.Sleep(3 * time.Minute)
		for _, n := range c.nodes {
			if n.IsCalm() {
				t.Errorf("%s is calm while all mail is held", n.Name)
			}
		}
	})
}

// startBusyCluster starts three regions, and each of their reports has new test messages.
func startBusyCluster(t *testing.T) *cluster {
	regions := []string{"eu", "us", "ap"}
	ro := wiretest.NewRoster([]string{"mail"}, regions...)
	ro.Services[0].Interval = time.Second
	c := startClusterOf(t, ro, regions)
	time.Sleep(time.Minute)
	for _, n := range c.nodes {
		n.ReportNow()
		time.Sleep(1700 * time.Millisecond)
	}
	return c
}

func TestGoodNewsIsJudgedEveryFiveSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startBusyCluster(t).nodes[0]
		results := map[*verdict.Result]bool{}
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			results[n.Judge()] = true
		}
		if len(results) != 12 && len(results) != 13 {
			t.Errorf("a minute has %d judgements, want one in five seconds", len(results))
		}
	})
}

func TestAFailureAmongGoodNewsIsJudgedAtOnce(t *testing.T) {
	hasFailure := func(b wire.Batch) bool {
		return slices.ContainsFunc(b.Observations, func(o wire.Observation) bool { return o.Code != 0 })
	}

	for delay := range 5 {
		synctest.Test(t, func(t *testing.T) {
			c := startBusyCluster(t)
			eu := c.nodes[0]
			time.Sleep(time.Duration(delay) * time.Second)
			if !eu.IsCalm() {
				t.Fatal("eu is not calm while all mail arrives")
			}

			c.provider.Set(mailsim.Defer)
			reportsFailure := func(n *node.Node) bool {
				return slices.ContainsFunc(eu.Board().Entry(n.Name).State.Batches, hasFailure)
			}
			for began := time.Now(); !slices.ContainsFunc(c.nodes, reportsFailure); {
				if time.Sleep(10 * time.Millisecond); time.Since(began) > time.Minute {
					t.Fatal("no region reports a failure")
				}
			}
			time.Sleep(eu.Roster.TallyPause())
			if eu.Judge().IsCalm() {
				t.Errorf("%d s into a period: eu has heard of a failure, and has not judged it", delay)
			}
		})
	}
}
