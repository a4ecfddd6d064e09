package graph

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

// contentID is the only content canary that the tests' handler knows. Its deadline is half an hour after a bubble's start.
var contentID = probes.ID{0, 1}

func attachmentDeadline(id probes.ID) time.Time {
	if id == contentID {
		return time.Date(2000, 1, 1, 0, 30, 0, 0, time.UTC)
	}
	return time.Time{}
}

func newContentCanary() []byte {
	return message.Message{Canary: probes.Canary{ID: contentID, IsContent: true}, Tag: ownKey.Tag(contentID), From: graphtest.User,
		To: graphtest.User, Cluster: "c", Region: "r", Date: time.Now(), Link: "https://x.test/"}.Bytes()
}

func (w *world) countFetches() *atomic.Int32 {
	fetches := new(atomic.Int32)
	w.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "$value") {
			fetches.Add(1)
		}
		return false
	})
	return fetches
}

func TestAttachments(t *testing.T) {
	const scan = 3*time.Minute + 25*time.Second
	for mode, test := range map[string]struct {
		seenWithin time.Duration // after the scan; 0: never
		left       int           // after 29 minutes
		fetches    int32         // at most, with the sent copy
	}{
		"sandbox":          {idleScan, 0, 2},
		"dynamic-delivery": {idleScan, 0, 6},
		"dynamic-in-place": {idleScan, 0, 6},
		"dynamic-unlisted": {maxRefetch + idleScan, 0, 6},
		"quarantine":       {0, 0, 1},
		"strip":            {0, 1, 32},
	} {
		play(t, mode, func(w *world) {
			m := w.watch()
			fetches := w.countFetches()
			w.SetMode(mode + " " + scan.String())
			sent := time.Now()
			if _, err := w.sender.Send(w.Context(), smtp.Message{Content: newContentCanary()}, nil); err != nil {
				w.Fatal(err)
			}

			sleep(29 * time.Minute)
			if e := m.events(); w.Count("inbox") != test.left || !e.unread.IsZero() {
				w.Errorf("%d messages left before the deadline; unread: %v", w.Count("inbox"), e.unread)
			}
			sleep(5 * time.Minute)
			if e := m.events(); w.Count("inbox") != 0 || fetches.Load() > test.fetches || len(e.failures) > 0 {
				w.Errorf("%d messages left, %d fetches, failures: %v", w.Count("inbox"), fetches.Load(), e.failures)
			}

			whole := slices.DeleteFunc(m.events().seen, func(s reader.Sighting) bool { return !s.HasAttachment })
			switch {
			case test.seenWithin == 0 && len(whole) == 0:
			case len(whole) != 1:
				w.Errorf("seen %d times with its attachment", len(whole))
			case whole[0].At.Sub(sent) < scan, whole[0].At.Sub(sent) > scan+test.seenWithin:
				w.Errorf("the attachment was seen after %v", whole[0].At.Sub(sent))
			}
		})
	}

	play(t, "a replayed tag", func(w *world) {
		for range maxWaiting + 10 {
			w.Put("inbox", mailsim.StripAttachment(newContentCanary()))
		}
		w.watch()
		sleep(5 * time.Minute)
		if n := w.Count("inbox"); n != maxWaiting {
			w.Errorf("%d messages wait", n)
		}
	})

	play(t, "the message is withheld later", func(w *world) {
		w.Put("inbox", mailsim.StripAttachment(newContentCanary()))
		w.watch()
		w.Refuse("$value", http.StatusServiceUnavailable, "")
		sleep(31 * time.Minute)
		if w.Count("inbox") != 0 {
			w.Error("it is never deleted")
		}
	})
}
