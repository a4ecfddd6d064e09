//go:build !race

package cluster

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// TestAnAnnouncementIsPublicUntilItIsEnded has the reference file with a second domain. Mail works throughout.
func TestAnAnnouncementIsPublicUntilItIsEnded(t *testing.T) {
	const (
		all, own, other = "/public/", "/public/domains/example.test/", "/public/domains/shop.test/"
		outlook         = "Outlook cannot connect."
		shop            = "  shop.test: {account: inside, address: canary@shop.test, outside: [relay]}\n"
	)
	inBubble(t, edited(ReferenceFile, "destinations:", shop+"destinations:"), func(b *bubble) {
		want := func(isWanted bool, words string, paths ...string) {
			b.Helper()
			for _, path := range paths {
				if page := b.askAsAnn("ap-south", path, nil); strings.Contains(page, words) != isWanted {
					b.Errorf("%s should have %q: %v", path, words, isWanted)
				}
			}
		}
		announce := func(domain, text string) (id string) {
			b.askAsAnn("us-east", "/act/", url.Values{"kind": {api.Announcement}, "services": {domain}, "text": {text}})
			time.Sleep(15 * time.Second)
			return b.coordinator("eu-west").Status().Announcements[0].ID
		}
		want(true, `value="announcement"`, "/act/")

		// One coordinator learns of it only when it is back.
		b.kill("ap-south")
		first := announce(Domain, outlook)
		b.revive("ap-south")
		time.Sleep(3 * time.Minute)
		want(true, outlook, all, all+"feed.atom", own, own+"feed.atom", "/")
		want(true, first, "/act/")
		want(false, outlook, other, other+"feed.atom", "/api/v1/status?domain=shop.test")
		want(false, "Email works", all, own)
		want(true, "Email works", other)

		second := announce("", "Calendars fail. <script>")
		want(true, "Calendars fail.", other, other+"feed.atom")
		want(false, "<script>", other+"feed.atom")

		// After a reload, that of a removed domain is no longer public.
		announce("shop.test", "The shop has moved.")
		b.edit(shop, "")
		b.apply()
		time.Sleep(2 * time.Minute)
		want(true, outlook, all, own)
		want(false, "The shop has moved.", all, own)

		for _, id := range []string{first, second} {
			b.askAsAnn("eu-west", "/act/", url.Values{"kind": {api.End}, "of": {id}})
		}
		time.Sleep(15 * time.Second)
		want(false, "Announcement", all, all+"feed.atom", own, own+"feed.atom")
		want(true, "Email works", all, own)

		b.quiet()
		accounts, err := b.coordinator("eu-west").SLA(api.MonthOf(time.Now().UTC()), Domain)
		b.must(err)
		for _, a := range accounts {
			if a.Up == 0 || a.Down+a.Degraded+a.Maintenance > 0 {
				b.Errorf("the uptime has changed: %+v", a)
			}
		}
	})
}
