//go:build !race

package cluster

import (
	"database/sql"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// hostFault is a fault of one of the monitor's own hosts.
type hostFault struct {
	name   string
	begin  func(w *localWorld, region string) (end func())
	report string // what people are told if it lasts; empty if the monitor works around it
}

func withFaults(f localFaults) func(*localWorld, string) func() {
	return func(w *localWorld, region string) func() {
		w.setFaults(f, region)
		return func() { w.setFaults(localFaults{}, region) }
	}
}

var troubles = []hostFault{
	{"slow disk", (*localWorld).slowDisk, "very slow"},
	{"starved process", (*localWorld).starve, "the process is slow"},
	{"stale sessions", (*localWorld).staleSessions, ""},
	{"throttled reading", withFaults(localFaults{readingPause: 10 * time.Second}), "may throttle the account"},
	{"lying resolver", withFaults(localFaults{wrongAddress: parkAll, wrongMX: true}), "Check /etc/resolv.conf"},
	{"dead resolver", withFaults(localFaults{isResolverDead: true}), "Check /etc/resolv.conf"},
	{"slow resolver", withFaults(localFaults{lookupTime: 20 * time.Second}), ""},
	{"silent resolver", withFaults(localFaults{lookupTime: time.Hour}), "Check /etc/resolv.conf"},
	{"closed submission ports", withFaults(localFaults{closedPorts: []string{"25", "465", "587"}}), "ports of its firewall"},
	{"closed mail ports", withFaults(localFaults{closedPorts: []string{"25", "465", "587", "993"}}), "ports of its firewall"},
}

// repeat calls f again and again in the background. end waits for the last call.
func repeat(f func()) (end func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				f()
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
	}
}

// slowDisk makes each commit of the journal take 40 s. Of its two writers, one always waits.
func (w *localWorld) slowDisk(region string) (end func()) {
	journal := w.Hosts[region].Parts().Journal
	write := func() {
		_ = journal.Write(func(*sql.Tx) error { // it writes nothing
			time.Sleep(40 * time.Second)
			return nil
		})
	}
	first := repeat(write)
	time.Sleep(time.Second)
	second := repeat(write)
	return func() {
		first()
		second()
	}
}

// starve stops the agent and its mail connections for 40 s in every 70.
func (w *localWorld) starve(region string) (end func()) {
	return repeat(func() {
		w.setFaults(localFaults{pausedUntil: time.Now().Add(40 * time.Second)}, region)
		time.Sleep(70 * time.Second)
	})
}

func (w *localWorld) staleSessions(region string) (end func()) {
	set := func(isStale bool) {
		for _, s := range []*Server{w.Tenant, w.Outside1, w.Outside2} {
			s.SetIMAPStale(w.Network.IP(w.Hosts[region].Name).String(), isStale)
		}
	}
	set(true)
	return func() {
		set(false)
		w.around[region].staleEnded = append(w.around[region].staleEnded, time.Now())
	}
}

// beginTrouble begins one trouble in each of some regions.
func (w *localWorld) beginTrouble(byRegion map[string]hostFault) (end func()) {
	var ends []func()
	for _, region := range w.Regions() {
		if t, isHit := byRegion[region]; isHit {
			w.Logf("%s %s: %s", time.Now().Format(time.TimeOnly), region, t.name)
			ends = append(ends, t.begin(w, region))
		}
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// lasting is how long trouble may go on before people must have heard of it. A region finds some
// trouble only at its turn.
const lasting = 25 * time.Minute

// playTrouble lets some trouble go on for a time.
func (w *localWorld) playTrouble(byRegion map[string]hostFault, length time.Duration) {
	before := len(w.Room.Messages())
	end := w.beginTrouble(byRegion)
	time.Sleep(length)

	told := strings.Join(w.Room.Messages()[before:], "\n")
	for region, t := range byRegion {
		if length >= lasting && !strings.Contains(told, t.report) {
			w.Errorf("nobody was told %q about %s, only:\n%s", t.report, region, told)
		}
	}
	end()
}

// wantHealthyMail ends a tale in which only the monitor's hosts had trouble. No canary may be lost, or have
// taken much longer than the three seconds that the mail servers need.
func (w *localWorld) wantHealthyMail() {
	time.Sleep(6 * time.Minute)
	w.awaitResolve()
	w.wantNoBlame()

	for region, h := range w.Hosts {
		w.must(h.Parts().Journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
			took := c.Latency
			for _, timing := range c.Timings {
				if timing.Stage == probes.StageConnect { // a port that opens while we dial looks like a slow server
					took -= timing.Duration
				}
			}

			// A session that hides a message and then shows it after all looks like slow mail, until it is replaced.
			limit := 10 * time.Second
			if slices.ContainsFunc(w.around[region].staleEnded, window{c.Sent, c.Seen}.contains) {
				limit = time.Minute
			}
			if c.Outcome == probes.Lost || c.Outcome == probes.Late || took > limit {
				w.Errorf("%s, %s at %s: %v after %v, want that our own delay is not counted",
					region, c.Route, c.Sent.Format(time.TimeOnly), c.Outcome, c.Latency)
			}
		}))
	}
}

