package records

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestLatencyIsSplitAmongTheProviders(t *testing.T) {
	path := &roster.Path{
		Providers: []roster.Provider{{Kind: roster.Outside}, {Kind: roster.Gateway}, {Kind: roster.Mailbox}},
		Hosts:     [][]string{{"out.test"}, nil, {"box.test"}},
		Routes:    []roster.PathRoute{{Name: "in", Crosses: []int{0, 1, 2}}, {Name: "out", Crosses: []int{2, 1, 0}}},
	}
	sent := time.Date(2026, 11, 22, 10, 0, 0, 5e8, time.UTC)
	hop := func(by string, second int) probes.Hop {
		return probes.Hop{By: by, At: sent.Truncate(time.Second).Add(time.Duration(second) * time.Second)}
	}

	for _, c := range []struct {
		name, route string
		hops        []probes.Hop
		want        string
	}{
		{"inbound", "in", []probes.Hop{
			hop("a.out.test", 0), hop("b.internal", 1), hop("c.out.test", 1), hop("mx", 2), hop("filter", 3),
			hop("a.box.test", 7), hop("b.box.test", 8),
		}, "map[gateway:5s mailbox:3s outside:2s]"},
		{"outbound", "out", []probes.Hop{hop("box.test", 0), hop("mx", 1), hop("out.test", 4)},
			"map[gateway:3s mailbox:1s outside:6s]"},
		{"Amazon SES adds no field", "in", []probes.Hop{hop("mx.gateway.test", 2), hop("a.box.test", 7)},
			"map[gateway:5s mailbox:3s outside:2s]"},
		{"Mailgun names a container", "in", []probes.Hop{
			hop("0a1b2c3d4e5f", 0), hop("mx.gateway.test", 2), hop("a.box.test", 7),
		}, "map[gateway:5s mailbox:3s outside:2s]"},
		{"past the gateway", "in", []probes.Hop{hop("out.test", 0), hop("box.test", 1)}, "map[]"},
		{"unknown receiver", "in", []probes.Hop{hop("out.test", 0), hop("mx", 1), hop("store", 2)}, "map[]"},
		{"a wrong clock", "in", []probes.Hop{hop("out.test", 0), hop("mx", 60), hop("box.test", 2)}, "map[]"},
		{"no date", "in", []probes.Hop{hop("out.test", 0), {By: "mx"}, hop("box.test", 2)}, "map[]"},
		{"no fields", "in", nil, "map[]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := splitLatency(path, probes.Canary{Route: c.route, Sent: sent, Latency: 10 * time.Second, Hops: c.hops})
			if fmt.Sprint(got) != c.want {
				t.Errorf("parts of a latency of 10s, by kind of provider = %v, want %s", got, c.want)
			}
		})
	}
}
