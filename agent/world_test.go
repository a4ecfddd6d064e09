package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/agent/region"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

const worldPassword = "correct horse battery staple 0815"

// world is one agent, which is the only region, and its provider, in virtual time. It sends a canary a minute.
type world struct {
	*testing.T
	provider *mailsim.Provider
	network  *memnet.Network
	roster   *roster.Roster
	journal  *journal.Journal
	agent    *Agent
	dir      string
	change   func(*Config) // of the agent's configuration; may be nil
	stop     func()
}

// The worlds allocate much and keep little, so collect garbage less often.
func init() { debug.SetGCPercent(400) }

// inWorld runs a test with a running agent.
func inWorld(t *testing.T, change func(*Config), tale func(w *world)) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, network: memnet.NewNetwork(), dir: dir, change: change, roster: loneRoster("mail")}
		ca, err := mailsim.NewCA()
		if err != nil {
			t.Fatal(err)
		}
		w.provider, err = mailsim.StartProvider(mailsim.ProviderConfig{Listen: w.network.Listen, Domain: "provider.test", CA: ca,
			SMTPS: "mail.provider.test:465", IMAPS: "mail.provider.test:993", MX: "mail.provider.test:25",
			Users: []mailsim.User{{Name: "canary", Password: worldPassword}, {Name: "sender", Password: worldPassword}}})
		if err != nil {
			t.Fatal(err)
		}
		w.start()
		defer func() { // also after Fatal, or the bubble panics and ends all other tests
			w.stop()
			if err := w.provider.Close(); err != nil {
				t.Error(err)
			}
			time.Sleep(2 * time.Minute) // timers of the mesh library run out
			synctest.Wait()
		}()
		tale(w)
	})
}

// noResolver answers nothing. The network of the world resolves the names that it dials.
type noResolver struct{}

func (noResolver) LookupHost(context.Context, string) ([]string, error) {
	return nil, errors.ErrUnsupported
}
func (noResolver) LookupMX(context.Context, string) ([]*net.MX, error) {
	return nil, errors.ErrUnsupported
}

// start starts the agent; stop ends it and closes its journal.
func (w *world) start() {
	w.Helper()
	var err error
	if w.journal, err = journal.Open(filepath.Join(w.dir, "agent.db")); err != nil {
		w.Fatal(err)
	}
	dial := w.network.Dial("agent-here")
	trust := &tls.Config{RootCAs: w.provider.RootCAs(), CurvePreferences: []tls.CurveID{tls.X25519}} // the post-quantum key exchange only costs CPU time here
	cfg := Config{Node: newNode(w, w.roster), Journal: w.journal,
		Dial: dial, Resolver: noResolver{},
		Mailboxes: []reader.Config{{Name: "canaries", Address: "mail.provider.test:993", TLSConfig: trust, Username: "canary",
			Password: secret.New(worldPassword), Dial: dial, Backoff: 10 * time.Second}},
		Routes: []Route{{Name: "here-mail", Service: "mail", To: "canary@provider.test", Mailbox: "canaries", Bounces: []string{"canaries"},
			Submit: smtp.Config{Address: "mail.provider.test:465", TLS: probes.Implicit, TLSConfig: trust, Username: "canary",
				Password: secret.New(worldPassword), From: "canary@provider.test", To: "canary@provider.test", Dial: dial}}}}
	if w.change != nil {
		w.change(&cfg)
	}
	log := cfg.Node.Log
	w.roster = withRoutesOf(cfg)
	cfg.Node = newNode(w, w.roster)
	cfg.Node.Log = log
	if w.agent, err = New(cfg); err != nil {
		w.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	// The first canary goes out at once. The delay lets the test set its scene first, and
	// keeps the agent's ticks off the instants at which the test wakes.
	time.AfterFunc(time.Nanosecond, func() { done <- w.agent.node.Run(ctx) })
	w.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			w.Error(err)
		}
		if err := w.journal.Close(); err != nil {
			w.Error(err)
		}
	})
}

// canaries returns all that the journal keeps, oldest first.
func (w *world) canaries() []probes.Canary {
	w.Helper()
	var out []probes.Canary
	if err := w.journal.All(time.Time{}, time.Now().AddDate(1, 0, 0), func(c probes.Canary) { out = append(out, c) }); err != nil {
		w.Fatal(err)
	}
	return out
}

// scheduled returns them without the follow-up canaries.
func (w *world) scheduled() []probes.Canary {
	return slices.DeleteFunc(w.canaries(), func(c probes.Canary) bool { return c.Confirm })
}

