package tests

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// figures is docs/decision.md, which make sim writes.
type figures struct {
	*testing.T
	text string
}

// cells returns the cells of the first row that begins with a text. The rows of the reference file come before those
// of other monitors.
func (f figures) cells(beginning string) []string {
	for line := range strings.Lines(f.text) {
		if row, ok := strings.CutPrefix(line, "| "); ok && strings.HasPrefix(row, beginning) {
			return strings.Split(strings.TrimSuffix(row, " |\n"), " | ")
		}
	}
	f.Fatalf("docs/decision.md has no row %q", beginning)
	return nil
}

// outcome says in the manual's words what a fault has brought in most trials.
func (f figures) outcome(fault string) string {
	cells := f.cells(fault + " |")
	alertedAfter, ticketAfter := cells[3], cells[5]
	switch {
	case alertedAfter != "":
		return "an alert after " + f.minutes(alertedAfter)
	case ticketAfter != "":
		return "a ticket after " + f.minutes(ticketAfter)
	}
	return "nothing"
}

// minutes rounds the mean of a cell such as "3:49 (4:36)".
func (f figures) minutes(cell string) string {
	mean, _, _ := strings.Cut(cell, " ")
	d, err := time.ParseDuration(strings.Replace(mean, ":", "m", 1) + "s")
	if err != nil {
		f.Fatal(err)
	}
	return fmt.Sprintf("%d minutes", d.Round(time.Minute)/time.Minute)
}

// healthyRow returns the manual's row about a provider that never fails.
func (f figures) healthyRow() string {
	cells := f.cells("in ")
	days := strings.Fields(cells[0])[1]
	counts := strings.Split(cells[1], "; ") // incidents, alerts and tickets

	alerts := "no alert"
	if n, _ := strconv.Atoi(counts[1]); n > 0 {
		alerts = counts[1] + " alerts"
	}
	return fmt.Sprintf("| %s days without an outage | %s, and %s tickets |\n", days, alerts, counts[2])
}

// healthyMonthPattern finds in docs/measurements.md for how many days the daemon has run without a false alert.
var healthyMonthPattern = regexp.MustCompile(`(?s)## A healthy month on one host.* for (\d+) virtual days.* no alert,`)

// readmeSummary returns what the README says of its own two setups. Except for the false alerts, it gives one figure
// for both, so they must agree. Those of a single host are the daemon's, because the simulator lacks its self-check.
func (f figures) readmeSummary(measurements string) string {
	const oneHost, threeHosts = "two mailboxes, one host", "two mailboxes, three hosts"
	three := f.cells(threeHosts + " |") // the name, days, incidents and alerts
	if three[3] != "0" {
		f.Errorf("three hosts have sent %s false alerts", three[3])
	}
	month := healthyMonthPattern.FindStringSubmatch(measurements)
	if month == nil {
		f.Fatal("docs/measurements.md does not say that the healthy month gave no alert")
	}

	summarize := func(monitor string) string {
		return fmt.Sprintf("Stuck mail gave %s. Three hosts sent no false alert in %s days. "+
			"The real daemon on one host sent [none in %s days](docs/measurements.md#a-healthy-month-on-one-host), "+
			"but can if only its route to your provider fails. %s",
			f.outcome(monitor+": all held"), three[1], month[1], f.describeIncidents(monitor))
	}
	if summarize(oneHost) != summarize(threeHosts) {
		f.Errorf("the README must tell its setups apart:\n%s\n%s", summarize(oneHost), summarize(threeHosts))
	}
	return summarize(oneHost)
}

// describeIncidents says which of the public incidents a monitor sees.
func (f figures) describeIncidents(monitor string) string {
	const incidents, alerts, tickets = 1, 2, 3
	sum := func(column int, kinds ...string) (total int) {
		for _, kind := range kinds {
			n, _ := strconv.Atoi(f.cells(monitor + ": " + kind + " |")[column])
			total += n
		}
		return total
	}

	ofEverybody := []string{"total", "delay", "on and off", "logins"}
	if sum(alerts, ofEverybody...) != sum(incidents, ofEverybody...) {
		f.Errorf("%s: an incident of everybody's mail is missed", monitor)
	}

	const share = "share of mail"
	return fmt.Sprintf("Of %d public incidents, we estimate that it would have sent an alert for %d, and a ticket for %d. "+
		"It alerts for all %d in which everybody's mail stopped or was delayed, and for %d of %d that affected a share of the mail.",
		sum(incidents, "all"), sum(alerts, "all"), sum(tickets, "all"),
		sum(incidents, ofEverybody...), sum(alerts, share), sum(incidents, share))
}

func TestTheReadmeHasTheSimulatorsFigures(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	f := figures{t, read("../docs/decision.md")}

	want := "| what happens | what you get |\n|---|---|\n"
	for _, row := range []struct{ inManual, inSimulator string }{
		{"the gateway holds all inbound mail", "all held"},
		{"it holds all outbound mail", "outbound mail held"},
		{"30 % of the inbound mail is lost", "30 % lost"},
		{"10 % of the inbound mail is lost", "10 % lost"},
		{"only mail with a link and an attachment is lost", "content lost"},
		{"only one region's mail is refused", "one region is refused"},
		{"mail is held for one minute", "held for a minute"},
	} {
		want += fmt.Sprintf("| %s | %s |\n", row.inManual, f.outcome(row.inSimulator))
	}
	want += f.healthyRow()

	all := f.cells("all |")
	want += fmt.Sprintf("\nWe replayed %s public incidents, and estimate that this setup would have sent an alert for %s, and a ticket for %s. "+
		"Another %s would have shown only in the provider's own notices, and %s not at all.\n", all[1], all[2], all[3], all[4], all[5])

	unwrap := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	summary := f.readmeSummary(read("../docs/measurements.md"))
	for page, want := range map[string]string{"docs/reference-file.md": want, "README.md": summary} {
		if !strings.Contains(unwrap(read("../"+page)), unwrap(want)) {
			t.Errorf("by docs/decision.md, %s must say:\n%s", page, want)
		}
	}
}
