// Package webhook posts notifications as JSON, signed with HMAC. It uses the format of
// Alertmanager's webhook (version 4), which many programs already read.
package webhook

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/secret"
)

// Config is a webhook.
type Config struct {
	Name   string // default: webhook
	Post   post.Config
	Secret secret.Secret // key of the signature; empty: unsigned
	URL    string        // of the status page, for externalURL
}

// Destination is a notify.Destination.
type Destination struct {
	cfg  Config
	post *post.Client
}

// New returns a destination, or an error if the configuration is invalid.
func New(cfg Config) (*Destination, error) {
	cfg.Name = cmp.Or(cfg.Name, "webhook")
	c, err := post.New(cfg.Post)
	if err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	return &Destination{cfg, c}, nil
}

// Name returns the configured name.
func (d *Destination) Name() string { return d.cfg.Name }

// Merging is a webhook whose receiver merges all messages with one groupKey into one alert.
type Merging struct{ *Destination }

// Deduplicates implements notify.Deduplicator.
func (Merging) Deduplicates() bool { return true }

// message is Alertmanager's webhook message, version 4.
type message struct {
	Version           string            `json:"version"`
	GroupKey          string            `json:"groupKey"`
	TruncatedAlerts   int               `json:"truncatedAlerts"`
	Status            string            `json:"status"` // firing or resolved
	Receiver          string            `json:"receiver"`
	GroupLabels       map[string]string `json:"groupLabels"`
	CommonLabels      map[string]string `json:"commonLabels"`
	CommonAnnotations map[string]string `json:"commonAnnotations"`
	ExternalURL       string            `json:"externalURL"`
	Alerts            []alert           `json:"alerts"`
}

type alert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

// Send posts the event. Any 2xx answer accepts it, unless its body reports a failure.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	body, err := json.Marshal(d.message(e))
	if err != nil {
		return &notify.Error{Permanent: true, Rejected: true, Err: err}
	}

	h := http.Header{"Content-Type": {"application/json"}}
	if !d.cfg.Secret.Empty() {
		h.Set(Header, Sign(d.cfg.Secret, time.Now(), body))
	}
	_, err = d.post.Post(ctx, h, body)
	return err
}

func (d *Destination) message(e notify.Event) message {
	labels := e.Labels()
	labels["instance"] = e.Source // receivers' default templates show it
	if len(e.Services) > 0 {
		// The fingerprint identifies the alert, so labels may change.
		labels["service"] = strings.Join(slices.Sorted(slices.Values(e.Services)), ",")
	}

	a := alert{
		Status:      "firing",
		Labels:      labels,
		Annotations: annotate(e),
		StartsAt:    e.Versions()[0].At.UTC(),
		Fingerprint: fingerprint(e.Alert.Key()),
	}
	if e.Action == store.Resolve {
		a.Status = "resolved"
		a.EndsAt = e.At.UTC()
	}
	if len(e.Links) > 0 {
		a.GeneratorURL = e.Links[0].Href
	}

	return message{
		Version:           "4",
		GroupKey:          e.Alert.Key(),
		Status:            a.Status,
		Receiver:          d.cfg.Name,
		GroupLabels:       map[string]string{"key": e.Alert.Key()},
		CommonLabels:      a.Labels,
		CommonAnnotations: a.Annotations,
		ExternalURL:       e.StatusURL(d.cfg.URL),
		Alerts:            []alert{a},
	}
}

// annotate keeps an alert's first summary, and puts a newer one at the top of the description. Some receivers, such as
// GoAlert, tell alerts apart by their summary, and would never close one whose summary has changed.
func annotate(e notify.Event) map[string]string {
	annotations := e.Annotations()
	if first := cmp.Or(e.FirstSummary, e.Summary); first != e.Summary {
		annotations["summary"] = first
		annotations["description"] = strings.TrimSpace(e.Summary + "\n" + annotations["description"])
	}
	return annotations
}

// Header carries the signature: "t=<Unix seconds>,v1=<hex>", where the hex is
// HMAC-SHA256 of "<Unix seconds>.<body>".
const Header = "Mailquorum-Signature"

// Sign returns the header's value.
func Sign(key secret.Secret, at time.Time, body []byte) string {
	return fmt.Sprintf("t=%d,v1=%s", at.Unix(), hex.EncodeToString(sum(key, at.Unix(), body)))
}

func sum(key secret.Secret, unix int64, body []byte) []byte {
	h := hmac.New(sha256.New, []byte(key.RevealValue()))
	fmt.Fprintf(h, "%d.", unix)
	h.Write(body)
	return h.Sum(nil)
}

func fingerprint(key string) string {
	h := sha256.Sum256([]byte(key))
	return hex.EncodeToString(h[:8])
}
