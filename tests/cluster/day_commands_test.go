//go:build !race

package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// TestSearchCommands plays random days on which people enter windows and other remarks, while a host is away and
// mail fails. It checks who is woken, and that each accepted command holds on all hosts.
func TestSearchCommands(t *testing.T) {
	t.Parallel()
	for i := range *dayCount {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			playDay(t, drawDayWithCommands(seed), fmt.Sprintf("go test ./tests/cluster -run TestSearchCommands -seed %d -v", seed))
		})
	}
}

// drawDayWithCommands returns a day with many commands, and then a window in which a provider fails. The provider is
// repaired around the end of that window.
func drawDayWithCommands(seed uint64) []string {
	p := &dayPlan{Rand: rand.New(rand.NewPCG(seed, 57))}
	order := p.Perm(len(allRegions))
	busy, away := allRegions[order[0]], allRegions[order[1]]
	say := func(at time.Duration, words ...any) {
		p.events = append(p.events, plannedEvent{at, fmt.Sprintf("%v %v %v", words...)})
	}

	at := p.between(4*time.Minute, 10*time.Minute)
	if p.IntN(3) > 0 {
		p.add(at, p.between(2*time.Minute, 5*time.Minute), p.oneOf("leave ", "crash ")+away, "start "+away)
	}
	say(at+10*time.Second, "plan", busy, []int{5, 60, 500}[p.IntN(3)])
	say(at+20*time.Second, "resume", busy, "")
	say(at+30*time.Second, "announce", busy, []int{1, 150}[p.IntN(2)])

	at += p.between(6*time.Minute, 10*time.Minute)
	lasts := p.between(12*time.Minute, 20*time.Minute)
	say(at, p.oneOf("maintenance", "silence"), busy, lasts)

	provider, fault := p.drawProviderFault()
	late := []time.Duration{-p.between(10*time.Second, 70*time.Second), p.between(-5*time.Minute, 10*time.Minute)}[p.IntN(2)]
	repaired := p.add(at+time.Minute, lasts-time.Minute+late, fault, provider+" works")
	if p.IntN(3) == 0 {
		p.add(repaired+p.between(time.Minute, 5*time.Minute), 13*time.Minute, fault, provider+" works")
	}
	return p.listLines()
}

// command enters remarks at a host. Each must be accepted.
func (d *dayTale) command(verb, region, argument string) {
	add := func(r api.Remark) api.Remark {
		r.Author = "ann"
		r, err := d.coordinator(region).AddRemark(r)
		d.must(err)
		return r
	}

	count, _ := strconv.Atoi(argument)
	switch now := time.Now(); verb {
	case "plan":
		for week := range count {
			from := now.AddDate(0, 0, 7*(week+1))
			d.accepted = append(d.accepted, add(api.Remark{Kind: api.Maintenance, Services: []string{Domain}, From: from, Until: from.Add(time.Hour)}))
		}
	case "announce":
		for range count {
			add(api.Remark{Kind: api.End, Of: add(api.Remark{Kind: api.Announcement, Text: "Outlook is slow."}).ID})
		}
	case "resume":
		last := len(d.accepted) - 1
		add(api.Remark{Kind: api.End, Of: d.accepted[last].ID})
		d.accepted = d.accepted[:last]
	default:
		lasts, err := time.ParseDuration(argument)
		d.must(err)
		r := add(api.Remark{Kind: verb, Until: now.Add(lasts)})
		d.accepted = append(d.accepted, r)
		d.windows = append(d.windows, window{r.From, r.Until})
	}
	time.Sleep(transit)
}

// checkCommandsHold verifies that all hosts show the windows that were accepted, and no others (promise 10). A host gets
// a minute after its start.
func (d *dayTale) checkCommandsHold() {
	if d.accepted == nil || time.Since(d.started) < time.Minute || d.Failed() {
		return
	}

	listIDs := func(windows []api.Remark) (ids []string) {
		for _, w := range windows {
			if time.Now().Before(w.Until) {
				ids = append(ids, w.ID)
			}
		}
		return slices.Sorted(slices.Values(ids))
	}
	for region, c := range d.Coordinators() {
		if got, want := listIDs(c.Status().Silences), listIDs(d.accepted); !slices.Equal(got, want) {
			d.Errorf("promise 10: at %s, %s has %d windows, want the %d that were accepted", clockTime(time.Now()), region, len(got), len(want))
		}
	}
}

// checkWithWindows makes the checks of a day with windows. The other checks would take their minutes for a mistake.
func (d *dayTale) checkWithWindows() {
	d.checkEqualFigures()

	messages := d.readJournals()
	d.checkFaultsStoppedMail(messages)
	for _, account := range d.readFigures(d.coordinator(allRegions[0])).Accounts {
		d.checkAlerts(d.ofService(account.Service, account.Interval, d.roster().Timing.WithDefaults(), messages))
	}
}
