//go:build !race

package cluster

import (
	"cmp"
	"embed"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"
)

var dayCount = flag.Int("days", 1, "how many random days TestSearchDays and TestSearchCommands play")

// TestSearchDays plays random days with the reference file and the default timing. A day has three
// troubles in a row: faults of the providers, faults of our own, and both at once. Four days of five have
// a slow neighbour, and most queues leave a backlog. The checks are in day_checks_test.go.
// It prints a failing day, for use in testdata/days. With -v it ends with the share of the charged minutes that went to a
// healthy provider.
//
// The seed fixes the faults and their times. Keys and the order of goroutines differ from run to run.
func TestSearchDays(t *testing.T) {
	t.Parallel()
	charged := make([]charges, *dayCount)
	t.Cleanup(func() { logCharges(t, charged) })

	for i := range *dayCount {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			charged[i] = playDay(t, drawDay(seed), fmt.Sprintf("go test ./tests/cluster -run TestSearchDays -seed %d -v", seed))
		})
	}
}

// doubtfulFaults could each be taken for the provider's trouble or for ours. Each has a line that begins it, and one that ends it.
var doubtfulFaults = [][2]string{
	{"password changed", "password works"},
	{"mailbox full", "mailbox works"},
	{"servers cut", "servers work"},
	{"logins fail", "logins work"},
	{"tenant blocks", "tenant works"},
	{"crash", "start"}, // of all hosts, for hours
}

// TestSearchDoubtfulDays is TestSearchDays for days with one of doubtfulFaults. The gateway has a real outage before that
// fault, during it and after it.
func TestSearchDoubtfulDays(t *testing.T) {
	t.Parallel()
	for i := range max(*dayCount, len(doubtfulFaults)) {
		seed := *firstOf + uint64(i)
		fault := doubtfulFaults[seed%uint64(len(doubtfulFaults))]
		t.Run(fmt.Sprint(fault[0], " seed-", seed), func(t *testing.T) {
			playDay(t, drawDoubtfulDay(seed, fault), fmt.Sprintf("go test ./tests/cluster -run 'TestSearchDoubtfulDays/seed-%d$' -seed %[1]d -v", seed))
		})
	}
}

func drawDoubtfulDay(seed uint64, fault [2]string) []string {
	p := &dayPlan{Rand: rand.New(rand.NewPCG(seed, 58))}
	addOutage := func(at time.Duration) time.Duration {
		fault := "gateway " + p.oneOf("holds ", "holds ", "refuses ") + p.oneOf("inbound", "outbound", "all")
		return p.add(at, p.between(4*time.Minute, 14*time.Minute), fault, "gateway works")
	}

	firstEnd := addOutage(p.between(5*time.Minute, 20*time.Minute))
	at := firstEnd + p.between(time.Minute, 15*time.Minute)
	lasts := p.between(5*time.Minute, 40*time.Minute)
	if fault[0] == "crash" {
		addOutage(at)
		at += p.between(time.Minute, 4*time.Minute)
		for _, region := range allRegions {
			p.add(at, lasts*20, "crash "+region, "start "+region)
		}
	} else {
		p.add(at, lasts, fault[0], fault[1])
		addOutage(p.between(firstEnd+30*time.Second, at+lasts))
	}

	addOutage(p.end + p.between(time.Minute, 20*time.Minute))
	p.addSlowNeighbour(seed)
	return p.listLines()
}

// queueEndings are the ways in which a queue ends.
var queueEndings = []string{"at-once", "oldest-first", "new-mail-first", "at-retries", "in-part", "never"}

// TestSearchBacklogDays is TestSearchDays for days with one long hold, which is followed to its last message. The
// queueEndings take turns, and a fault of our own may come at any time.
func TestSearchBacklogDays(t *testing.T) {
	t.Parallel()
	for i := range max(*dayCount, len(queueEndings)) {
		seed := *firstOf + uint64(i)
		ending := queueEndings[seed%uint64(len(queueEndings))]
		t.Run(fmt.Sprint(ending, " seed-", seed), func(t *testing.T) {
			playDay(t, drawBacklogDay(seed, ending), fmt.Sprintf("go test ./tests/cluster -run 'TestSearchBacklogDays/seed-%d$' -seed %[1]d -v", seed))
		})
	}
}

