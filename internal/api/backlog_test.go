package api

import "testing"

func TestWhenABacklogIsOver(t *testing.T) {
	for _, c := range []struct {
		accepted, missing int
		want              bool
	}{{0, 0, true}, {1, 1, true}, {2, 2, false}, {66, 2, false}, {67, 2, true}, {1000, 30, true}, {1000, 31, false}} {
		if got := (Backlog{Accepted: c.accepted, Arrived: c.accepted - c.missing}).IsOver(); got != c.want {
			t.Errorf("with %d of %d missing, the backlog is over = %t, want %t", c.missing, c.accepted, got, c.want)
		}
	}
}