// TestTroubleInAllRegionsIsOurs plays each trouble where the quorum cannot help.
func TestTroubleInAllRegionsIsOurs(t *testing.T) {
	t.Parallel()
	for _, each := range troubles {
		t.Run(each.name, func(t *testing.T) {
			inLocalWorld(t, dnsFile, nil, func(w *localWorld) {
				w.playTrouble(map[string]hostFault{"eu-west": each, "us-east": each, "ap-south": each}, lasting)
				w.wantHealthyMail()
			})
		})
	}
}

// eachSeed runs a search with the seeds that the flags -seed and -searches select.
func eachSeed(t *testing.T, tale func(w *localWorld, r *rand.Rand)) {
	t.Parallel()
	for i := range *searches {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			inLocalWorld(t, dnsFile, nil, func(w *localWorld) { tale(w, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

// TestSearchOwnTrouble gives any number of regions random trouble, while the providers are healthy.
func TestSearchOwnTrouble(t *testing.T) {
	eachSeed(t, func(w *localWorld, r *rand.Rand) {
		long := r.IntN(5)
		for round := range 5 {
			time.Sleep(drawPause(r) / 2)
			byRegion := map[string]hostFault{}
			shared := troubles[r.IntN(len(troubles))]
			for _, i := range r.Perm(3)[:1+r.IntN(3)] {
				byRegion[w.Regions()[i]] = []hostFault{shared, shared, troubles[r.IntN(len(troubles))]}[r.IntN(3)]
			}

			length := drawPause(r)
			if round == long {
				w.within(time.Hour, "the earlier alerts have ended", w.hasNoOpenAlert)
				length = lasting
			}
			w.playTrouble(byRegion, length)
		}
		w.wantHealthyMail()
	})
}

// hasNoOpenAlert reports whether the chat room has heard the end of each alert and ticket.
func (w *localWorld) hasNoOpenAlert() bool {
	open := 0
	for _, message := range w.Room.Messages() {
		open++
		if strings.HasPrefix(message, "resolved: ") {
			open -= 2
		}
	}
	return open <= 0
}

// TestSearchOutageBesideOwnTrouble gives one region random trouble. A real outage must still alert in time.
func TestSearchOutageBesideOwnTrouble(t *testing.T) {
	// An outage that begins just after a turn alerts after nearly five minutes, even if all regions are well. If
	// the next turn is the troubled region's, another one repeats it up to 40 s later.
	const limit = 5*time.Minute + 40*time.Second

	outages := map[string]func(w *localWorld){
		"the gateway holds mail":   func(w *localWorld) { w.Gateway.Set(mailsim.Hold) },
		"inbound mail is held":     func(w *localWorld) { w.Gateway.Set(mailsim.Hold, mailsim.In) },
		"the gateway refuses mail": func(w *localWorld) { w.Gateway.Set(mailsim.RcptReply("550 5.1.1 no such user")) },
		"the tenant is down":       func(w *localWorld) { w.Tenant.SetDown(true) },
		"no mailbox can be read":   func(w *localWorld) { w.must(w.Tenant.SetIMAPDown(true)) },
	}

	eachSeed(t, func(w *localWorld, r *rand.Rand) {
		time.Sleep(time.Duration(r.IntN(420)) * time.Second) // any region may have the next turn
		defer w.beginTrouble(map[string]hostFault{w.Regions()[r.IntN(3)]: troubles[r.IntN(len(troubles))]})()
		time.Sleep(drawPause(r))

		name := slices.Sorted(maps.Keys(outages))[r.IntN(len(outages))]
		began := time.Now()
		outages[name](w)
		w.within(15*time.Minute, name+": the alert", func() bool { return len(w.Pager.Incidents()) > 0 })
		if alert := w.Pager.Incidents()[0]; !strings.Contains(alert.Key, "/delivery/") || alert.Opened.Sub(began) > limit {
			w.Errorf("alerted after %v: %s", alert.Opened.Sub(began), alert.Summary)
		}
	})
}
