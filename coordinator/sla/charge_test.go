package sla

import (
	"slices"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestChargeMinutes(t *testing.T) {
	from := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	gateway := roster.Party{Kind: roster.Gateway, Name: "acme"}
	tenant := roster.Party{Kind: roster.Mailbox, Name: "google"}
	outside := roster.Party{Kind: roster.Outside, Name: "google"}
	down := func(begin, end time.Duration, suspects ...roster.Party) api.Downtime {
		return api.Downtime{From: from.Add(begin * time.Second), To: from.Add(end * time.Second), Suspects: suspects}
	}

	for name, x := range map[string]struct {
		downtimes []api.Downtime
		want      []State // for the tenant, of three minutes that were down
	}{
		"named alone":                {[]api.Downtime{down(50, 180, tenant)}, []State{Down, Down, Down}},
		"still named alone":          {[]api.Downtime{{From: from, Suspects: []roster.Party{tenant}}}, []State{Down, Down, Down}},
		"one of two":                 {[]api.Downtime{down(0, 180, gateway, tenant)}, []State{Shared, Shared, Shared}},
		"or its own free accounts":   {[]api.Downtime{down(0, 180, outside, tenant)}, []State{Shared, Shared, Shared}},
		"nobody named":               {[]api.Downtime{down(0, 180)}, []State{Shared, Shared, Shared}},
		"no downtime":                {nil, []State{Shared, Shared, Shared}},
		"the culprit changes":        {[]api.Downtime{down(0, 100, gateway), down(100, 180, tenant)}, []State{Up, Up, Down}},
		"after its own downtime":     {[]api.Downtime{down(0, 50, tenant)}, []State{Down, Shared, Shared}},
		"after the other's downtime": {[]api.Downtime{down(0, 50, gateway)}, []State{Up, Up, Shared}},
	} {
		got := ChargeMinutes(tenant.Name, from, []State{Down, Down, Down, Degraded, Unknown}, time.Minute, x.downtimes)
		if want := append(x.want, Up, Unknown); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
