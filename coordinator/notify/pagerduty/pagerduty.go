// Package pagerduty sends notifications to PagerDuty's Events API v2, and receives
// acknowledgements from its webhooks.
package pagerduty

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/plaintext"
	"mailquorum/internal/secret"
)

// Default is the default endpoint. Accounts in the EU use https://events.eu.pagerduty.com.
const Default = "https://events.pagerduty.com"

// Limits of the Events API v2
// (https://github.com/PagerDuty/developer-docs/tree/main/docs/events-API-v2).
const (
	MaxSummary = 1024      // characters
	MaxEvent   = 512 << 10 // bytes
	MaxKey     = 255       // characters
	MaxCalls   = 120       // per routing key and minute; further calls get status 429
)

// Config describes a PagerDuty service.
type Config struct {
	Name       string            // default: pagerduty
	URL        string            // with or without /v2/enqueue; default: Default
	RoutingKey secret.Secret     // the service's integration key
	ClientURL  string            // target of "view in mailquorum"; optional
	Sharing    int               // number of coordinators that share the key's rate limit; default: 1
	Transport  http.RoundTripper // default: that of outbound.Dialer
}

// Destination is a notify.Destination and a notify.Changer.
type Destination struct {
	cfg     Config
	limiter *limiter
}

// New returns a destination, or an error if the configuration is invalid.
func New(cfg Config) (*Destination, error) {
	cfg.URL = strings.TrimSuffix(strings.TrimSuffix(cmp.Or(cfg.URL, Default), "/"), "/v2/enqueue")
	if !isBaseURL(cfg.URL) {
		return nil, errors.New("pagerduty: url: expected https://host, without user or query")
	}
	if cfg.RoutingKey.Empty() {
		return nil, errors.New("pagerduty: the routing key is missing")
	}
	return &Destination{cfg, newLimiter(cfg.Sharing)}, nil
}

func isBaseURL(s string) bool {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" {
		return false
	}
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.User == nil && u.RawQuery == ""
}

// Name returns the configured name.
func (d *Destination) Name() string { return cmp.Or(d.cfg.Name, "pagerduty") }

// Deduplicates returns true: PagerDuty merges events by their dedup key.
func (d *Destination) Deduplicates() bool { return true }

// request is the body of an alert event or a change event.
type request struct {
	RoutingKey string        `json:"routing_key"`
	Action     store.Action  `json:"event_action,omitempty"`
	DedupKey   string        `json:"dedup_key,omitempty"`
	Client     string        `json:"client,omitempty"`
	ClientURL  string        `json:"client_url,omitempty"`
	Links      []notify.Link `json:"links,omitempty"`
	Payload    payload       `json:"payload,omitzero"`
}

type payload struct {
	Summary   string          `json:"summary"`
	Source    string          `json:"source"`
	Severity  notify.Severity `json:"severity,omitempty"`
	Timestamp string          `json:"timestamp"`
	Component string          `json:"component,omitempty"`
	Class     string          `json:"class,omitempty"`
	Details   map[string]any  `json:"custom_details,omitempty"`
}

// lowSuffix ends the dedup key of an alert with revisions while its urgency is low.
//
// A higher severity under the same key is not sure to wake anybody. PagerDuty raises the
// urgency only for services with dynamic notifications, and the incident may be acknowledged
// (https://support.pagerduty.com/main/docs/dynamic-notifications). So a raise changes the key.
const lowSuffix = "/low"

func isLowUrgency(e notify.Event) bool { return !e.Severity.IsAbove(notify.Warning) }

// Send implements notify.Destination. Every error is a *notify.Error.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	key := e.Alert.Key()
	if e.Action == store.Resolve {
		if err := d.resolve(ctx, key); err != nil || e.Revision == "" {
			return err
		}
		return d.resolve(ctx, key+lowSuffix)
	}

	if e.Revision != "" && isLowUrgency(e.Peak()) {
		return d.sendTrigger(ctx, key+lowSuffix, e)
	}

	err := d.sendTrigger(ctx, key, e)
	if err == nil && slices.ContainsFunc(e.Earlier, isLowUrgency) {
		_ = d.resolve(ctx, key+lowSuffix) // the alert is out, and the final resolve repeats this
	}
	return err
}

