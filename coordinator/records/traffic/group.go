package traffic

import (
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// Group draws the test messages of several domains and of all regions in one lane, and counts them.
type Group struct {
	lanes *Lanes
	mail  api.Mail
	usual downtime.UsualTimes
}

// NewGroup returns an empty lane for a range of time.
func NewGroup(r api.Range) *Group { return &Group{lanes: NewCoarseLanes(r)} }

// Add takes a test message of one of the group's services.
func (g *Group) Add(s Service, c downtime.Canary) {
	described := s.Describe(c)
	g.lanes.addMessage("", described)
	if described.IsUnderWay {
		return
	}

	g.mail = g.mail.Add(described.Fate, c.Latency)
	if isScheduled(c) && !c.IsInTrouble(s.Name, s.Incidents) {
		c.Route = "" // each domain has routes of its own, with too few messages for a median
		g.usual.Add(c)
	}
}

// Draw returns all but Domains and States.
func (g *Group) Draw() api.GroupTraffic {
	return api.GroupTraffic{Mail: g.mail, Bars: g.lanes.bars[""], Slot: g.lanes.slotInUse(), Usual: g.usual.Known()}
}

// FindStates divides a range into slots, and returns the worst state of each. services has the spans of each service.
// Slots of a day begin at midnight in zone.
func FindStates(r api.Range, zone *time.Location, services [][]downtime.Span) (slots []api.SlotState) {
	states := map[downtime.State]api.State{
		downtime.Unknown:  api.Unknown,
		downtime.Up:       api.Up,
		downtime.Degraded: api.Degraded,
		downtime.Down:     api.Down,
	}

	for _, slot := range divide(r, zone) {
		var worst downtime.State
		counts := map[downtime.State]int{}
		for _, spans := range services {
			own := findWorst(downtime.Clip(spans, slot.From, slot.To))
			counts[own]++
			worst = max(worst, own)
		}
		slots = append(slots, api.SlotState{Range: slot, State: states[worst], Domains: counts[worst]})
	}
	return slots
}

// findWorst returns the worst state of some spans. Mail of which a share is lost counts as degraded, as in a day's bar.
func findWorst(spans []downtime.Span) (worst downtime.State) {
	for _, s := range spans {
		worst = max(worst, s.State)
	}
	if worst == downtime.Losing {
		return downtime.Degraded
	}
	return worst
}

// divide returns the slots of a range, by the wall clock of a zone. The first and the last may be shorter.
func divide(r api.Range, zone *time.Location) (slots []api.Range) {
	year, month, day := r.From.In(zone).Date()
	step := int(SlotOf(r) / time.Second)

	from := r.From
	for seconds := step; from.Before(r.To); seconds += step {
		if to := time.Date(year, month, day, 0, 0, seconds, 0, zone); to.After(from) {
			slots = append(slots, api.Range{From: from, To: instant.Min(to, r.To)})
			from = to
		}
	}
	return slots
}
