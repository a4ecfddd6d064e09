//go:build !race

package cluster

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/secret"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// Everyday hiccups go on during an outage. Each row plays an outage of 40 minutes with one of them, and compares what
// people are told with the same outage without it. They must get the same alerts, company, resolve and tickets, and
// nearly the same downtime. To add a hiccup or an outage, give it a row in hiccups or plainOutages.
//
// This plays one row: go test ./tests/cluster -all-hiccups -run TestAHiccup/alone/holds/reboot

var allHiccups = flag.Bool("all-hiccups", false, "play each hiccup in each outage, and not a sample")

// hiccupWorld has the switches of the hiccups. Each atomic one fails a single request.
type hiccupWorld struct {
	*bubble
	file        string
	host        *Host
	failsLookup atomic.Bool
	graphStatus atomic.Int32
}

type hiccup struct {
	name   string
	setups string // in which it is played
	lasts  time.Duration
	play   func(w *hiccupWorld, d time.Duration)
}

var hiccups = []hiccup{
	{"own-imap-2s", "alone", 2 * time.Second, (*hiccupWorld).closeOwnIMAP},
	{"own-imap-30s", "alone", 30 * time.Second, (*hiccupWorld).closeOwnIMAP},
	{"own-imap-90s", "alone three reference", 90 * time.Second, (*hiccupWorld).closeOwnIMAP},
	{"second-imap-2s", "alone", 2 * time.Second, (*hiccupWorld).closeOutsideIMAP},
	{"second-imap-30s", "alone", 30 * time.Second, (*hiccupWorld).closeOutsideIMAP},
	{"second-imap-90s", "alone three", 90 * time.Second, (*hiccupWorld).closeOutsideIMAP},
	{"graph-503", "graph", 0, func(w *hiccupWorld, _ time.Duration) { w.graphStatus.Store(503) }},
	{"graph-429", "graph", 0, func(w *hiccupWorld, _ time.Duration) { w.graphStatus.Store(429) }},
	{"own-421", "alone reference", 0, func(w *hiccupWorld, _ time.Duration) { w.Tenant.DefersOnce.Store(true) }},
	{"second-421", "alone", 0, func(w *hiccupWorld, _ time.Duration) { w.Outside1.DefersOnce.Store(true) }},
	{"relay-421", "reference", 0, func(w *hiccupWorld, _ time.Duration) { w.Relay.DefersOnce.Store(true) }},
	{"lookup", "alone", 0, func(w *hiccupWorld, _ time.Duration) { w.failsLookup.Store(true) }},
	{"clock", "alone", 0, func(w *hiccupWorld, _ time.Duration) { w.host.SetClockOffset(-2 * time.Second) }},
	{"reboot", "alone three reference", time.Minute, func(w *hiccupWorld, d time.Duration) { w.reboot(measured, d) }},
	{"offline", "alone three reference", 90 * time.Second, func(w *hiccupWorld, d time.Duration) {
		w.host.SetDown(true)
		time.Sleep(d)
		w.host.SetDown(false)
	}},
	{"apply", "alone reference", 0, (*hiccupWorld).applyATrifle},
	{"room-503", "alone", 0, func(w *hiccupWorld, _ time.Duration) { w.Room.RefusesOnce.Store(true) }},
	{"pager-503", "reference", 0, func(w *hiccupWorld, _ time.Duration) { w.Pager.SetFault(pagersim.Fault{Status: 503, Times: 1}) }},
}

var plainOutages = map[string]func(b *bubble, isOn bool){
	"holds":   func(b *bubble, isOn bool) { b.switchGateway(mailsim.Hold, isOn) },
	"refuses": func(b *bubble, isOn bool) { b.switchGateway(mailsim.Reject, isOn) },
	"in":      func(b *bubble, isOn bool) { b.switchGateway(mailsim.Reject, isOn, mailsim.In) },
	"out":     func(b *bubble, isOn bool) { b.switchGateway(mailsim.Reject, isOn, mailsim.Out) },
	"closed": func(b *bubble, isOn bool) {
		b.must(b.Tenant.SetSMTPDown(isOn))
		b.must(b.Tenant.SetIMAPDown(isOn))
	},
}

