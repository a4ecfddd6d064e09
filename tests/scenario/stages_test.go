//go:build !race

package scenario

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

var (
	stages       = flag.Bool("stages", false, "measure outages that are repaired in stages, as make stages does")
	outsideLimit = flag.Int("limit", 500, "the daily_limit of the two outside accounts in those plays")
)

var faultsOfDomains = map[string]string{"held": "hold", "refused": "bounce 554 5.7.1"}

// groupStory returns a story of many domains with two outside accounts, whose daily limits decide how often inbound
// mail is tested. It leaves out the internal mail, which uses neither account and would take most of the CPU.
func groupStory(t *testing.T, domains int, seed uint64, events string) *Scenario {
	const setup = "regions a b c\noutside 2\nlimit 700 %d\nworked\nage 8h\ndomains %d\n"
	s, err := Parse(t.Name(), fmt.Sprintf(setup, *outsideLimit, domains)+events)
	if err != nil {
		t.Fatal(err)
	}

	isInternal := func(s roster.Service) bool { return s.Path.Direction == roster.Internal }
	s.Roster.Services = slices.DeleteFunc(s.Roster.Services, isInternal)
	if s.Roster, err = roster.Decode(s.Roster.Encode()); err != nil {
		t.Fatal(err)
	}
	s.Keep = true
	return s.Vary(seed)
}

func inboundOf(domain int) string { return fmt.Sprintf("d%02d.example.com-inbound", domain) }

// minutesDown returns the downtime of some spans in [from, to).
func minutesDown(spans []downtime.Span, from, to time.Time) (minutes float64) {
	for _, s := range downtime.Clip(spans, from, to) {
		if s.State >= downtime.Losing {
			minutes += float64(s.Minutes())
		}
	}
	return minutes
}

// isCalledWorking reports whether no incident keeps the pages from saying that a service works.
func isCalledWorking(m *incident.Machine, service string) bool {
	state, _ := m.ServiceState(service)
	_, lacksEvidence := m.LacksEvidence(service)
	return (state == "" || state == api.Recovering) && !lacksEvidence
}

// mean is a weighted mean.
type mean struct{ sum, weight float64 }

func (m *mean) add(sum, weight float64) { m.sum, m.weight = m.sum+sum, m.weight+weight }
func (m *mean) value() float64          { return m.sum / max(m.weight, 1) }

func (m *mean) addPercentage(isTrue bool) {
	m.weight++
	if isTrue {
		m.sum += 100
	}
}

// groupFigures compares what the monitor has said of a group's domains with the truth.
type groupFigures struct {
	counted               mean // the percentage of the true downtime
	spared, repaired      mean // the false minutes of downtime of one such domain
	hitWorks, sparedWorks mean // the percentage of the outage for which such a domain was called working
	alerts, updates       mean
	resolved              mean // minutes after the last repair, up to the end of the play
	early                 int  // how often the alert was resolved before that repair
}

func (f *groupFigures) String() string {
	return fmt.Sprintf("counted %.0f %%; false minutes: spared %.1f, repaired %.1f; "+
		"called working: hit %.0f %%, spared %.0f %%; %.1f alerts, %.1f updates; resolved after %.0f min, %d too early",
		f.counted.value(), f.spared.value(), f.repaired.value(), f.hitWorks.value(), f.sparedWorks.value(),
		f.alerts.value(), f.updates.value(), f.resolved.value(), f.early)
}

// play lets each domain's inbound mail fail for the given time, which is 0 for a spared one, and adds the figures.
func (f *groupFigures) play(t *testing.T, seed uint64, fault string, lasts []time.Duration) {
	events := fmt.Sprintf("until +%v\n", slices.Max(lasts)+4*time.Hour)
	for i, d := range lasts {
		if d > 0 {
			events += fmt.Sprintf("+0m-+%v all:~^d%02d.*from %s\n", d, i, faultsOfDomains[fault])
		}
	}
	s := groupStory(t, len(lasts), seed, events)
	over := s.Begin.Add(slices.Max(lasts))
	s.Watch = func(now time.Time, m *incident.Machine) {
		for i, d := range lasts {
			if now.Sub(s.Begin) < d {
				f.hitWorks.addPercentage(isCalledWorking(m, inboundOf(i)))
			} else if d == 0 && now.Before(over) {
				f.sparedWorks.addPercentage(isCalledWorking(m, inboundOf(i)))
			}
		}
	}

	r := s.Run()
	if err := r.Err(); err != nil {
		t.Error(err)
	}
	f.addDowntime(r, lasts)
	f.addAlerts(r, over)
}

func (f *groupFigures) addDowntime(r *Result, lasts []time.Duration) {
	s, meter := r.Scenario, r.NewMeter()
	for i, d := range lasts {
		spans, _ := meter.Measure(inboundOf(i), s.Begin, s.End)
		f.counted.add(100*minutesDown(spans, s.Begin, s.Begin.Add(d)), d.Minutes())
		if excess := minutesDown(spans, s.Begin.Add(d), s.End); d == 0 {
			f.spared.add(excess, 1)
		} else {
			f.repaired.add(excess, 1)
		}
	}
}

func (f *groupFigures) addAlerts(r *Result, over time.Time) {
	var alerts, updates float64
	resolved := r.Scenario.End
	for _, said := range r.Said {
		switch {
		case said.Subject.Kind() != api.SubjectDelivery, said.Early, slices.Contains(timelineOnly, said.Kind):
		case said.Kind == incident.TransitionClosed && said.At.Before(over):
			f.early++
		case said.Kind == incident.TransitionClosed:
			resolved = said.At
		case said.IsAlert:
			alerts++
		default:
			updates++
		}
	}
	f.alerts.add(alerts, 1)
	f.updates.add(updates, 1)
	f.resolved.add(resolved.Sub(over).Minutes(), 1)
}

