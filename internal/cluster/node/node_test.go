//go:build !race

// The race detector can crash on a mesh in virtual time (golang/go#78156).

package node_test

import (
	"crypto/tls"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/agent"
	"mailquorum/agent/journal"
	"mailquorum/coordinator"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// cluster is a provider, a pager, and a node with both jobs in each region.
type cluster struct {
	network      *memnet.Network
	provider     *mailsim.Provider
	pager        pagersim.Server
	roster       *roster.Roster
	nodes        []*node.Node
	coordinators []*coordinator.Coordinator
}

func startCluster(t *testing.T, regions ...string) *cluster {
	return startClusterOf(t, wiretest.NewRoster([]string{"mail"}, regions...), regions)
}

func startClusterOf(t *testing.T, ro *roster.Roster, regions []string) *cluster {
	c := &cluster{network: memnet.NewNetwork(), roster: ro}
	c.roster.Nodes = nil
	var users []mailsim.User
	for _, name := range regions {
		users = append(users, mailsim.User{Name: name, Password: "password"})
		c.roster.Nodes = append(c.roster.Nodes, roster.Node{Name: name, Role: roster.Both, Region: name, Key: wiretest.Key(name).Public(), Address: name + ":7946"})
	}
	c.provider = must(mailsim.StartProvider(mailsim.ProviderConfig{Listen: c.network.Listen, Domain: "provider.test", CA: must(mailsim.NewCA()),
		SMTPS: "mail.provider.test:465", IMAPS: "mail.provider.test:993", Users: users}))
	t.Cleanup(func() {
		c.provider.Close()
		time.Sleep(2 * time.Minute) // memberlist's timers run out
	})
	for _, name := range regions {
		c.startNode(t, name)
	}
	return c
}

func (c *cluster) startNode(t *testing.T, name string) {
	dir, dial := t.TempDir(), c.network.Dial(name)
	n := must(node.New(node.Config{Roster: c.roster, Name: name, Key: wiretest.Key(name), Listener: must(c.network.Listen(name + ":7946")), Dial: dial}))
	c.nodes = append(c.nodes, n)

	j := must(journal.Open(filepath.Join(dir, "agent.db")))
	trust, password, address := &tls.Config{RootCAs: c.provider.RootCAs()}, secret.New("password"), name+"@provider.test"
	must(agent.New(agent.Config{Node: n, Journal: j, Dial: dial,
		Mailboxes: []reader.Config{{Name: "inbox", Address: "mail.provider.test:993", TLSConfig: trust, Username: name, Password: password, Dial: dial}},
		Routes: []agent.Route{{Name: "mail", Service: "mail", To: address, Mailbox: "inbox",
			Submit: smtp.Config{Address: "mail.provider.test:465", TLS: probes.Implicit, TLSConfig: trust, Username: name, Password: password, From: address, To: address, Dial: dial}}}}))

	h := must(history.Open(filepath.Join(dir, "history.db"), n.Log))
	pd := must(pagerduty.New(pagerduty.Config{RoutingKey: secret.New(strings.Repeat("k", 32)), Transport: testnet.Transport{Handler: &c.pager}}))
	c.coordinators = append(c.coordinators, must(coordinator.New(coordinator.Config{Node: n, Store: store.NewInMemory(), History: h,
		Routes: []notify.Route{{To: pd, Only: &notify.Selection{Alerts: []string{"mail"}}}}})))

	done := make(chan error)
	go func() { done <- n.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := errors.Join(<-done, j.Close(), h.Close()); err != nil {
			t.Error(err)
		}
	})
}

func TestThreeNodesWithBothJobsAlertOnce(t *testing.T) { playOutage(t, "eu", "us", "ap") }

// The alert shows that the coordinator hears its own agent. Both jobs
// share one log of observations.
func TestOneNodeWithBothJobsAlertsOnce(t *testing.T) { playOutage(t, "eu") }

func playOutage(t *testing.T, regions ...string) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, regions...)
		waitFor := func(what string, ok func() bool) {
			for began := time.Now(); !ok(); time.Sleep(time.Second) {
				if time.Since(began) > 15*time.Minute {
					t.Fatalf("no %s: %+v", what, c.coordinators[0].Status())
				}
			}
		}
		time.Sleep(3 * time.Minute)
		if alerts := c.pager.Incidents(); len(alerts) > 0 {
			t.Fatalf("alerted before the outage: %+v", alerts)
		}
		c.provider.Set(mailsim.Hold)
		waitFor("alert", func() bool { return len(c.pager.Incidents()) > 0 })
		time.Sleep(time.Minute) // so that each region has had a turn in the outage
		c.provider.Set(mailsim.Normal)
		c.provider.Release()
		waitFor("resolve", func() bool { return !c.pager.Incidents()[0].Resolved.IsZero() })
		if alerts := c.pager.Incidents(); len(alerts) != 1 {
			t.Errorf("want one alert: %+v", alerts)
		}
		for i, co := range c.coordinators {
			var csv strings.Builder
			if err := must(co.Canaries(co.Incidents()[0].ID, ""))(&csv); err != nil {
				t.Fatal(err)
			}
			for _, name := range regions {
				if !strings.Contains(csv.String(), ","+name+",") {
					t.Errorf("the history at %s lacks the canaries of %s", regions[i], name)
				}
			}
		}
	})
}
