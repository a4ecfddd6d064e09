//go:build !race

// The race detector itself can crash on a mesh in virtual time (golang/go#78156).

package cmd

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// addSpareAccount adds an account to the file of init, with the route from-second to the first.
func (h *host) addSpareAccount() {
	h.edit("accounts:\n", "accounts:\n  second: {username: spare@example.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n")
	h.addToFile("routes: {from-second: {from: second, to: inside}}\n")
	h.write(h.name+"/secrets/second", cluster.Password)
}

// initWithPager returns the command line for a file with a pager that is never called.
func (h *host) initWithPager() string {
	h.Setenv("PAGER_KEY", testPagerKey)
	return h.initInside() + " --no-check --pagerduty-key env:PAGER_KEY"
}

func TestApplyAlone(t *testing.T) { onInternet(t, applyAlone) }

func applyAlone(h *host, _ *cluster.Internet) {
	h.want(exitOK, h.initWithPager())
	h.want(exitOK, "apply", "Nothing to do: version 1")
	h.addToFile("interval: 30s\n")
	h.want(exitUnreachable, "apply", "+interval: 30s", "Start it: mailquorum run")
	stop := h.start()
	h.await("config check", "\n- this host is still starting")
	h.await("config check", "nothing is wrong")
	h.want(exitOK, "transcript", cluster.Internal)
	h.want(exitOK, "silence all --for 1h", "resume")

	h.Log("only a new route gets a canary, and a dry run changes nothing")
	h.addSpareAccount()
	h.want(exitFailure, "config check", "differs from version 2")
	output := h.want(exitOK, "apply --dry-run", "+routes:", "secret second is new", "service from-second is new", "from-second  delivered", "dry run")
	if strings.Contains(output, "internal  ") || strings.Contains(output, "the path of the mail") {
		h.Errorf("want only the table, with the new route:\n%s", output)
	}
	h.want(exitOK, "region list", "version 2")
	h.want(exitOK, "apply", "Every region runs version 3")
	h.want(exitOK, "check from-second", "the path of the mail")

	h.Log("a failing canary needs --force")
	h.write("eu/secrets/second", "planted-wrong")
	h.want(exitFailure, "apply", "secret second has changed", "nothing was changed", "--force")
	h.want(exitFailure, "apply --dry-run", "a test message failed")
	h.want(exitOK, "region list", "version 3")
	var result setup.Result
	if h.wantJSON("apply --force", &result); !result.Changed || result.Version != 4 || len(result.Regions) != 1 || !result.IsComplete() {
		h.Errorf("after --force: %+v", result)
	}

	h.Log("without a change it does nothing")
	reloads := strings.Count(h.log.String(), "reloading")
	if h.wantJSON("apply", &result); result.Changed || result.Version != 4 || strings.Count(h.log.String(), "reloading") != reloads {
		h.Errorf("without a change: %+v", result)
	}

	h.Log("what the daemon refuses fails, and shows until the edit is undone")
	good := h.read(h.file)
	squatter, err := network.Listen(h.address)
	h.must(err)
	defer squatter.Close()
	h.edit("http: {", "http: {public_listen: \""+h.address+"\", ")
	h.want(exitFailure, "apply", "address already in use", "Not every region runs version 5")
	h.await("status", "cannot run the newest configuration, and keeps version 4")
	h.write(h.file, good)
	h.want(exitOK, "apply", "Every region runs version 4")

	h.Log("a file with regions does not run alone")
	h.addToFile("regions: {eu: {address: " + h.address + "}}\n")
	h.want(exitFailure, "apply", "mailquorum region add")
	h.want(exitFailure, "config check", "this host has not joined them")
	h.want(exitFailure, "run", "already running")
	stop()
	h.want(exitConfig, "run", "never runs it alone")
}

func TestApplyFailsUntilEachHostHasItsLoginFile(t *testing.T) {
	onSite(t, trialFile, func(s site) {
		wantApply := func(want int, text string) {
			s.Helper()
			if code, output := s.run("apply --config " + s.Laptop.File); code != want || !strings.Contains(output, text) {
				s.Fatalf("exit code %d, want %d and %q:\n%s", code, want, text, output)
			}
		}
		addLogin := func(h *cluster.Host) {
			const login = "basic_auth_users: {ann: $2y$04$2UoDRGqnRaBQxbPMXOVSBOmYMkYlK0hsBdP0Ny9tKj1k2Q0pYQh8y}\n"
			s.must(os.WriteFile(h.ConfigPath(setup.LoginFile), []byte(login), 0o600))
		}

		addLogin(s.Hosts["eu-west"])
		addLogin(s.Hosts["us-east"])
		s.must(s.Laptop.WriteConfig(trialFile + "http: {login_listen: ':9311', url: 'https://ops.example.net'}\n"))
		for range 2 {
			wantApply(exitFailure, "ap-south: http.login_listen needs")
		}

		s.Log("after a restart it runs the version, without the login")
		forgotten := s.Hosts["ap-south"]
		s.must(forgotten.Stop())
		forgotten.Start()
		s.await("the ticket", func() bool { return strings.Contains(ticketSubjects(s.Internet), "Nobody can log in") })
		wantApply(exitFailure, "ap-south: its login is closed, because web.yml")
		s.want("config check", "ap-south: its login is closed")

		addLogin(forgotten)
		s.must(forgotten.RequestReload())
		s.await("its end", func() bool { return strings.Contains(ticketSubjects(s.Internet), "resolved: ") })
		wantApply(exitOK, "Nothing to do")
	})
}

