//go:build integration && linux

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/tests/fake/pagersim"
)

// These stories of TestUpgradeFromTheLastRelease have several domains. They run the packages' programs without systemd.

// releases has the paths of two programs.
type releases struct{ old, current string }

func unpackProgram(t *testing.T, deb string) string {
	dir := t.TempDir()
	mustRun(t, exec.Command("dpkg-deb", "--extract", deb, dir))
	return filepath.Join(dir, "usr/bin/mailquorum")
}

// playGroupOutage holds the inbound mail of six domains that take turns, with the default timing.
func (order upgradeOrder) playGroupOutage(t *testing.T, programs releases) {
	const domains = 6
	c := newCluster(startLabWithDomains(t, domains), groupFile(domains), nil)
	defer c.logPagerCalls()
	c.program = programs.old
	c.start()
	c.awaitFirstMail()
	c.upgrade(programs, order.before)

	c.set("gateway", "hold", "in")
	c.awaitOneAlert(open)
	c.upgrade(programs, order.during)
	c.outlastBlindWait()
	c.awaitOneAlert(open)

	c.heal()
	alert := c.awaitOneAlert(resolved)
	c.upgrade(programs, order.after)
	c.program = programs.current
	c.apply()
	c.awaitIncident("delivery/mimecast/1", "is on record for all domains", func(in api.Incident) bool {
		return isAlerted(in) && in.Onset.Before(alert.Opened) && max(in.DomainCount, len(in.Services)) == domains
	})
	c.awaitOneAlert(resolved)
}

// twoProvidersFile has two domains at different providers, which share their only outside account.
const twoProvidersFile = `accounts:
  outside: {username: agent1@outside.test, smtp: mail.outside.test, imap: mail.outside.test, daily_limit: 0}
  first:   {username: agent1@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
  second:  {username: agent1@second.test, smtp: mail.second.test, imap: mail.second.test, daily_limit: 0}
domains:
  customer.test: {account: first, outside: [outside], gateway: mimecast}
  second.test:   {account: second, outside: [outside]}
interval: 20s
deadline: 1m
` + threeRegions + onePager + controls

// playCannotTest has the outside account refuse its password. The two providers share it, so they get one alert and one
// resolve, whichever release sends them.
func (order upgradeOrder) playCannotTest(t *testing.T, programs releases) {
	c := newCluster(startLab(t), twoProvidersFile, nil)
	defer c.logPagerCalls()
	c.program = programs.old
	c.start()
	c.awaitVotes(vote.Up)
	c.upgrade(programs, order.before)

	c.changePassword("outside", "secret-agent1", "renewedPassword")
	c.awaitOneBlindAlert(open)
	c.upgrade(programs, order.during)
	c.outlastBlindWait()
	c.awaitOneBlindAlert(open)

	c.changePassword("outside", "renewedPassword", "secret-agent1")
	c.awaitOneBlindAlert(resolved)
	c.upgrade(programs, order.after)
	c.outlastBlindWait()
	c.awaitOneBlindAlert(resolved)
}

// upgrade restarts some hosts in turn with the current program.
func (c *cluster) upgrade(programs releases, hosts []int) {
	for _, i := range hosts {
		region := regions[i]
		node := c.nodes[region]
		c.stop(region)
		node.args[slices.Index(node.args, programs.old)] = programs.current
		c.restart(node)
		c.awaitStatus(region, "runs the new version", func(s api.Status) bool {
			return s.Version == nextVersion && !s.Starting
		})
		c.Logf("%s %s is upgraded", time.Now().Format(time.TimeOnly), region)
		time.Sleep(time.Minute) // the two versions run side by side
	}
}

// outlastBlindWait waits long enough for a host that has forgotten an alert to send another.
func (c *cluster) outlastBlindWait() { time.Sleep(c.file.Timing.Blind + time.Minute) }

// changePassword replaces a password at one of the lab's servers.
func (l *lab) changePassword(server, from, to string) {
	path := l.path(server + "/dovecot/passwd")
	if err := os.WriteFile(path, []byte(strings.Replace(getFile(l.T, path), from, to, 1)), 0o600); err != nil {
		l.Fatal(err)
	}
	time.Sleep(time.Second) // Dovecot looks at the file once a second
}

// awaitOneBlindAlert waits until one "cannot test" alert is open or resolved. There must be no other alert.
func (l *lab) awaitOneBlindAlert(state bool) {
	l.Helper()
	isTicket := func(a pagersim.Incident) bool { return a.Severity == "warning" }
	isOther := func(a pagersim.Incident) bool { return !strings.Contains(a.Key, "/"+string(api.SubjectBlind)+"/") }

	within(l.T, patience, fmt.Sprintf("one alert (open: %t)", state), func() string {
		alerts := slices.DeleteFunc(l.alerts(), isTicket)
		if len(alerts) > 1 || slices.ContainsFunc(alerts, isOther) {
			l.Fatalf("want only one alert that the monitor cannot test: %+v", alerts)
		}
		if len(alerts) == 0 || alerts[0].Open() != state {
			return fmt.Sprintf("%+v", alerts)
		}
		return ""
	})
}

func (l *lab) logPagerCalls() {
	for _, call := range l.pager.RecordedCalls() {
		l.Logf("%s %s %s (%s) %.300s", call.At.Format(time.TimeOnly), call.Action, call.Key, call.Effect, call.Payload)
	}
}
