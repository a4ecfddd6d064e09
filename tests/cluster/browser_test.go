//go:build integration

package cluster

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

var screenshots = flag.String("screenshots", "", "write the pictures of TestBrowser to this directory")

var overviewDomains = flag.Int("overview-domains", 100, "how many domains TestBrowserOverview has, from 2 to 500")

// pathFile has five regions, and a bypass that lets the pages name the gateway alone.
var pathFile = strings.Replace(File, "gateway: acme", "gateway: acme, bypass: canary@"+TenantDomain, 1) +
	MoreRegions + `providers:
  acme: {support: "+44 20 7946 0142, contract AC-5501"}
`

// browserFile has one service, whose mail crosses the gateway.
var browserFile = strings.Replace(pathFile, `domains:
  example.test: {account: inside, outside: [outside-1, outside-2], gateway: acme, bypass: canary@tenant.test}`, `routes:
  acme-inbound: {from: outside-1, to: inside, provider: acme, title: Mail from outside, users: Everyone who waits for mail from outside}`, 1)

const (
	browserService = "acme-inbound"
	pageRegion     = "eu-west" // its status page is read
)

// scene is a cluster, and the script that looks at it.
type scene struct {
	script, file string
	start        string // in December 2026, UTC
}

var scenes = map[string]scene{
	"route":  {"pages.mjs", browserFile, "15 02:48"},
	"domain": {"pages.mjs", pathFile, "15 02:48"},
	"many":   {"pages.mjs", CustomersFile(12), "15 02:48"},

	"customers": {"customers.mjs", `http: {public_listen: ":9312", public_url: "https://status.example.net"}` + "\n" + edited(CustomersFile(3),
		"account: c001", "title: Harbour Dental, account: c001", "account: c002", "title: Mill Lane Bakery, account: c002"), "15 09:00"},

	"readme": {"lanes.mjs", ReferenceFile, "15 07:50"},
	"one":    {"lanes.mjs", File[:strings.Index(File, "  us-east:")], "15 09:00"},
	"nine":   {"lanes.mjs", File + MoreRegions + "  af-south: {}\n  ap-northeast: {}\n  ca-central: {}\n  me-south: {}\n", "15 09:00"},
	"yesterday": {"lanes.mjs", edited(ReferenceFile,
		"domains:\n", "  c001: {username: c001@c001.test, smtp: mail.tenant.test, imap: mail.tenant.test}\ndomains:\n",
		"destinations:", "  c001.test: {account: c001}\ndestinations:"), "14 13:00"},
}

// TestBrowser has Chromium read the pages of a whole cluster; the scripts in browser/ have the stories and
// the checks. The cluster runs in virtual time, which passes only when the script asks. A slow
// browser therefore cannot change what the pages say.
func TestBrowser(t *testing.T) {
	for name, s := range scenes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			readInBrowser(t, name, s)
		})
	}
}

// TestBrowserOverview shows a service provider's pages in the first hour, after a month, with a gateway down, during its
// backlog, and with one customer down. A fifth of the domains has another gateway.
func TestBrowserOverview(t *testing.T) {
	file := strings.ReplaceAll(CustomersFile(*overviewDomains), "gateway: acme", "gateway: globex")
	file = strings.Replace(file, "gateway: globex", "gateway: acme", len(listBehindAcme()))
	readInBrowser(t, fmt.Sprint(*overviewDomains), scene{"overview.mjs", file, "15 09:00"})
}

// listBehindAcme returns the addresses of those customers of TestBrowserOverview.
func listBehindAcme() (addresses []string) {
	for i := 1; i <= *overviewDomains-*overviewDomains/5; i++ {
		addresses = append(addresses, Customer(i)+"@"+CustomerDomain(i))
	}
	return addresses
}

// bridge carries real HTTP requests into a bubble. Waiting for one stops the bubble's clock, since the
// channel is made outside.
type bridge struct {
	requests chan func(http.Handler)
	ended    chan struct{} // the script has
}

func newBridge() *bridge { return &bridge{make(chan func(http.Handler)), make(chan struct{})} }