func drawBacklogDay(seed uint64, ending string) []string {
	p := &dayPlan{Rand: rand.New(rand.NewPCG(seed, 67))}
	provider := p.oneOf("gateway", "gateway", "tenant")
	began := p.between(5*time.Minute, 20*time.Minute)
	drains := p.between(80*time.Minute, 150*time.Minute)

	how, newMailWaits := ending, time.Duration(0)
	switch ending {
	case "at-once":
		how, drains = "0s", 0
	case "oldest-first":
		how, newMailWaits = drains.String(), drains
	case "new-mail-first":
		how = drains.String()
	case "in-part", "never":
		drains = 0
	}

	fault := provider + " holds " + p.oneOf("inbound", "outbound", "all", "all")
	repaired := p.add(began, p.between(12*time.Minute, 45*time.Minute), fault, provider+" drains "+how)
	p.add(repaired+newMailWaits, drains-newMailWaits, provider+" works", "wait 5m")
	if p.IntN(2) == 0 {
		p.addOwnFault(p.between(began, p.end))
	}
	return p.listLines()
}

// regionalFaults are the ways in which one region fails during an outage. Each has a verb that begins it, and one that ends it.
var regionalFaults = [][2]string{{"cut", "reconnect"}, {"crash", "start"}}

// TestSearchRegionalDays is TestSearchDays for days on which a provider holds mail and then delivers all of it, while one
// region fails or its host dies. That lasts until well after the outage.
func TestSearchRegionalDays(t *testing.T) {
	t.Parallel()
	for i := range max(*dayCount, len(regionalFaults)) {
		seed := *firstOf + uint64(i)
		fault := regionalFaults[seed%uint64(len(regionalFaults))]
		t.Run(fmt.Sprint(fault[0], " seed-", seed), func(t *testing.T) {
			playDay(t, drawRegionalDay(seed, fault), fmt.Sprintf("go test ./tests/cluster -run 'TestSearchRegionalDays/seed-%d$' -seed %[1]d -v", seed))
		})
	}
}

func drawRegionalDay(seed uint64, fault [2]string) []string {
	p := &dayPlan{Rand: rand.New(rand.NewPCG(seed, 79))}
	provider, region := p.oneOf("gateway", "gateway", "tenant"), p.oneOf(allRegions...)
	began := p.between(5*time.Minute, 20*time.Minute)
	repaired := p.add(began, p.between(6*time.Minute, 20*time.Minute),
		provider+" holds "+p.oneOf("inbound", "outbound", "all", "all"), provider+" works")

	at := p.between(began-2*time.Minute, repaired)
	p.add(at, repaired-at+p.between(5*time.Minute, 20*time.Minute), fault[0]+" "+region, fault[1]+" "+region)
	return p.listLines()
}

//go:embed testdata/days
var savedDays embed.FS

// TestSavedDays plays the saved days. Each describes the bug that it shows.
func TestSavedDays(t *testing.T) {
	t.Parallel()
	files, err := savedDays.ReadDir("testdata/days")
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range files {
		text, err := savedDays.ReadFile(path.Join("testdata/days", f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(f.Name(), ".txt")
		t.Run(name, func(t *testing.T) {
			playDay(t, taleLines(string(text)), "go test ./tests/cluster -run TestSavedDays/"+name+" -v")
		})
	}
}

// dayPlan is a day that is being drawn. Its times count from the start of the cluster.
type dayPlan struct {
	*rand.Rand
	events []plannedEvent
	end    time.Duration // of all faults so far
}

type plannedEvent struct {
	at   time.Duration
	line string
}

// drawDay returns the lines of a day. Faults overlap only within one trouble, so no provider has two at once.
// Days are short, because an hour with an open incident takes several times the CPU time of a calm one.
func drawDay(seed uint64) []string {
	p := &dayPlan{Rand: rand.New(rand.NewPCG(seed, 45))}
	p.end = p.between(4*time.Minute, 20*time.Minute) // the longest interval is 16 minutes
	for range 3 {
		p.addTrouble(p.end + p.between(time.Minute, 12*time.Minute))
	}
	p.addSlowNeighbour(seed)
	p.addBacklogs()
	return p.listLines()
}

// addBacklogs leaves a backlog behind most repairs of a provider that has held mail.
func (p *dayPlan) addBacklogs() {
	var events []plannedEvent
	for i, e := range p.events {
		provider, isRepair := strings.CutSuffix(e.line, " works")
		if isRepair && strings.Contains(p.events[i-1].line, " holds ") && p.IntN(5) > 0 {
			how := p.oneOf(p.between(10*time.Minute, 2*time.Hour).String(), "at-retries", "in-part", "never")
			events = append(events, plannedEvent{e.at, provider + " drains " + how})
		}
		events = append(events, e)
	}
	p.events = events
}

// addSlowNeighbour makes one kind of neighbour slow early in the day, in half of the cases as slow as is allowed. The
// kinds take turns by the seed. The day then ends with a reload and a host that is off, so that there is a ticket to send.
func (p *dayPlan) addSlowNeighbour(seed uint64) {
	i := int(seed % uint64(len(slowNeighbours)+1))
	if i == 0 {
		return
	}

	n := slowNeighbours[i-1]
	takes := min(n.limit, n.limit/3+time.Duration(p.Int64N(int64(n.limit*4/3)))).Round(10 * time.Millisecond)
	line := fmt.Sprint("slow ", n.kind, " ", takes, " ", p.oneOf("all", p.oneOf(n.places...)))
	p.events = append(p.events, plannedEvent{p.between(0, 10*time.Minute), line}, plannedEvent{p.end + time.Minute, "apply"})

	region := p.oneOf(allRegions...)
	p.add(p.end+2*time.Minute, ticketLimit, "crash "+region, "start "+region)
}

func (p *dayPlan) listLines() (lines []string) {
	slices.SortStableFunc(p.events, func(a, b plannedEvent) int { return cmp.Compare(a.at, b.at) })
	var now time.Duration
	for _, e := range p.events {
		if e.at > now {
			lines = append(lines, fmt.Sprint("wait ", e.at-now))
		}
		lines = append(lines, e.line)
		now = e.at
	}
	return lines
}

// between draws whole seconds, so that faults begin anywhere in the schedule.
func (p *dayPlan) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(p.Int64N(int64(most-least)))).Truncate(time.Second)
}

