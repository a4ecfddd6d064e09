package graph

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// listOnce answers the next listing of the inbox with the entries, and then lets the listing go on.
func (w *world) listOnce(entries string) {
	var isDone atomic.Bool
	w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
		if r.PathValue("folder") != "inbox" || isDone.Swap(true) {
			return false
		}
		fmt.Fprintf(out, `{"value":[%s],"@odata.nextLink":"https://graph.test%s"}`, entries, r.URL)
		return true
	})
}

func TestABadDateHidesNoCanary(t *testing.T) {
	for _, date := range []string{
		`"10000-01-01T11:59:59Z"`, `"9999-12-31T23:59:59-12:00"`, `"1601-01-01T00:00:00Z"`, `"1970-01-01T00:00:00Z"`, `""`, `7`,
	} {
		play(t, date, func(w *world) {
			w.listOnce(fmt.Sprintf(`{"id":%q,"receivedDateTime":%s}`, w.Put("inbox", newCanary(ownKey)), date))
			m := w.watch()
			sleep(time.Minute)
			if e := m.events(); len(e.seen) != 1 || !e.seen[0].Internal.IsZero() || len(e.failures) > 0 {
				w.Errorf("%d mails seen, failures %v", len(e.seen), e.failures)
			}
		})
	}
}

func TestABadEntryCountsAsUnread(t *testing.T) {
	for name, entry := range map[string]string{
		"no ID": `{}`, "a number": `{"id":7}`, "a long ID": `{"id":"` + strings.Repeat("x", maxID+1) + `"}`,
	} {
		play(t, name, func(w *world) {
			sent := time.Now()
			sleep(time.Second)
			w.listOnce(entry)
			w.Put("inbox", newCanary(ownKey))
			m := w.watchShared(true)
			sleep(time.Minute)
			if e := m.events(); len(e.seen) != 1 || len(e.failures) > 0 || m.canBeLost(sent) || !m.canBeLost(sent.Add(time.Minute/2)) {
				w.Errorf("%d mails seen, unread since %v, failures %v", len(e.seen), e.unread, e.failures)
			}
		})
	}
}

// Of a flood the newest mail is remembered and read. The rest counts as unread.
func TestAFloodFailsNoMailbox(t *testing.T) {
	play(t, "more than is remembered", func(w *world) {
		m := w.watch()
		sent := time.Now()
		sleep(time.Second)

		const perPage = 10_000
		var listed atomic.Int64
		w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
			if r.PathValue("folder") != "inbox" || listed.Load() > maxMessages+perPage {
				return false
			}
			entries := make([]string, perPage)
			for i := range entries {
				entries[i] = fmt.Sprintf(`{"id":"%d","receivedDateTime":%q}`, listed.Add(1), sent.Format(time.RFC3339))
			}
			fmt.Fprintf(out, `{"value":[%s],"@odata.nextLink":"https://graph.test%s"}`, strings.Join(entries, ","), r.URL)
			return true
		})
		w.Put("inbox", newCanary(ownKey))
		sleep(idleScan + busyScan)

		if e := m.events(); len(e.seen) != 1 || len(e.failures) > 0 || m.canBeLost(sent) {
			w.Errorf("%d mails seen, unread since %v, failures %v", len(e.seen), e.unread, e.failures)
		}
		if n := len(m.folders[0].messages); n > maxMessages {
			w.Errorf("%d messages in memory", n)
		}
	})
}

// After an outage, the held mail comes at once. It is all read before any of it is deleted, and deleting then catches up.
func TestABacklogIsReadBeforeItIsDeleted(t *testing.T) {
	const backlog = 60
	for delay, limit := range map[time.Duration]time.Duration{
		0: 30 * time.Second, 500 * time.Millisecond: 90 * time.Second, 2 * time.Second: 6 * time.Minute,
	} {
		play(t, fmt.Sprint("a request takes ", delay), func(w *world) {
			w.FillsPages.Store(true)
			m := w.watch()
			w.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if n := len(m.events().seen); r.Method == http.MethodPost && n < backlog {
					w.Errorf("a message is deleted while %d are unread", backlog-n)
				}
				time.Sleep(delay)
				return false
			})
			for range backlog {
				w.Put("inbox", newCanary(ownKey))
			}

			began := time.Now()
			for len(m.events().seen) < backlog && time.Since(began) < time.Hour {
				sleep(time.Second)
			}
			w.Logf("read after %v", time.Since(began))
			if time.Since(began) > limit {
				w.Errorf("want at most %v", limit)
			}
			if sleep(15 * time.Minute); w.Count("inbox") > 0 {
				w.Errorf("%d messages were not deleted", w.Count("inbox"))
			}
		})
	}
}

// Graph allows 10,000 requests in ten minutes for each mailbox, which three regions usually share. If Graph
// answered within 20 ms, three would exceed that by 2 %, and would have to obey its Retry-After.
func TestAFloodIsReadWithinTheRequestLimit(t *testing.T) {
	const limit = 10_000 / 3
	for _, delay := range []time.Duration{50 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond} {
		play(t, fmt.Sprint("a request takes ", delay), func(w *world) {
			w.FillsPages.Store(true)
			for range limit + 1 {
				w.Put("inbox", []byte("From: anna@elsewhere.test\r\n\r\nAn offer"))
			}
			var requests atomic.Int32
			w.Intercept(func(http.ResponseWriter, *http.Request) bool {
				requests.Add(1)
				time.Sleep(delay)
				return false
			})

			w.watch()
			sleep(10 * time.Minute)
			if w.Logf("%d requests", requests.Load()); requests.Load() > limit {
				w.Errorf("want at most %d", limit)
			}
		})
	}
}
