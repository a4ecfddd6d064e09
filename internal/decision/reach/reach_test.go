package reach

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
)

var (
	start        = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)
	threeRegions = quorum.Among([]roster.Region{{Name: "a"}, {Name: "b"}, {Name: "c"}})
	timing       = roster.Timing{}.WithDefaults()
)

// draw takes a word for each domain, with a mark for every five minutes: "." arrives, "x" is refused, "l" takes two
// minutes, "h" is held for 20, and "-" is not sent. The regions take turns, column by column.
func draw(domains string) (results []Result) {
	words := strings.Fields(domains)
	for column := range words[0] {
		for i, word := range words {
			r := Result{Service: fmt.Sprint(i), Region: column % 3, Sent: start.Add(time.Duration(column) * 5 * time.Minute)}
			switch word[column] {
			case '-':
				continue
			case 'x':
				r.Fate = Stopped
			case 'l':
				r.Fate, r.Arrived = Late, r.Sent.Add(2*time.Minute)
			case 'h':
				r.Fate, r.Arrived = Stopped, r.Sent.Add(20*time.Minute)
			}
			results = append(results, r)
		}
	}
	return results
}

func TestWhichTroubleIsSelective(t *testing.T) {
	for name, c := range map[string]struct {
		domains string
		want    bool
	}{
		"five fail, and one works":        {"xxxx xxxx xxxx xxxx .... xxxx", true},
		"five are slow, and one is not":   {"llll llll llll llll .... llll", true},
		"too few results so far":          {"xxx xxx xxx xxx ... xxx", false},
		"only four fail":                  {"xxxx xxxx xxxx .... .... xxxx", false},
		"all fail, and recover together":  {"xxxx.. xxxx.. xxxx.. xxxx.. xxxx..", false},
		"all fail, and one stays down":    {"xx..... xx..... xxxxxxx xx..... xx.....", true},
		"the outage comes and goes":       {"xx.xx.x xx.xx.x xx.xx.x xx.xx.x xx.xx.x", false},
		"a working domain fails":          {"xxxx xxxx xxxx xxxx .... xxxx ..x-", false},
		"only one region sees failures":   {strings.Repeat("x--x--x--x .......... ", 5), false},
		"only one region sees arrivals":   {strings.Repeat("xxxxxxxxxx .--.--.--. ", 5), false},
		"after a blip, it takes more":     {"x.xxxx x.xxxx x.xxxx x.xxxx x..... x.xxxx", false},
		"after a blip, there is now more": {"x.xxxxxx x.xxxxxx x.xxxxxx x.xxxxxx x....... x.xxxxxx", true},
	} {
		if got := FindSelective(draw(c.domains), threeRegions, timing) != nil; got != c.want {
			t.Errorf("%s: selective is %t, want %t", name, got, c.want)
		}
	}
}

func formatCourse(c Course) string {
	var parts []string
	add := func(name string, all ...Period) {
		for _, p := range all {
			switch {
			case p.From.Equal(p.To):
			case p.To.IsZero():
				parts = append(parts, fmt.Sprint(name, " from ", p.From.Sub(start).Minutes()))
			default:
				parts = append(parts, fmt.Sprint(name, " ", p.From.Sub(start).Minutes(), "-", p.To.Sub(start).Minutes()))
			}
		}
	}
	add("assumed", c.Assumed)
	add("stopped", c.Stops...)
	add("works", c.Works...)
	return strings.Join(parts, ", ")
}

func TestCourse(t *testing.T) {
	const others = " xxxxxxxxxx xxxxxxxxxx xxxxxxxxxx xxxxxx.... .......... xxxxxxxxxx" // the first repair is at 30
	for own, want := range map[string]string{
		"----------": "",
		"--.-------": "works from 0",
		"-------.--": "works from 35",
		"--x--x--.-": "assumed 0-10, stopped 10-25, works from 40",
		"--h-------": "assumed 0-10, stopped 10-30, works from 30",
		"--h-.-----": "assumed 0-10, stopped 10-20, works from 20",
		"--l--l----": "",
		"hhhhhhhhhh": "stopped 0-20",
		"-.--x-x-.-": "stopped 20-30, works 0-20, works from 40",
	} {
		troubles := FindSelective(draw(own+others), threeRegions, timing)
		if got := formatCourse(troubles[0].Courses["0"]); got != want {
			t.Errorf("%s: got %q, want %q", own, got, want)
		}
	}
}

func TestNobodyIsSparedByAStopOfAll(t *testing.T) {
	troubles := FindSelective(draw("xxxxxxxx xxxxxxxx xxxxxxxx xxxxxxxx ---..... xxxxxxxx"), threeRegions, timing)
	if c := troubles[0].Courses["4"]; c.IsSpared || formatCourse(c) != "works from 15" {
		t.Errorf("got %+v, want a repair at minute 15", c)
	}
}

// The same share of the mail fails for two hours, either at random or always in the same domains.
func TestChanceIsRarelyTakenForSelective(t *testing.T) {
	const trials = 200
	random := rand.New(rand.NewPCG(1, 2))
	countSelective := func(domains int, fails func(domain int) bool) (n int) {
		for range trials {
			results := make([]Result, 240)
			for i := range results {
				domain := random.IntN(domains)
				results[i] = Result{Service: fmt.Sprint(domain), Region: i % 3, Sent: start.Add(time.Duration(i) * time.Minute / 2)}
				if fails(domain) {
					results[i].Fate = Stopped
				}
			}
			n += min(1, len(FindSelective(results, threeRegions, timing)))
		}
		return n
	}

	for _, domains := range []int{24, 100} {
		for _, percent := range []int{30, 50, 80, 95} {
			byChance := countSelective(domains, func(int) bool { return random.IntN(100) < percent })
			truly := countSelective(domains, func(domain int) bool { return 100*domain < percent*domains })
			t.Logf("%d %% of %d domains: %d of %d trials by chance, and %d truly", percent, domains, byChance, trials, truly)
			if byChance > trials/20 || truly < trials*9/10 {
				t.Error("want at most one in 20 by chance, and at least nine in ten truly")
			}
		}
	}
}