func (p *dayPlan) oneOf(choices ...string) string { return choices[p.IntN(len(choices))] }

// add plans a fault and its repair, and returns the time of the repair.
func (p *dayPlan) add(at, lasts time.Duration, fault, repair string) time.Duration {
	p.events = append(p.events, plannedEvent{at, fault}, plannedEvent{at + lasts, repair})
	p.end = max(p.end, at+lasts)
	return at + lasts
}

func (p *dayPlan) addTrouble(at time.Duration) {
	switch p.IntN(8) {
	case 0:
		p.addOwnFault(at)
	case 1, 2:
		p.addProviderFaults(at)
	case 3: // ours comes first
		p.addOwnFault(at)
		p.addProviderFaults(p.between(at, p.end+3*time.Minute))
	default:
		p.addProviderFaults(at)
		if p.IntN(3) > 0 {
			p.addOwnFault(p.between(at, p.end))
		}
	}
}

// addProviderFaults plans short interruptions, or an outage that up to two faults of others may overlap.
func (p *dayPlan) addProviderFaults(at time.Duration) {
	provider, fault := p.drawProviderFault()
	if p.IntN(6) == 0 {
		for range 3 + p.IntN(2) {
			at = p.add(at, p.between(30*time.Second, 6*time.Minute), fault, provider+" works")
			at += p.between(time.Minute, 4*time.Minute)
		}
		return
	}

	repaired := p.add(at, p.between(3*time.Minute, 30*time.Minute), fault, provider+" works")
	broken := []string{provider}
	for range 2 {
		if other, fault := p.drawProviderFault(); !slices.Contains(broken, other) && p.IntN(3) > 0 {
			p.add(p.between(at, repaired), p.between(30*time.Second, 12*time.Minute), fault, other+" works")
			broken = append(broken, other)
		}
	}
}

// drawProviderFault returns the line of a fault, and its first word. The tenant's IMAP server fails apart from its mail.
func (p *dayPlan) drawProviderFault() (provider, line string) {
	switch p.IntN(12) {
	case 0:
		return "dns", "dns fails"
	case 1:
		return "gateway", "gateway down"
	case 2:
		return "imap", "imap closed"
	case 3, 4, 5, 6:
		return "tenant", "tenant " +
			p.oneOf("holds inbound", "holds outbound", "holds all", "drops all", "refuses inbound", "closed", "down")
	}
	return "gateway", "gateway " +
		p.oneOf("holds ", "holds ", "drops ", "refuses ", "defers ") + p.oneOf("inbound", "outbound", "all")
}

func (p *dayPlan) addOwnFault(at time.Duration) {
	var some []string
	for _, i := range p.Perm(len(allRegions))[:1+p.IntN(len(allRegions))] {
		some = append(some, allRegions[i])
	}

	switch p.IntN(8) {
	case 0, 1:
		p.events = append(p.events, plannedEvent{at, "apply"})
		p.end = max(p.end, at)
	case 2, 3: // in turn
		for _, region := range some {
			at = p.add(at, p.between(20*time.Second, 2*time.Minute), p.oneOf("leave ", "crash ")+region, "start "+region)
			at += p.between(10*time.Second, 2*time.Minute)
		}
	case 4: // together
		for _, region := range some {
			p.add(at, p.between(time.Minute, 12*time.Minute), p.oneOf("leave ", "crash ")+region, "start "+region)
		}
	case 5:
		lasts := p.between(2*time.Minute, 18*time.Minute)
		for _, region := range some {
			p.add(at, lasts, "close "+region, "open "+region)
		}
	default:
		p.add(at, p.between(3*time.Minute, 18*time.Minute), "relay paused", "relay works")
	}
}
