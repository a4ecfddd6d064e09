package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// inbound leads from a free account at Google through a gateway to a tenant at Google.
var inbound = roster.Service{Name: "in", Path: &roster.Path{
	Providers: []roster.Provider{
		{Kind: roster.Outside, Name: "google"}, {Kind: roster.DNS, Name: "example.com"},
		{Kind: roster.Gateway, Name: "mimecast"}, {Kind: roster.Mailbox, Name: "google"},
	},
	Hosts:  [][]string{{"google.com"}, nil, {"mimecast.com"}, {"google.com"}},
	Routes: []roster.PathRoute{{Name: "r", Crosses: []int{0, 1, 2, 3}}},
}}

func rowThrough(outcome probes.Outcome, hosts ...string) history.Row {
	c := probes.Canary{Service: "in", Route: "r", Outcome: outcome}
	for _, host := range hosts {
		c.Hops = append(c.Hops, probes.Hop{By: host, ID: "id"})
	}
	return history.Row{Canary: c}
}

func TestEachHopGoesToItsOwnProvider(t *testing.T) {
	bounced := rowThrough(probes.Bounced)
	bounced.Server = "192.0.2.1"
	bounced.QueueID = "id"
	bounced.Remote = "mx.mimecast.com"

	for name, x := range map[string]struct {
		row  history.Row
		want string
	}{
		"late": {
			rowThrough(probes.Late, "smtp.google.com", "mx.mimecast.com", "localhost", "mx.google.com", "2002:a05::1"),
			"outside smtp.google.com, gateway mx.mimecast.com, mailbox mx.google.com, mailbox 2002:a05::1",
		},
		"bounced": {bounced, "outside 192.0.2.1, gateway mx.mimecast.com"},
	} {
		t.Run(name, func(t *testing.T) {
			var visits []string
			for _, v := range findVisits(inbound.Path, x.row) {
				visits = append(visits, fmt.Sprint(v.provider.Kind, " ", v.By))
			}
			if got := strings.Join(visits, ", "); got != x.want {
				t.Errorf("servers that saw the mail, each with its provider:\n got %q\nwant %q", got, x.want)
			}
		})
	}
}

func TestAHostIsNamedOnlyIfChanceCannotExplainIt(t *testing.T) {
	for _, x := range []struct {
		hosts []hostCount // of mx0, mx1, ...
		want  []string
	}{
		{
			[]hostCount{{68, 0}, {44, 44}}, []string{
				"At Mimecast, all 44 late test messages (in) went through mx1.mimecast.com. " +
					"Of the 68 that went through mx0.mimecast.com, none was late.",
			},
		},
		{
			[]hostCount{{30, 1}, {44, 44}, {38, 0}}, []string{
				"At Mimecast, 44 of 45 late test messages (in) went through mx1.mimecast.com. " +
					"Of the 68 that went through its other servers, 1 was late.",
			},
		},
		{[]hostCount{{68, 0}, {44, 3}}, nil},
		{[]hostCount{{68, 20}, {44, 24}}, nil},
		{[]hostCount{{2, 0}, {44, 44}}, nil},
		{[]hostCount{{44, 44}}, nil},
	} {
		t.Run(fmt.Sprint(x.hosts), func(t *testing.T) {
			f := NewFindings(api.Incident{}, Watch{}, inbound)
			for i, n := range x.hosts {
				for k := range n.all {
					row := rowThrough(probes.Delivered, "smtp.google.com", fmt.Sprintf("mx%d.mimecast.com", i), "mx.google.com")
					if k < n.held {
						row.Latency = time.Hour
					}
					f.Add(row)
				}
			}
			if got := f.DescribeHosts(); !slices.Equal(got, x.want) {
				t.Errorf("sentences about hosts with the counts %+v:\n got %q\nwant %q", x.hosts, got, x.want)
			}
		})
	}
}
