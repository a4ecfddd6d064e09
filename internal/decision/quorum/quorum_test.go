package quorum

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/roster"
)

// TestRules runs the cases in testdata. Each has a question, and a line for each region:
//
//	a  ..xx  network=aws
//
// The line has the region's name, and a character for each minute from minute 0 on: x if the region saw something, such
// as a failure, and a dot if not. Then may come its network, "joining", or "unlisted" if it does not test the service.
// With the argument "majority", the question goes to the rule for good news, so x is then an arrival.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) { datadriven.RunTest(t, path, answerCase) })
}

func answerCase(t *testing.T, d *datadriven.TestData) string {
	r, marks := readRegions(t, d)
	rule := For(r, "mail")
	if d.HasArg("majority") {
		rule = rule.Majority()
	}

	var seeing roster.Set
	for region, line := range marks {
		if strings.Contains(line, "x") {
			seeing |= 1 << region
		}
	}

	words := map[bool]string{true: "yes", false: "no"}
	switch d.Cmd {
	case "voters":
		return fmt.Sprintf("%d of %s", rule.Size(), cmp.Or(strings.Join(rule.Names(), " "), "nobody"))
	case "agree":
		return words[rule.Agree(seeing)]
	case "confined":
		return words[rule.AreConfined(seeing)]
	case "since":
		return formatMinute(rule.Since(func(region int) time.Time { return timeOf(strings.Index(marks[region], "x")) }))
	case "until":
		return formatMinute(rule.Until(func(region int) time.Time { return timeOf(strings.LastIndex(marks[region], "x")) }))
	case "reached":
		return fmt.Sprint(rule.Reached(func(region int) int { return strings.Count(marks[region], "x") }))
	}
	d.Fatalf(t, "unknown question %q", d.Cmd)
	return ""
}

func readRegions(t *testing.T, d *datadriven.TestData) (r *roster.Roster, marks []string) {
	r = &roster.Roster{Services: []roster.Service{{Name: "mail"}}}
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		region, node, isListed := roster.Region{Name: words[0]}, roster.Node{Region: words[0]}, true
		for _, word := range words[2:] {
			switch key, value, _ := strings.Cut(word, "="); key {
			case "network":
				region.Domain = value
			case "joining":
				node.Joining = true
			case "unlisted":
				isListed = false
			default:
				d.Fatalf(t, "unknown word %q", word)
			}
		}

		marks = append(marks, words[1])
		r.Regions = append(r.Regions, region)
		r.Nodes = append(r.Nodes, node)
		if isListed {
			r.Services[0].Regions = append(r.Services[0].Regions, region.Name)
		}
	}
	return r, marks
}

// timeOf returns the time of a drawing's column, and the zero time for -1.
func timeOf(column int) time.Time { return time.Time{}.Add(time.Duration(column+1) * time.Minute) }

func formatMinute(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return fmt.Sprint("minute ", t.Minute()-1)
}

func TestAllRegionsVoteUnlessTheServiceListsSome(t *testing.T) {
	r := &roster.Roster{
		Regions:  []roster.Region{{Name: "eu"}, {Name: "us"}, {Name: "ap"}},
		Services: []roster.Service{{Name: "mail"}, {Name: "listed", Regions: []string{"ap", "eu"}}},
	}
	for service, want := range map[string]string{"mail": "eu us ap", "listed": "eu ap", "removed": ""} {
		if got := strings.Join(For(r, service).Names(), " "); got != want {
			t.Errorf("voters of %s = %q, want %q", service, got, want)
		}
	}
}

// TestEveryLayout compares Agree with the rule as the manual words it, for every way to put up to six regions into
// three networks, and for every choice among those regions.
func TestEveryLayout(t *testing.T) {
	var extend func(regions []roster.Region)
	extend = func(regions []roster.Region) {
		checkLayout(t, regions)
		if len(regions) < 6 {
			for _, network := range []string{"aws", "gcp", "ovh"} {
				extend(append(regions, roster.Region{Domain: network}))
			}
		}
	}
	extend(nil)
}

func checkLayout(t *testing.T, regions []roster.Region) {
	countNetworks := func(some roster.Set) int {
		networks := map[string]bool{}
		for _, region := range some.Members() {
			networks[regions[region].Domain] = true
		}
		return len(networks)
	}

	rule := Among(regions)
	differs := false
	for some := range roster.Set(1) << len(regions) {
		isMost := 2*some.Len() > len(regions)
		isQuorum := isMost && (countNetworks(some) >= 2 || countNetworks(rule.Voters()) == 1)
		if rule.Agree(some) != isQuorum || rule.Majority().Agree(some) != isMost {
			t.Fatalf("the regions %v of %v are a quorum: %t, and a majority: %t, want %t and %t",
				some.Members(), regions, rule.Agree(some), rule.Majority().Agree(some), isQuorum, isMost)
		}
		differs = differs || isMost != isQuorum
	}
	if rule.HasDominantNetwork() != differs {
		t.Fatalf("HasDominantNetwork() of %v = %t, want %t", regions, !differs, differs)
	}
}
