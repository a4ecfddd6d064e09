//go:build !race

package cluster

import (
	"encoding/json"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/setup"
)

// These tests show what SECURITY.md says about stolen hosts and keys.

var acmeDelivery = api.NewSubject(api.SubjectDelivery, "acme")

func (b *bubble) stateOf(region string) setup.State {
	b.Helper()
	s, err := b.Hosts[region].ReadState()
	b.must(err)
	return s
}

// callAs calls the coordinators from a stranger's machine.
func (b *bubble) callAs(name string, key roster.PrivateKey, receive func([]byte) bool) *mesh.Mesh {
	b.Helper()
	var peers []mesh.Peer
	for _, n := range b.roster().Nodes {
		peers = append(peers, node.MeshPeer(n))
	}

	m, err := mesh.Start(mesh.Config{Name: name, Key: key.Crypto(), Peers: peers, Dial: b.NewHost("thief").Network().Dial, Receive: receive})
	b.must(err)
	time.Sleep(5 * time.Second)
	return m
}

// sendAs makes a host that runs sign and send a message.
func (b *bubble) sendAs(region string, kind wire.Kind, body []byte) {
	n := b.Hosts[region].Parts().Node
	n.Send(roster.Coordinator, n.Seal(kind, body))
}

// removeHost follows "Lost host" of the runbook.
func (b *bubble) removeHost(region string) {
	b.Helper()
	b.must(b.Hosts[region].Stop())
	delete(b.Hosts, region)
	b.rewrite(func(file string) string {
		lines := strings.SplitAfter(file, "\n")
		return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, region) }), "")
	})
	b.apply()
	b.awaitAllUp()
}

// replaceHost removes ap-south, and gives its name to a new host.
func (b *bubble) replaceHost() {
	b.Helper()
	b.removeHost("ap-south")
	inv := b.invite("  ap-south: {address: second.monitor.test}\n")
	h := b.NewHost("second")
	b.must(h.Join(inv))
	b.Hosts["ap-south"] = h
	h.Start()
	b.apply()
	b.awaitAllUp()
}

// wantNextAlert plays an outage, which must open exactly one more alert, and then resolve it.
func (b *bubble) wantNextAlert() {
	b.Helper()
	want := len(b.Pager.Incidents()) + 1
	b.closeSMTP()
	b.awaitAlert(b.Pager, want)
	time.Sleep(time.Minute)

	b.openSMTP()
	b.awaitResolve()
	if alerts := b.Pager.Incidents(); len(alerts) != want {
		b.Errorf("want %d alerts: %+v", want, alerts)
	}
}

// This is a limit, not a defence: the thief has node.key from a backup, and nothing else of the host.
func TestANodeKeyAloneOpensItsHostsSecrets(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		key := b.stateOf("ap-south").Key
		var got atomic.Pointer[bundle.Bundle]
		m := b.callAs("ap-south", key, func(raw []byte) bool {
			if version, err := bundle.Open(raw); err == nil {
				got.Store(version)
			}
			return false
		})
		b.must(m.Close())

		if got.Load() == nil {
			b.Fatal("the key has fetched no version: correct SECURITY.md")
		}
		if secrets, _ := got.Load().Unseal(key); secrets["inside"].Empty() || secrets["on-call"].Empty() {
			b.Errorf("the key opens only %v: correct SECURITY.md", slices.Sorted(maps.Keys(secrets)))
		}

		b.removeHost("ap-south")
		if secrets, _ := b.stateOf("eu-west").Newest.Unseal(key); len(secrets) > 0 {
			b.Errorf("after its removal, the key opens %v", slices.Sorted(maps.Keys(secrets)))
		}
	})
}

