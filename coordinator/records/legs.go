package records

import (
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// legSample is how many canaries the times of the legs rest on.
const legSample = 30

// ReadLegs returns how long a service's mail usually stays with each kind of provider, or nil. It uses the
// newest of the arrivals that were not delayed, so the times outlast an outage. They are means, because
// Received fields count whole seconds.
func (rs *Records) ReadLegs(
	service string, arrived []downtime.Canary, delayedAfter time.Duration,
) (map[roster.ProviderKind]time.Duration, error) {
	s, _ := rs.Node.Roster.Service(service)
	timely := slices.DeleteFunc(slices.Clone(arrived), func(x downtime.Canary) bool { return x.Latency > delayedAfter })
	if s.Path == nil || s.Path.Direction == roster.Internal || len(timely) == 0 {
		return nil, nil
	}

	from := timely[max(0, len(timely)-legSample)].Sent
	to := timely[len(timely)-1].Sent.Add(time.Millisecond)
	legs := map[roster.ProviderKind]time.Duration{}
	counted := 0
	_, err := rs.History.ReadCanaries(service, from, to, func(r history.Row) {
		if split := splitLatency(s.Path, r.Canary); split != nil && r.Latency <= delayedAfter {
			counted++
			for kind, took := range split {
				legs[kind] += took
			}
		}
	})

	for kind := range legs {
		legs[kind] /= time.Duration(counted)
	}
	return legs, err
}

// splitLatency divides the latency of a canary that has arrived among the providers of its route. The gateway
// gets all hosts between the sender's and the receiver's, so its own need not be known. The sender's time
// begins when we send. It returns nil if the Received fields do not fit the route, or if a clock is off by more
// than their precision.
func splitLatency(path *roster.Path, c probes.Canary) map[roster.ProviderKind]time.Duration {
	route, ok := path.Route(c.Route)
	if !ok {
		return nil
	}
	sender := route.Crosses[0]
	receiver := route.Crosses[len(route.Crosses)-1]

	owners := blame.FindOwners(path, c.Route, c.Hops)
	left := 0 // the first hop after the sender's last; Amazon SES has none
	for i, o := range owners {
		if o.Provider == sender {
			left = i + 1
		}
	}
	if left == 0 && len(c.Hops) > 0 && owners[0].Provider == blame.Nobody && !strings.Contains(c.Hops[0].By, ".") {
		left = 1 // Mailgun signs with the name of a container
	}
	between := slices.Index(owners[left:], blame.Owner{Provider: receiver})
	hasGateway := path.OfKind(roster.Gateway) != 0
	missesGateway := hasGateway && between == 0
	if between < 0 || missesGateway {
		return nil
	}
	if !hasGateway {
		between = 0
	}

	leftAt := c.Hops[left].At.Sub(c.Sent)
	enteredAt := c.Hops[left+between].At.Sub(c.Sent)
	if leftAt < -time.Second || enteredAt < leftAt || enteredAt > c.Latency+time.Second {
		return nil
	}

	// A field's time is rounded down, by half a second in the mean.
	leftAt = min(max(0, leftAt+time.Second/2), c.Latency)
	enteredAt = min(max(leftAt, enteredAt+time.Second/2), c.Latency)
	split := map[roster.ProviderKind]time.Duration{
		path.Providers[sender].Kind:   leftAt,
		path.Providers[receiver].Kind: c.Latency - enteredAt,
	}
	if hasGateway {
		split[roster.Gateway] = enteredAt - leftAt
	}
	return split
}
