package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/roster"
	"mailquorum/tests/scenario"
)

// Truth is a fault whose downtime is known, with what the reports may make of it.
type Truth struct {
	Name   string
	Setup  string        // lines of a story
	Faults []Spell       // they begin anywhere in the schedule
	Watch  time.Duration // from the first fault on
	Trials int           // the most that are played, if they are costly; 0: no limit

	// The mean minutes of inbound downtime must lie between Least and Most.
	Least, Most float64
	IsFigure    bool // it has no target
	IsUnseen    bool // the monitor cannot test, so the time must not count as up either
}

// Spell is a time in which something happens, in minutes from the first.
type Spell struct {
	From, To int
	What     string // WHO WHAT, as in a story
}

// Minutes is the minutes of one direction of mail in each state. With several domains, it is those of the one that was
// down longest.
type Minutes struct {
	Down, Degraded, Unknown float64
	Up                      float64 // while the first fault lasted
	Least, Most             float64 // downtime of a single trial
}

const (
	allHeld    = "all:gateway hold"
	allRefused = "all:inbound bounce 554 5.0.0"
)

// Truths are the rows of the table of downtime in docs/decision.md.
var Truths = []Truth{
	{
		Name:   "40 to 90 s late for 20 minutes",
		Faults: []Spell{{0, 20, "all:inbound late after 40s upto 90s"}},
		Watch:  time.Hour,
		Most:   0.2,
	},
	{Name: "held for 5 minutes", Faults: []Spell{{0, 5, allHeld}}, Watch: time.Hour, Least: 3, Most: 6},
	{Name: "held for 10", Faults: []Spell{{0, 10, allHeld}}, Watch: time.Hour, Least: 8, Most: 11},
	{Name: "held for 30", Faults: []Spell{{0, 30, allHeld}}, Watch: 2 * time.Hour, Least: 28, Most: 31},
	{Name: "refused for 30", Faults: []Spell{{0, 30, allRefused}}, Watch: 2 * time.Hour, Least: 28, Most: 32},
	{
		Name: "seven interruptions, 36 in all", Faults: []Spell{{0, 6, allHeld}, {10, 60, allHeld + " cycle 5m 4m"}},
		Watch: 2 * time.Hour, Least: 17, Most: 36,
	},
	{
		Name: "two of three regions refused for 120", Faults: []Spell{{0, 120, "a:inbound,b:inbound bounce 554 5.0.0"}},
		Watch: 3 * time.Hour, Least: 110, Most: 125,
	},
	{
		Name:   "30 % lost for 240, which is 72",
		Faults: []Spell{{0, 240, "all:inbound drop share 30%"}},
		Watch:  6 * time.Hour,
		Least:  45,
		Most:   90,
	},
	{
		Name:   "one region refused for a day",
		Faults: []Spell{{0, 1440, "a:inbound bounce 554 5.0.0"}},
		Watch:  26 * time.Hour,
		Trials: 40,
		Most:   3,
	},
	{
		Name:   "100 domains refused for 10: the worst domain",
		Setup:  "domains 100\nage 1h",
		Faults: []Spell{{0, 10, allRefused}},
		Watch:  time.Hour,
		Trials: 8,
		Least:  8,
		Most:   13,
	},
	{
		Name:     "the only host is offline for 60",
		Setup:    "regions a",
		Faults:   []Spell{{0, 60, "offline"}},
		Watch:    2 * time.Hour,
		IsUnseen: true,
	},
	{
		Name:     "the relay holds all mail for 60",
		Faults:   []Spell{{0, 60, "all:relay hold"}},
		Watch:    2 * time.Hour,
		IsUnseen: true,
	},
	{
		Name:   "the relay loses 30 % for 240",
		Faults: []Spell{{0, 240, "all:relay drop share 30%"}},
		Watch:  6 * time.Hour,
		Most:   8,
	},

	{
		Name:     "10 % lost for 600, which is 60",
		Faults:   []Spell{{0, 600, "all:inbound drop share 10%"}},
		Watch:    12 * time.Hour,
		Trials:   40,
		IsFigure: true,
	},
	{
		Name:     "all 90 s late for 120",
		Faults:   []Spell{{0, 120, "all:inbound late after 90s"}},
		Watch:    3 * time.Hour,
		IsFigure: true,
	},
	{
		Name:   "one host: held for 10",
		Setup:  "regions a",
		Faults: []Spell{{0, 10, allHeld}},
		Watch:  time.Hour,
		Least:  8,
		Most:   11,
	},
	{
		Name:   "two outside accounts: held for 10",
		Setup:  "outside 2",
		Faults: []Spell{{0, 10, allHeld}},
		Watch:  time.Hour,
		Least:  8,
		Most:   11,
	},
	{
		Name:   "two outside accounts: one loses its mail for 240",
		Setup:  "outside 2",
		Faults: []Spell{{0, 240, "all:~from-outside-1 drop"}},
		Watch:  5 * time.Hour,
		Most:   1,
	},
	{
		Name:   "one mailbox of eight gets no mail for 240",
		Setup:  "mailboxes 8",
		Faults: []Spell{{0, 240, "all:mailbox3 drop"}},
		Watch:  5 * time.Hour,
		Most:   1,
	},
	{
		Name: "two mailboxes of eight, which is 60", Setup: "mailboxes 8", Faults: []Spell{{0, 240, "all:mailbox3-4 drop"}},
		Watch: 5 * time.Hour, IsFigure: true,
	},
	{
		Name:   "the mailbox cannot be read for 30",
		Faults: []Spell{{0, 30, "unreadable connect"}},
		Watch:  time.Hour,
		Least:  28,
		Most:   32,
	},
}

