//go:build !race && linux

package cluster

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/coordinator/records/history"
	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/node"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

var costDomains = flag.Int("cost", 0, "have TestCost measure so many domains")

const (
	day        = 24 * time.Hour
	turn       = 10 * time.Minute // in which each of 100 domains is tried
	detailDays = 14               // as in package coordinator
	canaryDays = 100              // the default of history.keep
)

// TestCost prints what 100 domains cost. It would be a benchmark, but those
// cannot run in virtual time. It fails if it cannot measure, but not if a figure misses its aim.
//
// The three nodes and the mail servers share the process, and each node is charged a third of all.
func TestCost(t *testing.T) {
	if *costDomains == 0 {
		t.Skip("make bench-parts runs it")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(100))

	file := strings.ReplaceAll(CustomersFile(*costDomains), "{username: canary@outside", "{daily_limit: 20000, username: canary@outside")
	inWorld(t, file, func(b *bubble) {
		fmt.Printf("| each node of three, %d domains | measured | aim | load average |\n|---|---|---|---|\n", *costDomains)
		b.measureHealth()
		b.measureHistory()
		b.measureOutage()
		b.measurePages()
	})
}

// printRow prints a figure beside its aim, which is an upper limit. An aim of 0 is none.
func (b *bubble) printRow(what string, figure, aim float64, unit string) {
	verdict := ""
	if aim > 0 {
		verdict = fmt.Sprintf("%g %s", aim, unit)
	}
	if aim > 0 && figure > aim {
		verdict += ": **missed**"
	}

	load, err := os.ReadFile("/proc/loadavg")
	b.must(err)
	decimals := 0
	if figure < 20 {
		decimals = 1
	}
	fmt.Printf("| %s | %.*f %s | %s | %s |\n", what, decimals, figure, unit, verdict, strings.Fields(string(load))[0])
}

// measureSpan prints a node's share of a core during a span, and its memory afterwards.
func (b *bubble) measureSpan(what string, span time.Duration, cpuAim, memoryAim float64) {
	nodes := float64(len(b.Hosts))
	cpu := b.cpuTime(func() { time.Sleep(span) })
	b.printRow(what+": CPU", 100*cpu.Seconds()/span.Seconds()/nodes, cpuAim, "% of a core")

	status, err := os.ReadFile("/proc/self/status")
	b.must(err)
	megabytes := func(field string) float64 {
		kibibytes, err := strconv.ParseFloat(string(regexp.MustCompile(field + `:\s+(\d+)`).FindSubmatch(status)[1]), 64)
		b.must(err)
		return kibibytes * 1024 / 1e6
	}
	b.printRow(what+": memory", megabytes("RssAnon")/nodes+megabytes("RssFile"), memoryAim, "MB") // each host has the program's file
}

// measureHealth measures while each server takes a second. Mail from and to the outside passes three.
func (b *bubble) measureHealth() {
	b.must(b.StartCluster(b.Context()))
	time.Sleep(turn - 2*time.Minute)

	b.measureSpan("healthy, mail takes 3 s", 3*time.Minute, 5, 150)
	if !b.state(api.Up, CustomerDomain(1)+"-inbound")() {
		b.Fatal("the first domain is not up")
	}
	b.quiet()

	b.printRow("healthy: metric series", b.countSeries(), 20000, "series")
	b.printRow("healthy: status page on the wire", float64(b.requestPage("/", "gzip").Len())/1e3, 60, "kB")
}

func (b *bubble) measureOutage() {
	b.Tenant.Set(mailsim.Hold)
	began := time.Now()
	b.measureSpan("all mail is held, minutes 1 to 3", 3*time.Minute, 10, 0)
	b.measureSpan("all mail is held, minutes 4 to 13", turn, 10, 0)

	b.skipOutage(began.Add(23 * time.Hour))
	time.Sleep(time.Minute) // the start is not measured
	b.measureSpan("all mail is held, 24th hour", 4*time.Minute, 10, 0)

	b.printRow("24th hour: metric series", b.countSeries(), 20000, "series")
	b.printRow("24th hour: status page on the wire", float64(b.requestPage("/", "gzip").Len())/1e3, 60, "kB")
}

// measurePages prints the CPU time of each page and report about the open incident.
func (b *bubble) measurePages() {
	incidents := b.coordinator(measured).Incidents()
	i := slices.IndexFunc(incidents, func(in api.Incident) bool { return in.IsDelivery() && in.Closed.IsZero() })
	if i < 0 {
		b.Fatal("no incident is open")
	}
	if age := time.Since(incidents[i].Onset); age < 23*time.Hour {
		b.Errorf("the incident has lasted only %v", age)
	}
	id := incidents[i].ID
	b.printRow("24th hour: the incident's services, without inferred ones", float64(len(incidents[i].Services)), 0, "services")
	b.printRow("24th hour: the incident's canaries", float64(incidents[i].Mail.Sent), 0, "canaries")

	month := time.Now().UTC().Format("2006-01")
	for _, path := range []string{"/", "/public/", "/metrics", "/api/v1/status", "/incidents/" + id, "/reports/" + id, "/sla/" + month} {
		cpu := b.cpuTime(func() { b.requestPage(path, "gzip") })
		b.printRow("after that day: `"+path+"`", cpu.Seconds(), 2, "CPU-seconds")
	}

	csv := "/api/v1/canaries/" + id
	cpu := b.cpuTime(func() { b.requestPage(csv, "gzip") })
	b.printRow("after that day: `"+csv+"`", cpu.Seconds(), 2, "CPU-seconds")
	b.printRow("its lines", float64(bytes.Count(b.requestPage(csv, "identity").Bytes(), []byte("\n"))), 0, "lines")
}

