package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Kind is trouble at the provider. It begins at once, for all regions.
type Kind struct {
	Name             string
	Share            float64 // of the canaries that it hits
	FailMin, FailMax float64 // they fail after so many seconds, uniformly
	Factor           float64 // they take so many times longer
	Drop             bool    // they are accepted and never delivered
	Hold             bool    // they wait until its end, with the mail that is under way
	OneRoute         bool    // it hits only the first route
	Unreadable       bool    // the mailbox cannot be read
}

// The usual kinds.
var (
	Refused      = Kind{Name: "refused", Share: 1, FailMin: 1, FailMax: 1}
	TimedOut     = Kind{Name: "time-outs", Share: 1, FailMin: 10, FailMax: 10}
	ThirdRefused = Kind{Name: "30 % refused", Share: 0.3, FailMin: 1, FailMax: 1}
	Silent       = Kind{Name: "silent queue", Share: 1, Drop: true}
	Held         = Kind{Name: "queue held", Share: 1, Hold: true}
	HalfLost     = Kind{Name: "50 % lost", Share: 0.5, Drop: true}
	Unreadable   = Kind{Name: "mailbox unreadable", Unreadable: true}
)

// Slow returns the kind in which a share of the mail takes factor times longer.
func Slow(share, factor float64) Kind {
	return Kind{Name: fmt.Sprintf("%g %% of the mail %g times slower", 100*share, factor), Share: share, Factor: factor}
}

// World is the statistics of everything outside: the provider while it is well, the regions' own
// networks, and the faults that the controls detect. Shares and probabilities are per canary, times in
// seconds unless they have a unit.
type World struct {
	Name   string
	Timing roster.Timing

	Median, Sigma       float64 // of the lognormal latency
	TailShare, TailMean float64 // share of canaries with an exponential latency beyond TailMin
	TailMin             float64
	Loss                float64 // lost silently
	Isolated            float64 // fail for no reason,
	IsolatedAfter       float64 // after this time
	FaultsPerDay        float64 // local faults of a region
	FaultMean           float64 // their mean length
	FaultFails          float64 // share of canaries that fail in one
	FaultSilent         float64 // of these, share that is lost silently
	FaultMin, FaultMax  float64 // time after which the others fail, uniform
	FaultTwo            bool    // that time is one of the two instead
	Detected            float64 // share of the faults that the controls see
	JointPerWeek        float64 // faults of regions 0 and 1 at once
	JointMean           float64 //
	DeadlineLoses       bool    // mail that is later than the deadline never arrives

	// Latency, if set, replaces the lognormal latency and its tail. t is negative while routes learn.
	Latency func(r *rand.Rand, t time.Duration) float64
}

// WorldA has a glitch a day and region, a provider with a median of 4 s and a
// tail of minutes, and a deadline of 300 s.
func WorldA() World {
	return World{Name: "a", Timing: roster.DefaultTiming(), Median: 4, Sigma: 0.6, TailShare: 0.005, TailMean: 120, TailMin: 4,
		Loss: 0.0005, Isolated: 0.002, IsolatedAfter: 3,
		FaultsPerDay: 1, FaultMean: 60, FaultFails: 0.95, FaultMin: 1, FaultMax: 10, FaultTwo: true, Detected: 0.8}
}

// WorldB is harsher: a local fault of four minutes every twelve hours, one of two
// regions at once every week, a provider with a median of 3 s and a 99th
// percentile of 30 s, and a deadline of 120 s.
func WorldB() World {
	t := roster.DefaultTiming()
	t.Deadline = 120 * time.Second
	return World{Name: "b", Timing: t, Median: 3, Sigma: math.Log(10) / 2.3263, Loss: 0.001,
		FaultsPerDay: 2, FaultMean: 240, FaultFails: 0.9, FaultSilent: 0.3, FaultMin: 1, FaultMax: 30, Detected: 0.9,
		JointPerWeek: 1, JointMean: 300, DeadlineLoses: true}
}

// fate is a canary's future outcome.
type fate struct {
	outcome probes.Outcome // Delivered, Failed, or Lost for one that never arrives
	stage   probes.Stage
	after   time.Duration // until it is delivered or has failed
}

func seconds(x float64) time.Duration { return time.Duration(x * 1e9) }

// nature draws from the world's distributions.
type nature struct {
	w *World
	r *rand.Rand
}

func (n nature) exp(mean float64) float64 { return n.r.ExpFloat64() * mean }

