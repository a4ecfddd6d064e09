//go:build integration && linux

package integration

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// patience bounds the wait for an expected event. The slowest, a ticket with the default timing, takes ten minutes.
const patience = 20 * time.Minute

// center is the place of the lab's servers and of its router. The other places are the hosts mon1 to mon5.
const center = ""

// The services that the lab offers to a monitor.
const (
	routingKey = "R1integrationMarker0123456789abc"
	chatURL    = "https://hooks.slack.com/services/chatMarkerPath"
	labAllow   = "[192.0.2.90]" // a destination's allow, because that address is not public
	controls   = "controls: ['tls://control1.test:443', 'tls://control2.test:443', 'tls://control3.test:443']\n"
)

// lab is one run of internet.sh, with stand-ins for the services around a monitor. It fails its test.
type lab struct {
	*testing.T
	name    string
	domains int // see LAB_DOMAINS

	pager      pagersim.Server // at events.pagerduty.com
	otherPager pagersim.Server // at events.eu.pagerduty.com
	chat       recorder        // at chatURL
	traces     recorder        // at traces.service.test
	speed      int             // see roster.Timing.Speed
}

// startLab starts a lab with some of the mail servers, by default all. It is removed when the test
// ends, even if that is killed.
func startLab(t *testing.T, servers ...string) *lab {
	t.Helper()
	return startLabWithDomains(t, 0, servers...)
}

// startLabWithDomains is startLab with the further domains c1.test, c2.test and so on.
func startLabWithDomains(t *testing.T, domains int, servers ...string) *lab {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("this test makes network namespaces, for which it must be run as root")
	}

	l := &lab{T: t, name: "mailquorum-" + strings.ToLower(rand.Text()[:8]), domains: domains}
	runAtEnd(t, l.script("wipe"))
	t.Cleanup(l.showServerLogs)
	l.set(append([]string{"start"}, servers...)...)
	l.startServices()
	return l
}

func (l *lab) script(args ...string) *exec.Cmd {
	script, _ := filepath.Abs("internet.sh") // fails only without a working directory
	cmd := exec.Command(script, args...)
	cmd.Env = append(os.Environ(), "LAB="+l.name, fmt.Sprint(setup.SpeedVariable, "=", l.speed))
	cmd.Env = append(cmd.Env, fmt.Sprint("LAB_DOMAINS=", l.domains))
	return cmd
}

// set gives a command to internet.sh, such as a fault, and returns what it printed.
func (l *lab) set(args ...string) string {
	l.Helper()
	return strings.TrimSpace(mustRun(l.T, l.script(args...)))
}

// heal ends all faults of the servers, and releases held mail.
func (l *lab) heal() {
	l.Helper()
	l.set("heal")
}

// command returns a command that runs at a place, with the lab's resolver and authorities.
func (l *lab) command(place string, args ...string) *exec.Cmd {
	if place == center {
		return l.script(append([]string{"run"}, args...)...)
	}
	return l.script(append([]string{"on", place}, args...)...)
}

// startDaemon starts a command of the lab, which ends with the test. A failed test shows its log.
func (l *lab) startDaemon(name string, cmd *exec.Cmd) *daemon {
	l.Helper()
	d := &daemon{name: name, log: filepath.Join(l.TempDir(), "log"), path: cmd.Path, args: cmd.Args[1:], env: cmd.Env}
	l.restart(d)
	l.Cleanup(func() {
		d.kill()
		if l.Failed() {
			l.Logf("--- the log of %s\n%s", name, d.tail(25))
		}
	})
	return d
}

// startServer starts a further server at the center, and waits until it listens at an address.
func (l *lab) startServer(address string, args ...string) {
	l.Helper()
	l.startDaemon(args[0], l.command(center, args...))
	within(l.T, patience, args[0]+" listens", func() string {
		return describeError(l.enter(center, func() error {
			conn, err := net.Dial("tcp4", address)
			if err != nil {
				return err
			}
			return conn.Close()
		}))
	})
}

// restart starts a daemon that has ended.
func (l *lab) restart(d *daemon) {
	l.Helper()
	if err := d.start(); err != nil {
		l.Fatal(err)
	}
}

// path returns the path of one of the lab's files.
func (l *lab) path(name string) string { return filepath.Join("/dev/shm", l.name, name) }

func (l *lab) showServerLogs() {
	if !l.Failed() {
		return
	}

	logs, _ := filepath.Glob(l.path("*/log/postfix.log")) // the pattern is right
	for _, path := range logs {
		l.Logf("--- %s\n%s", path, (&daemon{log: path}).tail(6))
	}
}

