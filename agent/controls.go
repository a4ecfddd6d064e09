package agent

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"mailquorum/internal/cluster/node"
	"mailquorum/probes"
	"mailquorum/probes/control"
)

// ControlView is the result of checking one control.
type ControlView struct {
	Name   string    `json:"name"`
	Passed bool      `json:"passed"`
	Answer string    `json:"answer,omitempty"` // of the target, safe to print
	Error  string    `json:"error,omitempty"`
	Took   float64   `json:"took_seconds"`
	At     time.Time `json:"at"`

	Since   time.Time `json:"failing_since,omitzero"`
	Ignored bool      `json:"ignored,omitempty"` // it keeps failing while mail arrives
}

// CheckControls checks all targets at once. It blocks for at most control.Timeout.
func CheckControls(ctx context.Context, by control.Checker, targets []control.Target) []ControlView {
	views := make([]ControlView, len(targets))
	for i, res := range by.All(ctx, targets) {
		views[i] = ControlView{
			Name:   targets[i].Name,
			Passed: res.Err == nil,
			Answer: res.Answer,
			Took:   res.Took.Seconds(),
			At:     time.Now(),
		}
		if res.Err != nil {
			views[i].Error = probes.Clean(res.Err.Error())
		}
	}
	return views
}

// controls distinguishes a fault of this region's network from a fault of the provider, by checking
// targets outside the provider. It is safe for concurrent use.
type controls struct {
	node    *node.Node
	checker control.Checker
	targets []control.Target

	mu        sync.Mutex
	round     []ControlView // the newest; replaced, never changed
	delivered time.Time     // when the newest arrived canary was sent
}

func newControls(cfg Config) *controls {
	return &controls{node: cfg.Node, checker: control.Checker{Dial: cfg.Dial, TLS: cfg.ControlTLS}, targets: cfg.Controls}
}

func (c *controls) newestRound() []ControlView {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.round
}

func findControl(round []ControlView, name string) ControlView {
	if i := slices.IndexFunc(round, func(v ControlView) bool { return v.Name == name }); i >= 0 {
		return round[i]
	}
	return ControlView{}
}

func (c *controls) recordDelivery(sent time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if sent.After(c.delivered) {
		c.delivered = sent
	}
}

// recordRound logs each change, and returns how many controls passed and how many count.
//
// A control that has failed for Timing.Deadline while mail arrived is ignored until it passes. It
// is broken or unreachable from here, and would make the region abstain in every outage.
func (c *controls) recordRound(round []ControlView) (passed, total int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	log := c.node.Log
	for i := range round {
		v := &round[i]
		previous := findControl(c.round, v.Name)
		if v.Passed {
			passed++
		} else {
			v.Since = cmp.Or(previous.Since, v.At)
			v.Ignored = c.delivered.Sub(v.Since) > c.node.Timing.Deadline
		}
		if !v.Ignored {
			total++
		}

		switch {
		case v.Passed && !previous.Since.IsZero():
			failedFor := v.At.Sub(previous.Since).Round(time.Second)
			log.Info("a control works again", "control", v.Name, "failed_for", failedFor.String())
		case !v.Passed && previous.Since.IsZero():
			log.Warn("a control fails", "control", v.Name, "err", v.Error,
				"hint", "while most controls fail, this region does not vote that the provider is down")
		case v.Ignored && !previous.Ignored:
			log.Warn("a control is ignored until it works: it fails while mail arrives", "control", v.Name, "err", v.Error,
				"hint", "choose one that can be reached from here")
		}
	}

	c.round = round
	return passed, total
}
