//go:build linux && !race

package crash

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

const (
	domain = "provider.test"

	password = "0123456789abcdef0123456789abcdef" // of the accounts, and the pager's key
)

// Lines of the file that set the timing.
const (
	// fastestTiming is some thirty times faster than a real monitor's. Mail counts as delayed after 0.3 s.
	fastestTiming = "interval: 1s\ndeadline: 10s\n"

	// patientTiming sends as much mail, but has the default deadline. So a busy machine is no incident.
	patientTiming = "interval: 1s\n"
)

// fleet is three agents and three coordinators, each a process, around a provider and
// a stand-in for PagerDuty in the process of the test.
type fleet struct {
	dir      string
	timing   string
	provider *mailsim.Provider
	pager    *pagersim.Server
	keys     map[string]roster.PrivateKey
	nodes    []*node
}

// host is an address that only this process uses. A dead node's port stays free, because outgoing
// connections use 127.0.0.1.
func host(place int) string {
	return fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()/250%250, 1+os.Getpid()%250, place)
}

// Indexes of the servers that are not nodes.
const (
	providerPlace = 201
	pagerPlace    = 202
)

func startFleet(t *testing.T) *fleet {
	t.Helper()
	f := prepareFleet(t, fastestTiming)
	f.start(t)
	return f
}

// prepareFleet starts all but the nodes.
func prepareFleet(t *testing.T, timing string) *fleet {
	t.Helper()
	f := &fleet{dir: t.TempDir(), timing: timing, pager: &pagersim.Server{}, keys: map[string]roster.PrivateKey{}}
	f.startPager(t)
	for _, role := range []string{"agent", "coordinator"} {
		for i := range 3 {
			n := &node{name: fmt.Sprintf("%s-%d", role, i+1), role: role}
			n.dir = filepath.Join(f.dir, n.name)
			f.nodes = append(f.nodes, n)
			if err := os.MkdirAll(n.state(""), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	}
	f.startProvider(t)
	t.Cleanup(func() {
		for _, n := range f.nodes {
			if n.cmd != nil {
				n.kill()
			}
			if t.Failed() {
				t.Logf("--- log of %s\n%s", n.name, n.tail(15))
			}
		}
	})
	return f
}

// start gives the nodes their state, and starts them.
func (f *fleet) start(t *testing.T) {
	t.Helper()
	if err := f.admitNodes(); err != nil {
		t.Fatal(err)
	}
	for _, n := range f.nodes {
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
	}
}

func (f *fleet) startPager(t *testing.T) {
	l, err := net.Listen("tcp", host(pagerPlace)+":80")
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: f.pager, ErrorLog: log.New(io.Discard, "", 0)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = srv.Serve(l) // ends with Close
	}()
	t.Cleanup(func() { srv.Close(); <-done })
}

func (f *fleet) startProvider(t *testing.T) {
	var users []mailsim.User
	for _, n := range f.nodes[:3] {
		users = append(users, mailsim.User{Name: n.name, Password: password})
	}
	at := host(providerPlace)
	p, err := mailsim.StartProvider(mailsim.ProviderConfig{Domain: domain, SMTPS: at + ":465", IMAPS: at + ":993", Names: []string{at}, Users: users})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() }) // the nodes are dead by then, their connections cut
	f.provider = p
}

// readDraft returns the fleet's configuration. Each agent has its own login.
func (f *fleet) readDraft() (*setup.Draft, error) {
	laptop := setup.Host{File: filepath.Join(f.dir, config.FileName)}
	if f.timing == fastestTiming {
		laptop.Speed = 30
	}
	files := setup.Overlay{
		laptop.ConfigPath("ca.pem"):                     f.provider.CACertPEM(),
		laptop.ConfigPath(config.SecretsDir, "on-call"): []byte(password),
	}

	var logins, regions string
	for i, n := range f.nodes {
		address := "address: " + host(i+1) + ", "
		if n.role == "agent" {
			address = ""
			logins += fmt.Sprintf("      %s: {username: %[1]s@%s}\n", n.name, domain)
			files[laptop.ConfigPath(config.SecretsDir, "inside."+n.name)] = []byte(password)
		}
		regions += fmt.Sprintf("  %s: {%sjobs: %s, listen: \"%s:9310\"}\n", n.name, address, n.role, host(i+1))
	}

	files[laptop.File] = fmt.Appendf(nil, `accounts:
  inside:
    username: nobody@%[1]s
    smtp: %[2]s
    imap: %[2]s
    ca_file: ca.pem
    daily_limit: 0
    logins:
%[3]s
domains: {%[1]s: {account: inside}}
destinations: {on-call: {type: pagerduty, url: "http://%[4]s"}}
alerts: {for: 0s}
log: {format: text}
regions:
%[5]s`+f.timing, domain, host(providerPlace), logins, host(pagerPlace), regions)
	return laptop.ReadDraft("", files)
}

// admitNodes gives each node a key, and a first version that lists them all as members.
func (f *fleet) admitNodes() error {
	members := setup.Membership{}
	for _, n := range f.nodes {
		var s setup.State
		if err := n.host().CreateKey(&s); err != nil {
			return err
		}
		f.keys[n.name] = s.Key
		members[n.name] = roster.Node{Key: s.Key.Public()}
	}

	d, err := f.readDraft()
	if err != nil {
		return err
	}
	b, err := setup.Plan(nil, d, members, roster.GenerateKey())
	if err != nil {
		return err
	}

	for _, n := range f.nodes {
		if _, _, err := n.host().Join(time.Now(), &setup.Invitation{Region: n.name, Bundle: b}); err != nil {
			return err
		}
	}
	return nil
}
