package cmd

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

func TestCheckWithoutAFile(t *testing.T) {
	h := newWorld(t).newHost("eu")
	before := h.snapshot()
	h.want(exitUsage, "check"+h.accountFlags("smtps", "imaps"), "--password: a secret is needed")
	h.want(exitUsage, "check --password "+testPassword+h.accountFlags("smtps", "imaps"), "change that secret")
	h.want(exitFailure, "check --password env:SECOND"+h.accountFlags("smtps", "imaps"), "what to do")
	h.want(exitOK, "check --password env:PASSWORD"+h.accountFlags("smtps", "imap"), "delivered")
	t.Setenv("MAILQUORUM_PASSWORD", testPassword)
	h.want(exitOK, "check"+h.accountFlags("submission", "imaps"), "TLS mode starttls")
	h.want(exitFailure, "check", "mailquorum init")
	if h.snapshot() != before {
		t.Error("check has written a file")
	}
}

func TestInitWritesOnlyWhatWorks(t *testing.T) {
	h := newWorld(t).newHost("eu")
	before := h.snapshot()
	h.want(exitUsage, "init --listen "+h.listen, "--user: an answer is needed")
	h.want(exitFailure, h.initLine()+" --password env:SECOND", "✗ 127.0.0.1 rejects the password of canary@provider.test.", "nothing was written")
	h.want(exitUsage, h.initLine()+" --no-check --pagerduty-key env:PASSWORD", "has 32 characters")
	h.want(exitUsage, h.initLine()+" --no-check --region EU", "such as eu")
	h.want(exitUsage, h.initLine()+" --dead-man env:PASSWORD", "expected an https:// URL")
	h.want(exitFailure, h.initLine()+" --listen "+h.provider.Addr("imap"), "Choose another with --listen")
	h.want(exitOK, "init --dry-run --no-controls --provider fastmail --user 007@example.com --password env:PASSWORD --listen "+h.listen,
		`{username: "007@example.com", provider: fastmail}`)
	if h.snapshot() != before {
		t.Error("a failed init or a dry run has written a file")
	}

	h.write("eu/secrets/inside", "something else")
	h.want(exitFailure, h.initLine()+" --no-check", "exists with other content")
	h.write("eu/secrets/inside", testPassword)
	h.want(exitOK, h.initLine(), "delivered", "mailquorum run")
	if file := h.read(h.file); !strings.Contains(file, "alerts:\n  for: 2m\n  page: [on-call]\n") {
		t.Errorf("the file is:\n%s", file)
	}

	before = h.snapshot()
	h.want(exitOK, h.initLine(), "This host is already set up")
	h.want(exitFailure, h.initLine()+" --user second@provider.test", "has no account second@provider.test")
	h.want(exitOK, "alert test --for 1ms", "accepted")
	if alerts := h.pager.Incidents(); len(alerts) != 1 || alerts[0].Severity != "info" {
		t.Errorf("want one test of low severity: %+v", alerts)
	}
	h.want(exitOK, "config check", "Start it: mailquorum run")
	if h.snapshot() != before {
		t.Error("a file has changed after the first init")
	}
}

func TestTheMonitorIsNotNamedAfterADomain(t *testing.T) {
	w := newWorld(t)
	alertFrom := func(h *host) (key string) {
		h.want(exitOK, "alert test --for 1ms", "accepted")
		alerts := h.pager.Incidents()
		return alerts[len(alerts)-1].Key
	}

	var names []string
	for _, h := range []*host{w.newHost("eu"), w.newHost("us")} {
		h.want(exitOK, h.initLine()+" --no-check")
		name := strings.Split(alertFrom(h), "/")[1]
		h.wantPresent(h.read(h.file), "\nname: "+name+"\n")
		names = append(names, name)
	}
	if !strings.HasPrefix(names[0], "monitor-") || names[0] == names[1] {
		t.Errorf("the monitors are named %q", names)
	}
}

func TestAlertTestMailsTheAddressOfInit(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check --tickets-to second@provider.test", "prefer one at another provider", "nobody is notified if this host goes down")
	h.want(exitOK, "alert test tickets --for 1ms", "accepted")

	h.until("the test and its resolve arrive", func() bool {
		n, err := h.provider.Count("second", mailsim.Inbox)
		return err == nil && n == 2
	})
}

func TestTheCommentedRelayWorksWhereItStands(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.edit("# relay: {", "relay: {")
	h.edit("    account: inside\n", "    account: inside\n    outside: [relay]\n")
	h.write("eu/secrets/relay", testPassword)
	h.want(exitOK, "config check --without-secrets", "from-relay")
}

func TestInitRefusesAnAccountThatCannotWork(t *testing.T) {
	h := newWorld(t).newHost("eu")
	start := "init --dry-run --no-controls --listen " + h.listen

	h.want(exitUsage, start+" --user canary@hotmail.com --client-id app --method browser", "personal Microsoft account")
	h.want(exitUsage, start+" --user canary@Live.de --password env:PASSWORD", "personal Microsoft account")
	h.want(exitUsage, start+" --user canary@gmail.com --key env:PASSWORD", "personal Google account")
	h.want(exitUsage, start+" --user canary@proton.me --password env:PASSWORD", "Bridge")
	h.want(exitOK, start+" --user canary@gmail.com --password env:PASSWORD")
}

