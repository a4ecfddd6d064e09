//go:build integration

package integration

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/pagerdutytest"
)

// troubles are played at the same time, each on an account that the roster calls a provider.
var troubles = []struct {
	provider, user string
	command        []string
	level          string
}{
	{"refused", "agent1", []string{"answer", "451 4.3.0 local error in processing"}, "outage"},
	{"held", "agent2", []string{"hold"}, "outage"},
	{"delayed", "agent3", []string{"late-third", "90"}, "degraded"},
}

// TestDefaultTiming runs a new monitor as a user would: `mailquorum run` in three regions, five
// routes in two services for each provider, and the default timing. It prints the times to the page.
func TestDefaultTiming(t *testing.T) {
	t.Parallel()
	pager := &pagerdutytest.Server{}
	c := startThreeRegions(t, pager)
	started := time.Now()
	within(t, 3*time.Minute, "all services are up", func() string {
		status, err := fetch[api.Status](c, "eu", "/api/v1/status")
		if err != nil || slices.ContainsFunc(status.Services, func(s api.Service) bool { return s.State != api.Up }) {
			return fmt.Sprint(status.Services, err)
		}
		return ""
	})
	t.Logf("all services are up %.0f s after the first start", time.Since(started).Seconds())
	time.Sleep(time.Minute)

	began := map[string]time.Time{}
	for _, x := range troubles {
		c.set(t, append(x.command, x.user)...)
		began[x.provider] = time.Now()
	}
	for _, x := range troubles {
		var in api.Incident
		within(t, 6*time.Minute, x.provider+": one incident has both services", func() string {
			var err error
			if in, err = fetch[api.Incident](c, "eu", "/api/v1/incidents/delivery/"+x.provider+"/1"); err != nil || len(in.Services) < 2 || x.level == "outage" && in.Paged.IsZero() {
				return fmt.Sprintf("%+v, %v", in, err)
			}
			return ""
		})
		paged := "no page"
		if !in.Paged.IsZero() {
			paged = fmt.Sprintf("paged after %.1f s", in.Paged.Sub(began[x.provider]).Seconds())
		}
		t.Logf("%s: opened after %.1f s, %s: %s", x.provider, in.Opened.Sub(began[x.provider]).Seconds(), paged, in.Timeline[0].Text)
		if string(in.WorstLevel()) != x.level {
			t.Errorf("%s: %s, want %s", x.provider, in.WorstLevel(), x.level)
		}
	}
	if alerts := pager.Incidents(); len(alerts) != 2 {
		t.Errorf("want one alert for each outage, and none for the delay: %+v", alerts)
	}
}

func startThreeRegions(t *testing.T, pager *pagerdutytest.Server) *cluster {
	t.Helper()
	server := httptest.NewServer(pager)
	t.Cleanup(server.Close)
	dir := room(t)
	c := &cluster{dir: dir, program: build(t, dir), provider: startProvider(t, dir, freePorts(t)), coords: []string{"eu", "us", "ap"}, nodes: map[string]*daemon{}}
	roster, mailboxes, routes := "cluster: live\nregions: [{name: eu}, {name: us}, {name: ap}]\nservices:\n", "mailboxes:\n", "routes:\n"
	for _, x := range troubles {
		c.write(t, x.user, "secret-"+x.user)
		login := fmt.Sprintf(`username: %[1]s@provider.test, password: "file:%[1]s", ca_file: %q`, x.user, c.provider.dir+"/tls/ca.pem")
		roster += fmt.Sprintf("  - {name: %[1]s-0, provider: %[1]s}\n  - {name: %[1]s-1, provider: %[1]s}\n", x.provider)
		mailboxes += fmt.Sprintf("  - {name: %s, address: %q, tls: implicit, %s}\n", x.user, c.address(993), login)
		for i := range 5 {
			routes += fmt.Sprintf("  - {name: %[1]s-r%[2]d, service: %[1]s-%[3]d, to: %[4]s@provider.test, mailbox: %[4]s, submit: {address: %[5]q, tls: implicit, %[6]s}}\n",
				x.provider, i, i%2, x.user, c.address(465), login)
		}
	}
	c.write(t, "routing", routingKey)
	roster += "nodes:\n"
	for _, name := range c.coords {
		key := strings.TrimSpace(c.must(t, "key", "generate", "--out", c.file(name+".key")))
		roster += fmt.Sprintf("  - {name: %[1]s, role: both, region: %[1]s, key: %q, address: %q}\n", name, key, c.mesh(name))
		c.write(t, name+".yaml", fmt.Sprintf("node: %[1]s\nroster: roster.yaml\nkey: file:%[1]s.key\nstate: %s\nhttp: {listen: %q}\npagerduty: {routing_key: \"file:routing\", url: %q}\nlog: {format: text}\n",
			name, c.state(t, name), c.http(name), server.URL)+mailboxes+routes)
		c.nodes[name] = &daemon{name: name, log: c.file(name + ".log"), path: c.program, args: []string{"run", "--config", c.file(name + ".yaml")}}
	}
	c.write(t, "roster.yaml", roster)
	c.must(t, "roster", "sign", "roster.yaml", "--key", "operator.key")
	t.Cleanup(func() { c.stop(t) })
	for _, d := range c.all() {
		c.must(t, "config", "check", d.name+".yaml")
		if err := d.start(); err != nil {
			t.Fatal(err)
		}
	}
	return c
}
