package sim

import (
	"regexp"
	"time"

	"mailquorum/tests/scenario"
)

// Monitor is a setup other than the reference file.
type Monitor struct {
	Name  string
	Setup string // lines of a story
}

// ReadmeMonitors are the two setups of the README. Each has one test mailbox and one outside mailbox, and no relay.
var ReadmeMonitors = []Monitor{
	{"two mailboxes, one host", "regions a\noutside 1"},
	{"two mailboxes, three hosts", "regions a b c\noutside 1"},
}

// OneHostAtGoogle is the first of the ReadmeMonitors, with the domain's mailboxes at a provider that has no hourly limit.
var OneHostAtGoogle = Monitor{"two mailboxes, one host, at Google", "regions a\noutside 1\ndomain example.com acme google"}

// Targets returns the faults that are measured with one of the ReadmeMonitors. A stop must alert within the time that
// `mailquorum config check` prints for the README's file.
func (m Monitor) Targets() []Target {
	stop := func(name, fault string) Target {
		t := watched(name, fault, 0, 5*minute)
		t.Alert95 = 7*minute + 15*second
		if m == ReadmeMonitors[0] && fault != refuse || m == OneHostAtGoogle && fault == holdOut { // the proof of the end waits for two turns
			t.Close = 10 * minute
		}
		return t
	}
	return withSetup(m.Name, m.Setup,
		stop("all refused", refuse),
		stop("all held", hold),
		stop("outbound mail held", holdOut),
		Target{Case: share("30 % lost", lose+" share 30%", 4*time.Hour), Alerts: [2]float64{0, 1.1}})
}

var monitorLines = regexp.MustCompile(`(?m)^(regions|outside|mailboxes) .*\n`)

// Adapt returns a story with this monitor in place of its own. It returns an error if the story's faults name a region,
// an account or a mailbox that this monitor lacks.
func (m Monitor) Adapt(story *scenario.Scenario) (*scenario.Scenario, error) {
	return scenario.Parse(story.Name, m.Setup+"\n"+monitorLines.ReplaceAllString(story.Text, ""))
}
