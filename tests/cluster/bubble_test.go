//go:build !race

// The post-quantum key exchange only costs CPU time here.
//go:debug tlsmlkem=0

package cluster

import (
	"bytes"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator"
	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

// The race detector itself can crash on a mesh in virtual time (golang/go#78156), so
// tales in a bubble are left out of its builds; `make race` plays an outage in real time instead.

var showLogs = flag.Bool("logs", false, "show the logs of the daemons and commands")

// The clusters allocate much and keep little, so collect garbage less often.
func init() {
	debug.SetGCPercent(400)
	testnet.ReadyDNS()
}

// measured is the node whose pages are read.
const measured = "eu-west"

// smallFile is File with only the service Internal and one control, for the tests that need no more.
// They take a third of the CPU time. It has no daily limit, and each region sends a canary a minute.
var smallFile = edited(File, "name: demo\n", "name: demo\ninterval: 20s\n", "inside:    {", "inside:    {daily_limit: 0, ",
	" outside: [outside-1, outside-2],", "", `, "tls://control-2.test", "tls://control-3.test"`, "")

// edited returns a text with the first of each pair replaced by the second. It panics if one is missing.
func edited(text string, pairs ...string) string {
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			panic("the file lacks " + pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	return text
}

// bubble is a world in virtual time, with the transitions of its coordinators.
type bubble struct {
	*testing.T
	*World
	mu          sync.Mutex
	transitions []nodeTransition
}

// inBubble runs a tale on a new cluster in which all regions are up.
func inBubble(t *testing.T, file string, tale func(b *bubble)) {
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		b.startCluster()
		tale(b)
	})
}

// skipIfShort leaves a test to make cluster. Each cluster takes seconds of CPU time.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make cluster runs it")
	}
}

// inWorld runs a tale in a new world that has no hosts yet.
func inWorld(t *testing.T, file string, tale func(b *bubble)) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { playIn(t, dir, file, tale) })
}

// playIn is inWorld for a test that is in virtual time already. dir holds the hosts' disks.
func playIn(t *testing.T, dir, file string, tale func(b *bubble)) {
	b := &bubble{T: t}
	opt := Options{Dir: dir, File: file, Transit: time.Second, Version: "test", Observe: b.addTransition}
	if *showLogs {
		opt.Log = os.Stderr
	}

	var err error
	b.World, err = NewWorld(opt)
	b.must(err)
	defer func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Minute) // the last timers run out
		synctest.Wait()
	}()
	tale(b)
}

func (b *bubble) startCluster() {
	b.Helper()
	b.must(b.StartCluster(b.Context()))
	b.awaitAllUp()
	b.quiet()
}

func (b *bubble) awaitAllUp() {
	b.Helper()
	b.within(5*time.Minute, "all regions up", func() bool { return b.IsShownByAll(IsUpEverywhere) })
}

func (b *bubble) addTransition(region string, n incident.Transition) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.transitions = append(b.transitions, nodeTransition{region, n})
}

// must ends the test after an error.
func (b *bubble) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// within ends the test unless ok becomes true in time.
func (b *bubble) within(limit time.Duration, what string, ok func() bool) {
	b.Helper()
	began := time.Now()
	for !ok() {
		if time.Since(began) > limit {
			b.Fatalf("not within %v: %s\n%s", limit, what, b.drawVotes())
		}
		time.Sleep(2 * time.Second)
	}
	b.Logf("%s after %v", what, time.Since(began))
}

func (b *bubble) drawVotes() (text string) {
	for region, c := range b.Coordinators() {
		for _, s := range c.Status().Services {
			text += s.Name + " is " + string(s.State) + " at " + region + ":\n" + s.VoteTable + "\n"
		}
	}
	return text
}

// coordinator returns that of a region, which must run.
func (b *bubble) coordinator(region string) *coordinator.Coordinator {
	return b.Hosts[region].Parts().Coordinator
}

// roster returns that of a host that runs.
func (b *bubble) roster() *roster.Roster {
	for _, region := range b.Regions() {
		if n := b.Hosts[region].Parts().Node; n != nil {
			return n.Roster
		}
	}
	b.Fatal("no host runs")
	return nil
}

// state returns whether all coordinators show the services in a state. Without names, those are all.
func (b *bubble) state(want api.State, services ...string) func() bool {
	return func() bool { return b.IsShownByAll(func(s api.Service) bool { return s.State == want }, services...) }
}

