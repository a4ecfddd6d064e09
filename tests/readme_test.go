package tests

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func readPage(t *testing.T, path string) string {
	text, err := os.ReadFile("../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// figures is docs/decision.md, which make sim writes.
type figures struct {
	*testing.T
	text string
}

// cell returns what the first row that begins with a text has under a heading. The rows of the reference file come before
// those of other monitors.
func (f figures) cell(beginning, heading string) string {
	column := -1
	var above []string
	for line := range strings.Lines(f.text) {
		cells := strings.Split(strings.TrimSpace(line), "|")
		switch {
		case strings.HasPrefix(line, "|--"):
			column = slices.Index(above, " "+heading+" ")
		case column > 0 && strings.HasPrefix(line, "| "+beginning):
			return strings.TrimSpace(cells[column])
		}
		above = cells
	}
	f.Fatalf("docs/decision.md has no row %q with a column %q", beginning, heading)
	return ""
}

// minutes rounds the mean of a cell such as "3:49 (4:36)".
func (f figures) minutes(fault, heading string) int {
	mean, _, _ := strings.Cut(f.cell(fault+" |", heading), " ")
	d, err := time.ParseDuration(strings.Replace(mean, ":", "m", 1) + "s")
	if err != nil {
		f.Fatalf("docs/decision.md has no time for %q under %q", fault, heading)
	}
	return int(d.Round(time.Minute) / time.Minute)
}

func (f figures) alertAfter(fault string) int  { return f.minutes(fault, "alerted after") }
func (f figures) ticketAfter(fault string) int { return f.minutes(fault, "first ticket after") }

// sum adds up a column of some rows, whose names have a common beginning.
func (f figures) sum(heading, prefix string, rows ...string) (total int) {
	for _, row := range rows {
		total += listNumbers(f.cell(prefix+row+" |", heading))[0]
	}
	return total
}

func listNumbers(text string) (numbers []int) {
	for _, digits := range regexp.MustCompile(`\b\d+\b`).FindAllString(text, -1) {
		n, _ := strconv.Atoi(digits)
		numbers = append(numbers, n)
	}
	return numbers
}

// wantFigures checks that a section of a page has some numbers in that order. Its words are free.
func wantFigures(t *testing.T, page, heading string, want ...int) {
	_, section, _ := strings.Cut(readPage(t, page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")

	missing := want
	for _, n := range listNumbers(section) {
		if len(missing) > 0 && n == missing[0] {
			missing = missing[1:]
		}
	}
	if len(missing) > 0 {
		t.Errorf("%q in %s must have the figures %v, but lacks them from %v on", heading, page, want, missing)
	}
}

// healthyMonthPattern finds in docs/measurements.md for how many days the daemon has run without a false alert.
var healthyMonthPattern = regexp.MustCompile(`(?s)## A healthy month on one host.*?\sfor\s(\d+)\svirtual\sdays.*\sno\salert,`)

// The false alerts of a single host are the daemon's, because the simulator lacks its self-check.
func TestTheReadmeHasTheSimulatorsFigures(t *testing.T) {
	const oneHost, threeHosts = "two mailboxes, one host: ", "two mailboxes, three hosts"
	f := figures{t, readPage(t, "docs/decision.md")}

	if n := f.sum("alerts", "", threeHosts); n > 0 {
		t.Errorf("three hosts have sent %d false alerts", n)
	}
	month := healthyMonthPattern.FindStringSubmatch(readPage(t, "docs/measurements.md"))
	if month == nil {
		t.Fatal("docs/measurements.md does not say that the healthy month gave no alert")
	}
	ofEverybody := []string{"total", "delay", "on and off", "logins"}
	if f.sum("alert", oneHost, ofEverybody...) != f.sum("incidents", oneHost, ofEverybody...) {
		t.Error("an incident of everybody's mail is missed")
	}

	wantFigures(t, "README.md", "Figures",
		f.alertAfter(oneHost+"all held"), f.alertAfter(oneHost+"30 % lost"),
		f.sum("days", "", threeHosts), listNumbers(month[1])[0],
		f.sum("incidents", oneHost, "all"), f.sum("alert", oneHost, "all"), f.sum("incidents", oneHost, ofEverybody...),
		f.sum("ticket", oneHost, "all"))
}

func TestTheManualHasTheSimulatorsFigures(t *testing.T) {
	f := figures{t, readPage(t, "docs/decision.md")}

	days := regexp.MustCompile(`\| (in (\d+) days)`).FindStringSubmatch(f.text)
	healthy := listNumbers(f.cell(days[1], "measured")) // incidents, alerts and tickets
	if healthy[1] > 0 {
		t.Errorf("the healthy years have given %d alerts", healthy[1])
	}
	for _, fault := range []string{"10 % lost", "content lost", "one region is refused", "held for a minute"} {
		if f.cell(fault+" |", "alerted after") != "" {
			t.Errorf("the manual says that %q gives no alert", fault)
		}
	}

	wantFigures(t, "docs/reference-file.md", "What the simulator finds",
		f.alertAfter("all held"), f.alertAfter("outbound mail held"), f.alertAfter("30 % lost"), f.ticketAfter("10 % lost"),
		f.ticketAfter("content lost"), f.ticketAfter("one region is refused"), listNumbers(days[2])[0], healthy[2],
		f.sum("incidents", "", "all"), f.sum("alert", "", "all"), f.sum("ticket", "", "all"),
		f.sum("only a notice", "", "all"), f.sum("unseen", "", "all"))
	wantFigures(t, "docs/providers/service-providers.md", "What the simulator finds",
		f.alertAfter("100 domains, 20,000 a day: one held"))
}
