package imap

import (
	"strings"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/mailsim"
)

// contentID is the only content canary that the tests' handler knows. Its deadline is half an hour after a bubble's start.
var (
	contentID       = probes.ID{0, 1}
	contentDeadline = time.Date(2000, 1, 1, 0, 30, 0, 0, time.UTC)
)

func attachmentDeadline(id probes.ID) time.Time {
	if id == contentID {
		return contentDeadline
	}
	return time.Time{}
}

func contentCanary(k probes.Key) []byte {
	return message.Message{Canary: probes.Canary{ID: contentID, IsContent: true}, Tag: k.Tag(contentID), From: "a@x.test",
		To: "b@x.test", Cluster: "c", Region: "r", Date: time.Unix(0, 0), Link: "https://x.test/"}.Bytes()
}

func TestOnlyOurContentCanariesCostAFetch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", contentCanary(ours))
		w.put("INBOX", mailsim.RewriteLikeExchange(contentCanary(ours)))
		w.put("INBOX", contentCanary(theirs))
		w.put("INBOX", canary(ours, 1))
		w.start(nil)
		w.after(time.Second)

		for i, s := range w.sightings() {
			if isContent := i < 2; s.HasAttachment != isContent || s.LacksAttachment() || (s.Text != nil) != isContent {
				t.Errorf("message %d: has its attachment: %v, %d bytes fetched", i+1, s.HasAttachment, len(s.Text))
			}
		}
		if w.seenCount() != 4 || w.count("INBOX") != 1 {
			t.Errorf("%d seen, %d left", w.seenCount(), w.count("INBOX"))
		}
	})
}

func TestACanaryWithoutItsAttachmentStaysUntilItsDeadline(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", mailsim.WithPlaceholder(contentCanary(ours)))
		w.put("INBOX", mailsim.StripAttachment(contentCanary(ours)))
		w.start(nil)
		w.after(time.Minute)
		for _, s := range w.sightings() {
			if !s.LacksAttachment() {
				t.Errorf("message %d has its attachment", s.UID)
			}
		}

		w.put("INBOX", canary(ours, 1))
		w.after(time.Minute)
		if n := w.count("INBOX"); n != 2 {
			t.Errorf("%d messages left, want the two that wait", n)
		}

		places := w.box.FolderPlaces()
		w.end()
		w.start(func(c *reader.Config) { c.Places = places })
		w.after(27 * time.Minute)
		if n := w.count("INBOX"); n != 2 || !w.unread.IsZero() {
			t.Errorf("%d messages left before the deadline; unread: %v", n, w.unread)
		}
		w.after(time.Minute + time.Second)
		if n := w.count("INBOX"); n != 0 {
			t.Errorf("%d messages left after the deadline", n)
		}
	})
}

func TestAReplacedPlaceholderIsNotDeleted(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", mailsim.WithPlaceholder(contentCanary(ours)))
		w.start(nil)
		w.after(time.Minute)
		if err := w.p.EmptyFolder("agent1", "INBOX"); err != nil {
			t.Fatal(err)
		}

		w.after(30 * time.Minute)
		if dialogue := w.box.CurrentTranscript().String(); strings.Contains(dialogue, "STORE") {
			t.Errorf("a server may refuse this:\n%s", dialogue)
		}
	})
}
