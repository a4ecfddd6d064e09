// Package sim measures the decision. It plays many stories of package scenario, each with another seed,
// and says how soon people were told what. docs/decision.md has the figures.
//
// Unless a case says otherwise, its monitor has the reference file: three regions, one domain behind a gateway,
// one relay, the regions' own port 25, and default settings. It has run for a healthy day. Mail takes as long as it
// does at Microsoft 365, and one canary in 400 fails for no reason.
package sim

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/scenario"
)

// Case is a fault that is played again and again.
type Case struct {
	Name  string
	Setup string // lines of a story; the regions are a, b and c unless it names others
	Fault string // WHO WHAT, as in a story
	Lasts time.Duration
	Watch time.Duration // for how long after its end; 0: only until the first alert

	// Spread is over how long the seeds spread the fault's start. Default: 48 minutes, which covers all schedules.
	Spread time.Duration

	Before string        // WHO WHAT that lasts from Lead before the fault until the story ends
	Lead   time.Duration // default: an hour
	Lull   time.Duration // if it is set, Before lasts for Lead only, and ends so long before the fault

	// Earlier are faults that follow each other, and end when Fault begins. Trial counts only what comes after them.
	Earlier []Phase

	During string // WHO WHAT that happens once, two minutes after the fault's start

	// Names is how a line of the first ticket must begin, after its class, to name the right thing: "route: Trouble
	// between".
	Names string
}

// Phase is a fault that leads up to another.
type Phase struct {
	Fault string // WHO WHAT
	Lasts time.Duration
}

// Trial is what people were told in one story. Times are from the fault's start, and 0 if it never happened.
type Trial struct {
	Opened, Alerted, Ticketed time.Duration
	Closed                    time.Duration // from the fault's end
	Alerts, Tickets           int
	IsResolvedEarly           bool // an alert was resolved while the fault lasted
	HardBounces               int  // of the relay's messages
	IsNamedRight              bool
	Err                       error // of an invariant
}

var (
	microsoft = sync.OnceValue(func() Transit { return MeasuredDelays("m365-out") })
	amazon    = sync.OnceValue(func() Transit { return MeasuredDelays("ses") })
)

// parse reads a story, and gives it the usual background.
func parse(text string, seed uint64) *scenario.Scenario {
	if !strings.Contains("\n"+text, "\nregions ") {
		text = "regions a b c\n" + text
	}
	s, err := scenario.Parse("sim", "age 24h\n"+text)
	if err != nil {
		panic(err) // the texts are constants
	}
	addBackground(s, seed)
	return s
}

func addBackground(s *scenario.Scenario, seed uint64) {
	s.Seed = seed
	s.Transit = microsoft()
	s.ControlTransit = amazon()
	s.Failures = 0.002
	s.Losses = 0.0005
}

// Story returns the case's story for a seed, and when its fault begins. The seed spreads that over the schedule.
func (c Case) Story(seed uint64) (s *scenario.Scenario, onset time.Time) {
	start := time.Duration(rand.New(rand.NewPCG(seed,
		1)).Int64N(int64(cmp.Or(c.Spread, 48*time.Minute)))).Truncate(time.Millisecond)
	text := c.Setup + "\n"
	if c.Before != "" {
		lead, end := cmp.Or(c.Lead, time.Hour), ""
		if c.Lull > 0 {
			end = fmt.Sprint("-+", start+lead)
		}
		text += fmt.Sprintf("+%v%s %s\n", start, end, c.Before)
		start += lead + c.Lull
	}
	for _, p := range c.Earlier {
		text += fmt.Sprintf("+%v-+%v %s\n", start, start+p.Lasts, p.Fault)
		start += p.Lasts
	}
	if c.During != "" {
		text += fmt.Sprintf("+%v %s\n", start+2*time.Minute, c.During)
	}

	s = parse(text+fmt.Sprintf("+%v-+%v %s\nuntil +%v\n", start, start+c.Lasts, c.Fault, start+c.Lasts+c.Watch), seed)
	s.EndsAtAlert = c.Watch == 0 && c.Before == "" && c.Earlier == nil
	return s, s.Begin.Add(start)
}

// Play plays the case with n seeds from first on.
func (c Case) Play(first uint64, n int) Trials {
	return inParallel(n, func(i int) Trial {
		s, onset := c.Story(first + uint64(i))
		return c.judge(s.Run(), onset)
	})
}

func (c Case) judge(r *scenario.Result, onset time.Time) Trial {
	t := Trial{Err: r.Err(), HardBounces: r.HardBounces}
	for _, n := range r.Said {
		since := n.At.Sub(onset)
		switch {
		case since < 0:
		case n.Kind == incident.TransitionClosed:
			t.Closed = since - c.Lasts
			t.IsResolvedEarly = t.IsResolvedEarly || n.IsAlert && since < c.Lasts
		case n.IsAlert:
			t.Alerts++
			t.Alerted = cmp.Or(t.Alerted, since)
		case n.OpensTicket():
			if t.Tickets == 0 {
				t.Ticketed = since
				class, words, _ := strings.Cut(c.Names, ": ")
				t.IsNamedRight = string(n.Class) == class && strings.Contains(n.Message.String(), "\n"+words)
			}
			t.Tickets++
		}

		if since >= 0 && n.Subject.Kind() == api.SubjectDelivery {
			t.Opened = cmp.Or(t.Opened, since)
		}
	}
	return t
}

func inParallel[T any](n int, do func(i int) T) []T {
	results := make([]T, n)
	next := make(chan int)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := range next {
				results[i] = do(i)
			}
		})
	}

	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	return results
}

// Trials are the stories of one case.
type Trials []Trial