// A stolen coordinator records the provider's next incidents as closed. The next outages alert all the same.
func TestFalseHistoryStopsNoAlert(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		longAgo := time.Now().AddDate(-2, 0, 0)
		for epoch := range uint64(20) {
			in := api.Incident{ID: api.IncidentID(acmeDelivery, epoch+1), Subject: acmeDelivery, State: api.IncidentClosed, Onset: longAgo, Closed: longAgo}
			body, err := json.Marshal(in)
			b.must(err)
			b.must(b.Hosts["ap-south"].Parts().History.PutRecord(history.Record{Key: "incident/" + in.ID, Rank: []byte{1}, Body: body}))
		}
		b.within(20*time.Minute, "the history is copied", func() bool { return len(b.outages("eu-west")) == 20 && len(b.outages("us-east")) == 20 })

		b.removeHost("ap-south")
		b.wantNextAlert()
		b.wantNextAlert()
	})
}

// A stolen coordinator counts the incidents up to the highest number that the others accept. A new
// coordinator must still learn their count, or it would alert under a key of its own.
func TestAFalseCountCausesNoSecondAlert(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		for _, count := range []uint64{uint64(time.Now().Unix()), 1 << 40} {
			record := wire.IncidentCounters{Provider: "acme", Opened: count, Closed: count, ClosedAt: math.MaxInt64}
			b.sendAs("ap-south", wire.KindIncident, wire.Marshal(&record))
			time.Sleep(10 * time.Second)
		}

		b.wantNextAlert()
		b.replaceHost()
		b.wantNextAlert()
	})
}

// A stolen coordinator silences this week and the next. A new host takes its name.
func TestSilencesEndWithTheHostThatSignedThem(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		const week = 7 * 24 * time.Hour
		now := time.Now()
		add := func(region string, kind string, from time.Time) {
			_, err := b.coordinator(region).AddRemark(api.Remark{Kind: kind, Author: region, From: from, Until: from.Add(week)})
			b.must(err)
		}
		add("ap-south", api.Silence, now)
		for range 49 {
			add("ap-south", api.Maintenance, now.Add(week))
		}
		add("eu-west", api.Maintenance, now.Add(2*week))
		time.Sleep(time.Minute)

		b.replaceHost()
		add("ap-south", api.Maintenance, now.Add(3*week))
		time.Sleep(time.Minute)
		for region, c := range b.Coordinators() {
			if left := c.Status().Silences; len(left) != 2 || left[0].From.Before(now.Add(2*week)) {
				b.Errorf("%s has %d silences, want those of eu-west and of the new host", region, len(left))
			}
		}

		b.wantNextAlert()
		if !b.Room.has("resolved: *Alerts are on again") {
			b.Errorf("nobody was told that the silence has ended: %q", b.Room.Messages())
		}
	})
}

// A host is lost and replaced in the middle of a window that was entered there.
func TestAWindowThatIsUnderWayOutlastsItsHost(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		now := time.Now()
		_, err := b.coordinator("ap-south").AddRemark(api.Remark{Kind: api.Maintenance, Author: "ann", From: now, Until: now.Add(time.Hour)})
		b.must(err)
		time.Sleep(time.Minute)

		b.replaceHost()
		b.closeSMTP()
		time.Sleep(10 * time.Minute)
		for region, c := range b.Coordinators() {
			if len(c.Status().Silences) != 1 {
				b.Errorf("%s does not know the window", region)
			}
		}
		b.wantNoAlert()
	})
}

