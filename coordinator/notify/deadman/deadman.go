// Package deadman pings a dead-man switch: a service that alerts people when the pings stop.
// The coordinator pings only while it is healthy. A missing ping therefore covers a failure
// of the process, the host, the network or too many regions, and an alert that no destination accepts.
package deadman

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"mailquorum/coordinator/notify/post"
)

// Config is a switch.
type Config struct {
	Post  post.Config
	Every time.Duration // zero: 60s

	// Well returns nil while people would hear of an outage. It must not block.
	Well func() error

	// Observe gets "sent", "withheld" or "failed" for each period, and the reason unless it is "sent". It may be nil.
	Observe func(result string, reason error)
	Log     *slog.Logger
}

// Pinger pings one switch.
type Pinger struct {
	cfg  Config
	post *post.Client
}

// New returns a pinger, or an error if the configuration is invalid.
func New(cfg Config) (*Pinger, error) {
	c, err := post.New(cfg.Post)
	if err != nil {
		return nil, fmt.Errorf("dead-man switch: %w", err)
	}

	cfg.Every = cmp.Or(cfg.Every, time.Minute)
	if cfg.Observe == nil {
		cfg.Observe = func(string, error) {}
	}
	return &Pinger{cfg, c}, nil
}

// Run pings until ctx ends. It logs when its result changes, not at every ping.
func (p *Pinger) Run(ctx context.Context) {
	p.awaitStart(ctx)
	tick := time.NewTicker(p.cfg.Every)
	defer tick.Stop()

	last := ""
	for {
		result, err := p.ping(ctx)
		if ctx.Err() != nil {
			return
		}
		p.cfg.Observe(result, err)

		switch {
		case isMissed(result) && result != last:
			p.cfg.Log.Warn("the dead-man switch is not pinged", "result", result, "err", err)
		case result == "sent" && isMissed(last):
			p.cfg.Log.Info("the dead-man switch is pinged again")
		}
		last = result

		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// awaitStart waits until the coordinator has settled, for one period at most. So a wrong URL shows at once.
func (p *Pinger) awaitStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Every)
	defer cancel()

	for ctx.Err() == nil && p.cfg.Well() != nil {
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

func isMissed(result string) bool { return result == "withheld" || result == "failed" }

func (p *Pinger) ping(ctx context.Context) (string, error) {
	if err := p.cfg.Well(); err != nil {
		return "withheld", err
	}

	if _, err := p.post.Post(ctx, nil, nil); err != nil {
		return "failed", err
	}
	return "sent", nil
}