// quiet fails the test if anybody was alerted or any delivery incident opened.
func (b *bubble) quiet() {
	b.Helper()
	for _, c := range slices.Concat(b.Pager.RecordedCalls(), b.OtherTeam.RecordedCalls()) {
		if c.Action != "change" {
			b.Errorf("a call to the pager: %s %s %s", c.Action, c.Key, c.Payload)
		}
	}
	if n := len(b.of(incident.TransitionOpened, api.SubjectDelivery)); n != 0 {
		b.Errorf("%d incidents opened", n)
	}
}

func (b *bubble) of(kind incident.TransitionKind, subject api.SubjectKind) []nodeTransition {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []nodeTransition
	for _, n := range b.transitions {
		if n.Kind == kind && n.Subject.Kind() == subject {
			out = append(out, n)
		}
	}
	return out
}

// awaitAlert waits for a pager's nth alert, counted from 1, and returns it.
func (b *bubble) awaitAlert(pager *pagersim.Server, n int) pagersim.Incident {
	b.Helper()
	b.within(6*time.Minute, "alert", func() bool { return len(pager.Incidents()) >= n })
	return pager.Incidents()[n-1]
}

// awaitResolve waits until all services are up, and all alerts are resolved.
func (b *bubble) awaitResolve() {
	b.Helper()
	b.within(30*time.Minute, "closed", b.state(api.Up))
	b.within(5*time.Minute, "resolve", func() bool {
		return !slices.ContainsFunc(slices.Concat(b.Pager.Incidents(), b.OtherTeam.Incidents()), pagersim.Incident.Open)
	})
}

// oneOfEach fails the test unless exactly one trigger and one resolve had an effect at a pager,
// under one key.
func (b *bubble) oneOfEach(pager *pagersim.Server) {
	b.Helper()
	var opened, resolved []string
	for _, c := range pager.RecordedCalls() {
		switch {
		case c.Accepted && c.Effect == "opened":
			opened = append(opened, c.Key)
		case c.Accepted && c.Effect == "resolved":
			resolved = append(resolved, c.Key)
		}
	}
	if len(opened) != 1 || len(resolved) != 1 || opened[0] != resolved[0] {
		b.Errorf("triggers %v, resolves %v; want one of each, of one key", opened, resolved)
	}
}

// outageAndBack plays an outage of the services, or of all, which must alert once. It returns the incident.
func (b *bubble) outageAndBack(limit time.Duration, break_, mend func(), services ...string) api.Incident {
	b.Helper()
	break_()
	b.within(limit, "outage", b.state(api.Down, services...))
	b.awaitAlert(b.Pager, 1)
	time.Sleep(time.Minute)

	mend()
	b.awaitResolve()
	b.oneOfEach(b.Pager)
	b.within(time.Minute, "the final count", func() bool { _, ok := b.finalTally(); return ok })

	for _, c := range b.Coordinators() {
		for _, in := range c.Incidents() {
			if in.WorstLevel() == api.LevelOutage {
				return in
			}
		}
	}
	b.Fatal("no incident is kept")
	return api.Incident{}
}

// closeSMTP and openSMTP make the tenant refuse connections, and end that.
func (b *bubble) closeSMTP() { b.must(b.Tenant.SetSMTPDown(true)) }
func (b *bubble) openSMTP()  { b.must(b.Tenant.SetSMTPDown(false)) }

// nodeTransition is a transition of one coordinator.
type nodeTransition struct {
	node string
	incident.Transition
}

// finalTally returns the tally of a delivery incident, once all coordinators have a final one.
func (w *World) finalTally() (t api.Tally, ok bool) {
	for _, c := range w.Coordinators() {
		all := c.Incidents()
		i := slices.IndexFunc(all, api.Incident.IsDelivery)
		if i < 0 || !all[i].Final {
			return t, false
		}
		t = all[i].Tally
	}
	return t, true
}

// has reports whether a message contains the text.
func (r *Room) has(text string) bool {
	return slices.ContainsFunc(r.Messages(), func(message string) bool { return strings.Contains(message, text) })
}

func (b *bubble) requestPage(path, encoding string) *bytes.Buffer {
	b.Helper()
	req := httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
	req.RemoteAddr = "127.0.0.1:1"
	req.Header.Set("Authorization", "Bearer "+APIToken)
	req.Header.Set("Accept-Encoding", encoding)

	answer := httptest.NewRecorder()
	b.Hosts[measured].Parts().Handler.ServeHTTP(answer, req)
	if answer.Code != http.StatusOK {
		b.Errorf("%s: status %d", path, answer.Code)
	}
	return answer.Body
}