// Times returns the mean and the 95th percentile of a time. A trial without it counts with the time never.
func (all Trials) Times(of func(Trial) time.Duration, never time.Duration) (mean, p95 time.Duration) {
	var times []time.Duration
	for _, t := range all {
		times = append(times, cmp.Or(of(t), never))
		mean += times[len(times)-1] / time.Duration(len(all))
	}
	slices.Sort(times)
	return mean, times[int(math.Ceil(0.95*float64(len(times))))-1]
}

// Mean returns the mean of a count.
func (all Trials) Mean(of func(Trial) int) float64 {
	sum := 0
	for _, t := range all {
		sum += of(t)
	}
	return float64(sum) / float64(len(all))
}

// Year is what people were told while no fault was played.
type Year struct {
	Days                       int
	Incidents, Alerts, Tickets int
	Unpaid                     int            // see scenario.Result
	AddressTickets             int            // see scenario.Result
	VariantTickets             int            // those about content or a mailbox
	Sent, MostPerDay           map[string]int // see scenario.Result
	Missed                     int            // replayed blockages of more than LongBlockage that did not alert
	Blockages                  int            // all of that length
}

func (y *Year) add(r *scenario.Result) {
	y.Days += int(r.Scenario.End.Sub(r.Scenario.Begin) / roster.Day)
	y.Unpaid += r.Unpaid
	y.AddressTickets += len(r.AddressTickets)
	if y.Sent == nil {
		y.Sent = map[string]int{}
		y.MostPerDay = map[string]int{}
	}
	for name, n := range r.Sent {
		y.Sent[name] += n
	}
	for name, n := range r.MostPerDay {
		y.MostPerDay[name] = max(y.MostPerDay[name], n)
	}

	for _, n := range r.Said {
		if n.Kind == incident.TransitionOpened && n.Subject.Kind() == api.SubjectDelivery {
			y.Incidents++
		}
		if n.IsAlert && n.Kind != incident.TransitionClosed {
			y.Alerts++
		} else if n.OpensTicket() {
			y.Tickets++
		}
		if n.OpensTicket() && (n.Class == api.LevelContent || n.Class == api.LevelMailbox) {
			y.VariantTickets++
		}
	}
}

// PerDay returns how many canaries a day the services sent whose names end in a suffix.
func (y Year) PerDay(suffix string) (n int) {
	for name, sent := range y.Sent {
		if strings.HasSuffix(name, suffix) {
			n += sent
		}
	}
	return n / y.Days
}

// stretch is how many days one story of a healthy time covers at most.
const stretch = 73

// Healthy plays so many days in which the provider works. Each region's own network fails once a day for
// a minute on average, and its controls see four of five such faults. Every alert is false.
func Healthy(setup string, seed uint64, days int) (y Year) {
	for _, r := range inParallel((days+stretch-1)/stretch, func(i int) *scenario.Result {
		s := parse(fmt.Sprintf("%s\nuntil +%dh\n", setup, 24*min(stretch, days-i*stretch)), seed+uint64(i))
		addLocalFaults(s)
		return s.Run()
	}) {
		y.add(r)
	}
	return y
}

func addLocalFaults(s *scenario.Scenario) {
	r := rand.New(rand.NewPCG(s.Seed, 2))
	draw := func(mean time.Duration) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
	for region := range s.Roster.Regions {
		for at := s.Begin.Add(draw(roster.Day)); at.Before(s.End); at = at.Add(draw(roster.Day)) {
			e := scenario.Effect{From: at, To: at.Add(draw(time.Minute)), Kind: "offline", Share: 0.95}
			if r.Float64() >= 0.8 {
				e.Kind = "blackhole"
			}
			s.Effects = append(s.Effects, e.ForRegion(region))
		}
	}
}

// LongBlockage is the length from which each replayed blockage must alert.
const LongBlockage = 6 * time.Minute

// Replay plays 2023 with the delays that a provider had then: see replayedDelays. Nothing else fails.
func Replay(setup, provider string, seed uint64) (y Year) {
	start := time.Date(2023, 1, 1, 0, 0, 0, 0, time.UTC)
	var alerts [][2]time.Time // from an alert to its close
	for _, r := range inParallel(365/stretch, func(i int) *scenario.Result {
		day := start.AddDate(0, 0, i*stretch).Format(time.DateOnly)
		s := parse(fmt.Sprintf("%s\nday %s\nbegin 00:00\nuntil +%dh\n", setup, day, 24*stretch), seed+uint64(i))
		s.Transit = replayedDelays(provider, start)
		s.Failures = 0
		s.Losses = 0
		return s.Run()
	}) {
		y.add(r)
		for _, n := range r.Said {
			if n.IsAlert && n.Kind != incident.TransitionClosed {
				alerts = append(alerts, [2]time.Time{n.At, r.Scenario.End})
			} else if n.IsAlert {
				alerts[len(alerts)-1][1] = n.At
			}
		}
	}

	at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
	for _, b := range replayedBlockages(provider) {
		if at(b.Until).Sub(at(b.From)) <= LongBlockage {
			continue
		}
		y.Blockages++
		overlaps := func(a [2]time.Time) bool { return a[0].Before(at(b.Until)) && a[1].After(at(b.From)) }
		if !slices.ContainsFunc(alerts, overlaps) {
			y.Missed++
		}
	}
	return y
}

// PlayIncident plays one of the stories in the folder incidents with n seeds from first on.
func PlayIncident(story *scenario.Scenario, first uint64, n int) Trials {
	return inParallel(n, func(i int) Trial {
		s := *story
		addBackground(&s, first+uint64(i))
		return Case{}.judge(s.Run(), s.Begin)
	})
}
