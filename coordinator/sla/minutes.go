package sla

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes"
)

// Canary is as much of a canary as the account needs.
type Canary struct {
	Region, Route string
	Sent          time.Time
	Outcome       probes.Outcome
	Latency       time.Duration // 0 unless it has arrived; summaries do not keep it
}

// Watch describes how a service is monitored.
type Watch struct {
	Quorum  int           // regions that must have data
	All     bool          // a region is as well as its best route; otherwise as its worst
	Carry   time.Duration // how long a canary counts if its route sends no other
	Outages []Span        // proven by a quorum
	Excused []Span        // an outside provider was in trouble, so failed or late canaries prove nothing
}

// Minutes returns the state of each minute in [from, to). The canaries must be sorted by
// sending time, and should begin w.Carry before from.
func (r Rule) Minutes(from, to time.Time, w Watch, canaries []Canary) []State {
	out := make([]State, int(to.Sub(from)/time.Minute))
	newest := map[string]map[string]Canary{} // by region, by route
	next := 0
	for i := range out {
		end := from.Add(time.Duration(i+1) * time.Minute)
		for ; next < len(canaries) && canaries[next].Sent.Before(end); next++ {
			c := canaries[next]
			if newest[c.Region] == nil {
				newest[c.Region] = map[string]Canary{}
			}
			newest[c.Region][c.Route] = c
		}
		count := [4]int{}
		for _, routes := range newest {
			count[w.regionState(end, routes)]++
		}

		start := end.Add(-time.Minute)
		out[i] = r.classifyMinute(w, count)
		if w.isProvenDown(start, end) {
			out[i] = Down
		} else if out[i] != Up && w.isExcused(start, end) {
			out[i] = Unknown
		}
	}
	return out
}

// isExcused reports whether an outside provider was in trouble during any part of a period.
func (w Watch) isExcused(from, to time.Time) bool {
	return slices.ContainsFunc(w.Excused, func(s Span) bool { return s.From.Before(to) && s.To.After(from) })
}

// isProvenDown reports whether proven outages cover more than half of a period.
func (w Watch) isProvenDown(from, to time.Time) bool {
	var sum time.Duration
	for _, s := range w.Outages {
		a, b := s.From, s.To
		if a.Before(from) {
			a = from
		}
		if b.After(to) {
			b = to
		}
		sum += max(0, b.Sub(a))
	}
	return 2*sum > to.Sub(from)
}

// classifyMinute derives a service's state from the number of regions in each state.
func (r Rule) classifyMinute(w Watch, count [4]int) State {
	known := count[Up] + count[Degraded] + count[Down]
	switch limit := r.Share * float64(known); {
	case known < w.Quorum:
		return Unknown
	case float64(count[Down]) > limit:
		return Down
	case float64(count[Down]+count[Degraded]) > limit:
		return Degraded
	}
	return Up
}

// regionState derives a region's state from the latest canary of each route.
func (w Watch) regionState(end time.Time, routes map[string]Canary) State {
	count := [4]int{}
	for _, c := range routes {
		if end.Sub(c.Sent) <= w.Carry {
			count[outcomeState(c.Outcome)]++
		}
	}
	known := count[Up] + count[Degraded] + count[Down]
	switch {
	case known == 0:
		return Unknown
	case count[Up] > 0 && w.All:
		return Up
	case count[Down] == known || count[Down] > 0 && !w.All:
		return Down
	case count[Degraded] > 0:
		return Degraded
	}
	return Up
}

// outcomeState returns Unknown for open outcomes and for problems with our own account.
func outcomeState(o probes.Outcome) State {
	switch o {
	case probes.Delivered, probes.Junked:
		return Up
	case probes.Late:
		return Degraded
	case probes.Failed, probes.Bounced, probes.Lost:
		return Down
	}
	return Unknown
}

// CountRouteMinutes classifies the minutes in [from, to) for each route and region. The
// canaries must be sorted by sending time. Each one counts until the next, but at most for
// carry.
func CountRouteMinutes(from, to time.Time, carry time.Duration, canaries []Canary) []api.RouteMinutes {
	type key struct{ region, route string }
	all := int(to.Sub(from) / time.Minute)
	newest, count := map[key]Canary{}, map[key]*[4]int{}
	addMinutes := func(k key, c Canary, until int) {
		begin, end := int(c.Sent.Sub(from)/time.Minute), int(c.Sent.Add(carry).Sub(from)/time.Minute)
		count[k][outcomeState(c.Outcome)] += max(0, min(end, until)-max(begin, 0))
	}
	for _, c := range canaries {
		k := key{c.Region, c.Route}
		if last, ok := newest[k]; ok {
			addMinutes(k, last, min(all, int(c.Sent.Sub(from)/time.Minute)))
		} else {
			count[k] = new([4]int)
		}
		newest[k] = c
	}
	out := []api.RouteMinutes{}
	for k, c := range newest {
		addMinutes(k, c, all)
		n := count[k]
		out = append(out, api.RouteMinutes{
			Region: k.region, Route: k.route,
			Up: n[Up], Degraded: n[Degraded], Down: n[Down], Unknown: all - n[Up] - n[Degraded] - n[Down],
		})
	}
	slices.SortFunc(out, func(a, b api.RouteMinutes) int {
		return cmp.Or(cmp.Compare(a.Route, b.Route), cmp.Compare(a.Region, b.Region))
	})
	return out
}
