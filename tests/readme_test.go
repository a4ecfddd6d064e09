package tests

import (
	"fmt"
	"os"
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

	healthy := strings.Split(strings.Trim(f.healthyRow(), "| \n"), " | ")
	alerts, _, _ := strings.Cut(healthy[1], ",")
	summary := fmt.Sprintf("Stuck mail gave %s, and %s gave %s. "+
		"Of %s public incidents, we estimate that it would have sent an alert for %s, and a ticket for %s.",
		f.outcome("all held"), healthy[0], alerts, all[1], all[2], all[3])

	unwrap := strings.NewReplacer("\n", " ").Replace
	for page, want := range map[string]string{"docs/reference-file.md": want, "README.md": summary} {
		if !strings.Contains(unwrap(read("../"+page)), unwrap(want)) {
			t.Errorf("by docs/decision.md, %s must say:\n%s", page, want)
		}
	}
}
