package webhook

import (
	"crypto/hmac"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/secret"
)

func TestMessageAndSignature(t *testing.T) {
	key := secret.New("shared")
	var got []message
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := Verify(key, r.Header.Get(Header), body, time.Now(), time.Minute); err != nil {
			t.Errorf("verifying the request's signature gives the error %v, want a valid signature", err)
		}
		var m message
		if err := json.Unmarshal(body, &m); err != nil {
			t.Errorf("the request's body is %q, want a message in JSON: %v", body, err)
		}
		got = append(got, m)
	}))
	defer srv.Close()
	d, err := New(Config{
		Post:   post.Config{URL: secret.New(srv.URL), Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
		Secret: key,
		URL:    "https://status.example",
	})
	if err != nil {
		t.Fatal(err)
	}
	e := notify.Event{Action: store.Trigger, Alert: api.AlertID{Cluster: "test", Subject: "outage/mx", Epoch: 1},
		Summary: "outage: mx", Severity: notify.Critical, Source: "example", Component: "mx",
		Class: "outage", At: time.Date(2026, 11, 22, 10, 0, 0, 0, time.UTC), Details: map[string]any{"onset": "10:00"},
		Votes: vote.Table{Ballots: []vote.Row{{Region: "eu-west", Mark: "✗", Word: "down"}}, Sum: "1 of 3"},
		Links: []notify.Link{{Href: "https://status.example/1"}}}
	for _, a := range []store.Action{store.Trigger, store.Resolve} {
		e.Action = a
		if err := d.Send(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != 2 {
		t.Fatalf("the webhook got %d messages, want 2: a trigger and a resolve", len(got))
	}
	for i, status := range []string{"firing", "resolved"} {
		t.Run(status, func(t *testing.T) {
			m := got[i]
			a := m.Alerts[0]
			for _, field := range []struct{ name, got, want string }{
				{"version", m.Version, "4"},
				{"status", m.Status, status},
				{"receiver", m.Receiver, "webhook"},
				{"groupKey", m.GroupKey, e.Alert.Key()},
				{"status of the alert", a.Status, status},
				{"label alertname", a.Labels["alertname"], "outage"},
				{"label severity", a.Labels["severity"], "critical"},
				{"annotation vote", a.Annotations["vote"], `["eu-west  ✗ down","1 of 3"]`},
				{"annotation onset", a.Annotations["onset"], "10:00"},
				{"generatorURL", a.GeneratorURL, "https://status.example/1"},
				{"fingerprint", a.Fingerprint, got[0].Alerts[0].Fingerprint},
			} {
				if field.got != field.want {
					t.Errorf("%s = %q, want %q", field.name, field.got, field.want)
				}
			}
			if wantZero := status == "firing"; a.EndsAt.IsZero() != wantZero {
				t.Errorf("endsAt = %v, want it zero: %v", a.EndsAt, wantZero)
			}
		})
	}
}

func TestSignatureIsChecked(t *testing.T) {
	key, now, body := secret.New("shared"), time.Unix(1_800_000_000, 0), []byte(`{"a":1}`)
	good := Sign(key, now, body)
	if err := Verify(key, good, body, now.Add(30*time.Second), time.Minute); err != nil {
		t.Errorf("Verify of a good signature after 30 s = %v, want nil", err)
	}
	for name, err := range map[string]error{
		"another key":  Verify(secret.New("other"), good, body, now, time.Minute),
		"another body": Verify(key, good, []byte(`{"a":2}`), now, time.Minute),
		"another time": Verify(key, "t=1800000001"+good[len("t=1800000000"):], body, now, time.Minute),
		"too old":      Verify(key, good, body, now.Add(2*time.Minute), time.Minute),
		"nothing":      Verify(key, "", body, now, time.Minute),
		"no hex":       Verify(key, "t=1800000000,v1=zz", body, now, time.Minute),
	} {
		t.Run(name, func(t *testing.T) {
			if err == nil {
				t.Error("Verify = nil, want an error")
			}
		})
	}
}

// Verify checks, as a receiver would, that key signed body, not more than
// tolerance away from now. Comparison takes constant time.
func Verify(key secret.Secret, header string, body []byte, now time.Time, tolerance time.Duration) error {
	var unix int64
	t, v, ok := strings.Cut(header, ",v1=")
	if _, err := fmt.Sscanf(t, "t=%d", &unix); err != nil || !ok {
		return errors.New("no signature")
	}
	mac, err := hex.DecodeString(v)
	if err != nil || !hmac.Equal(mac, sum(key, unix, body)) {
		return errors.New("wrong signature")
	}
	if age := now.Sub(time.Unix(unix, 0)).Abs(); age > tolerance {
		return fmt.Errorf("signed %v ago", age)
	}
	return nil
}

func TestNewsGoesIntoTheDescription(t *testing.T) {
	e := notify.Event{
		Action:       store.Resolve,
		FirstSummary: "Mail is stuck.",
		Summary:      "Mail is working again.",
		Body:         []string{"None was lost."},
	}
	got := new(Destination).message(e).CommonAnnotations
	if want := "Mail is stuck."; got["summary"] != want {
		t.Errorf("summary of a resolve = %q, want the alert's first summary, %q", got["summary"], want)
	}
	if want := "Mail is working again.\nNone was lost."; got["description"] != want {
		t.Errorf("description of a resolve = %q, want %q", got["description"], want)
	}
}