// upAtMost is for how many minutes a fault of our own may count as up in the mean. The last arrival before it stands
// for one interval.
const upAtMost = 3

// IsMet reports whether the inbound figures are within the target.
func (t Truth) IsMet(m Minutes) bool {
	return t.IsFigure || t.Least <= m.Down && m.Down <= t.Most && (!t.IsUnseen || m.Up <= upAtMost)
}

// Play plays the fault with n seeds from first on, and returns the means of the inbound and the outbound mail.
func (t Truth) Play(first uint64, n int) (inbound, outbound Minutes) {
	if t.Trials > 0 {
		n = min(n, t.Trials)
	}

	trials := inParallel(n, func(i int) [2]Minutes {
		s, onset := t.story(first + uint64(i))
		r := s.Run()
		end := onset.Add(time.Duration(t.Faults[0].To) * time.Minute)
		return [2]Minutes{measure(r, roster.Inbound, onset, end), measure(r, roster.Outbound, onset, end)}
	})

	means := [2]Minutes{{Least: trials[0][0].Down}, {Least: trials[0][1].Down}}
	for _, trial := range trials {
		for i, m := range trial {
			mean := &means[i]
			mean.Down += m.Down / float64(n)
			mean.Degraded += m.Degraded / float64(n)
			mean.Unknown += m.Unknown / float64(n)
			mean.Up += m.Up / float64(n)
			mean.Least = min(mean.Least, m.Down)
			mean.Most = max(mean.Most, m.Down)
		}
	}
	return means[0], means[1]
}

func (t Truth) story(seed uint64) (s *scenario.Scenario, onset time.Time) {
	start := time.Duration(rand.New(rand.NewPCG(seed, 1)).Int64N(int64(48 * time.Minute))).Truncate(time.Millisecond)
	at := func(minute int) time.Duration { return start + time.Duration(minute)*time.Minute }

	lines := []string{t.Setup, fmt.Sprint("until +", start+t.Watch)}
	for _, f := range t.Faults {
		lines = append(lines, fmt.Sprintf("+%v-+%v %s", at(f.From), at(f.To), f.What))
	}

	s = parse(strings.Join(lines, "\n"), seed)
	s.Keep = true
	return s, s.Begin.Add(start)
}

// measure returns the minutes of a story's services of one direction. Its first fault lasts from onset to end.
func measure(r *scenario.Result, direction roster.Direction, onset, end time.Time) (worst Minutes) {
	meter := r.NewMeter()
	worst.Down = -1

	for _, service := range r.Scenario.Roster.Services {
		if service.Path.Direction != direction {
			continue
		}

		var m Minutes
		spans, _ := meter.Measure(service.Name, r.Scenario.Begin, r.Scenario.End)
		for _, s := range spans {
			switch minutes := float64(s.Minutes()); s.State {
			case downtime.Down, downtime.Losing:
				m.Down += minutes
			case downtime.Degraded:
				m.Degraded += minutes
			case downtime.Unknown:
				m.Unknown += minutes
			}
		}
		for _, s := range downtime.Clip(spans, onset, end) {
			if s.State == downtime.Up {
				m.Up += float64(s.Minutes())
			}
		}

		if m.Down > worst.Down {
			worst = m
		}
	}
	return worst
}

// HealthyUnknown is how many minutes of a healthy month may be unknown in each direction: 0.1 %.
const HealthyUnknown = 30 * 24 * 60 / 1000

// HealthyMonth plays 30 days as Healthy does, and measures each direction of mail.
func HealthyMonth(setup string, seed uint64) map[roster.Direction]Minutes {
	s := parse(setup+"\nuntil +720h", seed)
	s.Keep = true
	addLocalFaults(s)
	r := s.Run()

	measured := map[roster.Direction]Minutes{}
	for _, service := range s.Roster.Services {
		measured[service.Path.Direction] = measure(r, service.Path.Direction, s.Begin, s.End)
	}
	return measured
}
