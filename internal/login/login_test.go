package login

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// door is a guard whose password is "right", and whose check takes cost.
type door struct {
	*Guard
	cost   time.Duration
	checks atomic.Int64 // of wrong passwords
	log    bytes.Buffer
}

func newDoor(cost time.Duration) *door {
	d := &door{cost: cost}
	d.Guard = NewGuard(slog.New(slog.NewTextHandler(&d.log, nil)))
	return d
}

func (d *door) try(address, password string) error {
	r := httptest.NewRequest("GET", "/", nil)
	r.RemoteAddr = address + ":1234"
	r.Header.Set("Authorization", password)
	verify := func() bool {
		if password != "right" {
			d.checks.Add(1)
			time.Sleep(d.cost)
		}
		return password == "right"
	}
	return d.Check(r, verify, func() string { return "ann" })
}

// A right guess must not be answered sooner than a wrong one, even if its owner has logged in.
func TestAFullQueueRefusesTheRightPasswordToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDoor(0)
		d.try("198.51.100.1", "right")
		d.try("192.0.2.1", "right")

		var wg sync.WaitGroup
		for range 200 {
			wg.Go(func() { d.try("192.0.2.1", "guess") })
		}
		synctest.Wait()
		if err := d.try("192.0.2.1", "right"); !errors.Is(err, ErrBusy) {
			t.Errorf("during the flood: %v", err)
		}

		wg.Wait()
		if err := d.try("192.0.2.1", "right"); err != nil {
			t.Errorf("after the flood: %v", err)
		}
	})
}

// On a busy host, the check of one password can take seconds.
func TestOnePersonsTyposNeverFillAQueue(t *testing.T) {
	for _, cost := range []time.Duration{60 * time.Millisecond, time.Second, 1300 * time.Millisecond, time.Minute} {
		for _, typos := range []int{1, firstAttempts + 2} {
			synctest.Test(t, func(t *testing.T) {
				d := newDoor(cost)
				for range typos {
					d.try("192.0.2.1", "typo")
				}
				if err := d.try("192.0.2.1", "right"); err != nil {
					t.Errorf("after %d typos whose check took %v: %v", typos, cost, err)
				}
			})
		}
	}
}

func TestClientAddress(t *testing.T) {
	for _, c := range []struct{ peer, forwarded, want string }{
		{"192.0.2.1:1", "", "192.0.2.1"},
		{"[::ffff:192.0.2.1]:1", "", "192.0.2.1"},
		{"[2001:db8::1:2]:1", "", "2001:db8::/64"},
		{"192.0.2.1:1", "198.51.100.1", "192.0.2.1"},
		{"127.0.0.1:1", "10.0.0.1, 198.51.100.1", "198.51.100.1"},
		{"127.0.0.1:1", "some text", "127.0.0.1"},
		{"127.0.0.1:1", "fe80::1%some text", "fe80::/64"},
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = c.peer
		r.Header.Set("X-Forwarded-For", c.forwarded)
		if got := clientAddress(r); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
