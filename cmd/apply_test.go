package cmd

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"mailquorum/internal/setup"
)

func TestApplyAlone(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.want(exitOK, "apply", "Nothing to do: version 1")
	h.addToFile(fastTiming)
	h.want(exitUnreachable, "apply", "+interval: 2s", "Start it: mailquorum run")
	h.start()
	h.await("config check", "nothing is wrong")
	h.want(exitOK, "transcript", "provider.test-internal")
	h.want(exitOK, "silence all --for 1h", "resume")

	t.Log("only a new route gets a canary, and a dry run changes nothing")
	h.addSecondAccount()
	h.want(exitFailure, "config check", "differs from version 2")
	output := h.want(exitOK, "apply --dry-run", "+routes:", "secret second is new", "service from-second is new", "from-second  delivered", "dry run")
	if strings.Contains(output, "internal ") || strings.Contains(output, "the path of the mail") {
		t.Error("want only the table, with the new route")
	}
	h.want(exitOK, "region list", "version 2")
	h.want(exitOK, "apply", "Every region runs version 3")
	h.want(exitOK, "check from-second", "the path of the mail")

	t.Log("a failing canary needs --force")
	h.write("eu/secrets/second", "planted-wrong")
	h.want(exitFailure, "apply", "secret second has changed", "nothing was changed", "--force")
	h.want(exitFailure, "apply --dry-run", "a canary failed")
	h.want(exitOK, "region list", "version 3")
	var result setup.Result
	if h.wantJSON("apply --force", &result); !result.Changed || result.Version != 4 || len(result.Regions) != 1 || !result.IsComplete() {
		t.Errorf("after --force: %+v", result)
	}

	t.Log("without a change it does nothing")
	reloads := strings.Count(h.log.String(), "reloading")
	if h.wantJSON("apply", &result); result.Changed || result.Version != 4 || strings.Count(h.log.String(), "reloading") != reloads {
		t.Errorf("without a change: %+v", result)
	}

	t.Log("what the daemon refuses fails, and shows until the edit is undone")
	good := h.read(h.file)
	h.edit("http: {", "http: {public_listen: \""+h.provider.Addr("imap")+"\", ")
	h.want(exitFailure, "apply", "address already in use", "Not every region runs version 5")
	h.await("status", "cannot run the newest configuration, and keeps version 4")
	h.write(h.file, good)
	h.want(exitOK, "apply", "Every region runs version 4")

	t.Log("a file with regions does not run alone")
	h.addToFile("regions: {eu: {address: " + h.address + "}}\n")
	h.want(exitFailure, "apply", "mailquorum region add")
	h.want(exitFailure, "config check", "this host is still alone")
	h.want(exitConfig, "run", "never runs it alone")
}

// mountReadOnly puts an empty read-only file system at a new directory. Without root, its mode does.
func mountReadOnly(w *world, dir string) {
	w.must(os.Mkdir(dir, 0o500))
	if unix.Mount("tmpfs", dir, "tmpfs", unix.MS_RDONLY, "") == nil {
		w.Cleanup(func() { w.must(unix.Unmount(dir, 0)) })
	}
}

// Each step runs twice, without a terminal. Clusters are tested in virtual time, in internal/demo.
func TestCommandsOfAClusterCanBeRepeated(t *testing.T) {
	w := newWorld(t)
	eu := w.newHost("eu")
	us := w.newHost("us")
	sa := w.newHost("sa")
	eu.want(exitOK, eu.initLine()+" --no-check")
	eu.want(exitFailure, "region add us", "has no regions", "us: {address:")
	eu.addToFile(fastTiming + "regions:\n  eu: {address: " + eu.address + "}\n  us: {listen: " + us.listen + "}\n  sa: {listen: " + sa.listen + "}\n")

	before := w.snapshot()
	eu.want(exitFailure, "region add ../x", "has no region")
	eu.want(exitUsage, "region add --dir absent", "want a directory")
	eu.want(exitOK, "region add --dry-run", "dry run")
	if w.snapshot() != before {
		t.Error("a failed command or a dry run has written a file")
	}

	eu.want(exitOK, "region add", "Created the signing key", "mailquorum join sa.join")
	before = w.snapshot()
	var added struct {
		Changed     bool
		Invitations []invitationEntry
	}
	if eu.wantJSON("region add", &added); added.Changed || len(added.Invitations) != 2 || w.snapshot() != before {
		t.Errorf("region add, repeated: %+v", added)
	}
	eu.want(exitUnreachable, "apply --wait 1ms", "no coordinator answers")
	eu.start()
	eu.await("region list", "invited")

	t.Log("sa joins")
	sa.want(exitFailure, "join ca.pem", "not an invitation")
	eu.want(exitFailure, "join sa.join", "this host is the region eu")
	for _, want := range []bool{true, false} {
		var joined struct{ Changed bool }
		if sa.wantJSON("join sa.join", &joined); joined.Changed != want {
			t.Errorf("join says changed: %v", joined.Changed)
		}
	}
	sa.want(exitFailure, "check", "no route can be tried")
	sa.want(exitUnreachable, "status", "still joining")
	stopSA := sa.start()
	sa.await("region list", "invited")

	t.Log("us joins as it starts, and cannot write its configuration directory")
	mountReadOnly(w, "us")
	startUS := func() (stop func() int) {
		t.Setenv("STATE_DIRECTORY", "us-state")
		defer t.Setenv("STATE_DIRECTORY", "")
		stop = us.start("--join", "us.join")
		us.await("region list --url http://"+us.listen, "us ")
		return stop
	}
	stopUS := startUS()

	eu.want(exitOK, "apply --wait 3m", "us has joined", "sa has joined", "Every region runs")
	eu.want(exitOK, "apply", "Nothing to do")
	eu.want(exitOK, "region add", "none needs an invitation")
	sa.want(exitOK, "join sa.join", "This host is the region sa")
	sa.want(exitOK, "check", "delivered")
	sa.want(exitUsage, "page test", "this host is no coordinator")
	sa.want(exitUsage, "status", "only an agent")
	sa.want(exitFailure, "apply", "run this where its file is")
	w.newHost("thief").await("join us.join --wait 1ms", "used, replaced or revoked")
	stopUS()
	stopUS = startUS()
	stopUS()
	w.must(os.Remove("us.join"))
	startUS()

	t.Log("a new account reaches all, and status accuses nobody")
	eu.addSecondAccount()
	eu.want(exitOK, "apply --wait 3m", "Every region runs")
	if _, status := eu.try("status"); strings.Contains(status, "another roster") {
		t.Errorf("after apply:\n%s", status)
	}
	sa.want(exitOK, "check from-second", "delivered")

	t.Log("a removed region stops")
	eu.edit("  sa: {listen: "+sa.listen+"}\n", "")
	eu.want(exitOK, "apply --wait 3m", "Every region runs")
	sa.until("its exit", func() bool { return strings.Contains(sa.log.String(), setup.ErrRemoved.Error()) })
	if code := stopSA(); code != exitConfig {
		t.Errorf("exit code %d", code)
	}
	sa.want(exitConfig, "run", "no longer lists this host")

	if _, err := os.Stat("us/state"); !errors.Is(err, os.ErrNotExist) {
		t.Error("us has written to its configuration directory")
	}
}
