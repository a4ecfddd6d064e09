//go:build linux && !race

package crash

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

var (
	kills    = flag.Int("kills", 0, "how many processes TestKill kills; 0 skips it")
	seedFlag = flag.Uint64("seed", 0, "of TestKill's choices; 0: any")
)

// patience bounds the wait for an expected event, even on a busy machine.
const patience = 3 * time.Minute

// TestKill kills nodes again and again, mostly in the middle of a write to their
// journals, while mails flow and the provider fails now and then. At the end each mail
// that the provider accepted has one final outcome, each outage was alerted, none
// twice, and every journal opens undamaged.
func TestKill(t *testing.T) {
	if *kills == 0 {
		t.Skip("part of make crash: it waits 20 s for a whole outage")
	}
	seed := cmp.Or(*seedFlag, rand.Uint64N(1e6)+1)
	t.Logf("again: make crash KILLS=%d SEED=%d", *kills, seed)
	f := startFleet(t)
	if !within(patience, f.isMailWorking) { // mail that has never worked raises no alert
		t.Fatalf("no mail has arrived in %v", patience)
	}

	stop, outages := make(chan struct{}), make(chan int)
	go func() { outages <- f.weather(t, rand.New(rand.NewPCG(seed, 1)), stop) }()
	k := killer{f: f, rng: rand.New(rand.NewPCG(seed, 2))}
	began := time.Now()
	k.run(t, *kills)
	took := time.Since(began)
	close(stop)
	t.Logf("%d kills in %v, %d of them at a write of a journal; %d outages", k.killed, took.Truncate(time.Second), k.atWrite, <-outages)
	if t.Failed() {
		return
	}
	f.settled(t, time.Now())
}

// isMailWorking asks the last node, which is a coordinator.
func (f *fleet) isMailWorking() bool {
	answer, err := http.Get("http://" + host(len(f.nodes)) + ":9310/api/v1/status")
	if err != nil {
		return false
	}
	defer answer.Body.Close()

	var status api.Status
	err = json.NewDecoder(answer.Body).Decode(&status)
	return err == nil && len(status.Services) > 0 && status.Services[0].State == api.Up
}

// killer chooses which node to kill, and when.
type killer struct {
	f       *fleet
	rng     *rand.Rand
	killed  int
	atWrite int
}

// writesMost is the highest write number at which a node is killed: about ten commits.
const writesMost = 60

func (k *killer) run(t *testing.T, kills int) {
	for k.killed < kills {
		n := k.f.nodes[k.rng.IntN(len(k.f.nodes))]

		var err error
		// Kill several times in a row, because a process's first writes belong to its startup.
		for range 1 + k.rng.IntN(4) {
			err = errors.Join(err, k.strike(n))
		}
		if err = errors.Join(err, n.start()); err != nil {
			t.Errorf("%s: %v", n.name, err)
			return
		}
	}
}

// strike kills a node at a random moment, or at the next write number in turn. Writes count from now
// or from a restart.
func (k *killer) strike(n *node) error {
	w, err := newWatch(n.state(""))
	if err != nil {
		return err
	}
	defer w.f.Close()
	if !n.running() {
		if err := n.start(); err != nil {
			return err
		}
	}
	limit := time.Duration(k.rng.IntN(1000)) * time.Millisecond
	file := ""
	if n.role == "coordinator" && k.rng.IntN(2) == 0 {
		file = "coordinator.db" // not the history: decisions and alerts
	}
	if k.rng.IntN(4) > 0 {
		n.writes = n.writes%writesMost + 1
		if w.await(file, n.writes, limit+time.Second) {
			k.atWrite++
		}
	} else {
		time.Sleep(limit)
	}
	if !n.kill() {
		return fmt.Errorf("it ended before it was killed:\n%s", n.tail(5))
	}
	k.killed++
	return nil
}

// weather breaks and repairs the provider until stop is closed, at least once, and returns how often.
// It waits for the alert of each outage, and for its end.
func (f *fleet) weather(t *testing.T, rng *rand.Rand, stop <-chan struct{}) (outages int) {
	for {
		time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
		before := len(f.alerts(false))
		if rng.IntN(2) == 0 {
			f.provider.Set(mailsim.Hold)
		} else if err := f.provider.SetSMTPDown(true); err != nil {
			t.Error(err)
		}
		alerted := within(patience, func() bool { return t.Failed() || len(f.alerts(false)) > before })
		f.provider.Release()
		if err := f.provider.SetSMTPDown(false); err != nil {
			t.Error(err)
		}
		if !alerted {
			t.Errorf("an outage was not alerted in %v", patience)
			return outages
		}

		isClosed := within(patience, func() bool { return t.Failed() || len(f.alerts(true)) == 0 })
		if !isClosed {
			t.Errorf("an outage is over, and its alert still open after %v", patience)
			return outages
		}
		outages++
		select {
		case <-stop:
			return outages
		default:
		}
	}
}

// alerts are the keys of the alerts of outages at PagerDuty: all, or those open.
func (f *fleet) alerts(open bool) (keys []string) {
	for _, i := range f.pager.Incidents() {
		if strings.Contains(i.Key, "/delivery/") && (!open || i.Open()) {
			keys = append(keys, i.Key)
		}
	}
	return keys
}

// within waits until something is true.
func within(limit time.Duration, is func() bool) bool {
	for end := time.Now().Add(limit); !is(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
