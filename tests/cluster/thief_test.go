//go:build !race

package cluster

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// steal lets a thief join the mesh with the key of a host that is stopped.
func (b *bubble) steal(name string, receive func([]byte) bool) (*mesh.Mesh, roster.PrivateKey) {
	b.Helper()
	h := b.Hosts[name]
	state, err := h.ReadState()
	b.must(err)
	l, err := h.Network().Listen(":" + config.MeshPort)
	b.must(err)

	var peers []mesh.Peer
	for _, n := range b.roster().Nodes {
		peers = append(peers, node.MeshPeer(n))
	}
	m, err := mesh.Start(mesh.Config{Name: name, Key: state.Key.Crypto(), Peers: peers, Listener: l, Dial: h.Network().Dial, Receive: receive})
	b.must(err)
	return m, state.Key
}

// A thief has a coordinator's key, and that coordinator is gone. The thief forges receipts that show
// the next outages' alerts as sent, and as being sent. The thief also silences all services. The nodes
// reject a silence of a year, and announce one of a week at once.
func TestAStolenCoordinatorKeySilencesNobodyUnseen(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		const name = "ap-south"
		b.must(b.Hosts[name].Stop())
		m, key := b.steal(name, func([]byte) bool { return false })
		cluster := b.roster().Cluster
		seal := func(k wire.Kind, body []byte) { m.Send(wire.Seal(cluster, k, name, key, body)) }
		silence := func(id string, lasts time.Duration) {
			now := time.Now().UTC().Truncate(time.Second)
			body, err := json.Marshal(api.Remark{ID: id, Made: now, Kind: api.Silence, Author: "root", From: now, Until: now.Add(lasts)})
			if err != nil {
				b.Fatal(err)
			}
			seal(wire.KindRemark, body)
		}
		time.Sleep(10 * time.Second)
		silence("year", 399*24*time.Hour)
		ctx, cancel := context.WithCancel(b.Context())
		var lies sync.WaitGroup
		var past atomic.Int32 // outages that are over
		lies.Go(func() {
			for n := uint32(1); ctx.Err() == nil; n++ {
				for epoch := range 5 {
					if n > 1 && epoch != int(past.Load()) {
						continue // repeat only the lies about the current outage
					}
					for action, revision := range map[string]string{"trigger": "outage-0", "resolve": ""} {
						alert := api.AlertID{Cluster: cluster, Subject: api.NewSubject(api.SubjectDelivery, "acme"), Epoch: uint64(epoch + 1)}
						seal(wire.KindReceipt, wire.Marshal(&wire.Receipt{Alert: alert.ToWire(), Action: action, Revision: revision, Destination: "on-call", State: uint8(1 + 2*(epoch%2)), Attempt: n, At: time.Now().UnixMilli()}))
					}
				}
				time.Sleep(5 * time.Second)
			}
		})
		time.Sleep(time.Minute)
		for epoch := 1; epoch <= 2; epoch++ { // one that it is about to send, and one that it has sent
			b.closeSMTP()
			b.within(3*time.Minute, "outage", b.state(api.Down))
			b.awaitAlert(b.Pager, epoch)
			b.openSMTP()
			b.within(30*time.Minute, "closed", b.state(api.Up))
			b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[epoch-1].Open() })
			past.Add(1)
			time.Sleep(2 * time.Minute)
		}
		cancel()
		lies.Wait()
		silence("week", 7*24*time.Hour)
		b.within(time.Minute, "people are told of the silence", func() bool { return b.Room.has(`"root", through ap-south`) })
		b.closeSMTP()
		b.within(3*time.Minute, "outage", b.state(api.Down))
		time.Sleep(3 * time.Minute)
		if alerts := b.Pager.Incidents(); len(alerts) != 2 {
			b.Errorf("an alert during the silence: %+v", alerts)
		}

		if _, err := b.coordinator("us-east").AddRemark(api.Remark{Kind: api.End, Of: "week", Author: "ann"}); err != nil {
			b.Error(err)
		}
		b.within(time.Minute, "alert, when the silence is ended", func() bool { return len(b.Pager.Incidents()) == 3 })
		b.within(5*time.Minute, "the alert of the silence ends", func() bool { return b.Room.has("resolved: *Alerts are on again") })
		if err := m.Close(); err != nil {
			b.Error(err)
		}
	})
}

// speak lets a thief use an agent's key. The thief reports a refused canary of each service every second,
// until end is called.
func (s *tale) speak(name string, boot uint64) (end func()) {
	heard := make(chan []byte, 1024)
	members := s.roster()
	m, key := s.steal(name, func(raw []byte) bool {
		select {
		case heard <- raw:
		default:
		}
		return false
	})
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		board := wire.NewBoard(members, name)
		var feed observation.Feed
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for seq := uint64(1); ; {
			select {
			case <-stop:
				return
			case raw := <-heard:
				e, err := wire.Parse(raw)
				if err != nil || e.Kind != wire.KindNodeState {
					continue
				}
				board.Accept(time.Now(), e, raw)
			case now := <-tick.C:
				for service := range members.Services {
					feed.Put(observation.Observation{ID: feed.Revision(), Service: service, Sent: now, Known: now,
						Outcome: probes.Failed, Stage: probes.StageData, Reply: probes.Reply{Code: 451}})
				}
				r := wire.NodeState{Roster: members.Hash(), Boot: boot, Seq: seq, Wall: now.UnixMilli(), Echo: board.Echo(), Revision: feed.Revision()}
				after := feed.Revision() - min(feed.Revision(), 30)
				r.Batches = []wire.Batch{wire.MakeBatch(&feed, after, func(t time.Time) time.Time { return t })}
				r.Batches[0].After = 0 // so that peers take it, whatever they have missed
				m.Send(r.Seal(members.Cluster, name, key))
				seq++
			}
		}
	}()
	return func() {
		close(stop)
		<-done
		if err := m.Close(); err != nil {
			s.Error(err)
		}
	}
}
