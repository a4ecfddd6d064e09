package sla

import (
	"testing"

	"mailquorum/coordinator/records/timeline"
	"mailquorum/internal/roster"
)

func TestChargedTo(t *testing.T) {
	gateway := roster.Provider{Kind: roster.Gateway, Name: "acme"}
	tenant := roster.Provider{Kind: roster.Mailbox, Name: "google"}
	outside := roster.Provider{Kind: roster.Outside, Name: "google"}

	for name, x := range map[string]struct {
		state    timeline.State
		suspects []roster.Provider
		want     State // for the tenant
	}{
		"named alone":              {timeline.Down, []roster.Provider{tenant}, Down},
		"one of two":               {timeline.Down, []roster.Provider{gateway, tenant}, Shared},
		"or its own free accounts": {timeline.Down, []roster.Provider{outside, tenant}, Shared},
		"nobody named":             {timeline.Down, nil, Shared},
		"another named":            {timeline.Down, []roster.Provider{gateway}, Up},
		"delayed":                  {timeline.Degraded, nil, Degraded},
		"delayed by another":       {timeline.Degraded, []roster.Provider{gateway}, Up},
		"a share":                  {timeline.Losing, []roster.Provider{tenant}, Losing},
		"a share, one of two":      {timeline.Losing, []roster.Provider{gateway, tenant}, SharedLosing},
		"not measured":             {timeline.Unknown, nil, Unknown},
	} {
		if got := ChargedTo(tenant.Name)(timeline.Span{State: x.state, Suspects: x.suspects}); got != x.want {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}
