package traffic

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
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

// Lanes draws the test messages of some services together. Each has a bar of its own, unless a lane has too many. Each
// bar then stands for a slot of time, so the memory that it takes does not grow with the number of messages.
type Lanes struct {
	shown   api.Range
	maxBars int
	slot    time.Duration // how long the slots are, once they are needed
	isDense bool          // they are

	bars map[string][]api.Bar // by region
	gaps map[string][]api.Gap
	open map[sender]int // the index of the gap to which the sender's last message belongs
}

type sender struct{ service, region string }

// NewLanes returns empty lanes for a range of time.
func NewLanes(r api.Range) *Lanes {
	return &Lanes{
		shown:   r,
		maxBars: maxBars,
		slot:    SlotOf(r),
		bars:    map[string][]api.Bar{},
		gaps:    map[string][]api.Gap{},
		open:    map[sender]int{},
	}
}

// NewCoarseLanes is NewLanes with half as many bars. It is for the pages of many domains, whose lanes are all full. The
// link of each bar holds a random ID, which does not compress.
func NewCoarseLanes(r api.Range) *Lanes {
	l := NewLanes(r)
	l.maxBars /= 2
	l.slot *= 2
	return l
}

// Add takes a canary, or the record of a time in which a mailbox was not read. Add those of each service oldest first.
func (l *Lanes) Add(s Service, c downtime.Canary) {
	l.addGap(sender{s.Name, c.Region}, c)
	if !c.IsScan {
		l.addMessage(c.Region, s.Describe(c))
	}
}

func (l *Lanes) addMessage(lane string, c api.Canary) {
	l.bars[lane] = addBar(l.bars[lane], c, l.slotInUse())
	if l.isDense || len(l.bars[lane]) <= l.maxBars {
		return
	}

	l.isDense = true
	for name, single := range l.bars {
		var slots []api.Bar
		for _, b := range single {
			slots = addBar(slots, b.Canary, l.slot)
		}
		l.bars[name] = slots
	}
}

// slotInUse returns 0 while each test message has a bar of its own.
func (l *Lanes) slotInUse() time.Duration {
	if l.isDense {
		return l.slot
	}
	return 0
}

// Draw returns the Lanes and the Slot. Nothing may be added afterwards.
func (l *Lanes) Draw() api.DirectionTraffic {
	t := api.DirectionTraffic{Lanes: map[string]api.Lane{}, Slot: l.slotInUse()}
	for region, bars := range l.bars {
		t.Lanes[region] = api.Lane{Bars: bars}
	}
	for region, gaps := range l.gaps {
		t.Lanes[region] = api.Lane{Bars: l.bars[region], Gaps: JoinGaps(gaps, l.shown)}
	}
	return t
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

// addGap notes the gap that a canary shows, if any. Messages in a row that were set aside for one reason are one gap.
func (l *Lanes) addGap(from sender, c downtime.Canary) {
	gaps := l.gaps[c.Region]
	gap := api.Gap{Range: api.Range{From: c.Sent, To: c.Sent}, Excuse: c.SetAside}
	i, isOpen := l.open[from]

	switch {
	case c.IsScan && (c.SetAside != "" || c.HasFailed):
		gap.To = c.Sent.Add(c.Latency)
		l.gaps[c.Region] = append(gaps, gap)
	case c.IsScan:
	case c.SetAside == "":
		delete(l.open, from)
	case isOpen && gaps[i].Excuse == c.SetAside:
		gaps[i].To = c.Sent
	default:
		l.open[from] = len(gaps)
		l.gaps[c.Region] = append(gaps, gap)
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