func (b *bubble) countSeries() (n float64) {
	for line := range strings.Lines(b.requestPage("/metrics", "identity").String()) {
		if !strings.HasPrefix(line, "#") {
			n++
		}
	}
	return n
}

// sample is the canaries that a node has sent in one turn.
type sample struct {
	node     *node.Node
	canaries []probes.Canary
}

// takeSamples returns the last turn of each region.
func (b *bubble) takeSamples() (samples []sample) {
	now := time.Now()
	for _, region := range b.Regions() {
		parts := b.Hosts[region].Parts()
		s := sample{node: parts.Node}
		b.must(parts.Journal.All(now.Add(-turn), now, func(c probes.Canary) { s.canaries = append(s.canaries, c) }))
		samples = append(samples, s)
	}
	return samples
}

// repeat returns the sample as if it had been sent later, and had ended with outcome if it was open.
func (s sample) repeat(later time.Duration, outcome probes.Outcome) (batch history.Batch, err error) {
	batch = history.Batch{Node: s.node.Name}
	for _, c := range s.canaries {
		c.ID = probes.NewID()
		for _, t := range []*time.Time{&c.Sent, &c.Accepted, &c.Seen, &c.Resolved} {
			if !t.IsZero() {
				*t = t.Add(later)
			}
		}
		if c.Outcome.Open() {
			c.Outcome = outcome
		}

		e := history.Entry{Entry: canarysync.Entry{Rev: time.Now().UnixMicro(), Canary: c}, Node: s.node.Self}
		e.Raw = e.Seal(s.node.Roster.Cluster, s.node.Name, s.node.Key)
		batch.Entries = append(batch.Entries, e)
	}
	return batch, nil
}

// skipOutage stops the nodes until then, or up to a turn longer. It fills that time in their journals and histories
// with copies of the last turn, and starts them again.
func (b *bubble) skipOutage(until time.Time) {
	samples := b.takeSamples()
	turns := time.Until(until)/turn + 1
	for _, h := range b.Hosts {
		b.must(h.Stop())
	}
	time.Sleep(turns * turn)

	var journals []*journal.Journal
	var histories []*history.History
	for _, region := range b.Regions() {
		j, err := journal.Open(b.Hosts[region].StatePath(daemon.JournalFile))
		b.must(err)
		journals = append(journals, j)
		histories = append(histories, b.openHistory(b.Hosts[region].StatePath("history.db")))
	}

	for i, s := range samples {
		newest := time.Now().UnixMicro() - 1 // the journal's revision
		for n := range turns {
			batch, err := s.repeat((n+1)*turn, probes.Lost)
			b.must(err)
			for _, e := range batch.Entries {
				journals[i].Note(e.Canary)
			}
			b.must(journals[i].Sync())

			newest += int64(len(batch.Entries))
			batch.Upto = newest
			for _, h := range histories {
				b.must(h.Take(batch, time.Now()))
			}
		}
	}

	for i, region := range b.Regions() {
		b.must(errors.Join(journals[i].Close(), histories[i].Close()))
		b.Hosts[region].Start()
	}
	debug.FreeOSMemory()
}

func (b *bubble) openHistory(path string) *history.History {
	h, err := history.Open(path, slog.New(slog.DiscardHandler))
	b.must(err)
	return h
}

// measureHistory fills a history with a day of the first ten domains, and weighs it at each step of
// pruning. From that it extrapolates a year without incidents.
func (b *bubble) measureHistory() {
	samples := b.takeSamples()
	turnsPerDay := float64(day / turn)
	var perDay, weighed float64 // canaries
	for i, s := range samples {
		perDay += float64(len(s.canaries)) * turnsPerDay
		samples[i].canaries = slices.DeleteFunc(s.canaries, func(c probes.Canary) bool { return c.Service >= Customer(11) || c.Outcome.Open() })
		weighed += float64(len(samples[i].canaries)) * turnsPerDay
	}

	h := b.openHistory(filepath.Join(b.opt.Dir, "day.db"))
	defer h.Close()
	for n := range day / turn {
		for _, s := range samples {
			batch, err := s.repeat(n*turn, probes.Delivered)
			b.must(err)
			b.must(h.Take(batch, time.Now()))
		}
	}
	b.must(h.Summarize())

	weigh := func() (bytes float64) {
		b.must(h.DB().QueryRow(`SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&bytes))
		return bytes / weighed
	}
	detailed := weigh()
	end := time.Now().Add(3 * day)
	keepNone := func(string) []history.Period { return nil }
	b.must(h.Prune(b.Context(), time.Unix(0, 0), end, keepNone))
	plain := weigh()
	b.must(h.Prune(b.Context(), end, end, keepNone))
	summarized := weigh()

	year := detailDays*detailed + (canaryDays-detailDays)*plain + (365-canaryDays)*summarized // bytes, at one canary a day
	b.printRow("healthy: canaries of all regions", perDay, 0, "a day")
	b.printRow("history: a canary with its details", detailed, 0, "bytes")
	b.printRow("history: a canary after 14 days", plain, 0, "bytes")
	b.printRow("history: its part of a summary, after 100 days", summarized, 0, "bytes")
	b.printRow("history after a year, extrapolated", perDay*year/1e9, 10, "GB")
	b.printRow("the same for a service at one canary a minute from each region", float64(len(samples))*1440*year/1e6, 200, "MB")
}