func TestInitChecksMicrosoftsIdentifiers(t *testing.T) {
	const id = "00001111-AAAA-2222-bbbb-3333cccc4444"
	h := newWorld(t).newHost("eu")
	line := "init --dry-run --no-controls --provider microsoft --user canary@example.com --client-secret env:PASSWORD --listen " + h.listen

	h.want(exitUsage, line+" --client-id "+testPassword, "--client-id: expected the Application (client) ID")
	line += " --client-id " + id + " --tenant "
	for _, tenant := range []string{id, "example.onmicrosoft.com", "https://login.microsoftonline.us/" + id} {
		h.want(exitOK, line+tenant)
	}
	for _, tenant := range []string{"Contoso", id[1:], "a.com';exit", "https://login.microsoftonline.us", "http://login.microsoftonline.us/" + id} {
		h.want(exitUsage, line+tenant, "--tenant: expected the tenant's GUID")
	}
}

func TestASharedAccountStaysBelowItsLimit(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, "init --no-check --no-controls --provider google --user a@example.com --password env:PASSWORD --region eu --listen "+h.listen,
		"internal mail raises an alert after about 4m10s, and within 5m55s")
	h.want(exitOK, "config check --without-secrets", "a test message every 3m10s")
	h.addToFile("regions: {eu: {address: " + h.address + "}, us: {}}\n")
	h.want(exitOK, "region add")
	h.want(exitOK, "config check --without-secrets", "sends 455 messages a day, and at most 685; its daily_limit is 700")
}

// The directories are as the package creates them.
func TestRootLeavesFilesThatTheServiceCanUse(t *testing.T) {
	h := newWorld(t).newHost("eu")
	if err := errors.Join(os.MkdirAll("eu/state", 0o700), os.Chown("eu", 0, 999), os.Chown("eu/state", 999, 999), os.Chmod("eu", 0o750|os.ModeSetgid)); err != nil {
		t.Skip("needs root:", err)
	}
	wantNoFault := func() {
		t.Helper()
		if output := h.want(exitOK, "config check", "has not run on this host yet"); strings.Contains(output, "the service") {
			t.Error("the service cannot use a file")
		}
	}
	h.want(exitOK, h.initLine()+" --no-check")
	wantNoFault()

	h.addToFile("dead_man: {}\n")
	h.write("eu/secrets/dead-man", "https://ping.test/planted") // with the mode 0600
	h.want(exitFailure, "apply", "the service cannot read eu/secrets/dead-man: chgrp 999")
	h.want(exitFailure, "config check", "the service cannot read eu/secrets/dead-man")
	h.must(os.Chmod("eu/secrets/dead-man", 0o640))

	h.addToFile("regions: {eu: {address: " + h.address + "}, us: {}}\n")
	h.want(exitOK, "region add")
	wantNoFault()
	if info, err := os.Stat("eu/signing.key"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the service can read the signing key: %v", err)
	}

	h.write("eu/state/agent.db", "")
	h.want(exitFailure, "config check", `does not own "eu/state/agent.db": chown -hR`)
	h.want(exitConfig, "run", "not as root")
}

func TestAlertTestTriesNoOtherSenderForAnUnknownAddress(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags+" --no-check --tickets-to ops@example.test")
		n.Outside1.Set(mailsim.RcptReply("550 5.1.1 no such user"))
		h.want(exitFailure, "alert test tickets --for 1ms", "NOT accepted", "5.1.1")

		h.start()
		h.await("status", "5.1.1")
		h.must(os.RemoveAll("eu/secrets")) // as in a terminal that lacks the daemon's variables
		began := time.Now()
		h.want(exitFailure, "alert test example.test", "NOT accepted so far. `mailquorum alert test tickets` shows why")
		if took := time.Since(began); took > 30*time.Second { // of virtual time
			h.Errorf("the command went on waiting for %v", took)
		}
	})
}

func TestCheckSaysThatItFindsNoJunkFolder(t *testing.T) {
	h := newWorld(t).newHost("eu")
	const warning = "no junk folder was found in the mailbox inside"
	h.want(exitOK, h.initLine()+" --no-check")
	h.wantAbsent(h.want(exitOK, "check"), warning)

	h.provider.HidesJunk.Store(true)
	h.want(exitOK, "check", warning, "`junk: NAME`")
	h.edit("inside: {", "inside: {junk: Junk, ")
	h.wantAbsent(h.want(exitOK, "check"), warning)
}

func TestApplyPrintsItsWarnings(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile("providers: {nobody: {}}\n")
	_, out := h.try("apply --dry-run")
	h.wantPresent(out, "Warning: no service belongs to")
}

func TestConfigCheckSaysWhatEachSLAAllows(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile(`providers:
  a: {sla: {like: microsoft}}
  b: {sla: {like: mimecast}}
  c: {sla: {like: mimecast, promise: 99}}
  d: {sla: {promise: 99.999}}
  e: {sla: {credits: [{below: 99, due: a week}]}}
`)
	for _, line := range []string{"config check", "config check --without-secrets"} {
		h.want(exitOK, line,
			"provider a: the SLA target of 99.9 % allows 43 minutes of downtime in a month of 30 days",
			"provider b: the SLA target of 100 % allows no downtime",
			"provider c: the SLA target of 99 % allows 7 hours 12 minutes of downtime",
			"provider d: the SLA target of 99.999 % allows 26 seconds of downtime",
			"provider e: no SLA target is set")
	}
}

func TestConfigCheckAndApplyWarnOfSlips(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.edit("account: inside", "account: inside\n    gateway: direct")
	h.addToFile("providers: {a: {sla: {promise: 0.999}, maintenance: [{from: Sat 22:00, until: Sat 02:00}]}}\n")
	for _, line := range []string{"config check", "apply --dry-run"} {
		_, out := h.try(line)
		h.wantPresent(out, "148 hours a week. If that is too long", "an uptime of 0.999 %", "`gateway: direct` is read as")
	}
}

func TestStatusSaysThatTheMonitorIsNotRunning(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.wantAbsent(h.want(exitUnreachable, "status", "the monitor is not running on this host", "Start it: "), "dial tcp")
}