// Each step runs twice, without a terminal. tests/cluster has the other tests of clusters.
func TestCommandsOfAClusterCanBeRepeated(t *testing.T) { onInternet(t, repeatCommands) }

func repeatCommands(eu *host, n *cluster.Internet) {
	w := eu.world
	us := w.newHost("us")
	sa := w.newHost("sa")
	eu.want(exitOK, eu.initWithPager())
	eu.want(exitFailure, "region add us", "has no regions", "us: {address:")
	eu.addToFile("regions:\n  eu: {address: " + eu.address + "}\n  us: {listen: " + us.listen + "}\n  sa: {listen: " + sa.listen + "}\n")

	before := w.snapshot()
	eu.want(exitFailure, "region add ../x", "has no region")
	eu.want(exitUsage, "region add --dir absent", "expected a directory")
	eu.want(exitOK, "region add --dry-run", "dry run")
	if w.snapshot() != before {
		w.Error("a failed command or a dry run has written a file")
	}

	eu.want(exitOK, "region add", "Created the signing key", "mailquorum join sa.join   # on sa", "join us.join   # on us")
	before = w.snapshot()
	var added struct {
		Changed     bool
		Invitations []invitationEntry
	}
	if eu.wantJSON("region add", &added); added.Changed || len(added.Invitations) != 2 || w.snapshot() != before {
		w.Errorf("region add, repeated: %+v", added)
	}
	eu.want(exitUnreachable, "apply --wait 1ms", "no coordinator answers")
	stopEU := eu.start()
	eu.await("region list", "invited")

	w.Log("sa joins")
	sa.want(exitFailure, "join "+eu.file, "not an invitation")
	eu.want(exitFailure, "join sa.join", "this host is the region eu")
	for _, want := range []bool{true, false} {
		var joined struct{ Changed bool }
		if sa.wantJSON("join sa.join", &joined); joined.Changed != want {
			w.Errorf("join says changed: %v", joined.Changed)
		}
	}
	sa.want(exitFailure, "check", "no route can be tested")
	sa.want(exitUnreachable, "status", "still joining")
	stopSA := sa.start()
	sa.await("region list", "invited")

	w.Log("us joins as it starts, and cannot write its configuration directory")
	mountReadOnly(w, "us")
	startUS := func() (stop func() int) {
		w.Setenv("STATE_DIRECTORY", "us-state")
		defer w.Setenv("STATE_DIRECTORY", "")
		stop = us.start("--join", "us.join")
		us.await("region list --url http://"+us.listen, "us ")
		return stop
	}
	stopUS := startUS()

	eu.want(exitOK, "apply", "us has joined", "sa has joined", "Every region runs")
	eu.want(exitOK, "apply", "Nothing to do")
	eu.want(exitOK, "region add", "none needs an invitation")
	sa.want(exitOK, "join sa.join", "This host is the region sa")
	sa.want(exitOK, "check", "delivered")
	sa.want(exitUsage, "alert test", "this host does not have the job coordinator")
	sa.want(exitUsage, "status", "only an agent")
	sa.want(exitFailure, "apply", "run this on the machine that has the configuration file")
	w.newHost("thief").await("join us.join --wait 1ms", "used, replaced or revoked")
	stopUS()
	stopUS = startUS()
	stopUS()
	w.must(os.Remove("us.join"))
	stopUS = startUS()

	w.Log("a new account reaches all, and status accuses nobody")
	eu.addSpareAccount()
	eu.want(exitOK, "apply", "Every region runs")
	if _, status := eu.try("status"); strings.Contains(status, "another roster") {
		w.Errorf("after apply:\n%s", status)
	}
	sa.want(exitOK, "check from-second", "delivered")

	w.Log("a host that is away is not called lost by one that has just started")
	stopUS()
	stopEU()
	eu.start()
	eu.await("config check", "us: it has not reported yet")
	eu.await("config check", "us is silent")
	startUS()
	eu.await("config check", "nothing is wrong")

	w.Log("a clone is a fault")
	eu.wantCloneShown(sa, n.Network)

	w.Log("a removed region stops")
	eu.edit("  sa: {listen: "+sa.listen+"}\n", "")
	eu.want(exitOK, "apply", "Every region runs")
	sa.until("its exit", func() bool { return strings.Contains(sa.log.String(), setup.ErrRemoved.Error()) })
	if code := stopSA(); code != exitConfig {
		w.Errorf("exit code %d", code)
	}
	sa.want(exitConfig, "run", "no longer lists this host")

	if _, err := os.Stat("us/state"); !errors.Is(err, os.ErrNotExist) {
		w.Error("us has written to its configuration directory")
	}
}

