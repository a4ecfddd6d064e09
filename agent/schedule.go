package agent

import (
	"context"
	"hash/fnv"
	"slices"
	"sync/atomic"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/node"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// schedule decides when a route sends its next canary. It is safe for concurrent use.
type schedule struct {
	interval time.Duration
	phase    float64
	confirm  chan struct{} // a confirmation canary is due
	changed  chan struct{} // the pace has changed

	inIncident atomic.Bool // the route is in trouble during an open incident, and sends faster
	// Providers lock an account after many wrong passwords. So a route whose login is refused
	// keeps the plain interval during an incident, and sends no confirmation canaries.
	loginRefused atomic.Bool
}

// newSchedule spreads the canaries of all regions and of the provider's routes evenly over the
// interval. The provider's name shifts them, so that providers do not collide.
func newSchedule(n *node.Node, r *route, all []*route) *schedule {
	regions := n.Roster.VotingRegions(n.Roster.Services[r.serviceIndex].Name)
	siblings := providerRoutes(all, r.provider)
	own := slices.IndexFunc(regions, func(g roster.Region) bool { return g.Name == n.Self.Region })
	phase := hashFraction(r.provider) + evidence.Phase(max(own, 0), max(len(regions), 1), slices.Index(siblings, r), len(siblings))
	return &schedule{interval: n.Timing.Interval, phase: phase, confirm: make(chan struct{}, 4), changed: make(chan struct{}, 1)}
}

func providerRoutes(all []*route, provider string) []*route {
	return slices.DeleteFunc(slices.Clone(all), func(r *route) bool { return r.provider != provider })
}

// next blocks until a canary is due. It returns ok = false when ctx ends.
func (s *schedule) next(ctx context.Context) (confirm, ok bool) {
	for {
		interval := s.interval
		if s.inIncident.Load() && !s.loginRefused.Load() {
			interval /= roster.OpenSpeedup
		}
		select {
		case <-ctx.Done():
			return false, false
		case <-s.changed:
		case <-s.confirm:
			if !s.loginRefused.Load() {
				return true, true
			}
		case <-time.After(time.Until(nextSlot(time.Now(), interval, s.phase))):
			return false, true
		}
	}
}

// confirmAfter adds a confirmation canary: it is evidence, but no statistic counts it.
func (s *schedule) confirmAfter(delay time.Duration) {
	time.AfterFunc(delay, func() { trySend(s.confirm) })
}

func (s *schedule) setInIncident(open bool) {
	if s.inIncident.Swap(open) != open {
		trySend(s.changed)
	}
}

// recordLogin takes the result of a submission. One that ended before the login changes nothing.
func (s *schedule) recordLogin(err *probes.Error) {
	refused := err != nil && err.Outcome == probes.AuthFailed
	if (refused || err == nil || err.Stage > probes.StageAuth) && s.loginRefused.Swap(refused) != refused {
		trySend(s.changed)
	}
}

func hashFraction(s string) float64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	x := h.Sum64() * 0x9e3779b97f4a7c15 // FNV alone leaves the high bits of short names alike
	return float64(x>>11) / (1 << 53)
}

// nextSlot returns the first time after now at which a route with this phase is due. Slots follow
// the wall clock, so all regions share them.
func nextSlot(now time.Time, interval time.Duration, phase float64) time.Time {
	since := time.Duration(now.UnixNano()) - time.Duration(phase*float64(interval))
	return now.Add(interval - (since%interval+interval)%interval)
}
