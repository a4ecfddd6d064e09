package traffic

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

const (
	// maxBars is the most test messages that a lane draws one by one.
	maxBars = 150

	// maxSlots is the most slots of time into which a range is divided.
	maxSlots = 120
)

// slotLengths are the round lengths that a slot can have.
var slotLengths = []time.Duration{
	10 * time.Second, 30 * time.Second,
	time.Minute, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute,
	time.Hour, 2 * time.Hour, 6 * time.Hour, 12 * time.Hour,
}

// SlotOf returns the length of the slots into which a range is divided: a minute for two hours, 15 minutes for a day,
// two hours for a week, and a day at most. Slots begin at multiples of their length, so they stay as time passes.
func SlotOf(r api.Range) time.Duration {
	for _, length := range slotLengths {
		if r.Length() <= maxSlots*length {
			return length
		}
	}
	return 24 * time.Hour
}

// DrawLanes returns the Lanes and the Slot of some services together. Each test message has a bar of its own, unless a
// lane has too many. Each bar then stands for a slot of time.
func DrawLanes(r api.Range, services ...Service) api.DirectionTraffic {
	bars := map[string][]api.Bar{}
	gaps := map[string][]api.Gap{}
	t := api.DirectionTraffic{Lanes: map[string]api.Lane{}}

	if countLongestLane(services) > maxBars {
		t.Slot = SlotOf(r)
	}
	for _, s := range services {
		for _, c := range s.Canaries {
			if !c.IsScan {
				bars[c.Region] = addBar(bars[c.Region], s.Describe(c), t.Slot)
			}
		}
		s.addGaps(gaps)
	}

	for region := range bars {
		t.Lanes[region] = api.Lane{Bars: bars[region]}
	}
	for region := range gaps {
		t.Lanes[region] = api.Lane{Bars: bars[region], Gaps: JoinGaps(gaps[region], r)}
	}
	return t
}

func countLongestLane(services []Service) (longest int) {
	counts := map[string]int{}
	for _, s := range services {
		for _, c := range s.Canaries {
			if !c.IsScan {
				counts[c.Region]++
				longest = max(longest, counts[c.Region])
			}
		}
	}
	return longest
}

// addBar adds a canary to bars that are sorted by time. Unless slot is 0, it joins the bar of its slot.
func addBar(bars []api.Bar, c api.Canary, slot time.Duration) []api.Bar {
	i, exists := slices.BinarySearchFunc(bars, c.Sent.Truncate(slot), func(b api.Bar, start time.Time) int {
		return b.Sent.Truncate(slot).Compare(start)
	})
	if !exists || slot == 0 {
		return slices.Insert(bars, i, api.Bar{Canary: c, Count: 1})
	}

	bars[i].Count++
	if c.IsWorseThan(bars[i].Canary) {
		bars[i].Canary = c
	}
	return bars
}

// addGaps adds the service's gaps to those of each region. Messages in a row that were set aside for one reason are one
// gap.
func (s Service) addGaps(byRegion map[string][]api.Gap) {
	open := map[string]int{} // by region: the index of the gap that its last message belongs to

	for _, c := range s.Canaries {
		gaps := byRegion[c.Region]
		gap := api.Gap{Range: api.Range{From: c.Sent, To: c.Sent}, Excuse: c.SetAside}
		i, isOpen := open[c.Region]

		switch {
		case c.IsScan && (c.SetAside != "" || c.HasFailed):
			gap.To = c.Sent.Add(c.Latency)
			byRegion[c.Region] = append(gaps, gap)
		case c.IsScan:
		case c.SetAside == "":
			delete(open, c.Region)
		case isOpen && gaps[i].Excuse == c.SetAside:
			gaps[i].To = c.Sent
		default:
			open[c.Region] = len(gaps)
			byRegion[c.Region] = append(gaps, gap)
		}
	}
}

// JoinGaps returns the parts of some gaps that lie in a range, oldest first. It joins those that have one reason, and
// are too near to be drawn apart. It sorts its argument.
func JoinGaps(gaps []api.Gap, r api.Range) (joined []api.Gap) {
	slices.SortFunc(gaps, func(a, b api.Gap) int {
		return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.Excuse, b.Excuse))
	})

	for _, g := range gaps {
		if !g.Overlaps(r) {
			continue
		}
		g.From, g.To = instant.Max(g.From, r.From), instant.Min(g.To, r.To)

		i := slices.IndexFunc(joined, func(earlier api.Gap) bool {
			return earlier.Excuse == g.Excuse && g.From.Sub(earlier.To) <= SlotOf(r)
		})
		if i < 0 {
			joined = append(joined, g)
		} else {
			joined[i].To = instant.Max(joined[i].To, g.To)
		}
	}
	return joined
}
