//go:build !race

// The race detector itself can crash on many timers in virtual time (golang/go#78156).

package login

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// attack guesses for ten minutes on some connections. from returns the address of a connection's nth guess.
func (d *door) attack(connections int, from func(connection, n int) string) (wait func()) {
	end := time.Now().Add(10 * time.Minute)
	var wg sync.WaitGroup
	for c := range connections {
		wg.Go(func() {
			for n := 0; time.Now().Before(end); n++ {
				d.try(from(c, n), fmt.Sprint("guess-", c, "-", n))
				time.Sleep(500 * time.Millisecond)
			}
		})
	}
	return wg.Wait
}

func oneAddress(int, int) string     { return "192.0.2.1" }
func oneNetwork(c, n int) string     { return fmt.Sprintf("[2001:db8::%x:%x]", c, n) }
func manyAddresses(c, _ int) string  { return fmt.Sprintf("10.0.0.%d", c) }
func freshAddresses(c, n int) string { return fmt.Sprintf("10.%d.%d.%d", c, n/256, n%256) }

func TestGuessingIsSlowAndLocksNobodyOut(t *testing.T) {
	const cost10, cost14 = 60 * time.Millisecond, time.Second // of bcrypt
	for name, c := range map[string]struct {
		connections int
		from        func(connection, n int) string
		cost        time.Duration
		maxChecks   int64
		newcomer    bool // a first login succeeds during the attack
	}{
		"one connection":           {1, oneAddress, cost10, 420, true},
		"many connections":         {80, oneAddress, cost10, 420, true},
		"one IPv6 network":         {80, oneNetwork, cost10, 420, true},
		"many addresses":           {100, manyAddresses, cost10, 450, true},
		"a costly hash":            {100, manyAddresses, cost14, 120, true},
		"a new address each guess": {100, freshAddresses, cost10, 780, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDoor(c.cost)
				wantIn := func(who, address string, limit time.Duration) {
					began := time.Now()
					if err := d.try(address, "right"); err != nil || time.Since(began) > limit {
						t.Errorf("%s: %v after %v", who, err, time.Since(began))
					}
				}
				wantIn("before the attack", "198.51.100.1", 0)
				wantIn("before the attack, at its address", c.from(0, 0), time.Second)

				wait := d.attack(c.connections, c.from)
				time.Sleep(9 * time.Minute)
				wantIn("somebody who has logged in before", "198.51.100.1", 0)
				wantIn("the same, at the guesser's address", c.from(0, 0), maxWait)
				if c.newcomer {
					wantIn("a newcomer", "198.51.100.2", time.Second)
				}
				wait()

				lines := strings.Count(d.log.String(), "a login has failed")
				t.Logf("%d guesses were checked in ten minutes, with %d lines in the log", d.checks.Load(), lines)
				if d.checks.Load() > c.maxChecks {
					t.Errorf("want at most %d checks", c.maxChecks)
				}
				if lines < logBurst || lines > 75 || strings.Contains(d.log.String(), "guess-") {
					t.Errorf("the log:\n%s", &d.log)
				}
				if d.clients.Len() > maxAddresses {
					t.Errorf("%d addresses are remembered", d.clients.Len())
				}
			})
		})
	}
}
