package attribution

import (
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// failure is the time in which one canary was missing.
type failure struct {
	from, to  time.Time
	isOutside bool // it would have come in time, but has waited between two servers of an outside provider
}

// addFailure notes a canary that was refused, is missing or came late. longest is its longest wait.
func (w *Waits) addFailure(c probes.Canary, longest api.Wait) {
	f := failure{from: c.AttemptStart(), to: c.AttemptStart().Add(max(c.Latency, minWait))}
	f.isOutside = len(longest.Providers) == 1 && longest.Providers[0].Kind == roster.Outside && c.Latency-longest.Length < minWait
	if f.isOutside || c.HasFailed && c.SetAside == "" && (c.Latency >= minWait || !c.Outcome.HasArrived()) {
		w.failures[c.Service] = append(w.failures[c.Service], f)
	}
}

// ListOutsideHolds returns when each service's mail was missing only because an outside provider held it. The time in
// which another canary was missing too is left out, since that shows a failure on the domain's own path.
func (w *Waits) ListOutsideHolds() (holds []api.OutsideHold) {
	for _, service := range w.incident.Services {
		type edge struct {
			at            time.Time
			outside, rest int
		}
		var edges []edge
		for _, f := range w.failures[service] {
			if f.isOutside {
				edges = append(edges, edge{at: f.from, outside: 1}, edge{at: f.to, outside: -1})
			} else {
				edges = append(edges, edge{at: f.from, rest: 1}, edge{at: f.to, rest: -1})
			}
		}
		slices.SortFunc(edges, func(a, b edge) int { return a.at.Compare(b.at) })

		outside, rest := 0, 0
		for i, e := range edges {
			outside, rest = outside+e.outside, rest+e.rest
			if outside <= 0 || rest > 0 {
				continue
			}

			// Spans have whole milliseconds.
			from, to := e.at.Truncate(time.Millisecond).UTC(), edges[i+1].at.Truncate(time.Millisecond).UTC()
			if n := len(holds); n > 0 && holds[n-1].Service == service && !holds[n-1].To.Before(from) {
				holds[n-1].To = instant.Max(holds[n-1].To, to)
			} else if from.Before(to) {
				holds = append(holds, api.OutsideHold{Service: service, From: from, To: to})
			}
		}
	}
	return holds
}