func TestAHiccupDuringAnOutageChangesNothing(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, sample := range map[string]string{ // by setup and outage, the rows that are played by default
		"alone/holds":     "midway|second-imap|offline",
		"alone/refuses":   "own-421|second-imap-30s",
		"alone/closed":    "second-imap-2s/midway",
		"alone/in":        "(imap-30s|second-421)/midway",
		"alone/out":       "(imap-30s|own-421)/midway",
		"graph/holds":     "503/midway",
		"three/holds":     "second-imap-90s/midway",
		"reference/holds": "own-imap-90s/midway",
	} {
		setup, outage, _ := strings.Cut(name, "/")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plain := playHiccup(t, setup, outage, 0, func(*hiccupWorld) {})
			for _, h := range hiccups {
				if !strings.Contains(h.setups, setup) || outage == "closed" && strings.HasPrefix(h.name, "own-imap") {
					continue
				}
				for when, at := range map[string]time.Duration{"midway": 27 * time.Minute, "repair": 40*time.Minute - h.lasts/2} {
					if !*allHiccups && !regexp.MustCompile(sample).MatchString(h.name+"/"+when) {
						continue
					}
					t.Run(h.name+"/"+when, func(t *testing.T) {
						playHiccup(t, setup, outage, at, func(w *hiccupWorld) { h.play(w, h.lasts) }).compare(t, plain, h.lasts)
					})
				}
			}
		})
	}
}

// playHiccup plays an outage, which is disturbed after the given time.
func playHiccup(t *testing.T, setup, outage string, at time.Duration, disturb func(*hiccupWorld)) (got toldOfOutage) {
	inHiccupWorld(t, setup, func(w *hiccupWorld) {
		began := time.Now()
		plainOutages[outage](w.bubble, true)
		defer time.AfterFunc(40*time.Minute, func() { plainOutages[outage](w.bubble, false) }).Stop()
		time.Sleep(at)
		disturb(w)
		time.Sleep(48*time.Minute - time.Since(began))
		for len(w.findPosts(resolveMark)) == 0 && time.Since(began) < 80*time.Minute {
			time.Sleep(time.Minute)
		}
		time.Sleep(7 * time.Minute) // for late tickets
		got = w.readTold(began)
	})
	return got
}

func inHiccupWorld(t *testing.T, setup string, tale func(*hiccupWorld)) {
	alone, _ := readFirstSetup(t)
	w := &hiccupWorld{file: map[string]string{
		"alone":     alone,
		"graph":     edited(alone, "smtp: mail.tenant.test, imap: mail.tenant.test}", regexp.MustCompile("provider: .*").FindString(graphFile)),
		"three":     alone + File[strings.Index(File, "regions:"):],
		"reference": edited(ReferenceFile, "ticket: [tickets]", "ticket: [tickets, room]"),
	}[setup]}

	start := func(b *bubble) {
		w.bubble, b.opt.Adjust = b, w.adjust
		if strings.Contains(w.file, "regions:") {
			b.startCluster()
		} else {
			h := b.NewHost(measured)
			b.Hosts[measured] = h
			b.must(h.WriteConfig(w.file))
			if setup == "graph" {
				b.must(h.WriteSecret(config.SecretsDir, "inside", secret.New(graphtest.ClientSecret)))
			}
			h.Start()
		}
		w.host = b.Hosts[measured]
		time.Sleep(15 * time.Minute)
		tale(w)
	}
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		playIn(t, dir, w.file, func(b *bubble) {
			if setup != "graph" {
				start(b)
				return
			}
			b.withGraph(func(b *bubble, g *graphFront) {
				g.refuse = w.refuseAtGraph
				start(b)
			})
		})
	})
}

func (w *hiccupWorld) adjust(_ string, o *daemon.Options) {
	dial := o.Network.Dial
	o.Network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if name, port, _ := net.SplitHostPort(address); (port == "465" || port == "993") && w.failsLookup.Swap(false) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "server misbehaving", Name: name, IsTemporary: true}}
		}
		return dial(ctx, network, address)
	}
}

func (w *hiccupWorld) refuseAtGraph(answer http.ResponseWriter, r *http.Request) bool {
	status := int(w.graphStatus.Swap(0))
	if status != 0 {
		answer.Header().Set("Retry-After", "10")
		graphtest.WriteError(answer, r, status, "")
	}
	return status != 0
}

func (b *bubble) switchGateway(mode mailsim.Mode, isOn bool, ways ...string) {
	if b.Gateway.Set(mode, ways...); !isOn {
		b.Gateway.Release(ways...)
	}
}

