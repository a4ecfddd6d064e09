//go:build linux

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// BenchmarkPeakMemory prints the memory of a host with a past while the gateway holds all mail and people look at its
// pages. It fails if that leaves less than a third of the unit's MemoryMax. The three hosts are real processes with both
// jobs and the default timing. The second gets the same requests as the first, but has no soft memory limit.
func BenchmarkPeakMemory(b *testing.B) {
	buildNewProgram(b)
	if !isOnIsland() {
		runOnIsland(b, listFlags()...)
		return
	}

	c := agedCase{regions: 3, domains: *mostDomains, days: 1}
	gateway := startIsland(b, c.domains, "new")
	began := time.Now()
	m := startMonitor(b, c, "new", 1, *newProgram)
	time.Sleep(30 * time.Second) // until some test messages of each kind have arrived
	m.stop()
	m.takePast(b, writePast(b, m, began, c.days))

	viewed := m.hosts[:2]
	viewed[1].env = []string{"GOMEMLIMIT=off"}
	for _, h := range m.hosts {
		noError(b, h.start())
	}

	fmt.Printf("| %d domains | peak of private memory, MB | CPU-seconds | without the soft limit: MB | CPU-seconds |\n|---|---|---|---|---|\n", c.domains)
	limit := readMemoryMax(b)
	used := map[*lone]time.Duration{}
	measure := func(phase string, length time.Duration) {
		time.Sleep(length)
		fmt.Printf("| %s |", phase)
		for _, h := range viewed {
			peak, cpu := h.takePeakMemory(b), h.cpu(b)
			fmt.Printf(" %.0f | %.0f |", peak/1e6, (cpu - used[h]).Seconds())
			used[h] = cpu
			if peak > limit*2/3 {
				b.Errorf("%s: %s takes %.0f of the %.0f MB that the unit allows", phase, h.name, peak/1e6, limit/1e6)
			}
		}
		fmt.Println()
	}
	measure("the start", 90*time.Second)

	leave := keepBusy(b, 10*time.Millisecond, func(n int) {
		for _, h := range viewed {
			askAndHangUp(h.http, 1+n%c.domains, 1+n/c.domains%12)
		}
	})
	measure("a stranger asks for public reports, and hangs up", 20*time.Second)
	leave()

	gateway.Set(mailsim.Hold)
	incident := awaitOutage(b, viewed[0].http)
	measure("an outage, until it is declared", 0)

	for _, h := range viewed {
		startViewers(b, h.http, incident, c.domains)
	}
	measure("with 14 viewers", 90*time.Second)
	for _, h := range viewed {
		h.signal(syscall.SIGHUP)
	}
	measure("and a reload", time.Minute)
	gateway.Release()
	measure("and the backlog", time.Minute)
}

// awaitOutage returns the ID of the first outage.
func awaitOutage(b *testing.B, address string) string {
	for end := time.Now().Add(15 * time.Minute); time.Now().Before(end); time.Sleep(5 * time.Second) {
		incidents, _ := client{}.get(address, "/api/v1/incidents") // a busy host answers the next time
		if id := regexp.MustCompile(`delivery/[^/"]+/\d+`).FindString(incidents); id != "" {
			return id
		}
	}
	b.Fatal("no outage was detected")
	return ""
}

// startViewers has a viewer refresh each of the pages until the benchmark ends. It fails if a page never comes.
func startViewers(b *testing.B, address, incident string, domains int) {
	browser := http.Client{Timeout: time.Minute}
	for _, path := range []string{
		"/", "/", "/", "/?period=7d", "/?period=90d", "/?domain=DOMAIN", "/?domain=DOMAIN&period=90d",
		"/incidents/" + incident, "/reports/" + incident, "/sla/" + time.Now().UTC().Format("2006-01"),
		"/api/v1/status", "/metrics", "/public/", "/public/domains/DOMAIN/",
	} {
		hasCome := false
		leave := keepBusy(b, 10*time.Second, func(n int) {
			answer, err := browser.Get("http://" + address + strings.Replace(path, "DOMAIN", fmt.Sprintf("c%d.test", 1+n%domains), 1))
			if err == nil {
				_, err = io.Copy(io.Discard, answer.Body)
				answer.Body.Close()
				hasCome = hasCome || err == nil && answer.StatusCode == http.StatusOK
			}
		})
		b.Cleanup(func() {
			if leave(); !hasCome {
				b.Errorf("%s has never come", path)
			}
		})
	}
}

// keepBusy calls work again and again, with a pause in between. stop waits for the last call.
func keepBusy(b *testing.B, pause time.Duration, work func(n int)) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			work(n)
			time.Sleep(pause)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// askAndHangUp asks for a customer's uptime report, with nearly as large a header as the server takes.
func askAndHangUp(address string, customer, month int) {
	if conn, err := net.Dial("tcp", address); err == nil {
		fmt.Fprintf(conn, "GET /public/domains/c%d.test/sla/%d-%02d HTTP/1.1\r\nHost: localhost\r\nCookie: %s\r\n\r\n",
			customer, time.Now().Year(), month, strings.Repeat("x", 15000))
		conn.Close()
	}
}

// takePeakMemory returns the most resident bytes since the last call, without the pages of files.
func (d *daemon) takePeakMemory(b *testing.B) float64 {
	const resetPeak = "5" // proc_pid_clear_refs(5)
	peak := (d.sumField(b, "status", "VmHWM") - d.sumField(b, "status", "RssFile")) * 1024
	noError(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", d.cmd.Process.Pid), []byte(resetPeak), 0))
	return peak
}

// readMemoryMax returns the limit of the shipped unit in bytes.
func readMemoryMax(b *testing.B) float64 {
	unit := getFile(b, "../../deploy/systemd/mailquorum.service")
	match := regexp.MustCompile(`(?m)^MemoryMax=(\d+)([MG])$`).FindStringSubmatch(unit)
	if match == nil {
		b.Fatal("the unit has no MemoryMax")
	}

	size, err := strconv.ParseFloat(match[1], 64)
	noError(b, err)
	return size * map[string]float64{"M": 1 << 20, "G": 1 << 30}[match[2]]
}
