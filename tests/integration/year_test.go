//go:build linux

package integration

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
)

// BenchmarkHostWithAYear prints what reports, scrapes, pages and commands cost a single host that has more than a year
// behind it. With -short it stops before it has that year measured.
func BenchmarkHostWithAYear(b *testing.B) {
	buildNewProgram(b)
	for _, domains := range slices.Compact([]int{1, min(100, *mostDomains), *mostDomains}) {
		b.Run(fmt.Sprint("domains=", domains), func(b *testing.B) {
			if isOnIsland() {
				measureHostWithAYear(b, domains)
			} else {
				runOnIsland(b, listFlags()...)
			}
		})
	}
}

// yearHost is the only host of a monitor.
type yearHost struct {
	*lone
	b       *testing.B
	monitor *islandMonitor
}

func measureHostWithAYear(b *testing.B, domains int) {
	startIsland(b, domains, "new")
	began := time.Now()
	m := startMonitor(b, agedCase{regions: 1, domains: domains}, "new", 1, *newProgram)
	time.Sleep(time.Minute) // until some test messages of each kind have arrived
	m.stop()

	lastYear := time.Date(began.UTC().Year()-1, 1, 1, 0, 0, 0, 0, time.UTC)
	days := 366 + began.UTC().YearDay()
	past := writePast(b, m, began, 2)
	extendPast(b, past+"/history.db", days)
	m.takePast(b, past)

	h := yearHost{m.hosts[0], b, m}
	h.startAndSettle()
	fmt.Printf("| %d domains | CPU-seconds | seconds | |\n|---|---|---|---|\n", domains)

	// The host begins to measure its past two minutes after its start.
	year, first, last := fmt.Sprint(lastYear.Year()), "c1.test", fmt.Sprintf("c%d.test", domains)
	h.measurePage("a customer's SLA month, not yet measured", "/api/v1/sla/"+year+"-06?domain="+first)
	h.measurePage("the same for the next customer", "/api/v1/sla/"+year+"-06?domain="+last)
	if !testing.Short() {
		h.measurePage("a customer's public report for a year, not yet measured", "/public/domains/"+first+"/sla/"+year)
		h.measure("measuring that year", func() string {
			for month := lastYear; month.Year() == lastYear.Year(); month = month.AddDate(0, 1, 0) {
				h.get("/api/v1/sla/" + api.MonthOf(month).String() + "?domain=" + first)
			}
			return ""
		})
		h.settle()
		h.measurePage("a customer's public report for a year", "/public/domains/"+last+"/sla/"+year)
		h.measureCommand("report sla --year " + year)
	}
	h.measureScrapes()
	if testing.Short() {
		return
	}

	h.stop()
	incident := writeIncidents(b, setup.NewHost(m.configFile(0)), 5000, days)
	h.startAndSettle()
	fmt.Printf("| **with 5,000 incidents** | | | |\n")
	h.measureEverything(strings.NewReplacer("DOMAIN", last, "INCIDENT", incident, "YEAR", year))
}

// measureEverything asks for each page, and runs each command that neither asks questions nor sends mail.
func (h yearHost) measureEverything(fill *strings.Replacer) {
	for _, path := range []string{
		"/", "/?period=90d", "/?domain=DOMAIN", "/?domain=DOMAIN&period=90d", "/incidents/INCIDENT", "/act/INCIDENT",
		"/reports/INCIDENT", "/support/INCIDENT?domain=DOMAIN", "/sla/YEAR-12", "/sla/YEAR?domain=DOMAIN", "/runbook",
		"/public/", "/public/feed.atom", "/public/domains/DOMAIN/", "/public/domains/DOMAIN/api/v2/summary.json",
		"/public/domains/DOMAIN/sla/YEAR", "/api/v1/status", "/api/v1/incidents", "/api/v1/canaries/INCIDENT",
	} {
		h.measurePage("`"+path+"`", fill.Replace(path))
	}

	for _, line := range []string{
		"status", "incidents", "incidents --domain DOMAIN", "incidents show INCIDENT", "report incident INCIDENT",
		"report sla --year YEAR", "report bug", "domain list", "region list", "config check", "apply",
		"silence DOMAIN --for 1h", "maintenance --list", "backup backup.tar",
	} {
		h.measureCommand(fill.Replace(line))
	}
}

// measure prints the CPU time that the host needs for some work, and the note that this returns.
func (h yearHost) measure(what string, work func() (note string)) {
	began, before := time.Now(), h.cpu(h.b)
	note := work()
	fmt.Printf("| %s | %.2f | %.2f | %s |\n", what, (h.cpu(h.b) - before).Seconds(), time.Since(began).Seconds(), note)
}

func (h yearHost) measurePage(what, path string) {
	h.measure(what, func() string { return h.get(path) })
}

// measureCommand notes a failure, since some commands also fail for a monitor that has no destination.
func (h yearHost) measureCommand(line string) {
	h.measure("`"+line+"`", func() string {
		cmd := h.monitor.command(strings.Fields(line)...)
		err := cmd.Run()
		note := fmt.Sprintf("the command itself takes %.2f CPU-seconds", cpuOf(cmd).Seconds())
		if err != nil {
			note += fmt.Sprint("; ", err)
		}
		return note
	})
}

func (h yearHost) measureScrapes() {
	h.get("/metrics") // the first has the history read in the background
	h.settle()
	h.takePeakMemory(h.b)
	h.measure("250 scrapes at once", func() string {
		var wg sync.WaitGroup
		for range 250 {
			wg.Go(func() { h.get("/metrics") })
		}
		wg.Wait()
		return fmt.Sprintf("private memory peaks at %.0f MB", h.takePeakMemory(h.b)/1e6)
	})
}

// get returns "", or else why the answer is not the page.
func (h yearHost) get(path string) string {
	answer, err := http.Get("http://" + h.http + path)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()

	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return err.Error()
	}
	if answer.StatusCode != http.StatusOK {
		return answer.Status
	}
	return ""
}

func (h yearHost) startAndSettle() {
	noError(h.b, h.start())
	for h.get("/-/ready") != "" {
		if !h.running() {
			h.b.Fatalf("the monitor has ended:\n%s", h.tail(20))
		}
		time.Sleep(time.Second)
	}
	h.settle()
}

// settle waits until the host does nothing but send test messages, for which it needs less than an eighth of a core.
func (h yearHost) settle() {
	const span = 8 * time.Second
	for before := time.Duration(-span); h.cpu(h.b)-before > span/8; time.Sleep(span) {
		before = h.cpu(h.b)
	}
}
