package agent

import (
	"context"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/tests/fake/mailsim"
)

// sentIn lets time pass, and returns how many canaries were sent in it.
func (w *world) sentIn(d time.Duration) int {
	before := len(w.canaries())
	time.Sleep(d)
	return len(w.canaries()) - before
}

// Canaries come quickly after a failure, and again to prove the recovery. While enough are under way, and once mail is
// known to work, they come at the plain interval. The metrics count only the scheduled ones.
func TestThePaceFollowsTheTrouble(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.warmUp()
		w.provider.Set(mailsim.Drop)
		early := w.sentIn(3 * time.Minute)
		w.within(time.Minute, "a blockage", w.isDown)
		time.Sleep(20 * time.Minute)
		late := w.sentIn(3 * time.Minute)

		w.provider.Release()
		proving := w.sentIn(3 * time.Minute)
		w.within(time.Minute, "the recovery", w.isUp)
		if after := w.sentIn(3 * time.Minute); early < 5 || late != 3 || proving < 11 || after != 3 {
			t.Errorf("in three minutes: %d canaries at first, %d after twenty minutes, %d at the recovery, %d after it",
				early, late, proving, after)
		}
	})
}

// A new route sends a canary at once. After a restart it does so only if its last arrival is too old.
func TestTheFirstCanaryGoesOutAtOnce(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		check := func(what string, want int) {
			time.Sleep(5 * time.Second)
			if n := len(w.canaries()) - len(w.scheduled()); n != want || !w.isUp() {
				t.Errorf("%s: %d canaries beyond the schedule so far, want %d; %+v", what, n, want, w.ballot().Vote)
			}
		}
		check("the first start", 1)
		w.stop()
		w.start()
		check("a restart", 1)
		w.stop()
		time.Sleep(time.Hour)
		w.start()
		check("a start after an hour", 2)
	})
}

// Five routes of one account send at the same moment. They take turns, and none is left out.
func TestRoutesOfAnAccountTakeTurns(t *testing.T) {
	const routes = 5
	var mu sync.Mutex
	var dialing, most int
	inWorld(t, func(c *Config) {
		r, dial := c.Routes[0], c.Routes[0].Submit.Dial
		r.Submit.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			mu.Lock()
			dialing++
			most = max(most, dialing)
			mu.Unlock()
			time.Sleep(time.Second) // the rest of a submission takes no time
			mu.Lock()
			dialing--
			mu.Unlock()
			return dial(ctx, network, address)
		}
		c.Routes = nil
		for i := range routes {
			r.Name = "route-" + strconv.Itoa(i)
			c.Routes = append(c.Routes, r)
		}
	}, func(w *world) {
		time.Sleep(5 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if n := len(w.canaries()) - len(w.scheduled()); n != routes || most != roster.SubmitsAtOnce {
			t.Errorf("%d first canaries and %d submissions at once, want %d and %d", n, most, routes, roster.SubmitsAtOnce)
		}
	})
}