func (w *hiccupWorld) closeOwnIMAP(d time.Duration)     { w.closeIMAP(w.Tenant, d) }
func (w *hiccupWorld) closeOutsideIMAP(d time.Duration) { w.closeIMAP(w.Outside1, d) }

func (w *hiccupWorld) closeIMAP(s *Server, d time.Duration) {
	w.must(s.SetIMAPDown(true))
	time.Sleep(d)
	w.must(s.SetIMAPDown(false))
}

func (w *hiccupWorld) applyATrifle(time.Duration) {
	change := []string{"allow: [10.0.0.0/8]", "allow: [10.0.0.0/8, 192.168.0.0/16]"}
	if len(w.Hosts) > 1 {
		w.edit(change...)
		w.apply()
		return
	}
	before := w.coordinator(measured)
	w.must(w.host.WriteConfig(edited(w.file, change...)))
	w.must(w.host.RequestReload())
	w.within(time.Minute, "the reload", func() bool { return w.coordinator(measured) != before })
}

// toldOfOutage is what people have learned.
type toldOfOutage struct {
	facts    string   // the numbers of alerts and resolves, and each incident's first suspect
	calls    []string // whom the messages say to call
	tickets  []string
	resolved time.Duration
	minutes  map[string]int // of downtime, by service and by charged provider
}

var whomToCall = regexp.MustCompile(`Call [\w.-]*\w( and [\w.-]*\w)?`)

func (w *hiccupWorld) readTold(began time.Time) toldOfOutage {
	got := toldOfOutage{tickets: w.newTickets(), minutes: map[string]int{}}
	got.tickets = slices.DeleteFunc(got.tickets, func(s string) bool { return strings.HasPrefix(s, "*Backlog") }) // it accuses nobody
	for _, p := range w.Room.Posts() {
		w.Logf("+%v %.500q", p.At.Sub(began).Round(time.Second), p.Text)
		got.calls = append(got.calls, whomToCall.FindAllString(p.Text, -1)...)
	}
	resolves := w.findPosts(resolveMark)
	for _, p := range resolves {
		got.resolved = p.At.Sub(began).Round(time.Second)
	}
	got.facts = fmt.Sprintf("%d alerts, %d resolves, %d pages (open: %v)", len(w.findPosts(alertMark)), len(resolves),
		len(w.Pager.Incidents()), slices.ContainsFunc(w.Pager.Incidents(), pagersim.Incident.Open))
	for _, in := range w.coordinator(measured).Incidents() {
		if in.WorstLevel() == api.LevelOutage {
			first, _ := blame.CallFirst(in.Suspects)
			got.facts += fmt.Sprint(", ", first)
		}
	}

	accounts, err := w.coordinator(measured).SLA(thisMonth(), "")
	w.must(err)
	for _, a := range accounts {
		got.minutes[string(a.Direction)] = a.Down
		for _, charge := range a.Charges {
			got.minutes[string(a.Direction)+" at "+charge.Provider] = charge.Down
		}
		for _, r := range a.Runs {
			w.Logf("%s %s from %.0f to %.0f %v", a.Direction, r.State, r.From.Sub(began).Minutes(), r.To.Sub(began).Minutes(), r.Suspects)
		}
	}
	w.Log(got.facts, got.minutes)
	return got
}

func (got toldOfOutage) compare(t *testing.T, plain toldOfOutage, lasted time.Duration) {
	margin := 5*time.Minute + lasted
	if got.facts != plain.facts {
		t.Errorf("differs: %s, want %s", got.facts, plain.facts)
	}
	if i := slices.IndexFunc(got.calls, func(c string) bool { return !slices.Contains(plain.calls, c) }); i >= 0 {
		t.Errorf("differs: a message says %q", got.calls[i])
	}
	if len(got.tickets) > len(plain.tickets) {
		t.Errorf("differs: tickets %.150q", got.tickets)
	}
	if (got.resolved - plain.resolved).Abs() > margin {
		t.Errorf("differs: resolved after %v, want %v", got.resolved, plain.resolved)
	}
	for name, want := range plain.minutes {
		if (time.Duration(got.minutes[name]-want) * time.Minute).Abs() > margin {
			t.Errorf("differs: %s is down for %d minutes, want %d", name, got.minutes[name], want)
		}
	}
}