// A container without its volume starts with the invitation that it has used before.
func TestARegionThatHasLostItsVolumeIsInvitedAnew(t *testing.T) {
	onInternet(t, func(eu *host, _ *cluster.Internet) {
		us := eu.newHost("us")
		region := "  us: {address: " + us.address + ", listen: " + us.listen + "}\n"
		eu.want(exitOK, eu.initWithPager())
		eu.addToFile("regions:\n  eu: {address: " + eu.address + "}\n" + region)
		eu.want(exitOK, "region add")
		eu.start()
		stop := us.start("--join", "us.join")
		eu.want(exitOK, "apply", "Every region runs")

		stop()
		us.want(exitFailure, "config check", "nothing is monitored from here")
		eu.must(os.RemoveAll("us"))
		stop = us.start("--join", "us.join")
		time.Sleep(time.Minute)
		if output := eu.want(exitFailure, "apply", "must be invited anew"); strings.Contains(output, "comes back") {
			eu.Error("apply says to wait")
		}

		eu.edit(region, "")
		eu.want(exitOK, "apply")
		eu.addToFile(region)
		eu.want(exitOK, "region add")
		stop()
		us.start("--join", "us.join")
		eu.want(exitOK, "apply", "us has joined", "Every region runs")
	})
}

// wantCloneShown runs a copy of another host for a while. h must be a coordinator.
func (h *host) wantCloneShown(original *host, internet *memnet.Network) {
	clone := h.newHost("clone")
	h.must(os.CopyFS(clone.name, os.DirFS(original.name)))
	h.must(os.Chmod("clone/state/node.key", 0o600))

	own := network
	network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		return internet.Dial("clone.test")(ctx, network, onMachine(address))
	}
	network.Listen = func(string) (net.Listener, error) { return internet.Listen("clone.test:0") }
	stop := clone.start()
	time.Sleep(time.Second)
	network = own

	h.await("status", "its key is in use twice")
	h.want(exitFailure, "config check", "the key of "+original.name+" is in use twice")
	if address := internet.IP("clone.test").String(); !strings.Contains(h.log.String(), `"address":"`+address+`"`) {
		h.Errorf("the log lacks the clone's address, %s", address)
	}

	stop()
	time.Sleep(time.Minute) // the original gets its link back
}

func TestTheRunbooksStepsInAnOutage(t *testing.T) {
	const id = "delivery/gateway.test/1"
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitOK, h.initInside()+firstOutside+secondOutside+pastGateway)
		h.start()
		h.await("status", "1 working")

		n.Gateway.Set(mailsim.Hold)
		h.await("incidents", id)
		h.await("status", "The problem is at gateway.test.\n")
		h.await("report incident "+id+" --format csv", ",MQ") // a queue ID
		h.want(exitOK, "report incident "+id+" --format html", "<html", "gateway.test")

		h.want(exitOK, "incidents note "+id+" --provider-confirmed-at now", "the provider confirmed it at")
		h.until("the incident has the acknowledgement", func() bool {
			var in api.Incident
			h.wantJSON("incidents show "+id, &in)
			return !in.ProviderConfirmed.IsZero()
		})
		h.want(exitOK, "incidents note "+id+" --provider-confirmed-at none", "withdrawn")

		h.want(exitUsage, "incidents responsible "+id, "the argument PROVIDER is missing")
		h.want(exitFailure, "incidents responsible "+id+" acme", `"acme" is not a suspect of this incident: name gateway.test or tenant.test`)
		h.want(exitOK, "incidents responsible "+id+" tenant.test", "You have named tenant.test as responsible")
		h.await("incidents show "+id, "named tenant.test as responsible")
		h.want(exitOK, "incidents responsible "+id+" --withdraw", "is withdrawn")
		h.want(exitFailure, "incidents acknowledge "+id, "has no open alert")
		h.want(exitUsage, "incidents false-alarm "+id, "with --text")
		h.want(exitFailure, "incidents false-alarm "+id+" --text mistake", "is still open", "mailquorum silence ")

		n.Gateway.Release()
		h.await("status", "stays open, waiting")
	})
}

func TestInitWritesTheHostsZone(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitOK, h.initWithPager()+" --dry-run", "\n# zone: Europe/London\n")
		h.Setenv("TZ", "America/New_York")
		h.want(exitOK, h.initWithPager()+" --dry-run", "\nzone: America/New_York\n")
	})
}
