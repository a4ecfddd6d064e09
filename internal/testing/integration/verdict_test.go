//go:build integration

package integration

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// troubles are played at the same time, each on an account that the file calls a provider.
var troubles = []struct {
	provider string
	user     string
	fault    []string
	level    api.Level
}{
	{"refused", "agent1", []string{"answer", "451 4.3.0 local error in processing"}, api.LevelOutage},
	{"held", "agent2", []string{"hold"}, api.LevelOutage},
	{"delayed", "agent3", []string{"late-third", "90"}, api.LevelDegraded},
}

// TestOnlyALastingOutagePages has the default of alerts.for. The IMAP server is away until the regions
// agree on it, which is an incident. Only the outage after it wakes somebody.
func TestOnlyALastingOutagePages(t *testing.T) {
	t.Parallel()
	c := startCluster(startLab(t, "tenant"), oneRoute+threeRegions+onePager+controls+quickTiming, nil)

	c.set("tenant", "imap-down")
	c.awaitIncident(firstOutage, "is an outage", func(in api.Incident) bool { return in.Level == api.LevelOutage })
	c.heal()
	c.awaitIncident(firstOutage, "is closed", func(in api.Incident) bool { return in.State == api.IncidentClosed })
	c.wantNoPage()

	began := time.Now()
	c.set("tenant", "smtp-down")
	waited := c.awaitOnePage(open).Opened.Sub(began)
	t.Logf("paged after %.0f s", waited.Seconds())
	if waited < time.Minute { // the restart may count towards the two minutes
		t.Errorf("paged after %v", waited)
	}

	c.heal()
	c.awaitOnePage(resolved)
}

// TestDefaultTiming watches three providers with five routes each, from three regions, with the default
// timing. It prints the times to the page.
func TestDefaultTiming(t *testing.T) {
	t.Parallel()
	accounts := "accounts:\n"
	routes := "routes:\n"
	for _, x := range troubles {
		accounts += fmt.Sprintf("  %[1]s: {provider: %[1]s, username: %s@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n", x.provider, x.user)
		for i := range 5 {
			routes += fmt.Sprintf("  %[1]s-%d: {from: %[1]s, to: %[1]s, size: %[3]d}\n", x.provider, i, 2000+i)
		}
	}
	c := startCluster(startLab(t, "tenant"), accounts+routes+threeRegions+onePager, nil)
	time.Sleep(time.Minute) // the regions learn the usual latency

	began := time.Now()
	for _, x := range troubles {
		c.set(append(append([]string{"tenant"}, x.fault...), x.user)...)
	}
	for _, x := range troubles {
		in := c.awaitIncident("delivery/"+x.provider+"/1", "has several services", func(in api.Incident) bool {
			return len(in.Services) > 1 && (x.level != api.LevelOutage || isPaged(in))
		})

		paged := "no page"
		if isPaged(in) {
			paged = fmt.Sprintf("paged after %.1f s", in.Paged.Sub(began).Seconds())
		}
		t.Logf("%s: opened after %.1f s, %s: %s", x.provider, in.Opened.Sub(began).Seconds(), paged, in.Timeline[0].Text)
		if in.WorstLevel() != x.level {
			t.Errorf("%s: %s, want %s", x.provider, in.WorstLevel(), x.level)
		}
	}
	if pages := c.pages(); len(pages) != 2 {
		t.Errorf("want one page for each outage, and none for the delay: %+v", pages)
	}
}