func (d *Destination) sendTrigger(ctx context.Context, key string, e notify.Event) error {
	p := newPayload(e.Summary, e.Source, e.At, e.DetailsWithVotes())
	p.Severity = e.Peak().Severity
	p.Component = e.Component
	p.Class = e.Class
	if p.Severity.IsAbove(notify.Critical) { // unknown: when in doubt, wake people
		p.Severity = notify.Critical
	}

	return d.post(ctx, "/v2/enqueue", request{
		Action:    store.Trigger,
		DedupKey:  key,
		Client:    "mailquorum",
		ClientURL: e.StatusURL(d.cfg.ClientURL),
		Links:     e.Links,
		Payload:   p,
	})
}

func (d *Destination) resolve(ctx context.Context, key string) error {
	return d.post(ctx, "/v2/enqueue", request{Action: store.Resolve, DedupKey: key})
}

// Change sends a change event (https://developer.pagerduty.com/docs/send-change-events).
// Every error is a *notify.Error.
func (d *Destination) Change(ctx context.Context, c notify.Change) error {
	p := newPayload(c.Summary, c.Source, c.At, c.Details)
	return d.post(ctx, "/v2/change/enqueue", request{Payload: p, Links: c.Links})
}

// newPayload returns a payload within the API's limits. The details share half of MaxEvent,
// and one that exceeds its share is dropped.
func newPayload(summary, source string, at time.Time, details map[string]any) payload {
	kept := maps.Clone(details)
	maps.DeleteFunc(kept, func(_ string, value any) bool {
		b, err := json.Marshal(value)
		return err != nil || len(b) > MaxEvent/2/len(details)
	})

	return payload{
		Summary:   plaintext.Shorten(cmp.Or(summary, "mailquorum"), MaxSummary, "…"),
		Source:    cmp.Or(source, "mailquorum"),
		Timestamp: at.UTC().Format(time.RFC3339),
		Details:   kept,
	}
}

func (d *Destination) post(ctx context.Context, path string, r request) error {
	if wait := d.limiter.take(time.Now(), r.Action == store.Trigger); wait > 0 {
		err := fmt.Errorf("held back: PagerDuty accepts only %d calls a minute", MaxCalls)
		return &notify.Error{Rejected: true, RetryAfter: wait, Err: err}
	}

	r.RoutingKey = d.cfg.RoutingKey.RevealValue()
	r.DedupKey = plaintext.Shorten(r.DedupKey, MaxKey, "…")
	r.Links = slices.Clone(r.Links)
	for i := range r.Links {
		r.Links[i].Kind = "" // the API has no such field
	}

	body, err := post.NewUnguarded(d.cfg.URL+path, d.cfg.Transport, d.cfg.RoutingKey).PostJSON(ctx, r)
	if err != nil {
		return err
	}

	// A proxy or a captive portal can answer 200, too.
	var answer struct{ Status string }
	if json.Unmarshal(body, &answer) != nil || answer.Status != "success" {
		return &notify.Error{Err: errors.New("HTTP success, but not PagerDuty's answer")}
	}
	return nil
}

// limiter keeps this process below its share of MaxCalls in any minute.
type limiter struct {
	limit int
	mu    sync.Mutex
	sent  []time.Time // within the last minute, ascending
}

// newLimiter leaves a tenth of the limit unused, because calls can arrive in bursts.
func newLimiter(sharing int) *limiter {
	return &limiter{limit: max(4, MaxCalls*9/10/max(1, sharing))}
}

// take counts a call, or returns how long the caller must wait. It reserves a quarter of
// the calls for triggers.
func (l *limiter) take(now time.Time, trigger bool) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.sent = slices.DeleteFunc(l.sent, func(t time.Time) bool { return now.Sub(t) >= time.Minute })
	limit := l.limit
	if !trigger {
		limit = limit * 3 / 4
	}
	if n := len(l.sent); n >= limit {
		return l.sent[n-limit].Add(time.Minute).Sub(now)
	}

	l.sent = append(l.sent, now)
	return 0
}
