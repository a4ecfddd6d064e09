package downtime

import (
	"slices"
	"testing"
	"time"

	"mailquorum/probes"
)

// By the nearest-rank method, the pth percentile is the shortest time that p percent of the times do not exceed.
func TestPercentile(t *testing.T) {
	for _, c := range []struct {
		times []time.Duration // in milliseconds, like want
		p     int
		want  time.Duration
	}{
		{[]time.Duration{40, 10, 30, 20}, 1, 10},
		{[]time.Duration{40, 10, 30, 20}, 50, 20},
		{[]time.Duration{40, 10, 30, 20}, 51, 30},
		{[]time.Duration{40, 10, 30, 20}, 100, 40},
		{[]time.Duration{10, 10, 10, 20}, 75, 10},
		{nil, 50, 0},
		{[]time.Duration{0}, 50, 1}, // 0 would mean that there are no times
	} {
		var l Latencies
		for _, latency := range c.times {
			l.Add(latency * time.Millisecond)
		}
		if got := l.Percentile(c.p); got != c.want*time.Millisecond {
			t.Errorf("percentile %d of %d ms = %v, want %d ms", c.p, c.times, got, c.want)
		}
	}
}

// Usual is the median of the slowest route. People are told it only if ten messages show it.
func TestUsualTimes(t *testing.T) {
	mail := func(route, marks string) []Canary { return readMarks(t, Lane{Route: route}, marks, time.Second) }
	pastDeadline := Canary{Route: "s", Latency: time.Hour, Result: Result{Outcome: probes.Late}}

	for name, c := range map[string]struct {
		canaries        []Canary
		estimate, known time.Duration // in seconds
	}{
		"no mail":                          {nil, 0, 0},
		"nine messages":                    {mail("o", "123456789"), 5, 0},
		"ten messages":                     {mail("o", "1234567899"), 5, 5},
		"the slower of two routes":         {slices.Concat(mail("o", "1111111"), mail("s", "349")), 4, 4},
		"failures do not count":            {mail("o", "2xxxxxmmmm"), 2, 0},
		"nor does mail that was set aside": {mail("o", "2SS"), 2, 0},
		"nor does mail past its deadline":  {append(mail("o", "2"), pastDeadline), 2, 0},
	} {
		var u UsualTimes
		for _, canary := range c.canaries {
			u.Add(canary)
		}
		if u.Estimate() != c.estimate*time.Second || u.Known() != c.known*time.Second {
			t.Errorf("%s: estimated %v and known %v, want %ds and %ds",
				name, u.Estimate(), u.Known(), c.estimate, c.known)
		}
	}
}
