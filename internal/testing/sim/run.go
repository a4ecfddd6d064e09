// Package sim simulates a monitor over years, with the real evidence, verdict and
// incident code. It measures false pages, and the seconds from an outage to its page.
//
// The same options give the same report on any number of processors. For speed,
// the mesh delivers every vote after a fixed delay, and reports are signed only
// when the coordinator needs a certificate. Package scenario has partitions.
package sim

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Options describe a monitor and its world.
type Options struct {
	World    World   // default WorldA
	Regions  int     // default 5, at most 16
	Routes   int     // through the one provider; default 1
	Separate bool    // each route is a service; otherwise all form one
	Domain   *Domain // replaces those two, and the world's timing
	AtOnce   bool    // alerts.for is 0s, and not the default
	Liars    int     // regions that always vote down
	Dead     int     // regions that are silent
	Seed     uint64

	// Age is how long the monitor has run, and learned, when trouble begins. For
	// Healthy it is the length of each life. 0 means that it has learned for weeks.
	Age time.Duration

	restless bool // regions vote every second, as agents do
	roster   *roster.Roster
	routes   []route
	learned  []byte
}

func (o *Options) prepare() {
	if o.World.Name == "" {
		o.World = WorldA()
	}
	o.Regions = cmp.Or(o.Regions, 5)
	o.buildRoster()
	if o.Age == 0 {
		o.learned = o.trainRoute()
	}
}

var trained sync.Map // results of trainRoute

// trainRoute returns the baseline of a route after two healthy weeks.
func (o *Options) trainRoute() []byte {
	key := fmt.Sprintf("%#v %d %d", o.World, o.Seed, o.Regions)
	if b, ok := trained.Load(key); ok {
		return b.([]byte)
	}
	n := nature{&o.World, rand.New(rand.NewPCG(o.Seed, 0x1ea12))}
	r := evidence.NewRoute("", o.World.Timing, o.Regions, epoch)
	for i := range 20000 {
		now, f := epoch.Add(time.Duration(i)*o.World.Timing.Interval), n.drawFate(-1, never, never, Kind{}, false)
		r.RecordOutcome(now, evidence.Observation{ID: probes.ID{byte(i), byte(i >> 8)}, Sent: now, Outcome: f.outcome, Latency: f.after})
	}
	b, _ := r.MarshalJSON() // plain numbers
	trained.Store(key, b)
	return b
}

// runLives simulates n lives on all processors.
func (o *Options) runLives(n int, live func(e *engine)) []Life {
	o.prepare()
	lives, next := make([]Life, n), make(chan int)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := range next {
				e := newEngine(o, o.Seed<<32+uint64(i), float64(i)/float64(n))
				live(e)
				lives[i] = e.life
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	return lives
}

// Life holds one simulated monitor's announcements, from the onset of its trouble on.
type Life struct {
	Opened, Paged, Closed float64 // seconds from the onset to the first of each; 0 if never
	Incidents             int     // openings, of either level
	Pages, Blind          int     // pages for an outage, and for a blind monitor
	Tickets               int     // of any kind
	Changes               int     // notices of the incident after its first
	Services              int     // that the incident has hit
	Canaries              int
}

// Healthy simulates years in which the provider works, and returns the sums. Every
// page in them is false.
func Healthy(o Options, years float64) (sum Life) {
	all := time.Duration(years * 365.25 * 24 * float64(time.Hour))
	n := int(math.Ceil(float64(all) / float64(cmp.Or(o.Age, 92*24*time.Hour))))
	for _, l := range o.runLives(n, func(e *engine) { e.runUntil(all/time.Duration(n), false) }) {
		sum.add(l)
	}
	return sum
}

func (l *Life) add(other Life) {
	l.Incidents += other.Incidents
	l.Pages += other.Pages
	l.Blind += other.Blind
	l.Tickets += other.Tickets
	l.Canaries += other.Canaries
}

// Replay simulates the year of a ReplayedWorld.
func Replay(o Options) Life {
	return o.runLives(1, func(e *engine) { e.runUntil(365*24*time.Hour, false) })[0]
}

// faultWindow is the longest gap between the starts of two faults that can still page together.
const faultWindow = 8 * time.Minute

// AroundFaults returns the false pages of so many years that follow a fault of one region, or faults of
// two within eight minutes. It simulates only those minutes, so it covers far more years than Healthy.
// It leaves out probation, and pages without any fault.
func AroundFaults(o Options, faults int, years float64) (pages int) {
	o.prepare()
	n := years * 365.25 * o.World.FaultsPerDay * float64(o.Regions)
	if faults == 2 {
		n *= o.World.FaultsPerDay * float64(o.Regions-1) * faultWindow.Hours() / 24
	}
	o.World.FaultsPerDay, o.World.JointPerWeek = 0, 0
	for _, l := range o.runLives(int(n), func(e *engine) {
		from, end := 3*e.timing.Interval+seconds(e.offset*e.timing.Interval.Seconds()), time.Duration(0)
		for _, region := range e.nature.r.Perm(o.Regions)[:faults] {
			s := &e.climate.own[region]
			e.climate.begin(s, from, region)
			from, end = from+seconds(e.nature.r.Float64()*faultWindow.Seconds()), max(end, s.to)
		}
		e.runUntil(end+3*e.timing.Interval, true)
	}) {
		pages += l.Pages
	}
	return pages
}

// Trials are lives with the same kind of trouble.
type Trials []Life

// UntilPage simulates trouble n times, each until its page or for an hour.
func UntilPage(o Options, kind Kind, n int) Trials {
	return o.runLives(n, func(e *engine) { e.runUntil(e.planTrouble(kind, 0)+time.Hour, true) })
}

// Watch simulates trouble n times. It ends after lasts, and each life after watched.
func Watch(o Options, kind Kind, n int, lasts, watched time.Duration) Trials {
	return o.runLives(n, func(e *engine) { e.runUntil(e.planTrouble(kind, lasts)+watched, false) })
}

// Sum adds up the counts of the trials.
func (t Trials) Sum() (sum Life) {
	for _, l := range t {
		sum.add(l)
	}
	return sum
}

// Mean returns the mean of a figure over the trials.
func (t Trials) Mean(figure func(Life) float64) (mean float64) {
	for _, l := range t {
		mean += figure(l) / float64(len(t))
	}
	return mean
}

// Quantile returns the q-quantile of a figure over the trials.
func (t Trials) Quantile(q float64, figure func(Life) float64) float64 {
	sorted := slices.SortedFunc(slices.Values(t), func(a, b Life) int { return cmp.Compare(figure(a), figure(b)) })
	return figure(sorted[max(0, int(math.Ceil(q*float64(len(t))))-1)])
}

// ToPage returns the seconds to the page, or infinity.
func ToPage(l Life) float64 { return cmp.Or(l.Paged, math.Inf(1)) }

// ToOpen returns the seconds to the opening, or infinity.
func ToOpen(l Life) float64 { return cmp.Or(l.Opened, math.Inf(1)) }
