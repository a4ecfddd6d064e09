//go:build !race && linux

package cluster

import (
	"fmt"
	"io"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// TestCostOfPages prints what the status pages of a host with a month of history cost, in health and in an outage. Like
// TestCost it is a benchmark that needs virtual time, and it does not fail if a figure misses its aim.
func TestCostOfPages(t *testing.T) {
	if *costDomains == 0 {
		t.Skip("make bench-parts runs it")
	}

	inWorld(t, CustomersFile(*costDomains), func(b *bubble) {
		fmt.Printf("| one viewer, %d domains and a month | measured | aim | load average |\n|---|---|---|---|\n", *costDomains)
		b.must(b.StartCluster(b.Context()))
		b.printRow("test messages in the history", float64(b.addPast(b.Hosts[measured], 30*day)), 0, "messages")
		time.Sleep(2 * time.Minute)

		domain := "/?domain=" + CustomerDomain(*costDomains/2)
		paths := []string{
			"/", "/?period=1d", "/?period=7d", "/?period=90d", "/?view=table",
			domain, domain + "&period=2h", domain + "&period=7d", domain + "&period=90d",
		}
		b.printRow("the first page ever, which measures the month", b.cpuTime(func() { b.requestPage("/?view=table", "gzip") }).Seconds(), 0, "CPU-seconds")
		message := "/" + messageLink.FindString(b.requestPage("/", "identity").String())
		time.Sleep(16 * time.Minute) // until each reading has expired
		b.measureViews("healthy", append(paths, message))

		b.Gateway.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		time.Sleep(3 * time.Minute)
		b.measureViews("outage", append(paths, "/incidents/delivery/acme/1"))
	})
}

// TestCostOfMetrics prints what the status page's figures in the metrics add to the CPU of a settled host with a month
// of history. A scrape has them read every 14 minutes.
func TestCostOfMetrics(t *testing.T) {
	if *costDomains == 0 {
		t.Skip("make bench-parts runs it")
	}

	inWorld(t, CustomersFile(*costDomains), func(b *bubble) {
		fmt.Printf("| metrics, %d domains and a month | measured | aim | load average |\n|---|---|---|---|\n", *costDomains)
		time.Sleep(12 * time.Hour) // a reading costs more as the day goes on
		b.must(b.StartCluster(b.Context()))
		for _, h := range b.Hosts {
			b.addPast(h, 30*day)
		}
		hasFigures := func() bool { _, exists := b.scrape(measured).sum("uptime_ratio"); return exists }
		b.within(20*time.Minute, "the first reading, which measures the whole month", hasFigures)
		time.Sleep(4 * time.Minute)

		const period = 14 * time.Minute
		settled := b.cpuTime(func() { time.Sleep(period) }) / time.Duration(len(b.Hosts))

		metrics := b.Hosts[measured].Parts().Node.Metrics
		scrape := func() { metrics.WritePrometheus(io.Discard) }
		first := b.cpuTime(func() { scrape(); time.Sleep(time.Second) })
		if !hasFigures() {
			b.Fatal("the figures were not read")
		}
		reading := first - b.cpuTime(func() { scrape(); time.Sleep(time.Second) })
		scrapes := b.cpuTime(func() {
			for range period / (15 * time.Second) {
				scrape()
			}
		})

		b.printRow("a host in 14 minutes, without scrapes", 1000*settled.Seconds(), 0, "CPU-ms")
		b.printRow("a scrape every 15 seconds", 1000*scrapes.Seconds(), 0, "CPU-ms")
		b.printRow("a reading of the figures", 1000*reading.Seconds(), 0, "CPU-ms")
		b.printRow("which adds to both", 100*reading.Seconds()/(settled+scrapes).Seconds(), 10, "%")
		b.printRow("series", b.countSeries(), 20000, "series")
	})
}

// measureViews prints the CPU time of each page when it reads the history, and when it shares that reading.
func (b *bubble) measureViews(state string, paths []string) {
	for _, path := range paths {
		var size int
		view := func() { size = b.requestPage(path, "gzip").Len() }
		first, shared := b.cpuTime(view), b.cpuTime(view)

		what := fmt.Sprintf("%s: `%.40s`", state, path)
		b.printRow(what, 1000*first.Seconds(), 2000, "CPU-ms")
		b.printRow(what+", again", 1000*shared.Seconds(), 1000, "CPU-ms")
		b.printRow(what+", on the wire", float64(size)/1e3, 60, "kB")
	}
}

// addPast is fillHistory up to now.
func (b *bubble) addPast(h *Host, length time.Duration) (messages int) {
	return fillHistory(b.T, h, length, time.Now())
}
