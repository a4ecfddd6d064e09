package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"mailquorum/agent/journal"
	"mailquorum/agent/pace"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
)

// task is a number of round trips, done by a process of its own so that its cost can be separated from
// the provider's. Each account sends to itself.
type task struct {
	Bare         bool // the two mail libraries alone, in place of the agent
	Reuse        bool // the SMTP connection; that of IMAP is kept always
	SMTPS, IMAPS string
	CA           []byte // PEM
	Accounts     []login
	For          time.Duration // how long new ones are begun
	Every        time.Duration // 0: each account begins the next when the last has arrived
	Dir          string
}

type login struct{ Address, Password string }

// done is the result of a task.
type done struct {
	Trips   int
	Elapsed time.Duration
	CPU     time.Duration        // of the process, its start left out
	Seen    map[string]time.Time // by the unique part of the canary's Message-ID
}

const taskVariable = "MAILQUORUM_TASK"

// TestTask is the process of a task.
func TestTask(t *testing.T) {
	in := os.Getenv(taskVariable)
	if in == "" {
		t.Skip("it is only the child process of the benchmarks")
	}
	var w task
	if err := json.Unmarshal([]byte(in), &w); err != nil {
		t.Fatal(err)
	}
	work := w.byAgent
	if w.Bare {
		work = w.byLibraries
	}
	out, err := json.Marshal(work(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(w.Dir, "done"), out, 0o600); err != nil {
		t.Fatal(err)
	}
}

// run has a process do the task.
func (w task) run(b *testing.B) (d done) {
	b.Helper()
	w.Dir = b.TempDir()
	in, err := json.Marshal(w)
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestTask$", "-test.timeout=5m")
	if f := flag.Lookup("test.cpuprofile").Value.String(); f != "" && !w.Bare {
		cmd.Args = append(cmd.Args, "-test.cpuprofile="+f+".agent") // that of the benchmark itself shows the provider
	}
	cmd.Env = append(os.Environ(), taskVariable+"="+string(in))
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	out, err := os.ReadFile(filepath.Join(w.Dir, "done"))
	if err == nil {
		err = json.Unmarshal(out, &d)
	}
	if err != nil {
		b.Fatal(err)
	}
	return d
}

func (w task) trust(t *testing.T) *tls.Config {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(w.CA) {
		t.Fatal("no certificate")
	}
	return &tls.Config{RootCAs: pool, ServerName: "localhost"}
}

// cpu is the CPU time that this process has used.
func cpu() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // fails for a bad argument only
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// warmUp is left out of what is measured.
const warmUp = time.Second

// byAgent has the agent make the round trips: journalled, tracked, reported and voted on, like
// scheduled canaries, but more often.
func (w task) byAgent(t *testing.T) (d done) {
	j, err := journal.Open(filepath.Join(w.Dir, "agent.db"))
	if err != nil {
		t.Fatal(err)
	}
	r := wiretest.NewRoster([]string{"mail"}, "here", "there", "beyond")
	r.Timing.Interval = 10 * time.Minute // its own schedule stays out of it
	r.Timing.Blind = time.Hour
	r.Services[0].Routes = nil
	for i := range w.Accounts {
		r.Services[0].Routes = append(r.Services[0].Routes, wiretest.Route(fmt.Sprint("account-", i)))
	}
	cfg := Config{Node: newNode(t, r), Journal: j,
		Dial: new(net.Dialer).DialContext}
	ends := make(tracer, len(w.Accounts))
	cfg.Tracer = endings{tracer: ends}
	for i, l := range w.Accounts {
		name := fmt.Sprint("account-", i)
		ends[i] = make(chan struct{}, 1000)
		cfg.Mailboxes = append(cfg.Mailboxes, reader.Config{Name: name, Address: w.IMAPS, TLSConfig: w.trust(t), Username: l.Address, Password: secret.New(l.Password)})
		cfg.Routes = append(cfg.Routes, Route{Name: name, Service: "mail", To: l.Address, Mailbox: name, Reuse: w.Reuse, Submit: smtp.Config{Address: w.SMTPS,
			TLS: probes.Implicit, TLSConfig: w.trust(t), Username: l.Address, Password: secret.New(l.Password), From: l.Address, To: l.Address}})
	}
	a, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.node.Run(ctx) }()
	for _, m := range a.mailboxes {
		for m.lastScan.Load() == 0 {
			time.Sleep(10 * time.Millisecond)
		}
	}
	pending := func(r *route) bool {
		n, _ := r.pending()
		return n > 0
	}
	w.measure(&d, func(i int) {
		a.routes[i].sendCanary(ctx, pace.Due{Route: a.routes[i].id})
		if w.Every == 0 {
			<-ends[i]
		}
	}, func(i int) bool { return !pending(a.routes[i]) })
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	d.Seen = map[string]time.Time{}
	rows, err := j.DB().Query(`SELECT id FROM canary`)
	if err != nil {
		t.Fatal(err)
	}
	var ids []probes.ID
	for rows.Next() {
		var id []byte
		if err := rows.Scan(&id); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, probes.ID(id))
	}
	rows.Close()
	for _, id := range ids {
		if c, _, err := j.FindCanary(id); err == nil && c.Outcome.HasArrived() {
			d.Seen[id.String()] = c.AttemptStart().Add(c.Latency)
		}
	}
	if err := j.Close(); err != nil {
		t.Error(err)
	}
	return d
}

