//go:build integration && linux

package integration

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"mailquorum/cmd"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// lastRelease is the commit of version 0.4.0.
const lastRelease = "fff2216f7c9f94829dc3ce5f6182b2f6bc60a315"

// formerSetting is a setting that 0.4.0 accepted, and that no longer acts.
const formerSetting = "providers:\n  tenant.test: {sla: {like: mimecast, zone: Europe/London}}\n"

// TestUpgradeFromTheLastRelease upgrades three hosts from the real package of the last release, under systemd and with
// the default timing, while an alert is open. It needs the repository's history.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	t.Parallel()
	source := t.TempDir()
	mustRun(t, exec.Command("git", "clone", "--quiet", "../..", source))
	mustRun(t, exec.Command("git", "-C", source, "checkout", "--quiet", lastRelease))
	old := buildPackageFrom(t, source, "0.4.0", "deb")
	current := buildPackage(t, cmd.Version(), "deb")

	n := &newcomer{lab: startLab(t, "tenant")}
	n.hosts = n.bootHosts()
	n.first = n.hosts[0]
	n.setUpFirstHost(old)
	n.edit("\nalerts:", "\n"+formerSetting+"alerts:")
	n.addRegions()

	n.set("tenant", "hold")
	alert := awaitOneAlert(t, n.realAlerts, open)
	n.first.show("mailquorum incidents note " + firstOutage + " written by the old version")
	before := n.awaitCountedIncident(n.first)

	began := time.Now()
	for i, h := range n.hosts {
		if i > 0 {
			time.Sleep(2 * time.Minute) // the two versions run side by side
		}
		h.upload("new.deb", getFile(t, current))
		h.show("dpkg -i new.deb && mailquorum version")
		h.await("runs the new version", "mailquorum status --output json | grep '\"version\": *\""+cmd.Version()+"'")
	}
	t.Logf("all hosts were upgraded in %.0f s", time.Since(began).Seconds())
	n.awaitVotes(n.hosts, vote.Down)
	n.first.show("mailquorum config check 2>&1 | grep 'no longer'")
	n.first.run("mailquorum apply 2>&1 | grep 'Warning: .*no longer'")

	time.Sleep(11 * time.Minute) // a stop of ten minutes would wake somebody who had not been woken for it
	if now := awaitOneAlert(t, n.realAlerts, open); now.Key != alert.Key {
		t.Errorf("the open alert has the key %s after the upgrade, want %s", now.Key, alert.Key)
	}

	n.heal()
	awaitOneAlert(t, n.realAlerts, resolved)
	for _, h := range n.hosts {
		after := n.awaitCountedIncident(h)
		if after.Onset.Sub(before.Onset).Abs() > time.Minute || after.Mail.Sent < before.Mail.Sent {
			t.Errorf("%s dates the incident %v with %d test messages, want %v and at least the %d from before the upgrade",
				h.name, after.Onset, after.Mail.Sent, before.Onset, before.Mail.Sent)
		}
		h.run("mailquorum incidents show " + firstOutage + " | grep 'written by the old version'")
		h.run("test " + unitProperty("NRestarts") + " = 0")
	}
	n.first.show("mailquorum report incident " + firstOutage)
}

// awaitCountedIncident returns the first outage as a host has it, once that has counted its test messages.
func (n *newcomer) awaitCountedIncident(h *host) (in api.Incident) {
	within(n.T, patience, h.name+" has counted the incident's mail", func() string {
		report, err := fetch[api.Report](n.lab, h.name, "/api/v1/reports/"+firstOutage)
		if in = report.Incident; err != nil || in.Mail.Sent == 0 {
			return fmt.Sprintf("%+v (%v)", in.Mail, err)
		}
		return ""
	})
	return in
}
