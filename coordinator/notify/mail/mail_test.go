package mail

import (
	"bytes"
	"context"
	"errors"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

func TestAServersTextCannotAddAField(t *testing.T) {
	e := notify.Event{
		Action: store.Trigger, Severity: notify.Warning, Summary: "Größe\r\nBcc: thief@evil.test. More.",
		Alert: api.AlertID{Cluster: "demo", Subject: "route/acme", Epoch: 1},
	}
	m, err := mail.ReadMessage(bytes.NewReader(compose(time.Now(), "canary@a.test", "ops@b.test", e, nil)))
	if err != nil {
		t.Fatal(err)
	}

	title, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil {
		t.Fatalf("decoding the subject: %v", err)
	}
	if want := "[mailquorum demo] warning: Größe"; !strings.HasPrefix(title, want) {
		t.Errorf("subject = %q, want it to begin with %q", title, want)
	}
	if bcc := m.Header.Get("Bcc"); bcc != "" {
		t.Errorf("Bcc of a mail whose summary has a line break = %q, want no such field", bcc)
	}

	text, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil {
		t.Fatalf("decoding the body: %v", err)
	}
	for _, want := range []string{e.Summary, "mailquorum/demo/route/acme/1"} {
		if !bytes.Contains(text, []byte(want)) {
			t.Errorf("body = %q, want %q in it", text, want)
		}
	}
}

func TestSendSaysWhetherTheMailMayHaveLeft(t *testing.T) {
	for name, x := range map[string]struct {
		cause               error
		permanent, rejected bool
	}{
		"not tried": {errors.New("no account"), false, true},
		"deferred":  {&probes.Error{Outcome: probes.Failed, Temporary: true}, false, true},
		"refused":   {&probes.Error{Outcome: probes.Policy}, true, true},
		"ambiguous": {&probes.Error{Outcome: probes.Ambiguous, Temporary: true}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := New(Config{
				To:     "ops@b.test",
				Submit: func(context.Context, Letter) error { return x.cause },
			})
			if err != nil {
				t.Fatal(err)
			}

			err = d.Send(t.Context(), notify.Event{})
			got, ok := errors.AsType[*notify.Error](err)
			if !ok {
				t.Fatalf("error of Send = %v, want a *notify.Error", err)
			}
			if got.Permanent != x.permanent || got.Rejected != x.rejected {
				t.Errorf("the error of Send has Permanent %v and Rejected %v, want %v and %v",
					got.Permanent, got.Rejected, x.permanent, x.rejected)
			}
		})
	}
}

// Help desks drop mail that calls itself automatic.
func TestATicketIsNotMarkedAsAutomatic(t *testing.T) {
	message := compose(time.Now(), "canary@a.test", "desk@b.test", notify.Event{}, nil)
	for _, field := range []string{"Auto-Submitted", "X-Auto-Response-Suppress"} {
		if bytes.Contains(message, []byte(field)) {
			t.Errorf("the ticket has the field %s:\n%s", field, message)
		}
	}
}
