package sla

import (
	"testing"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/roster"
)

var stateNames = map[State]string{
	Unknown: "unknown", Up: "up", Degraded: "degraded", Losing: "losing", Down: "down",
	SharedLosing: "shared losing", Shared: "shared",
}

func TestChargedTo(t *testing.T) {
	gateway := roster.Provider{Kind: roster.Gateway, Name: "acme"}
	tenant := roster.Provider{Kind: roster.Mailbox, Name: "google"}
	outside := roster.Provider{Kind: roster.Outside, Name: "google"}

	for name, x := range map[string]struct {
		state    downtime.State
		suspects []roster.Provider
		want     State // for the tenant
	}{
		"named alone":              {downtime.Down, []roster.Provider{tenant}, Down},
		"one of two":               {downtime.Down, []roster.Provider{gateway, tenant}, Shared},
		"or its own free accounts": {downtime.Down, []roster.Provider{outside, tenant}, Shared},
		"nobody named":             {downtime.Down, nil, Shared},
		"another named":            {downtime.Down, []roster.Provider{gateway}, Up},
		"delayed":                  {downtime.Degraded, nil, Degraded},
		"delayed by another":       {downtime.Degraded, []roster.Provider{gateway}, Up},
		"a share":                  {downtime.Losing, []roster.Provider{tenant}, Losing},
		"a share, one of two":      {downtime.Losing, []roster.Provider{gateway, tenant}, SharedLosing},
		"not measured":             {downtime.Unknown, nil, Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			if got := ChargedTo(tenant.Name)(downtime.Span{State: x.state, Suspects: x.suspects}); got != x.want {
				t.Errorf("state for the tenant, with the suspects %v = %q, want %q",
					x.suspects, stateNames[got], stateNames[x.want])
			}
		})
	}
}
