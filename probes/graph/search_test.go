package graph

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/graphtest"
)

func (m *watched) isMissing(id probes.ID) bool {
	return !slices.ContainsFunc(m.events().seen, func(s reader.Sighting) bool {
		return !s.Sent && slices.Contains(s.Tags, ownKey.Tag(id))
	})
}

// search does what the agent does when a canary is overdue.
func (m *watched) search() {
	sleep(time.Minute)
	m.Scan()
	sleep(time.Second)
}

func delivered(mail []byte) []byte {
	return append([]byte("Received: by store.provider.test\r\nReceived: by transport.provider.test\r\n"), mail...)
}

// countRequests counts the requests whose path ends in that way.
func (w *world) countRequests(suffix string) *atomic.Int64 {
	var n atomic.Int64
	w.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, suffix) {
			n.Add(1)
		}
		return false
	})
	return &n
}

func TestAMissingCanaryIsFoundInAnotherFolder(t *testing.T) {
	play(t, "which is then watched for a while", func(w *world) {
		m := w.watch()
		w.Put("Newsletters", delivered(newCanary(ownKey)))
		w.Put("Newsletters", delivered(newCanary(probes.NewKey([]byte("another agent's")))))
		w.Put("Newsletters", []byte(graphtest.Unconvertible))
		if sleep(10 * time.Minute); len(m.events().seen) > 0 {
			w.Error("it has searched although nothing was absent")
		}

		m.search()
		if seen := m.events().seen; len(seen) != 1 || !seen[0].IsMisfiled || seen[0].Folder != "Newsletters" {
			w.Fatalf("want only our canary, as misfiled in Newsletters: %+v", seen)
		}

		w.Put("Newsletters", delivered(newCanary(ownKey)))
		m.Expect(time.Minute)
		sleep(4 * time.Second)
		if e := m.events(); len(e.seen) != 2 || w.Count("Newsletters") != 2 || len(e.failures) > 0 || !e.unread.IsZero() {
			w.Errorf("want the next canary seen at once, and only ours deleted: %d are left, %+v", w.Count("Newsletters"), e)
		}

		sleep(7 * time.Hour)
		listings := w.countRequests("/messages")
		if sleep(time.Hour); listings.Load() > 0 {
			w.Errorf("%d searches, although no canary has been misfiled for hours", listings.Load())
		}
	})
}

func TestASearchTakesNoCopyForAnArrival(t *testing.T) {
	play(t, "in Deleted Items", func(w *world) {
		m := w.watch()
		arrived := delivered(newCanary(ownKey))
		w.Put("inbox", arrived)
		w.Put("deleteditems", arrived)
		w.Put("deleteditems", newCanary(ownKey))

		m.search()
		if seen := m.events().seen; len(seen) != 1 || seen[0].IsMisfiled || w.Count("deleteditems") != 2 {
			w.Errorf("want only the canary in the inbox, and the copies left alone: %+v", seen)
		}
	})
	play(t, "in an inbox whose delta query lags", func(w *world) {
		m := w.watch()
		w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
			if r.PathValue("folder") == "inbox" {
				out.Write([]byte(`{"value":[],"@odata.deltaLink":"https://graph.test` + r.URL.String() + `"}`))
			}
			return r.PathValue("folder") == "inbox"
		})
		w.Put("inbox", delivered(newCanary(ownKey)))
		if m.search(); len(m.events().seen) > 0 {
			w.Errorf("the search has taken mail of the inbox: %+v", m.events().seen)
		}
	})
}

func TestAFailingSearchHidesNothing(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusServiceUnavailable} {
		play(t, http.StatusText(status), func(w *world) {
			m := w.watch()
			w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
				isSearch := strings.HasSuffix(r.URL.Path, "/messages")
				if isSearch {
					graphtest.WriteError(out, r, status, "")
				}
				return isSearch
			})
			sent := time.Now()
			m.search()
			if sleep(time.Minute); !m.canBeLost(sent) || len(m.events().failures) > 0 {
				w.Errorf("want the mail to count as missing, and no failure: %+v", m.events())
			}
		})
	}
}

func TestAnOutageCostsASearchAMinute(t *testing.T) {
	play(t, "however often a scan is requested", func(w *world) {
		m := w.watch()
		listings := w.countRequests("/messages")
		for range 30 * 12 {
			m.Scan()
			sleep(5 * time.Second)
		}
		if n := listings.Load(); n < 25 || n > 33 {
			w.Errorf("%d searches in 30 minutes", n)
		}
	})
}
