//go:build !race

package cluster

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

// Real providers are slower than our stand-ins. Each row plays a trouble at a slow pace, and compares what people are
// told with the same trouble at the stand-ins' pace. They must get the same alerts, words, company, tickets and
// resolves, and nearly the same times. To add a pace or a trouble, give it a row in paces or pacedTroubles.
//
// This plays one row: go test ./tests/cluster -all-paces -run TestSlowProviders/graph-alone/stop/graph-2s

var allPaces = flag.Bool("all-paces", false, "play each trouble at each slow pace, and not a sample")

// pacedSample has the rows that are played by default.
var pacedSample = []string{
	"imap-alone/in/bounce-3m", "imap-alone/blocked/bounce-60s",
	"graph-alone/stop/graph-2s", "graph-alone/blocked/bounce-15s", "graph-alone/none/all-slow",
}

// pace is how long the providers take. The zero value is the stand-ins' own. With any other, a round trip takes 0.3 s.
type pace struct {
	name     string
	bounce   time.Duration // more than a delivery
	request  time.Duration // to Graph
	listing  time.Duration // until Graph's delta query shows new mail, give or take a half
	delivery time.Duration // at the domain's provider, give or take a third
}

var paces = []pace{
	{name: "all-slow", bounce: 3 * time.Minute, request: 2 * time.Second, listing: 40 * time.Second, delivery: 30 * time.Second},
	{name: "bounce-15s", bounce: 15 * time.Second, request: 500 * time.Millisecond},
	{name: "bounce-60s", bounce: time.Minute, request: 500 * time.Millisecond},
	{name: "bounce-3m", bounce: 3 * time.Minute, request: 500 * time.Millisecond},
	{name: "graph-2s", request: 2 * time.Second},
	{name: "listing-40s", listing: 40 * time.Second},
	{name: "delivery-30s", delivery: 30 * time.Second},
}

var pacedTroubles = map[string]struct {
	lasts time.Duration
	begin func(w *pacedWorld)
}{
	"none":     {2 * time.Hour, func(*pacedWorld) {}},
	"stop":     {30 * time.Minute, func(w *pacedWorld) { w.Gateway.Set(mailsim.Hold) }},
	"long":     {3 * time.Hour, func(w *pacedWorld) { w.Gateway.Set(mailsim.Hold) }},
	"in":       {30 * time.Minute, func(w *pacedWorld) { w.bounceAll(w.Outside1, mailsim.Reject, mailsim.In) }},
	"out":      {30 * time.Minute, func(w *pacedWorld) { w.bounceAll(w.Tenant, mailsim.Reject, mailsim.Out) }},
	"blocked":  {40 * time.Minute, func(w *pacedWorld) { w.bounceAll(w.Tenant, badSender, mailsim.Out) }},
	"password": {30 * time.Minute, func(w *pacedWorld) { w.Outside1.RefuseAuth(true); w.Outside1.CutIMAP() }},
	"third":    {time.Hour, (*pacedWorld).bounceAThird},
}

var badSender = mailsim.RcptReply("550 5.1.8 Access denied, bad outbound sender")

func TestSlowProvidersChangeNothing(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, setup := range []string{"graph-alone", "imap-alone", "graph-three", "imap-three"} {
		for _, trouble := range slices.Sorted(maps.Keys(pacedTroubles)) {
			name := setup + "/" + trouble
			rows := slices.DeleteFunc(slices.Clone(paces), func(p pace) bool {
				isStuckFirst := trouble == "blocked" && p.bounce > 2*time.Minute // see TestAnOutageThatWasOurOwnAccountIsTakenBack
				return isStuckFirst || !*allPaces && !slices.Contains(pacedSample, name+"/"+p.name)
			})
			if len(rows) == 0 {
				continue
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				quick := playPaced(t, setup, trouble, pace{})
				for _, p := range rows {
					t.Run(p.name, func(t *testing.T) { playPaced(t, setup, trouble, p).compare(t, quick, p, trouble == "third") })
				}
			})
		}
	}
}

type pacedWorld struct {
	*bubble
	pace
	listed sync.Map // when each host last got the true changes of the inbox
}

// playPaced lets the monitor get used to the pace, plays a trouble, and goes on for a while after its repair.
func playPaced(t *testing.T, setup, trouble string, p pace) (got toldAtPace) {
	inPacedWorld(t, setup, p, func(w *pacedWorld) {
		began := time.Now()
		pacedTroubles[trouble].begin(w)
		time.Sleep(pacedTroubles[trouble].lasts - time.Since(began))
		w.Outside1.RefuseAuth(false)
		w.must(w.Heal())
		time.Sleep(max(25*time.Minute, pacedTroubles[trouble].lasts/3))
		got = w.readTold(began)
	})
	return got
}

