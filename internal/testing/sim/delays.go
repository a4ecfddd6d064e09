package sim

import (
	"cmp"
	"embed"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

//go:embed delays/*.txt delays/*.series
var delayFiles embed.FS

// Measured names the providers whose delays were measured. delays/README.md has the sources.
var Measured = []string{"gmail-out", "m365-out", "fastmail-out", "postfix-korg", "ses", "groupsio"}

// MeasuredWorld returns WorldA with the independent delays of one of Measured.
func MeasuredWorld(provider string) World {
	var all []float64
	for _, p := range readPairs(provider + ".txt") {
		all = append(all, slices.Repeat([]float64{p[0]}, int(p[1]))...)
	}

	w := WorldA()
	w.Name = provider
	w.Latency = func(r *rand.Rand, _ time.Duration) float64 { return blur(r, all[r.IntN(len(all))]) }
	return w
}

// ReplayedWorld returns a world in which nothing fails, and mail takes as long as it did in 2023 at
// "groupsio" or "ses". A canary between two mails that are at most five minutes apart takes the shorter of
// their delays. All others get an independent one.
func ReplayedWorld(provider string) World {
	w := MeasuredWorld(provider)
	w.Name += " in 2023"
	w.FaultsPerDay = 0
	w.Isolated = 0
	w.Loss = 0

	series := readPairs(provider + "-2023.series")
	independent := w.Latency
	w.Latency = func(r *rand.Rand, t time.Duration) float64 {
		i, _ := slices.BinarySearchFunc(series, t.Seconds(), func(p [2]float64, sent float64) int { return cmp.Compare(p[0], sent) })
		if i == 0 || i == len(series) || series[i][0]-series[i-1][0] > 300 {
			return independent(r, t)
		}
		return blur(r, min(series[i-1][1], series[i][1]))
	}
	return w
}

// blur undoes the rounding to seconds, and adds half a second for the submission.
func blur(r *rand.Rand, seconds float64) float64 { return seconds + r.Float64() }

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
