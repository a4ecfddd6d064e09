package sim

import (
	"cmp"
	"embed"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

//go:embed delays/*.txt delays/*.series
var delayFiles embed.FS

// Measured names the providers whose delays were measured. delays/README.md has the sources.
var Measured = []string{"gmail-out", "m365-out", "fastmail-out", "postfix-korg", "ses", "groupsio"}

// Transit is a scenario.Scenario.Transit.
type Transit = func(r *rand.Rand, sent time.Time) time.Duration

// MeasuredDelays returns independent delays from those of one of Measured.
func MeasuredDelays(provider string) Transit {
	var all []float64
	for _, p := range readPairs(provider + ".txt") {
		all = append(all, slices.Repeat([]float64{p[0]}, int(p[1]))...)
	}
	return func(r *rand.Rand, _ time.Time) time.Duration { return blur(r, all[r.IntN(len(all))]) }
}

// replayedDelays returns delays as they were in 2023 at "groupsio" or "ses", for a year that begins at
// start. A canary between two mails that are at most five minutes apart takes the shorter of their delays.
// All others get an independent one.
func replayedDelays(provider string, start time.Time) Transit {
	series := readPairs(provider + "-2023.series")
	independent := MeasuredDelays(provider)
	return func(r *rand.Rand, sent time.Time) time.Duration {
		i, _ := slices.BinarySearchFunc(series, sent.Sub(start).Seconds(), func(p [2]float64, at float64) int {
			return cmp.Compare(p[0], at)
		})
		if i == 0 || i == len(series) || series[i][0]-series[i-1][0] > maxReplayGap {
			return independent(r, sent)
		}
		return blur(r, min(series[i-1][1], series[i][1]))
	}
}

const maxReplayGap = 300 // seconds

// Blockage is a time in which the replay lets no new mail through, in seconds of the year.
type Blockage struct{ From, Until float64 }

// replayedBlockages returns the times of a replayed year in which no mail that was sent from then on arrived.
func replayedBlockages(provider string) (all []Blockage) {
	series := readPairs(provider + "-2023.series")
	for i := range series {
		b := Blockage{From: series[i][0], Until: math.Inf(1)}
		for j := i; j < len(series) && series[j][0] < b.Until; j++ {
			arrival := series[j][0] // of a canary that is sent right after this mail
			if j+1 < len(series) && series[j+1][0]-series[j][0] <= maxReplayGap {
				arrival += min(series[j][1], series[j+1][1])
			}
			b.Until = min(b.Until, arrival)
		}

		// Of those that overlap, the longest stands. Together they would only be a time of slow mail.
		switch n := len(all); {
		case n == 0 || b.From >= all[n-1].Until:
			all = append(all, b)
		case b.Until-b.From > all[n-1].Until-all[n-1].From:
			all[n-1] = b
		}
	}
	return all
}

// blur undoes the rounding to seconds, and adds half a second for the submission.
func blur(r *rand.Rand, seconds float64) time.Duration {
	return time.Duration((seconds + r.Float64()) * float64(time.Second))
}

func readPairs(name string) (pairs [][2]float64) {
	text, err := delayFiles.ReadFile("delays/" + name)
	if err != nil {
		panic(err) // the names are constants
	}

	for line := range strings.Lines(string(text)) {
		var p [2]float64
		if _, err := fmt.Sscan(line, &p[0], &p[1]); err != nil {
			panic(fmt.Sprintf("%s: %q: %v", name, line, err))
		}
		pairs = append(pairs, p)
	}
	return pairs
}
