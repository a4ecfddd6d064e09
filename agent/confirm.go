package agent

import (
	"slices"
	"sync"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/node"
	"mailquorum/internal/roster"
	"mailquorum/internal/wire"
)

// confirmRequest asks every region to probe a service now. It names its sender's newest report
// and expires with it, so it cannot be replayed.
type confirmRequest struct {
	Service uint16 `cbor:"1,keyasint"` // index into Roster.Services
	Boot    uint64 `cbor:"2,keyasint"`
	Seq     uint64 `cbor:"3,keyasint"`
}

// confirmer asks other regions to confirm a suspicion, and serves their requests.
type confirmer struct {
	node   *node.Node
	routes []*route

	mu      sync.Mutex
	last    map[requestKey]time.Time // when a request was last admitted
	budgets []confirmBudget          // one for each route
}

type requestKey struct {
	node    string
	service int
}

func newConfirmer(n *node.Node, routes []*route) *confirmer {
	full := confirmBudget{tokens: roster.ConfirmBurst, per: n.Timing.ConfirmEvery()}
	return &confirmer{node: n, routes: routes, last: map[requestKey]time.Time{}, budgets: slices.Repeat([]confirmBudget{full}, len(routes))}
}

// sendRequests asks all regions, this one included, to probe the services with these indexes.
func (c *confirmer) sendRequests(services []int) {
	for _, service := range services {
		if c.admitRequest(c.node.Name, service) {
			req := confirmRequest{Service: uint16(service)}
			req.Boot, req.Seq = c.node.ReportNumber()
			c.count("sent")
			c.node.Send(roster.Agent, c.node.Seal(wire.KindConfirm, wire.Marshal(&req)))
		}
	}
}

// receiveRequest serves another agent's request, and reports whether it did.
func (c *confirmer) receiveRequest(e wire.Envelope, _ []byte) bool {
	var req confirmRequest
	if err := wire.Unmarshal(e.Body, &req); err != nil || int(req.Service) >= len(c.node.Roster.Services) {
		c.node.CountMessage(wire.ErrMalformed)
		return false
	}
	board, t := c.node.Board(), c.node.Timing
	sender := board.Entry(e.Node)
	if sender == nil || !sender.Node.IsAgent() || req.Boot != sender.Report.Boot {
		return false
	}
	if age, known := board.ReportAge(time.Now(), sender); !known || age > t.Fresh || req.Seq+uint64(t.Fresh/t.Alert) < sender.Report.Seq {
		c.count("expired")
		return false
	}
	if !c.admitRequest(e.Node, int(req.Service)) {
		c.count("refused")
		return false
	}
	return true
}

// admitRequest schedules canaries for one request per node and service in a quarter of an interval.
func (c *confirmer) admitRequest(from string, service int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, key := time.Now(), requestKey{from, service}
	if now.Sub(c.last[key]) < c.node.Timing.Interval/4 {
		return false
	}
	c.last[key] = now
	for _, r := range c.selectRoutes(service) {
		if !r.schedule.loginRefused.Load() && !r.schedule.inIncident.Load() {
			c.scheduleCanaries(now, r, &c.budgets[slices.Index(c.routes, r)])
		}
	}
	return true
}

// selectRoutes returns the routes that confirm a suspicion of a service. Naming the party at fault takes
// all routes of its domain.
func (c *confirmer) selectRoutes(service int) []*route {
	s := c.node.Roster.Services[service]
	if s.Path != nil {
		return slices.DeleteFunc(slices.Clone(c.routes), func(r *route) bool { return domainKey(r.service()) != domainKey(s) })
	}
	return evidence.SelectConfirming(providerRoutes(c.routes, s.Provider), func(r *route) bool { return r.serviceIndex == service })
}

// scheduleCanaries has a route send a canary now, and another one Timing.Confirm later.
func (c *confirmer) scheduleCanaries(now time.Time, r *route, budget *confirmBudget) {
	for _, delay := range []time.Duration{0, c.node.Timing.Confirm} {
		if !budget.take(now) {
			c.count("refused")
			return
		}
		c.count("honoured")
		r.schedule.confirmAfter(delay)
	}
}

func (c *confirmer) count(result string) {
	c.node.Metrics.Counter("mailquorum_confirm_requests_total", result, c.node.Self.Region).Inc()
}

// confirmBudget is a token bucket for confirmation canaries. Each route has its own, so a failure
// of many services is confirmed as fast as a failure of one.
type confirmBudget struct {
	tokens   float64 // at most roster.ConfirmBurst
	refilled time.Time
	per      time.Duration // for one new token
}

// take spends a token if there is one.
func (b *confirmBudget) take(now time.Time) bool {
	b.tokens = min(roster.ConfirmBurst, b.tokens+float64(now.Sub(b.refilled))/float64(b.per))
	b.refilled = now
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}