// listen returns a new address. Its requests reach the bubble with that host in their URL, which may be "".
func (b *bridge) listen(t *testing.T, host string) (address string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r = r.WithContext(context.Background()) // its channels must not mix with the bubble's
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.URL.Scheme = "http"
		r.URL.Host = host

		answer := httptest.NewRecorder()
		done := make(chan struct{})
		serve := func(h http.Handler) {
			h.ServeHTTP(answer, r)
			close(done)
		}
		select {
		case b.requests <- serve:
			<-done
		case <-b.ended:
		}

		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		answer.Body.WriteTo(w)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// startScript runs Node.js. wait fails the test unless that has succeeded.
func (b *bridge) startScript(t *testing.T, args ...string) (wait func()) {
	var output []byte
	var failure error
	go func() {
		output, failure = exec.CommandContext(t.Context(), "node", args...).CombinedOutput()
		close(b.ended)
	}()

	return func() {
		if t.Failed() {
			return // the script may still wait for the bubble
		}
		<-b.ended
		if t.Logf("\n%s", output); failure != nil {
			t.Errorf("the script failed (make browser installs what it needs): %v", failure)
		}
	}
}

// serve answers requests within the bubble, one at a time, until the script ends.
func (b *bridge) serve(h http.Handler) {
	for {
		select {
		case serve := <-b.requests:
			serve(h)
		case <-b.ended:
			return
		}
	}
}

func readInBrowser(t *testing.T, name string, s scene) {
	start, err := time.Parse("2006-01-02 15:04", "2026-12-"+s.start)
	must(t, err)
	bridge := newBridge()
	wait := bridge.startScript(t, "browser/"+s.script, "http://"+bridge.listen(t, ""), name, *screenshots)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start))
		w, err := NewWorld(Options{Dir: t.TempDir(), File: s.file, Transit: time.Second, Version: "demo", Buttons: Buttons()})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.StartCluster(t.Context()); err != nil {
			t.Fatal(err)
		}
		handler := scriptHandler(t, w)
		if name == "customers" {
			handler = withLoginAndPublicPort(w, handler)
		}
		bridge.serve(handler)
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Minute) // the last timers run out
	})
	wait()
}

// withLoginAndPublicPort serves the pages as if ann had logged in, and the public port below /port/.
func withLoginAndPublicPort(w *World, pages http.Handler) http.Handler {
	port := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.Hosts[pageRegion].Name + ":9312"})
	port.Transport = &http.Transport{DialContext: w.Network.Dial("reader.test"), DisableKeepAlives: true}

	mux := http.NewServeMux()
	mux.Handle("/port/", http.StripPrefix("/port", port))
	mux.HandleFunc("/", func(rw http.ResponseWriter, r *http.Request) { pages.ServeHTTP(rw, web.WithUser(r, "ann")) })
	return mux
}

