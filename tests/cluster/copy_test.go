//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

const copyMark = "repeated by a second host)*\n"

// The room refuses the first attempt, so its first message is a retry.
func TestARoomsSecondCopySaysThatItIsOne(t *testing.T) {
	atPager := func(name string, age time.Duration) func(*bubble) {
		return func(b *bubble) {
			isMeant := func(a api.AlertID) bool { return a.Key() == b.Pager.Incidents()[0].Key }
			b.coordinator(measured).AcknowledgeNotification("on-call", "m1", isMeant, "", name, time.Now().Add(-age))
		}
	}
	byCommand := func(b *bubble) {
		_, err := b.coordinator("us-east").AddRemark(api.Remark{Kind: api.Acknowledged, Incident: firstIncident, Author: "ann"})
		b.must(err)
	}

	for name, c := range map[string]struct {
		acknowledge func(*bubble)
		by          string
	}{
		"nobody acknowledges":        {func(*bubble) {}, ""},
		"by the command":             {byCommand, "ann"},
		"at the pager":               {atPager("@channel evil.example.com", 0), "[@]channel evil[.]example[.]com"},
		"at a time before the alert": {atPager("ann", 4*time.Minute), ""},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, ReferenceFile, func(b *bubble) {
				b.Room.RefusesOnce.Store(true)
				b.Gateway.Set(mailsim.Hold, mailsim.In)
				b.awaitRoomAlert()
				time.Sleep(time.Minute)
				c.acknowledge(b)
				b.awaitText(5*time.Minute, 1, copyMark)

				b.Gateway.Release()
				b.awaitText(time.Hour, 1, resolveMark)
				b.Log(strings.Join(b.Room.Messages(), "\n\n"))

				alerts := b.findPosts(alertMark)
				if len(alerts) != 2 || !strings.Contains(alerts[1].Text, copyMark) || b.countMessages("second host") != 1 {
					b.Fatal("want two alerts, and only the second marked as a copy")
				}
				second := alerts[1].Text
				for _, want := range []string{"inbound mail is stuck", "Call Mimecast", firstIncident, "Incident and timeline"} {
					if strings.Contains(alerts[0].Text, want) && !strings.Contains(second, want) {
						b.Errorf("the copy lacks %q", want)
					}
				}

				isNamed := strings.Contains(second, c.by+" has acknowledged this alert.")
				if isNamed != (c.by != "") {
					b.Errorf("want the copy to name %q as having acknowledged", c.by)
				}
				if calls := fmt.Sprintf("%+v", b.Pager.Incidents()); strings.Contains(calls, "second host") {
					b.Errorf("the pager merges the two triggers, but has %s", calls)
				}
			})
		})
	}
}
