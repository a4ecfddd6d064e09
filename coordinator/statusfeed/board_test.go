package statusfeed

import (
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes/outbound"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// serve serves h at https://status.acme.test and https://inner.test, and returns a reader that may reach only the
// first.
func serve(t *testing.T, h http.HandlerFunc) ReadFunc {
	network := memnet.NewNetwork()
	ca, err := mailsim.NewCA()
	if err != nil {
		t.Fatal(err)
	}

	for _, host := range []string{"status.acme.test", "inner.test"} {
		cert, err := ca.Leaf(host)
		var l net.Listener
		if err == nil {
			l, err = network.Listen(host + ":443")
		}
		if err != nil {
			t.Fatal(err)
		}
		s := &http.Server{Handler: h}
		go s.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{cert}}))
		t.Cleanup(func() { s.Close() })
	}

	allow := []netip.Prefix{netip.MustParsePrefix(network.IP("status.acme.test").String() + "/32")}
	dialer := outbound.Dialer{Dial: network.Dial("monitor"), TLS: &tls.Config{RootCAs: ca.CertPool()}}
	return NewPageReader(&url.URL{
		Scheme:   "https",
		Host:     "status.acme.test",
		Path:     "/",
		RawQuery: "key=hunter2",
	}, nil, allow, dialer)
}

// runBoard runs a board until the test ends.
func runBoard(t *testing.T, feeds ...Feed) *Board {
	b := NewBoard(feeds, slog.New(slog.DiscardHandler))
	go b.Run(t.Context())
	return b
}

func anyFeed(Feed) bool { return true }

func TestAStatuspageIsFoundAndAskedPolitely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		read := serve(t, func(w http.ResponseWriter, r *http.Request) {
			requests = append(requests, r.URL.Path+r.Header.Get("If-None-Match"))
			switch {
			case r.URL.Path == "/":
				io.WriteString(w, "<!DOCTYPE html><html>")
			case r.Header.Get("If-None-Match") != "":
				w.WriteHeader(http.StatusNotModified)
			default:
				w.Header().Set("ETag", `"1"`)
				w.Header().Set("Content-Encoding", "gzip")
				z := gzip.NewWriter(w)
				io.WriteString(z, `{"incidents": [{"id": "a", "name": "Mail is late", "created_at": "2000-01-01T00:00:00Z"}]}`)
				z.Close()
			}
		})

		for i := range 2 {
			if notices, err := read(t.Context()); err != nil || len(notices) != 1 {
				t.Errorf("notices of read %d = %v (error %v), want one", i+1, notices, err)
			}
		}
		if want := []string{"/", "/api/v2/summary.json", `/api/v2/summary.json"1"`}; !slices.Equal(requests, want) {
			t.Errorf("paths of two reads, each with its If-None-Match = %q, want %q", requests, want)
		}
	})
}

func TestAHostileServerCostsLittle(t *testing.T) {
	redirect := func(to string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, to, http.StatusFound) }
	}
	flood := func(w io.Writer) {
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 64<<10))
		}
	}

	for _, c := range []struct {
		name, want string
		h          http.HandlerFunc
	}{
		{"a redirect to an inner host", "no public address", redirect("https://inner.test/")},
		{"a redirect to HTTP", "away from HTTPS", redirect("http://status.acme.test/")},
		{"a redirect to itself", "redirects too often", redirect("/")},
		{"an error", "status 503", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}},
		{"a web page", "is a web page", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") }},
		{"an endless body", "larger than 4 MiB", func(w http.ResponseWriter, _ *http.Request) { flood(w) }},
		{"a gzip bomb", "larger than 4 MiB", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			z.Write(make([]byte, 2*maxBody))
			z.Close()
		}},
		{"a body that never comes", "no answer within 1m10s", func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := runBoard(t, Feed{Provider: "acme", Read: serve(t, c.h)})
				time.Sleep(4 * time.Minute)

				got := strings.Join(b.DescribeProblems(anyFeed), " ")
				if !strings.Contains(got, c.want) {
					t.Errorf("the feed's problem = %q, want it to contain %q", got, c.want)
				}
				if strings.Contains(got, "hunter2") {
					t.Errorf("the feed's problem = %q, want it without hunter2, the key in its URL", got)
				}
				if b.HasRead("acme") {
					t.Error("HasRead after only failed reads = true, want false")
				}
			})
		})
	}
}

func TestANoticeOutlastsAFeedThatFlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan string, 1)
		began := time.Now()
		b := runBoard(t, Feed{Provider: "acme", Read: func(context.Context) ([]api.ProviderNotice, error) {
			switch <-answers {
			case "listed":
				return []api.ProviderNotice{{ID: "a", Posted: time.Now()}}, nil // its date moves with each post
			case "down":
				return nil, errors.New("down")
			}
			return nil, nil
		}})

		play := func(answer string, times int, want string) {
			t.Helper()
			for range times {
				answers <- answer
				time.Sleep(pollEvery)
			}

			n := b.Notices(time.Now())[0]
			got := map[bool]string{true: "open", false: "over"}[n.Ended.IsZero()] + map[bool]string{true: ", stale"}[n.IsStale]
			if got != want {
				t.Fatalf("the notice after %d answers %q is %q, want %q", times, answer, got, want)
			}
			if late := n.Posted.Sub(began); late > 2*time.Minute {
				t.Fatalf("after %d answers %q, the notice is dated %v after the start, want its first date, within 2m",
					times, answer, late)
			}
		}
		play("listed", 1, "open")
		play("empty", 2, "open")
		play("listed", 1, "open")
		play("down", 20, "open, stale")
		play("listed", 1, "open")
		play("empty", 3, "over")
	})
}

func TestAHundredTenantsAreSpreadAndARefusalIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		bySecond := map[int64]int{}
		refuse := NewTenantReader(func(context.Context) ([]byte, error) {
			mu.Lock()
			defer mu.Unlock()
			bySecond[time.Now().Unix()]++
			return nil, ErrNotGranted
		})

		b := runBoard(t, slices.Repeat([]Feed{{Provider: "microsoft", Read: refuse}}, 100)...)
		time.Sleep(time.Hour)

		mu.Lock()
		defer mu.Unlock()
		if len(bySecond) != 100 {
			t.Errorf("100 tenants that refuse were asked in %d different seconds of an hour, want 100", len(bySecond))
		}
		if problems := b.DescribeProblems(anyFeed); problems != nil {
			t.Errorf("problems of tenants that have not granted the permission = %q, want none", problems)
		}
	})
}