// inPacedWorld starts the README's first setup, with Graph or IMAP, alone or on three hosts.
func inPacedWorld(t *testing.T, setup string, p pace, tale func(*pacedWorld)) {
	file, _ := readFirstSetup(t)
	if strings.HasPrefix(setup, "graph") {
		file = edited(file, "smtp: mail.tenant.test, imap: mail.tenant.test}", regexp.MustCompile("provider: .*").FindString(graphFile))
	}
	if strings.HasSuffix(setup, "three") {
		file += File[strings.Index(File, "regions:"):]
	}

	w, dir := &pacedWorld{pace: p}, t.TempDir()
	start := func(b *bubble, password string) {
		w.bubble = b
		defer w.varyDelivery()()
		if strings.HasSuffix(setup, "three") {
			b.startUnproven(file)
		} else {
			h := b.NewHost(measured)
			b.Hosts[measured] = h
			b.must(h.WriteConfig(file))
			b.must(h.WriteSecret(config.SecretsDir, "inside", secret.New(password)))
			h.Start()
		}
		if p.name != "" {
			b.Hosts[measured].SetRoundTrip(300 * time.Millisecond)
		}
		time.Sleep(40*time.Minute + rand.N(4*time.Minute))
		tale(w)
	}
	synctest.Test(t, func(t *testing.T) {
		playIn(t, dir, file, func(b *bubble) {
			if !strings.HasPrefix(setup, "graph") {
				start(b, Password)
				return
			}
			b.withGraph(func(b *bubble, g *graphFront) {
				g.refuse = w.answerSlowly
				g.root.FillsPages.Store(true)
				start(b, graphtest.ClientSecret)
			})
		})
	})
}

// varyDelivery gives the domain's provider another delivery time each five seconds.
func (w *pacedWorld) varyDelivery() (stop func()) {
	done := make(chan struct{})
	go func() {
		for w.delivery > 0 {
			w.Tenant.Set(mailsim.Delay(w.delivery*2/3 + rand.N(w.delivery*2/3)))
			select {
			case <-done:
				return
			case <-time.After(5 * time.Second):
			}
		}
	}()
	return func() { close(done) }
}

// bounceAll has the gateway refuse the mail of one direction, which its sender tries only after the pace's time.
func (w *pacedWorld) bounceAll(sender *Server, refusal mailsim.Mode, way string) {
	sender.Set(mailsim.LateDelivery(w.bounce), mailsim.Out)
	w.Gateway.Set(refusal, way)
}

// bounceAThird has the domain's provider refuse the gateway's first host for an hour. That host would get half of the
// inbound mail, but defers a third of it to the other.
func (w *pacedWorld) bounceAThird() {
	w.Tenant.Set(mailsim.Reject, w.Gateway.IPs()[0])
	for range 1800 {
		if w.Gateway[0].Set(mailsim.LateDelivery(w.bounce), mailsim.In); rand.N(3) == 0 {
			w.Gateway[0].Set(mailsim.Defer, mailsim.In)
		}
		time.Sleep(2 * time.Second)
	}
}

// answerSlowly delays each request to Graph, and reports no changes of the inbox while the oldest one is too young.
func (w *pacedWorld) answerSlowly(answer http.ResponseWriter, r *http.Request) bool {
	time.Sleep(w.request)
	if w.listing == 0 || !strings.Contains(r.URL.Path, "/inbox/") {
		return false
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	last, _ := w.listed.LoadOrStore(host, time.Now())
	all := w.Tenant.Deliveries()
	i := slices.IndexFunc(all, func(d mailsim.Delivery) bool { return d.At.After(last.(time.Time)) })
	if i >= 0 && r.URL.Query().Has("$deltatoken") && time.Since(all[i].At) < w.listing/2+w.listing*time.Duration(all[i].UID*7%11)/10 {
		fmt.Fprintf(answer, `{"value": [], "@odata.deltaLink": "https://%s%s"}`, r.Host, r.URL.RequestURI())
		return true
	}
	w.listed.Store(host, time.Now().Add(-2*time.Second)) // the stand-in gets new mail a second late
	return false
}

// toldAtPace is what people have learned.
type toldAtPace struct {
	toldOfOutage
	alert   string // the first one's severity, and the last word for the mail
	alerted time.Duration
	backlog bool
}

var pacedAlert = regexp.MustCompile(`^(?:update, )?(critical|error): .*\n(?:.* mail is (stuck|refused|partly failing))?`)

func (w *pacedWorld) readTold(began time.Time) toldAtPace {
	got := toldAtPace{toldOfOutage: (&hiccupWorld{bubble: w.bubble}).readTold(began), backlog: w.Room.has("*Backlog")}
	got.facts, _, _ = strings.Cut(got.facts, " (open") // an incident that told nobody may have a suspect
	var severity, word string
	for _, p := range w.Room.Posts() {
		if found := pacedAlert.FindStringSubmatch(p.Text); found != nil {
			severity, word = cmp.Or(severity, found[1]), cmp.Or(found[2], word)
			got.alerted = cmp.Or(got.alerted, p.At.Sub(began).Round(time.Second))
		}
	}
	got.alert = severity + " " + word
	w.Logf("TOLD %q after %v, resolved after %v, %d tickets", got.alert, got.alerted, got.resolved, len(w.newTickets()))
	return got
}

// compare leaves out the times and tickets of a trouble in which chance decides them.
func (got toldAtPace) compare(t *testing.T, quick toldAtPace, p pace, isByChance bool) {
	if got.alert != quick.alert || got.backlog != quick.backlog {
		t.Errorf("differs: the alert is %q (backlog: %v), want %q (%v)", got.alert, got.backlog, quick.alert, quick.backlog)
	}
	if isByChance {
		return
	}
	slack := p.bounce + 3*p.delivery
	if got.alerted > quick.alerted+5*time.Minute+slack { // the next test message may be four minutes away
		t.Errorf("differs: the alert comes after %v, want %v", got.alerted, quick.alerted)
	}
	got.toldOfOutage.compare(t, quick.toldOfOutage, slack+150*p.request) // held mail is fetched one by one
}
