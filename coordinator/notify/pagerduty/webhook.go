package pagerduty

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// Answer is a person's acknowledgement of an alert.
type Answer struct {
	ID    string // of the webhook message, which PagerDuty may repeat
	Key   string // the dedup key; PagerDuty may omit it
	Title string // the alert's summary
	By    string // the person
	At    time.Time
}

// IsAbout reports whether the answer names the alert, at either urgency.
func (a Answer) IsAbout(alert api.AlertID) bool {
	return a.Key == alert.Key() || a.Key == alert.Key()+lowSuffix
}

// maxWebhook is the size limit of PagerDuty's messages, in bytes.
const maxWebhook = 256 << 10

// WebhookHandler serves a webhook subscription (version 3) with the given signing secret. It
// passes acknowledgements to take, which must not block for long. It also accepts all other
// signed messages, because PagerDuty disables a subscription that refuses them.
func WebhookHandler(key secret.Secret, take func(Answer)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxWebhook))
		signatures := r.Header.Get("X-PagerDuty-Signature")
		if err != nil || signatures == "" {
			http.Error(w, "not a PagerDuty message", http.StatusBadRequest)
			return
		}
		if !isSigned(key, body, signatures) {
			http.Error(w, "not signed with the secret of this webhook", http.StatusForbidden)
			return
		}

		var m struct {
			Event struct {
				ID    string    `json:"id"`
				Type  string    `json:"event_type"`
				At    time.Time `json:"occurred_at"`
				Agent struct {
					Summary string `json:"summary"`
				} `json:"agent"`
				Data struct {
					Key   string `json:"incident_key"`
					Title string `json:"title"`
				} `json:"data"`
			} `json:"event"`
		}
		if err := json.Unmarshal(body, &m); err != nil {
			http.Error(w, "not a PagerDuty message", http.StatusBadRequest)
			return
		}

		if e := m.Event; e.Type == "incident.acknowledged" {
			take(Answer{ID: e.ID, Key: e.Data.Key, Title: e.Data.Title, By: probes.Clean(e.Agent.Summary), At: e.At.UTC()})
		}
		w.WriteHeader(http.StatusAccepted)
	})
}

// isSigned reports whether one of the comma-separated signatures is the body's HMAC.
// PagerDuty sends several while a secret is being rotated.
func isSigned(key secret.Secret, body []byte, signatures string) bool {
	mac := hmac.New(sha256.New, []byte(key.RevealValue()))
	mac.Write(body)
	want := fmt.Appendf(nil, "v1=%x", mac.Sum(nil))
	return slices.ContainsFunc(strings.Split(signatures, ","), func(s string) bool {
		return hmac.Equal([]byte(strings.TrimSpace(s)), want)
	})
}