// The first host was a quorum while it was alone. Its key replays the version of that time, and
// reports an outage under that roster.
func TestAnOldRosterIsNoQuorum(t *testing.T) {
	skipIfShort(t)
	alone, _, _ := strings.Cut(smallFile, "regions:")
	inWorld(t, smallFile, func(b *bubble) {
		first := b.startAlone(alone)
		region := b.Regions()[0]
		old := b.stateOf(region)

		b.must(first.WriteConfig(smallFile))
		b.must(b.StartHosts(b.Context(), first))
		version := b.applyFrom(first, setup.Options{}).Version
		b.awaitAllUp()

		b.must(first.Stop())
		delete(b.Hosts, region)
		m := b.callAs(region, old.Key, func([]byte) bool { return false })
		cluster := old.Newest.Roster.Cluster
		m.Send(old.Newest.Signed)
		m.Send(wire.Seal(cluster, wire.KindIncident, region, old.Key, wire.Marshal(&wire.IncidentCounters{Provider: "acme", Opened: 1})))
		var feed observation.Feed
		for seq := range uint64(300) {
			now := time.Now()
			feed.Put(observation.Observation{ID: seq, Sent: now, Known: now, Outcome: probes.Failed, Stage: probes.StageData, Reply: probes.Reply{Code: 451}})
			r := wire.NodeState{Roster: old.Newest.Roster.Hash(), Boot: math.MaxInt64, Seq: seq + 1, Wall: now.UnixMilli(), Revision: feed.Revision()}
			r.Batches = []wire.Batch{wire.MakeBatch(&feed, 0, func(t time.Time) time.Time { return t })}
			m.Send(r.Seal(cluster, region, old.Key))
			time.Sleep(time.Second)
		}
		b.must(m.Close())

		b.within(0, "all keep their version", b.allRun(version))
		b.wantVoters(3)
		b.quiet()
	})
}

// signAsThief changes the newest version with the stolen signing key, and gives it to a host.
func (b *bubble) signAsThief(via string, change func(*bundle.Content, *roster.Roster)) {
	b.Helper()
	text, err := os.ReadFile(b.Laptop.ConfigPath(setup.SigningKeyFile))
	b.must(err)
	key, err := roster.ParsePrivateKey(text)
	b.must(err)

	c := b.stateOf(via).Newest.Content
	r, err := roster.Decode(c.Rosters[len(c.Rosters)-1])
	b.must(err)
	c.Version++
	change(&c, r)
	r.Version = c.Version
	c.Rosters = append(c.Rosters, r.Encode())

	next, err := bundle.Sign(c, key)
	b.must(err)
	b.Hosts[via].Parts().Node.SpreadBundle(next.Signed)
	time.Sleep(time.Minute)
}

// replaceSigningKey follows "Lost signing key" of the runbook on eu-west. It calls meanwhile before the others join.
func (b *bubble) replaceSigningKey(meanwhile func()) {
	b.Helper()
	signer := b.Hosts["eu-west"]
	b.must(signer.WriteConfig(smallFile))
	invitations, err := signer.Invite(b.Context(), setup.InviteOptions{NewKey: true})
	b.must(err)
	time.Sleep(time.Minute)

	meanwhile()
	for _, inv := range invitations {
		b.must(b.Hosts[inv.Region].Join(inv))
	}
	b.within(time.Minute, "all run the new key's version", b.allRun(invitations[0].Bundle.Version))

	b.must(signer.WriteConfig(edited(smallFile, "gateway: acme", "gateway: acme, title: Office")))
	b.applyFrom(signer, setup.Options{})
	b.awaitAllUp()
}

