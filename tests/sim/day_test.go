//go:build !race

package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/roster"
)

var (
	dayCount = flag.Int("days", 16, "how many random days TestSearchPromises plays; with -short, two")
	firstDay = flag.Uint64("seed", 1, "the seed of the first day")
)

// TestSearchPromises plays random days with the reference file, on three hosts or on one, and checks them against
// docs/promises.md. The checks are in promises_test.go. The same seed gives the same day.
//
// What takes the real daemon, such as a maintenance window, is searched in tests/cluster.
func TestSearchPromises(t *testing.T) {
	if testing.Short() {
		*dayCount = 2
	}

	for i := range uint64(*dayCount) {
		seed := *firstDay + i
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			d := drawDay(seed)
			s := parse(d.story(), seed)
			s.Keep = true

			played := newPlayedDay(t, d, s.Run())
			played.checkPromises()
			if t.Failed() {
				t.Logf("to play it again: go test ./tests/sim -run TestSearchPromises -days 1 -seed %d\n%s\n%s", seed, d.story(), played.describeTransitions())
			}
		})
	}
}

// faultKind is what a fault does to the mail of a direction, or to the monitor.
type faultKind string

const (
	stops      faultKind = "stop"       // no mail arrives
	loses      faultKind = "loss"       // a part of the mail never arrives
	delays     faultKind = "delay"      // all mail arrives within two minutes
	blinds     faultKind = "blindness"  // the monitor cannot test
	hitsRegion faultKind = "own region" // one of three regions has trouble of its own
)

// fault is one line of a day. Its times count from the day's beginning.
type fault struct {
	kind      faultKind
	direction roster.Direction // empty for the trouble of a region
	from, to  time.Duration
	what      string // WHO WHAT, as in a story
}

func (f fault) length() time.Duration { return f.to - f.from }

func (f fault) String() string { return fmt.Sprintf("+%v-+%v %s", f.from, f.to, f.what) }

// day is a monitor, and the faults that it meets. Those of one direction do not overlap.
type day struct {
	*rand.Rand
	isOneHost bool
	faults    []fault
	end       time.Duration // of the last fault
}

// drawDay returns two or three troubles, with minutes or hours between them. Some days last until the next morning.
func drawDay(seed uint64) *day {
	d := &day{Rand: rand.New(rand.NewPCG(seed, 57))}
	d.isOneHost = d.IntN(4) == 0

	at := d.between(0, 48*minute)
	for range 2 + d.IntN(2) {
		switch n := d.IntN(8); {
		case n == 0:
			d.add(blinds, roster.Inbound, at, d.between(30*minute, 2*time.Hour), d.oneOf(pauseRelay, "all:relay hold", "all:relay fail auth 535 5.7.8"))
		case n <= 2 && !d.isOneHost:
			d.addRegionalTrouble(at)
		default:
			d.addProviderTrouble(at)
		}
		at = d.end + []time.Duration{d.between(5*minute, 40*minute), d.between(3*time.Hour, 5*time.Hour)}[d.IntN(2)]
	}
	return d
}

func (d *day) story() string {
	lines := []string{"regions a b c", fmt.Sprint("until +", d.end+time.Hour)}
	if d.isOneHost {
		lines[0] = "regions a"
	}
	for _, f := range d.faults {
		lines = append(lines, f.String())
	}
	return strings.Join(lines, "\n")
}

func (d *day) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(d.Int64N(int64(most-least)))).Truncate(time.Second)
}

func (d *day) oneOf(choices ...string) string { return choices[d.IntN(len(choices))] }

// add adds a fault, and returns its end.
func (d *day) add(kind faultKind, direction roster.Direction, at, lasts time.Duration, what string) time.Duration {
	d.faults = append(d.faults, fault{kind, direction, at, at + lasts, what})
	d.end = max(d.end, at+lasts)
	return at + lasts
}

// addRegionalTrouble breaks one region. Its controls show some of these faults, and miss the others.
func (d *day) addRegionalTrouble(at time.Duration) {
	what := d.oneOf("offline", "offline share 50%", "nodns", "blackhole", "closed", "clock 1h", "starved", "stopped", "hold", "drop share 50%", "lies down")
	d.add(hitsRegion, "", at, d.between(2*minute, 2*time.Hour), d.oneOf("a ", "b ", "c ")+what)
}

// addProviderTrouble lets the mail of one direction go through up to three phases. The other direction may stop meanwhile.
func (d *day) addProviderTrouble(at time.Duration) {
	direction, other := roster.Inbound, roster.Outbound
	if d.IntN(4) == 0 {
		direction, other = other, direction
	}
	stop := func(direction roster.Direction, at time.Duration) time.Duration {
		lasts := []time.Duration{d.between(3*minute, 9*minute), d.between(9*minute, time.Hour), d.between(time.Hour, 8*time.Hour)}[d.IntN(3)]
		return d.add(stops, direction, at, lasts, fmt.Sprint("all:", direction, " ", d.oneOf("hold", "hold", "drop", "bounce 554 5.0.0")))
	}

	began := at
	for range 1 + d.IntN(3) {
		switch d.IntN(4) {
		case 0:
			at = d.add(loses, direction, at, d.between(30*minute, 3*time.Hour), fmt.Sprintf("all:%s drop share %d%%", direction, 30+d.IntN(31)))
		case 1:
			at = d.add(delays, direction, at, d.between(10*minute, 2*time.Hour), fmt.Sprint("all:", direction, " late after 40s upto 90s"))
		default:
			at = stop(direction, at)
		}
	}
	if d.IntN(4) == 0 {
		stop(other, d.between(began, at))
	}
}