// eachRow plays a row of a table with three seeds, or two for a large group, and logs its figures.
func eachRow(t *testing.T, name string, domains int, play func(t *testing.T, seeds []uint64)) {
	if !*stages {
		t.Skip("it plays many seeds for each row: make stages runs it")
	}
	t.Run(fmt.Sprint(domains, "-", name), func(t *testing.T) {
		t.Parallel()
		seeds := []uint64{*firstSeed, *firstSeed + 1}
		if domains < 100 {
			seeds = append(seeds, *firstSeed+2)
		}
		play(t, seeds)
	})
}

// Some of a group's domains are hit. A quarter of those is repaired after each hour.
func TestStagesOfRepair(t *testing.T) {
	for _, row := range []struct {
		domains  int
		fault    string
		percents []int
		counted  float64 // the least percentage of the true downtime, if half or more are hit
	}{
		{24, "held", []int{20, 50, 80, 95}, 75},
		{24, "refused", []int{20, 50, 80, 95}, 60},
		{100, "held", []int{20, 50}, 75},
		{100, "refused", []int{50, 80}, 60},
	} {
		for _, percent := range row.percents {
			eachRow(t, fmt.Sprint(row.fault, "-", percent), row.domains, func(t *testing.T, seeds []uint64) {
				var f groupFigures
				for _, seed := range seeds {
					lasts := make([]time.Duration, row.domains)
					for n, i := range rand.New(rand.NewPCG(seed, 7)).Perm(row.domains)[:(row.domains*percent+50)/100] {
						lasts[i] = time.Duration(4-n%4) * time.Hour
					}
					f.play(t, seed, row.fault, lasts)
				}
				t.Log(t.Name(), &f)
				if percent >= 50 && f.counted.value() < row.counted || row.domains == 24 && f.spared.value() > 10 {
					t.Errorf("want %v %% counted, and at most 10 minutes for a spared domain among 24", row.counted)
				}
			})
		}
	}
}

// All domains fail for an hour, and a few or none of them for three.
func TestStagesWithAFewLeft(t *testing.T) {
	for _, row := range []struct{ domains, left int }{{24, 2}, {100, 4}, {100, 0}} {
		for fault := range faultsOfDomains {
			eachRow(t, fmt.Sprint(fault, "-", row.left), row.domains, func(t *testing.T, seeds []uint64) {
				var f groupFigures
				for _, seed := range seeds {
					lasts := slices.Repeat([]time.Duration{time.Hour}, row.domains)
					for _, i := range rand.New(rand.NewPCG(seed, 7)).Perm(row.domains)[:row.left] {
						lasts[i] = 3 * time.Hour
					}
					f.play(t, seed, fault, lasts)
				}
				t.Log(t.Name(), &f)
				if f.early > 0 || f.alerts.value() != 1 {
					t.Error("want one alert that lasts until the last repair")
				}
			})
		}
	}
}

// The last customer's mail is held for longer than the verdict remembers the outage of its group.
func TestStagesOverHalfADay(t *testing.T) {
	eachRow(t, "held", 12, func(t *testing.T, seeds []uint64) {
		lasts := slices.Repeat([]time.Duration{time.Hour}, 12)
		lasts[3], lasts[8], lasts[5] = 0, 0, 16*time.Hour

		var f groupFigures
		for _, seed := range seeds {
			f.play(t, seed, "held", lasts)
		}
		t.Log(t.Name(), &f)
		if f.early > 0 || f.alerts.value() != 1 || f.counted.value() < 90 {
			t.Error("want one alert that lasts until the last repair, and nine tenths of the downtime")
		}
	})
}

// These are the opposite cases. One arrival proves nothing while everybody's mail is partly lost, or comes and goes,
// so no domain may count as spared. One region's failures make no downtime for any of them.
func TestStagesAreNotSeenInTroubleOfAll(t *testing.T) {
	for _, row := range []struct {
		name, events string
		alerts       float64
		least, most  float64 // the minutes of downtime of each domain
	}{
		{"loss", "+0m-+2h all:inbound drop share 30%", 1, 20, 50},
		{"flapping", "+0m-+2h all:inbound hold cycle 5m 10m", 2, 30, 42},
		{"flapping-refusals", "+0m-+2h all:inbound bounce 554 5.7.1 cycle 15m 15m", 2, 55, 64},
		{"relapse", "+0m-+30m all:inbound hold\n+2h-+150m all:inbound hold", 2, 55, 62},
		{"one-region", "+0m-+2h a:inbound drop", 0, 0, 0},
	} {
		for _, domains := range []int{24, 100} {
			eachRow(t, row.name, domains, func(t *testing.T, seeds []uint64) {
				for _, seed := range seeds[:2] {
					s := groupStory(t, domains, seed, "until +3h\n"+row.events)
					r := s.Run()
					var f groupFigures
					f.addAlerts(r, s.Begin)

					meter := r.NewMeter()
					down := make([]float64, domains)
					for i := range down {
						spans, _ := meter.Measure(inboundOf(i), s.Begin, s.End)
						down[i] = minutesDown(spans, s.Begin, s.End)
					}

					least, most := slices.Min(down), slices.Max(down)
					t.Logf("%s, seed %d: %v alerts, and %v to %v minutes", t.Name(), seed, f.alerts.sum, least, most)
					if f.alerts.sum != row.alerts || least < row.least || most > row.most {
						t.Errorf("want %v alerts, and %v to %v minutes", row.alerts, row.least, row.most)
					}
				}
			})
		}
	}
}