// outcomes counts all canaries.
func (w *world) outcomes() map[probes.Outcome]int {
	out := map[probes.Outcome]int{}
	for _, c := range w.canaries() {
		out[c.Outcome]++
	}
	return out
}

// within fails the test unless ok becomes true in time.
func (w *world) within(limit time.Duration, what string, ok func() bool) {
	w.Helper()
	for began := time.Now(); !ok(); time.Sleep(time.Second) {
		if time.Since(began) > limit {
			w.Fatalf("not within %v: %s; outcomes %v", limit, what, w.outcomes())
		}
	}
}

// has waits until a scheduled canary has that outcome, and returns the oldest one.
func (w *world) has(limit time.Duration, o probes.Outcome) (c probes.Canary) {
	w.Helper()
	w.within(limit, o.String(), func() bool {
		for _, c = range w.scheduled() {
			if c.Outcome == o {
				return true
			}
		}
		return false
	})
	return c
}

// get asks the agent's own HTTP server.
func (w *world) get(path string) (int, string) {
	mux := http.NewServeMux()
	mux.Handle("/debug/", w.agent.Handler())
	w.agent.node.HandleHealth(mux)

	rec := httptest.NewRecorder()
	mux.ServeHTTP(rec, httptest.NewRequest(http.MethodGet, path, nil))
	return rec.Code, rec.Body.String()
}

// metric returns the value of a series.
func (w *world) metric(series string) string {
	_, page := w.get("/metrics")
	series = strings.Replace(series, "}", `,region="here"}`, 1)
	for line := range strings.Lines(page) {
		if v, ok := strings.CutPrefix(line, series+" "); ok {
			return strings.TrimSpace(v)
		}
	}
	return ""
}

func (w *world) inbox() int {
	w.Helper()
	n, err := w.provider.Count("canary", "INBOX")
	if err != nil {
		w.Fatal(err)
	}
	return n
}

// newNode returns the node "agent-here", which reaches no peer.
func newNode(t testing.TB, r *roster.Roster) *node.Node {
	t.Helper()
	n, err := node.New(node.Config{Roster: r, Name: "agent-here", Key: wiretest.Key("agent-here"),
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("alone") }})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// loneRoster returns a roster of the agent alone.
func loneRoster(services ...string) *roster.Roster {
	r := wiretest.NewRoster(services, "here")
	r.Nodes = r.Nodes[:1]
	r.Timing.Interval = time.Minute
	return r
}

// withRoutesOf returns the roster of a configuration's node, with the routes of the configuration. Each
// region sends one canary a minute on each.
func withRoutesOf(cfg Config) *roster.Roster {
	r := *cfg.Node.Roster
	r.Services = slices.Clone(r.Services)
	for i := range r.Services {
		s := &r.Services[i]
		maySuppress := len(s.Routes) > 0 && s.Routes[0].MaySuppress
		s.Routes = nil
		for _, route := range cfg.Routes {
			if route.Service == s.Name {
				s.Routes = append(s.Routes, wiretest.Route(route.Name))
				s.Routes[len(s.Routes)-1].MaySuppress = maySuppress
			}
		}
		s.Interval = time.Minute / time.Duration(max(1, len(s.Routes))*len(r.Regions))
	}
	return &r
}

// ballot returns the region's view of the first service.
func (w *world) ballot() verdict.Ballot { return w.agent.node.Judge().Verdicts[0].Ballots[0] }

// isDown reports whether the region's canaries show that no mail gets through.
func (w *world) isDown() bool { return w.ballot().IsDown() }

// isUp reports whether the region's mail arrives.
func (w *world) isUp() bool { return w.ballot().Vote.Opinion == vote.Up }

// hasFailure reports whether the region holds any failure against the provider.
func (w *world) hasFailure() bool { return w.isDown() || w.agent.node.Judge().Verdicts[0].IsInDoubt }

// tracked returns the canaries that the region has in memory.
func (w *world) tracked() (all []probes.Canary) {
	for _, stored := range w.canaries() {
		w.agent.state.use(func(g *region.Region) {
			if c, found := g.FindCanary(stored.ID); found {
				all = append(all, c)
			}
		})
	}
	return all
}

// faults returns those of the agent's next report.
func (w *world) faults() []vote.Fault {
	var report wire.NodeState
	w.agent.fillReport(time.Now(), &report)
	return report.Faults
}
