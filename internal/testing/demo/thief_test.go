//go:build !race

package demo

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/mesh"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// steal lets a thief join the mesh with the key of a node that is stopped.
func (w *World) steal(t testing.TB, name string, receive func([]byte) bool) *mesh.Mesh {
	t.Helper()
	l, err := w.opt.Fabric.Listen(cmp.Or(w.Roster.Nodes[w.Roster.NodeIndex(name)].Address, name+":0"))
	if err != nil {
		t.Fatal(err)
	}
	var peers []mesh.Peer
	for _, n := range w.Roster.Nodes {
		peers = append(peers, mesh.Peer{Name: n.Name, Key: []byte(n.Key), Address: n.Address})
	}
	m, err := mesh.Start(mesh.Config{Name: name, Key: w.keys[name].Crypto(), Peers: peers, Listener: l, Dial: w.opt.Fabric.Dial(name), Receive: receive})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// A thief has a coordinator's key, and that coordinator is gone. The thief forges receipts that show
// the next outages' pages as sent, and as being sent. The thief also silences all services. The nodes
// reject a silence of a year, and announce one of a week at once.
func TestAStolenCoordinatorKeySilencesNobodyUnseen(t *testing.T) {
	inBubble(t, func(b *bubble) {
		const name = "coord-3"
		node := b.Coords[name]
		delete(b.Coords, name)
		if err := node.Stop(); err != nil {
			b.Fatal(err)
		}
		m := b.steal(b, name, func([]byte) bool { return false })
		seal := func(k wire.Kind, body []byte) { m.Send(wire.Seal(b.Roster.Cluster, k, name, b.keys[name], body)) }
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
						alert := api.AlertID{Cluster: b.Roster.Cluster, Subject: api.NewSubject(api.SubjectDelivery, "acme"), Epoch: uint64(epoch + 1)}
						seal(wire.KindPage, wire.Marshal(&wire.Receipt{Alert: alert.ToWire(), Action: action, Revision: revision, Destination: "pagerduty", State: uint8(1 + 2*(epoch%2)), Attempt: n, At: time.Now().UnixMilli()}))
					}
				}
				time.Sleep(5 * time.Second)
			}
		})
		time.Sleep(time.Minute)
		for epoch := 1; epoch <= 2; epoch++ { // one that it is about to page, and one that it has paged
			b.Provider.SetSMTPDown(true)
			b.within(3*time.Minute, "outage", b.state(api.Down))
			b.within(time.Minute, "page", func() bool { return len(b.Pager.Incidents()) == epoch })
			b.Provider.SetSMTPDown(false)
			b.within(30*time.Minute, "closed", b.state(api.Up))
			b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[epoch-1].Open() })
			past.Add(1)
			time.Sleep(2 * time.Minute)
		}
		cancel()
		lies.Wait()
		silence("week", 7*24*time.Hour)
		b.within(time.Minute, "people are told of the silence", func() bool { return len(b.Pager.Incidents()) == 3 })
		if told := b.Pager.Incidents()[2]; told.Severity != "info" || !strings.Contains(told.Summary, `"root", through coord-3`) {
			b.Errorf("told of the silence: %+v", told)
		}
		b.Provider.SetSMTPDown(true)
		b.within(3*time.Minute, "outage", b.state(api.Down))
		if _, err := b.Coords["coord-2"].Daemon.AddRemark(api.Remark{Kind: api.End, Of: "week", Author: "ann"}); err != nil {
			b.Error(err)
		}
		b.within(time.Minute, "page, when the silence is ended", func() bool { return len(b.Pager.Incidents()) == 4 })
		b.within(5*time.Minute, "the alert of the silence ends", func() bool { return !b.Pager.Incidents()[2].Open() })
		if err := m.Close(); err != nil {
			b.Error(err)
		}
	})
}

// speak lets a thief use an agent's key. The thief votes down at the epoch that the others vote on,
// until end is called.
func (s *tale) speak(name string, boot uint64) (end func()) {
	heard := make(chan []byte, 1024)
	m := s.steal(s, name, func(raw []byte) bool {
		select {
		case heard <- raw:
		default:
		}
		return false
	})
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		board, epoch := wire.NewBoard(s.Roster, name), uint64(1)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for seq := uint64(1); ; {
			select {
			case <-stop:
				return
			case raw := <-heard:
				e, err := wire.Parse(raw)
				if err != nil || e.Kind != wire.KindReport {
					continue
				}
				if entry, err := board.Accept(time.Now(), e, raw); err == nil && len(entry.Report.Votes) > 0 {
					epoch = max(epoch, entry.Report.Votes[0].Epoch)
				}
			case now := <-tick.C:
				r := wire.Report{Roster: s.Roster.Hash(), Boot: boot, Seq: seq, Wall: now.UnixMilli(), Echo: board.Echo(),
					Votes: []wire.Vote{{Question: wire.Delivery, Opinion: vote.Down, Epoch: epoch, Reason: vote.Refused, Since: now.UnixMilli(), Weight: 1000}}}
				m.Send(r.Seal(s.Roster.Cluster, name, s.keys[name]))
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
