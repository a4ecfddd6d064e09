//go:build integration

package integration

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/alertmanager"
	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
)

// resolveTimeout is how long Alertmanager keeps an alert open that has no end time and is not
// repeated.
const resolveTimeout = 2 * time.Second

// manager is Debian's Alertmanager, and its notifications.
type manager struct {
	*daemon
	dir, address string

	mu   sync.Mutex
	told []string
}

func startManager(t *testing.T) *manager {
	t.Helper()
	m := &manager{dir: t.TempDir()}
	people := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.told = append(m.told, string(b))
	}))
	t.Cleanup(people.Close)
	cfg := fmt.Sprintf("global: {resolve_timeout: %v}\nroute: {receiver: people, group_wait: 10ms, group_interval: 10ms}\nreceivers: [{name: people, webhook_configs: [{url: %q, send_resolved: true}]}]\n",
		resolveTimeout, people.URL)
	if err := os.WriteFile(filepath.Join(m.dir, "am.yml"), []byte(cfg), 0o600); err != nil {
		t.Fatal(err)
	}
	m.address = fmt.Sprintf("127.0.0.1:%d", freePorts(t)+httpPorts+1) // which nobody takes while it is dead
	m.daemon = &daemon{name: "alertmanager", log: filepath.Join(m.dir, "log"), path: "prometheus-alertmanager",
		args: []string{"--config.file=" + m.dir + "/am.yml", "--storage.path=" + m.dir + "/data", "--web.listen-address=" + m.address, "--cluster.listen-address="}}
	if err := m.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.kill)
	within(t, time.Minute, "Alertmanager listens", func() string {
		if _, err := get(m.address, "/-/ready"); err != nil {
			return fmt.Sprintf("%v\n%s", err, m.tail(20))
		}
		return ""
	})
	return m
}

// tells waits for a notification about an incident.
func (m *manager) tells(t *testing.T, status, what string) {
	t.Helper()
	within(t, time.Minute, "people are told: "+status, func() string {
		if m.has(status, what) == 0 {
			return "nobody was\n" + m.tail(20)
		}
		return ""
	})
}

func (m *manager) has(status, what string) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.told {
		if strings.Contains(s, fmt.Sprintf(`"status":%q`, status)) && strings.Contains(s, what) {
			n++
		}
	}
	return n
}

// open returns why the alert is not open, "" when it is.
func (m *manager) open(key string) string {
	all, err := get(m.address, "/api/v2/alerts")
	if err != nil {
		return err.Error()
	}
	if !strings.Contains(all, key) {
		return "it has " + all
	}
	return ""
}

// TestRealAlertmanager sends an incident and its end through Debian's Alertmanager, one member of two
// being away, and waits for its notifications.
func TestRealAlertmanager(t *testing.T) {
	am := startManager(t)
	d, err := alertmanager.New(alertmanager.Config{URLs: []string{"http://" + am.address, "http://127.0.0.1:1"}, Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	if err != nil {
		t.Fatal(err)
	}
	e := notify.Event{Action: store.Trigger, Alert: api.AlertID{Cluster: "test", Subject: "delivery/acme", Epoch: 1}, Summary: "mail is down", Severity: notify.Critical, Source: "acme", Component: "mail",
		Class: "outage", At: time.Now(), Votes: api.VoteTable{Sum: "eu-west ✗ refused"}}
	for _, step := range []struct {
		action store.Action
		want   string
	}{{store.Trigger, "firing"}, {store.Resolve, "resolved"}} {
		e.Action, e.At = step.action, time.Now()
		if err := d.Send(t.Context(), e); err != nil {
			t.Fatalf("%v\n%s", err, am.tail(20))
		}
		am.tells(t, step.want, "mail is down")
	}
}

// An outage outlasts Alertmanager's resolve_timeout, and a restart in which Alertmanager forgets it.
// The alert stays open until it is resolved, because the coordinators repeat it.
func alertRepeated(s *scene) {
	am := startManager(s.T)
	for _, coord := range s.coords {
		plain, err := os.ReadFile(s.file(coord + ".yaml"))
		if err != nil {
			s.Fatal(err)
		}
		s.Cleanup(func() { s.configure(coord, string(plain)) })
		s.configure(coord, string(plain)+fmt.Sprintf(`
destinations:
  - {name: alerts, alertmanager: {urls: ["http://%s"], allow: [127.0.0.1]}}
pages:
  - {to: [pagerduty]}
  - {to: [alerts]}
`, am.address))
	}
	within(s.T, patience, "all is well", s.unwell)
	s.set(s, "smtp-down")
	in := s.outage()
	am.tells(s.T, "firing", in.Key)
	am.kill()
	if err := os.RemoveAll(filepath.Join(am.dir, "data")); err != nil {
		s.Fatal(err)
	}
	if err := am.start(); err != nil {
		s.Fatal(err)
	}
	within(s.T, patience, "Alertmanager is told again", func() string { return am.open(in.Key) })
	time.Sleep(2 * resolveTimeout)
	if missing := am.open(in.Key); missing != "" || am.has("resolved", in.Key) > 0 {
		s.Errorf("the outage is over for Alertmanager: %s\n%s", missing, am.tail(20))
	}
	s.set(s, "smtp-up")
	s.over(in)
	am.tells(s.T, "resolved", in.Key)
	within(s.T, patience, "it is over in Alertmanager", func() string {
		if am.open(in.Key) == "" {
			return "it is open"
		}
		return ""
	})
}