// enter calls f on a thread that is in a place's network. The sockets that f opens stay there.
func (l *lab) enter(place string, f func() error) error {
	there, err := os.Open(filepath.Join("/run/netns", strings.TrimSuffix(l.name+"-"+place, "-")))
	if err != nil {
		return err
	}
	defer there.Close()

	// The thread must come back: if it ended, the daemons that it has started would die with it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer here.Close()

	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	defer func() {
		if err := unix.Setns(int(here.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(err)
		}
	}()
	return f()
}

// client returns a client that calls from a place. It takes IP addresses only.
func (l *lab) client(place string) client {
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = l.enter(place, func() error {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	return client{dial}
}

// listen listens at the center until the test ends.
func (l *lab) listen(address string) (listener net.Listener) {
	l.Helper()
	err := l.enter(center, func() (err error) {
		listener, err = net.Listen("tcp4", address)
		return err
	})
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { listener.Close() })
	return listener
}

// serve serves HTTP until the test ends.
func (l *lab) serve(listener net.Listener, h http.Handler) {
	server := &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0)}
	go server.Serve(listener)
	l.Cleanup(func() { server.Close() })
}

// startServices serves the stand-ins and the controls, under an authority that the lab trusts.
func (l *lab) startServices() {
	l.Helper()
	ca, err := mailsim.NewCA()
	if err != nil {
		l.Fatal(err)
	}
	cert, err := ca.Leaf("events.pagerduty.com", "events.eu.pagerduty.com", "hooks.slack.com", "traces.service.test", "control1.test", "control2.test", "control3.test")
	if err != nil {
		l.Fatal(err)
	}
	putFile(l.T, l.path("ca.pem"), getFile(l.T, l.path("ca.pem"))+string(ca.CertPEM()))

	l.pager.Accept(routingKey)
	mux := http.NewServeMux()
	mux.Handle("events.pagerduty.com/", &l.pager)
	mux.Handle("events.eu.pagerduty.com/", &l.otherPager)
	mux.Handle("hooks.slack.com/", &l.chat)
	mux.Handle("traces.service.test/", &l.traces)
	l.serve(tls.NewListener(l.listen(":443"), &tls.Config{Certificates: []tls.Certificate{cert}}), mux)
}

// alerts returns all alerts that PagerDuty has opened, oldest first.
func (l *lab) alerts() []pagersim.Incident { return l.pager.Incidents() }

// wantNoAlert fails the test if PagerDuty has ever opened an alert.
func (l *lab) wantNoAlert() {
	l.Helper()
	if alerts := l.alerts(); len(alerts) > 0 {
		l.Fatalf("want no alert: %+v", alerts)
	}
}

// The states of an alert.
const (
	open     = true
	resolved = false
)

// awaitOneAlert waits until an outage's alert is open or resolved. There must never have been another alert.
func (l *lab) awaitOneAlert(state bool) pagersim.Incident {
	l.Helper()
	return awaitOneAlert(l.T, l.alerts, state)
}

func awaitOneAlert(t *testing.T, list func() []pagersim.Incident, state bool) pagersim.Incident {
	t.Helper()
	return awaitOneAlertOf(t, list, api.SubjectDelivery, state)
}

func awaitOneAlertOf(t *testing.T, list func() []pagersim.Incident, kind api.SubjectKind, state bool) pagersim.Incident {
	t.Helper()
	var alerts []pagersim.Incident
	within(t, patience, fmt.Sprintf("one alert (open: %t)", state), func() string {
		if alerts = list(); len(alerts) == 0 || len(alerts) == 1 && alerts[0].Open() != state {
			return fmt.Sprintf("%+v", alerts)
		}
		return ""
	})

	if len(alerts) != 1 || !strings.Contains(alerts[0].Key, "/"+string(kind)+"/") {
		t.Fatalf("want one alert, of the kind %s: %+v", kind, alerts)
	}
	return alerts[0]
}

// recorder is a server that accepts all requests, and keeps their bodies.
type recorder struct {
	mu     sync.Mutex
	bodies []string
}

func (r *recorder) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return // the client tries again
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.bodies = append(r.bodies, string(body))
}

// find returns the bodies that hold all these texts.
func (r *recorder) find(texts ...string) (found []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, body := range r.bodies {
		if findMissing(body, texts...) == "" {
			found = append(found, body)
		}
	}
	return found
}

// await waits for a body that holds all these texts.
func (r *recorder) await(t *testing.T, texts ...string) {
	t.Helper()
	within(t, patience, fmt.Sprintf("a request with %q", texts), func() string {
		if len(r.find(texts...)) == 0 {
			return cmp.Or(strings.Join(r.find(), "\n"), "none came")
		}
		return ""
	})
}

// findMissing returns the first of the texts that s lacks, or "".
func findMissing(s string, texts ...string) string {
	for _, text := range texts {
		if !strings.Contains(s, text) {
			return text
		}
	}
	return ""
}