func (n nature) randomLatency(t time.Duration) float64 {
	if n.w.Latency != nil {
		return n.w.Latency(n.r, t)
	}
	if n.r.Float64() < n.w.TailShare {
		return n.exp(n.w.TailMean) + n.w.TailMin
	}
	return n.w.Median * math.Exp(n.w.Sigma*n.r.NormFloat64())
}

// drawFate decides the fate of a canary sent at t, with or without a local fault,
// while trouble of that kind lasts from onset until over.
func (n nature) drawFate(t, onset, over time.Duration, kind Kind, fault bool) fate {
	w := n.w
	failed := func(after float64) fate { return fate{probes.Failed, probes.StageConnect, seconds(after)} }
	silent := fate{outcome: probes.Lost}
	if fault && n.r.Float64() < w.FaultFails {
		if w.FaultSilent > 0 && n.r.Float64() < w.FaultSilent {
			return silent
		}
		u := n.r.Float64()
		if w.FaultTwo {
			u = math.Round(u)
		}
		return failed(w.FaultMin + u*(w.FaultMax-w.FaultMin))
	}
	if w.Isolated > 0 && n.r.Float64() < w.Isolated {
		return failed(w.IsolatedAfter)
	}
	lat := n.randomLatency(t)
	lost := n.r.Float64() < w.Loss
	if t < over && (t >= onset || kind.Hold && t+seconds(lat) > onset) && n.r.Float64() < kind.Share {
		switch {
		case kind.FailMax > 0:
			return failed(kind.FailMin + (kind.FailMax-kind.FailMin)*n.r.Float64())
		case kind.Factor > 0:
			lat *= kind.Factor
		case kind.Drop || over == never:
			lost = true
		default: // the queue drains within a minute
			lat = (over - t).Seconds() + 60*n.r.Float64()
		}
	}
	if lost || w.DeadlineLoses && lat > w.Timing.Deadline.Seconds() {
		return silent
	}
	return fate{outcome: probes.Delivered, after: seconds(lat)}
}

// spell is a fault that recurs, with exponential gaps.
type spell struct {
	gap, mean float64 // seconds; gap 0: it never comes
	from, to  time.Duration
	seen      [maxRegions]bool // whether the controls of a region see it
}

const maxRegions = 16

// climate draws the faults of the regions' own networks.
// It has its own source of randomness, so that every rule meets the same faults.
type climate struct {
	w     *World
	n     nature
	own   []spell // by region
	joint spell   // of regions 0 and 1

	// onSeen is called for each fault that controls see, before it begins or soon after.
	onSeen func(region int, from time.Duration)
}

func newClimate(w *World, regions int, seed uint64) *climate {
	c := &climate{w: w, n: nature{w, rand.New(rand.NewPCG(seed, 0xfa017))}, own: make([]spell, regions)}
	every := func(perDay float64) float64 {
		if perDay <= 0 {
			return 0
		}
		return 86400 / perDay
	}
	for i := range c.own {
		c.own[i] = spell{gap: every(w.FaultsPerDay), mean: w.FaultMean}
	}
	if regions > 1 {
		c.joint = spell{gap: every(w.JointPerWeek / 7), mean: w.JointMean}
	}
	return c
}

// at moves a spell on to t and reports whether t is within it.
func (c *climate) at(s *spell, t time.Duration, regions ...int) bool {
	for s.gap > 0 && t >= s.to {
		c.begin(s, s.to+seconds(c.n.exp(s.gap)), regions...)
	}
	return s.from <= t && t < s.to
}

// begin draws the length of a fault that starts at from, and whose controls see it.
func (c *climate) begin(s *spell, from time.Duration, regions ...int) {
	s.from, s.to = from, from+seconds(c.n.exp(s.mean))
	for _, r := range regions {
		s.seen[r] = c.n.r.Float64() < c.w.Detected
		if s.seen[r] && c.onSeen != nil {
			c.onSeen(r, s.from)
		}
	}
}

// fault reports whether a region has a local fault at t, and whether its controls
// see one.
func (c *climate) fault(region int, t time.Duration) (on, seen bool) {
	if c.at(&c.own[region], t, region) {
		on, seen = true, c.own[region].seen[region]
	}
	if c.at(&c.joint, t, 0, 1) && region < 2 {
		on, seen = true, seen || c.joint.seen[region]
	}
	return on, seen
}
