package health

import "mailquorum/internal/wording"

// Ping is what a dead-man switch has last answered to this coordinator. The zero value means that it has accepted the
// ping, or that there is no switch.
type Ping struct {
	IsUnknown bool   // it has not answered since the start
	Refusal   string // why it has refused the ping for good
}

// findRefusedPing finds a dead-man switch that refuses this host's pings. One that does not know the check will never
// miss them, so nobody else would tell. Each host may have a switch of its own, and knows only of that.
func (v View) findRefusedPing(c causes) {
	for _, n := range v.Nodes {
		if n.Name != v.Self || v.Ping.IsUnknown {
			c.addUnknown(n.Name, DeadMan)
		}
	}
	if v.Ping.Refusal != "" {
		c.add(DeadMan, v.Self, wording.PingRefused(v.Self, v.Ping.Refusal))
	}
}
