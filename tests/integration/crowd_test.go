//go:build integration && linux

package integration

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var viewers = flag.Int("viewers", 5000, "how many people watch the public view in TestCrowd")

// administrators is how many people browse the status page in TestCrowd. Each asks for another time twice a second, so
// they share no reading of the history.
const administrators = 20

// plainNginx has no cache, and opens a connection for each request.
const plainNginx = `daemon off; master_process off; pid nginx.pid; worker_rlimit_nofile 16384;
events { worker_connections 16384; }
http {
	access_log off;
	server { listen 127.0.0.1:8080; location /status/ { proxy_pass http://127.0.0.1:9312/; } }
}`

// refreshEvery is that of the public page.
const refreshEvery = 10 * time.Second

// crowd counts what its viewers get.
type crowd struct {
	mu       sync.Mutex
	waits    []time.Duration
	bytes    int64
	failures []error
}

// TestCrowd has viewers arrive at one coordinator within ten seconds and stay, while an outage is alerted. None may get
// an error.
func TestCrowd(t *testing.T) {
	const region = "eu-west"
	c := startCluster(startLab(t, "tenant"), smallFile+"http: {public_listen: '127.0.0.1:9312'}\n", nil)
	putFile(t, c.path("nginx.conf"), plainNginx)
	c.startDaemon("nginx", c.command(placeOf(region), "/usr/sbin/nginx", "-p", c.dir, "-c", "nginx.conf", "-e", "stderr"))
	near := c.client(placeOf(region))
	within(t, patience, "nginx", func() string {
		if _, err := near.get("127.0.0.1:8080", "/status/"); err != nil {
			return err.Error()
		}
		return ""
	})

	var all crowd
	var wg sync.WaitGroup
	ctx, leave := context.WithCancel(t.Context())
	began := time.Now()
	before := cpuSeconds(c, region)
	for i := range *viewers {
		wg.Go(func() { all.watch(ctx, near, refreshEvery*time.Duration(i)/time.Duration(*viewers)) })
	}
	for i := range administrators {
		wg.Go(func() { all.browse(ctx, near, i) })
	}

	c.set("tenant", "hold")
	c.awaitOneAlert(true)
	t.Logf("alerted %v after the outage began", time.Since(began).Round(time.Second))
	time.Sleep(2 * refreshEvery)
	leave()
	wg.Wait()

	slices.Sort(all.waits)
	n := len(all.waits)
	t.Logf("%d viewers, %d requests of %d bytes in the mean; median %v, 99 %% within %v; the node took %.0f %% of a core",
		*viewers, n, all.bytes/int64(n), all.waits[n/2], all.waits[n*99/100], 100*(cpuSeconds(c, region)-before)/time.Since(began).Seconds())
	if len(all.failures) > 0 {
		t.Errorf("%d requests failed, the first with: %v", len(all.failures), all.failures[0])
	}
}

func cpuSeconds(c *cluster, region string) float64 {
	c.Helper()
	body, err := c.get(region, "/metrics")
	_, rest, _ := strings.Cut(body, "\nprocess_cpu_seconds_total ")
	var seconds float64
	if _, malformed := fmt.Sscan(rest, &seconds); err != nil || malformed != nil {
		c.Fatal(err, malformed)
	}
	return seconds
}

// watch acts like a browser with an empty cache: it loads the page with its files, and then refreshes it.
func (c *crowd) watch(ctx context.Context, near client, arrival time.Duration) {
	browser := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: near.dial}}
	defer browser.CloseIdleConnections()

	paths := []string{"", "static/style.css", "public.css", "static/page.js", "static/icon-up.svg"}
	for pause := arrival; ; pause = refreshEvery {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		for _, path := range paths {
			c.load(browser, "http://127.0.0.1:8080/status/"+path)
		}
		paths = paths[:1]
	}
}

// browse acts like an administrator who clicks on "Earlier" again and again.
func (c *crowd) browse(ctx context.Context, near client, number int) {
	browser := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: near.dial}}
	defer browser.CloseIdleConnections()

	for age := time.Duration(number) * time.Minute; ctx.Err() == nil; age += administrators * time.Minute {
		c.load(browser, "http://127.0.0.1:9310/?period=7d&at="+time.Now().UTC().Add(-84*time.Hour-age).Format(time.RFC3339))
		time.Sleep(time.Second / 2)
	}
}

func (c *crowd) load(browser *http.Client, url string) {
	r, _ := http.NewRequest("GET", url, nil)
	r.Header.Set("Accept-Encoding", "gzip")
	began := time.Now()
	var size int64
	resp, err := browser.Do(r)
	if err == nil {
		size, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, resp.Status)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.waits = append(c.waits, time.Since(began))
	c.bytes += size
	if err != nil {
		c.failures = append(c.failures, err)
	}
}