func TestANewSigningKeyShutsTheThiefOut(t *testing.T) {
	var keys []roster.PrivateKey
	for range 3 {
		keys = append(keys, roster.GenerateKey())
	}

	for name, c := range map[string]struct {
		change     func(*bundle.Content, *roster.Roster)
		isRepeated bool // on the hosts that still trust the old key
	}{
		"second keys": {change: func(_ *bundle.Content, r *roster.Roster) {
			for i := range r.Nodes {
				r.Nodes[i].Next = keys[i].Public()
			}
		}},
		"first keys": {change: func(_ *bundle.Content, r *roster.Roster) {
			for i, n := range r.Nodes {
				r.Nodes[i].Key = keys[i].Public()
				r.Nodes[i].Next = n.Key
			}
		}},
		"a node, a name and the last version": {change: func(c *bundle.Content, r *roster.Roster) {
			r.Nodes = append(r.Nodes, roster.Node{Name: "thief", Region: "thief", Role: roster.Coordinator, Key: keys[0].Public()})
			r.Cluster = "stolen"
			c.Version = math.MaxUint64
		}},
		"later versions": {isRepeated: true, change: func(c *bundle.Content, _ *roster.Roster) { c.Version += 1000 }},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, smallFile, func(b *bubble) {
				b.signAsThief("us-east", c.change)
				b.replaceSigningKey(func() {
					if c.isRepeated {
						b.signAsThief("us-east", c.change)
					}
				})

				for region := range b.Hosts {
					newest := b.stateOf(region).Newest
					for _, key := range keys {
						secrets, _ := newest.Unseal(key)
						isListed := slices.ContainsFunc(newest.Roster.Nodes, func(n roster.Node) bool { return n.Has(key.Public()) })
						if isListed || len(secrets) > 0 {
							b.Errorf("at %s, a key of the thief is listed, or opens a secret", region)
						}
					}
				}

				b.wantVoters(3)
				b.wantNoAlert()
				b.closeSMTP()
				if alert := b.awaitAlert(b.Pager, 1); !strings.HasSuffix(alert.Key, "/demo/delivery/acme/1") {
					b.Errorf("the next alert is %s", alert.Key)
				}
			})
		})
	}
}

// A host that cannot run the new key's version must not go back to the thief's.
func TestAHostDoesNotFallBackToAReplacedKeysVersion(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		signer := b.Hosts["eu-west"]
		b.must(signer.WriteConfig(edited(smallFile, "destinations:\n", "destinations:\n  absent: {type: command}\n")))
		_, err := signer.Invite(b.Context(), setup.InviteOptions{NewKey: true})
		b.must(err)

		time.Sleep(time.Minute)
		if p := signer.Parts(); p.Node == nil || p.Node.ConfigState().Running != 0 || p.Node.ConfigState().Reason == "" {
			b.Errorf("want a host that runs no version, and says why: %+v", p.Node.ConfigState())
		}
	})
}

func TestAnInvitationThatTwoHostsUseAdmitsNeither(t *testing.T) {
	for name, c := range map[string]struct {
		between func(b *bubble, first *Host) // the starts of the two hosts
		advice  string
	}{
		"the second starts just before apply": {},
		"the first has stopped, and the coordinators reload": {between: func(b *bubble, first *Host) {
			b.must(first.Stop())
			b.edit("gateway: acme", "gateway: acme, title: Office")
		}},
		"the first is on trial": {advice: "change the secrets", between: func(b *bubble, first *Host) {
			b.Network.Cut(first.Name, tenantHost, true)
			b.applyPartly()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, smallFile, func(b *bubble) {
				inv := b.invite(saEast)
				first := b.NewHost("first")
				b.must(first.Join(inv))
				first.Start()
				defer first.Stop()
				time.Sleep(2 * time.Minute)
				if c.between != nil {
					c.between(b, first)
				}

				second := b.NewHost("second")
				b.must(second.Join(inv))
				second.Start()
				defer second.Stop()
				time.Sleep(5 * time.Second)

				result, err := b.Laptop.Apply(b.Context(), setup.Options{Force: true})
				b.must(err)
				problem := b.regionIn(result, "sa-east").Problem
				for _, part := range []string{"two hosts", "region add sa-east", c.advice} {
					if !strings.Contains(problem, part) {
						b.Errorf("apply says %q, want %q", problem, part)
					}
				}
				if _, isListed := b.roster().Node("sa-east"); isListed || result.IsComplete() {
					b.Fatalf("the invitation is not revoked: %+v", result)
				}

				s, err := second.ReadState()
				b.must(err)
				if secrets, _ := s.Newest.Unseal(s.Key); len(secrets) > 0 {
					b.Errorf("the second host has %v", slices.Sorted(maps.Keys(secrets)))
				}

				second.Stop()
				b.must(second.Join(b.invite("")))
				b.Hosts["sa-east"] = second
				second.Start()
				b.apply()
				b.wantVoters(4)
				b.quiet()
			})
		})
	}
}
