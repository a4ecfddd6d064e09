// Package alertmanager posts notifications to Prometheus Alertmanager through its API v2
// (github.com/prometheus/alertmanager, api/v2/openapi.yaml).
package alertmanager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/secret"
)

// Config is a cluster of Alertmanagers.
type Config struct {
	Name string      // default: alertmanager
	URLs []string    // of each member, without /api/v2/alerts
	Post post.Config // for all members; its URL is not used
}

// Destination is a notify.Destination.
type Destination struct {
	name  string
	peers []*post.Client
}

// New returns a destination, or an error if the configuration is invalid.
func New(cfg Config) (*Destination, error) {
	if len(cfg.URLs) == 0 {
		return nil, errors.New("alertmanager: no address")
	}

	d := &Destination{name: cmp.Or(cfg.Name, "alertmanager")}
	for _, u := range cfg.URLs {
		cfg.Post.URL = secret.New(strings.TrimSuffix(u, "/") + "/api/v2/alerts")
		c, err := post.New(cfg.Post)
		if err != nil {
			return nil, fmt.Errorf("alertmanager: %w", err)
		}
		d.peers = append(d.peers, c)
	}
	return d, nil
}

// Name returns the configured name.
func (d *Destination) Name() string { return d.name }

// Deduplicates returns true: Alertmanager merges alerts by their labels.
func (d *Destination) Deduplicates() bool { return true }

// Forgets returns true: Alertmanager keeps alerts in memory only.
func (d *Destination) Forgets() bool { return true }

// alertLifetime is how long an alert fires after it was last sent. Alertmanager's default
// of 5 minutes would end it while no coordinator can decide. The default repeat_interval is
// also 4 hours, so a member that missed the resolve notifies at most once more.
const alertLifetime = 4 * time.Hour

type alert struct {
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt,omitzero"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL,omitempty"`
}

// Send posts the event to all members at once, because they do not share alerts. It succeeds
// if one member accepts.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	alerts := buildAlerts(e)
	errs := make([]error, len(d.peers))
	var wg sync.WaitGroup
	for i, p := range d.peers {
		wg.Go(func() { _, errs[i] = p.PostJSON(ctx, alerts) })
	}
	wg.Wait()
	return combineErrors(errs)
}

// buildAlerts translates an event. Alertmanager identifies an alert by its labels, so a higher
// severity is a new alert, which is routed again. The event therefore fires the labels of its peak and
// ends those of lower severity before it. A resolve ends them all.
func buildAlerts(e notify.Event) []alert {
	var alerts []alert
	var peak notify.Severity
	for i, v := range e.Versions() {
		if i > 0 && !v.Severity.IsAbove(peak) {
			continue
		}
		peak = v.Severity

		a := alert{Labels: v.Labels(), Annotations: e.Annotations(), EndsAt: e.At.UTC()}
		if len(e.Links) > 0 {
			a.GeneratorURL = e.Links[0].Href
		}
		alerts = append(alerts, a)
	}

	if e.Action == store.Trigger {
		firing := &alerts[len(alerts)-1]
		firing.StartsAt = e.Peak().At.UTC()
		firing.EndsAt = time.Now().Add(alertLifetime).UTC()
	}
	return alerts
}

// combineErrors returns nil if any member accepted. Otherwise the error is permanent, or a
// rejection, only if every member's is.
func combineErrors(errs []error) error {
	out := &notify.Error{Permanent: true, Rejected: true, Err: errors.Join(errs...)}
	for _, err := range errs {
		if err == nil {
			return nil
		}

		e, ok := errors.AsType[*notify.Error](err)
		if !ok {
			e = &notify.Error{}
		}
		out.Permanent = out.Permanent && e.Permanent
		out.Rejected = out.Rejected && e.Rejected
		out.RetryAfter = max(out.RetryAfter, e.RetryAfter)
	}
	return out
}