// endings is a tracer that only reports each account's finished canaries.
type endings struct {
	noop.TracerProvider
	tracer
}

type tracer []chan struct{}

func (e endings) Tracer(string, ...trace.TracerOption) trace.Tracer { return ending{tracer: e.tracer} }

type ending struct {
	noop.Tracer
	tracer
}

func (e ending) Start(ctx context.Context, name string, opts ...trace.SpanStartOption) (context.Context, trace.Span) {
	if name != "transit" {
		return ctx, noop.Span{}
	}
	start := trace.NewSpanStartConfig(opts...)
	for _, a := range start.Attributes() {
		var i int
		if _, err := fmt.Sscanf(a.Value.AsString(), "account-%d", &i); err == nil && a.Key == "mailquorum.route" {
			return ctx, span{end: e.tracer[i]}
		}
	}
	return ctx, noop.Span{}
}

type span struct {
	noop.Span
	end chan struct{}
}

func (s span) End(...trace.SpanEndOption) { s.end <- struct{}{} }

// measure makes round trips with every account, and waits for the last of them.
func (w task) measure(d *done, trip func(account int), idle func(account int) bool) {
	var all sync.WaitGroup
	var mu sync.Mutex
	began := time.Now().Add(warmUp)
	end := began.Add(w.For)
	var cpu0 time.Duration
	time.AfterFunc(warmUp, func() { mu.Lock(); cpu0 = cpu(); mu.Unlock() })
	for i := range w.Accounts {
		all.Go(func() {
			var under sync.WaitGroup
			for time.Now().Before(end) {
				if w.Every > 0 {
					under.Go(func() { trip(i) })
					time.Sleep(w.Every)
				} else {
					trip(i)
				}
				if time.Now().After(began) {
					mu.Lock()
					d.Trips++
					mu.Unlock()
				}
			}
			under.Wait()
		})
	}
	all.Wait()
	d.Elapsed, d.CPU = time.Since(began), cpu()-cpu0
	for i := range w.Accounts {
		for limit := time.Now().Add(2 * time.Minute); !idle(i) && time.Now().Before(limit); {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// host is a provider to measure on.
type host struct {
	task
	late       func(b *testing.B, by time.Duration)
	deliveries func(b *testing.B) map[string]time.Time // by the unique part of the Message-ID
}

const accounts = 8

// provided returns the provider that `provider.sh env` describes, or an embedded one.
func provided(b *testing.B) host {
	b.Helper()
	script := os.Getenv("PROVIDER_SCRIPT")
	if script == "" {
		return embedded(b)
	}
	ca, err := os.ReadFile(os.Getenv("PROVIDER_CA"))
	if err != nil {
		b.Fatal(err)
	}
	tell := func(b *testing.B, args ...string) string {
		out, err := exec.Command(script, args...).CombinedOutput()
		if err != nil {
			b.Fatalf("%v %v: %v\n%s", script, args, err, out)
		}
		return string(out)
	}
	_, smtps, _ := net.SplitHostPort(os.Getenv("PROVIDER_SMTPS"))
	_, imaps, _ := net.SplitHostPort(os.Getenv("PROVIDER_IMAPS"))
	h := host{task: task{SMTPS: "localhost:" + smtps, IMAPS: "localhost:" + imaps, CA: ca}}
	for i := range accounts {
		h.Accounts = append(h.Accounts, login{fmt.Sprintf("agent%d@provider.test", i+1), fmt.Sprintf("secret-agent%d", i+1)})
	}
	tell(b, "reset")
	h.late = func(b *testing.B, by time.Duration) {
		if by == 0 {
			tell(b, "normal")
			return
		}
		tell(b, "late", fmt.Sprint(by.Seconds()))
	}
	h.deliveries = func(b *testing.B) map[string]time.Time {
		out := map[string]time.Time{}
		for line := range strings.Lines(tell(b, "deliveries")) {
			f := strings.Fields(line)
			var s, us int64
			if _, err := fmt.Sscanf(f[0], "%d.%d", &s, &us); err != nil || len(f) < 4 {
				b.Fatalf("deliveries: %q: %v", line, err)
			}
			note(out, f[3], time.Unix(s, us*1000))
		}
		return out
	}
	return h
}

// note keeps the first delivery of a message.
func note(deliveries map[string]time.Time, messageID string, at time.Time) {
	local, _, _ := strings.Cut(strings.TrimPrefix(messageID, "<"), "@")
	if id, isCanary := strings.CutPrefix(local, "mq"); isCanary && deliveries[id].IsZero() {
		deliveries[id] = at
	}
}

func embedded(b *testing.B) host {
	var users []mailsim.User
	var logins []login
	for i := range accounts {
		u := mailsim.User{Name: fmt.Sprint("canary", i), Password: "password"}
		users = append(users, u)
		logins = append(logins, login{u.Name + "@provider.test", u.Password})
	}
	p, err := mailsim.StartProvider(mailsim.ProviderConfig{SMTPS: "127.0.0.1:0", IMAPS: "127.0.0.1:0", Users: users})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := p.Close(); err != nil {
			b.Error(err)
		}
	})
	p.Set(mailsim.Delay(2 * time.Millisecond))
	return host{task: task{SMTPS: p.Addr("smtps"), IMAPS: p.Addr("imaps"), CA: p.CACertPEM(), Accounts: logins},
		late: func(_ *testing.B, by time.Duration) { p.Set(mailsim.LateDelivery(by)) },
		deliveries: func(*testing.B) map[string]time.Time {
			out := map[string]time.Time{}
			for _, d := range p.Deliveries() {
				note(out, d.MessageID, d.At)
			}
			return out
		}}
}

// BenchmarkBeside makes as many round trips as it can, with the agent and with the bare mail libraries
// in turn. It reports their cost and their number per minute.
func BenchmarkBeside(b *testing.B) {
	for _, c := range []struct {
		name     string
		accounts int
		reuse    bool
	}{{"one-reuse", 1, true}, {"one-fresh", 1, false}, {"eight-reuse", 8, true}, {"eight-fresh", 8, false}} {
		b.Run(c.name, func(b *testing.B) {
			h := provided(b)
			h.For, h.Reuse, h.Accounts = 5*time.Second, c.reuse, h.Accounts[:c.accounts]
			var sums [2]done
			b.ResetTimer()
			for range b.N {
				for i := range sums {
					h.Bare = i == 1
					d := h.run(b)
					sums[i].Trips += d.Trips
					sums[i].Elapsed += d.Elapsed
					sums[i].CPU += d.CPU
				}
			}
			perMinute := func(d done) float64 { return float64(d.Trips) / d.Elapsed.Minutes() }
			per100 := func(d done) float64 { return d.CPU.Seconds() * 100 / float64(d.Trips) }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(perMinute(sums[0]), "trips/min")
			b.ReportMetric(perMinute(sums[1]), "bare-trips/min")
			b.ReportMetric(perMinute(sums[0])/perMinute(sums[1]), "trips-ratio")
			b.ReportMetric(per100(sums[0]), "cpu-s/100")
			b.ReportMetric(per100(sums[1]), "bare-cpu-s/100")
			b.ReportMetric(per100(sums[0])/per100(sums[1]), "cpu-ratio")
		})
	}
}

// BenchmarkError measures the arrival time that the agent records, minus the time at which the server
// stored the mail.
func BenchmarkError(b *testing.B) {
	for _, c := range []struct {
		name string
		late time.Duration
		last time.Duration // how long mails are sent
	}{{"at-once", 0, 10 * time.Second}, {"3s-late", 3 * time.Second, 15 * time.Second}, {"60s-late", time.Minute, 20 * time.Second}} {
		b.Run(c.name, func(b *testing.B) {
			for _, bare := range []bool{false, true} {
				if bare && c.late > 0 {
					continue
				}
				h := provided(b)
				h.late(b, c.late)
				h.For, h.Every, h.Bare = c.last, time.Second, bare
				if bare {
					h.Every = 0
				}
				var errs []time.Duration
				for range b.N {
					seen, delivered := h.run(b).Seen, h.deliveries(b)
					for id, at := range seen {
						if truth := delivered[id]; !truth.IsZero() {
							errs = append(errs, at.Sub(truth))
						}
					}
				}
				if len(errs) < 20 {
					b.Fatalf("only %d measured", len(errs))
				}
				slices.Sort(errs)
				name := map[bool]string{true: "bare-"}[bare]
				at := func(q float64) float64 { return float64(errs[int(q*float64(len(errs)-1))].Microseconds()) / 1000 }
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(at(0.5), name+"p50-ms")
				b.ReportMetric(at(0.99), name+"p99-ms")
				b.ReportMetric(float64(len(errs)), name+"mails")
			}
		})
	}
}