// scriptHandler serves the first coordinator's pages, and the script's commands under /test/.
func scriptHandler(t *testing.T, w *World) http.Handler {
	first := w.Hosts[pageRegion].Parts()
	started := time.Now()
	mux := http.NewServeMux()
	mux.Handle("/", ButtonHandler(first.Handler, func(a Action) error { return a.Do(w) }))
	mux.HandleFunc("/several", func(rw http.ResponseWriter, _ *http.Request) {
		web.Handler(severalServices{first.Coordinator}, web.Options{}).ServeHTTP(rw, httptest.NewRequest("GET", "/", nil))
	})
	for name, do := range map[string]func(string) error{
		"seed": func(string) error { return seedHistory(w) },
		"month": func(string) error {
			fillHistory(t, w.Hosts[pageRegion], 30*roster.Day, started)
			first.Coordinator.Days([]string{CustomerDomain(1) + "-inbound"}) // a real host has measured each day as it ended
			return nil
		},
		"hold-acme":    func(string) error { w.Gateway.Set(mailsim.Hold, listBehindAcme()...); return nil },
		"mend-acme":    func(string) error { w.Gateway.Set(mailsim.Normal, listBehindAcme()...); return nil },
		"hold-one":     func(address string) error { w.Tenant.Set(mailsim.Hold, address); return nil },
		"hold-inbound": func(string) error { w.Gateway.Set(mailsim.Hold, mailsim.In); return nil },
		"cut":          func(s string) error { w.CutFromTenant(CutRegion, s == "true"); return nil },
		"isolate":      func(region string) error { w.Hosts[region].SetDown(true); return nil },
		"wait":         func(s string) error { d, err := time.ParseDuration(s); time.Sleep(d); return err },
		"until":        sleepUntil,
		"mode":         func(s string) error { m, err := mailsim.ParseMode(s); w.Outside1.Set(m); return err },
		"delay-one":    func(s string) error { return delayOneMessage(w, s) },
		"tenant":       func(s string) error { m, err := mailsim.ParseMode(s); w.Tenant.Set(m, mailsim.Out); return err },
		"drain": func(s string) error {
			d, err := time.ParseDuration(s)
			w.Gateway.Drain(mailsim.OldestFirst(d))
			w.Gateway.Set(mailsim.Normal)
			return err
		},
	} {
		mux.HandleFunc("POST /test/"+name+"/{argument...}", func(_ http.ResponseWriter, r *http.Request) {
			if err := do(r.PathValue("argument")); err != nil {
				t.Errorf("%s: %v", r.URL, err)
			}
			synctest.Wait()
		})
	}
	return mux
}

// sleepUntil waits until the clock next shows a time such as "14:10", in UTC.
func sleepUntil(clock string) error {
	next, _, err := api.ParseSpan(clock, "", "1m", time.Now().UTC())
	time.Sleep(time.Until(next))
	return err
}

// delayOneMessage has the gateway keep the next inbound message for a time such as "100s".
func delayOneMessage(w *World, delay string) error {
	mode, err := mailsim.ParseMode("late " + delay)
	w.Gateway.Set(mode, mailsim.In)
	for kept := 0; kept < 3; kept = min(w.Gateway.Queue(), 1) * (kept + 1) { // other mail stays for a second
		time.Sleep(time.Second)
	}
	w.Gateway.Set(mailsim.Normal, mailsim.In)
	return err
}

// severalServices makes up a second, healthy service with one region, to test the layout.
type severalServices struct{ web.Source }

func (s severalServices) Overview() api.Status {
	st := s.Source.Overview()
	g := st.Services[0].Regions[0]
	g.Vote = vote.Vote{Opinion: vote.Up}
	st.Services = append(st.Services, api.Service{Name: "office-relay", Provider: "office", State: api.Up, Flow: g.Flow, Regions: []api.Region{g}})
	return st
}

func (s severalServices) Days([]string) map[string][]api.Day {
	days := s.Source.Days([]string{browserService})
	days["office-relay"] = days[browserService]
	return days
}

// seedHistory makes up 80 healthy days for the first coordinator, in which the regions take turns. Two of
// them were not monitored, which makes the text beside the uptime long.
func seedHistory(w *World) error {
	batch, random := history.Batch{Node: "seed"}, rand.New(rand.NewPCG(1, 1))
	for age := 7 * time.Minute; age < 80*24*time.Hour; age += 15 * time.Minute {
		if days := age.Hours() / 24; 40 < days && days < 42 {
			continue
		}
		for i, region := range w.Regions() {
			seconds := 3 - math.Abs(math.Sin(age.Hours()/9))*float64(1-i)/2 - random.Float64()/3
			e := history.Entry{Node: roster.Node{Name: "seed", Region: region}, Raw: []byte{0}}
			e.Canary = probes.Canary{ID: probes.NewID(), Service: browserService, Route: browserService, Outcome: probes.Delivered,
				Sent: time.Now().Add(-age - time.Duration(i)*3*time.Minute), Latency: time.Duration(seconds * float64(time.Second))}
			batch.Entries = append(batch.Entries, e)
		}
	}
	return w.Hosts[pageRegion].Parts().History.Take(batch, time.Now())
}
