package excuse

import (
	"testing"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// The services of one domain, whose outside sender is a relay and whose outbound mail ends at the monitor's own port.
var (
	inbound  = serviceOf(roster.Inbound, 0, 2)
	outbound = serviceOf(roster.Outbound, 2, 1)
	internal = serviceOf(roster.Internal, 2)
)

func serviceOf(d roster.Direction, crosses ...int) *roster.Service {
	providers := []roster.Provider{
		{Kind: roster.Outside, Name: "relay"}, {Kind: roster.Monitor}, {Kind: roster.Mailbox, Name: "tenant"},
	}
	return &roster.Service{
		Path: &roster.Path{Direction: d, Providers: providers, Routes: []roster.PathRoute{{Crosses: crosses}}},
	}
}

type seen = observation.Observation

var (
	underWay   = seen{Outcome: probes.InFlight}
	missing    = seen{Outcome: probes.Lost, Stage: probes.StageTransit}
	timely     = seen{Outcome: probes.Delivered, Latency: time.Second}
	late       = seen{Outcome: probes.Late, Latency: time.Hour}
	unanswered = seen{Outcome: probes.Failed, Stage: probes.StageConnect}
	rejected   = seen{Outcome: probes.Failed, Stage: probes.StageData, Reply: probes.Reply{Code: 554}}
	wrongLogin = seen{Outcome: probes.AuthFailed, Stage: probes.StageAuth, Reply: probes.Reply{Code: 535}}
	greylisted = seen{Outcome: probes.Unknown, Stage: probes.StageEnvelope, Reply: probes.Reply{Code: 450}}
	overQuota  = seen{
		Outcome: probes.Policy,
		Stage:   probes.StageEnvelope,
		Reply:   probes.Reply{Code: 552, Enhanced: "5.2.2"},
	}
	unreadable = seen{Outcome: probes.Failed, Stage: probes.StageRetrieve, IsScan: true}
)

// after returns the observation with an excuse that it was given earlier.
func after(earlier probes.Excuse, o seen) seen {
	o.Excuse = earlier
	return o
}

func TestFind(t *testing.T) {
	for name, x := range map[string]struct {
		service *roster.Service
		seen    seen
		broken  Broken
		want    probes.Excuse
	}{
		"missing mail":                         {inbound, missing, Broken{}, ""},
		"the controls fail":                    {inbound, missing, Broken{Network: true}, Network},
		"a refusal needs no clock":             {outbound, rejected, Broken{Clock: true}, ""},
		"an overloaded process":                {outbound, unanswered, Broken{Process: true}, Host},
		"greylisting":                          {outbound, greylisted, Broken{}, Greylisted},
		"one refused login":                    {outbound, wrongLogin, Broken{}, Account},
		"silence after one refused login":      {outbound, unanswered, Broken{}, ""},
		"a ban of the sending":                 {outbound, unanswered, Broken{Sending: true}, Account},
		"mail that was accepted before it":     {outbound, missing, Broken{Sending: true}, ""},
		"a ban of the reading":                 {inbound, unreadable, Broken{Reading: true}, Account},
		"broken sending, and the reading":      {internal, unreadable, Broken{Sending: true}, ""},
		"broken reading, and missing mail":     {inbound, missing, Broken{Reading: true}, ""},
		"a full mailbox refuses mail":          {internal, overQuota, Broken{Space: true}, Full},
		"a full mailbox, and the relay's mail": {inbound, missing, Broken{Space: true}, Full},
		"a full mailbox, and a silent server":  {internal, unanswered, Broken{Space: true}, ""},
		"a closed port":                        {outbound, missing, Broken{Port: true}, Port},
		"a closed port, and a silent server":   {outbound, unanswered, Broken{Port: true}, ""},
		"the relay refuses the mail":           {inbound, rejected, Broken{}, Outside},
		"the relay holds the mail":             {inbound, late, Broken{Sender: true}, Outside},
		"mail that is not overdue yet":         {inbound, underWay, Broken{Sender: true, Space: true}, ""},
		"a suppressed address":                 {inbound, missing, Broken{Address: true}, Suppressed},
		"it has never worked":                  {inbound, seen{Outcome: probes.Lost, IsSetup: true}, Broken{}, Setup},

		"an excuse outlasts the repair":      {outbound, after(Port, missing), Broken{}, Port},
		"a move by chance is taken back":     {inbound, after(Suppressed, missing), Broken{}, ""},
		"a timely arrival takes it back":     {outbound, after(Port, timely), Broken{}, ""},
		"a mailbox dates a late arrival":     {inbound, after(Network, late), Broken{}, ""},
		"our own port cannot date a delay":   {outbound, after(Network, late), Broken{}, Network},
		"mail has waited for room to arrive": {inbound, after(Full, late), Broken{}, Full},
	} {
		t.Run(name, func(t *testing.T) {
			x.seen.Overdue = 30 * time.Second
			if got := Find(Case{Observation: &x.seen, Service: x.service, Broken: x.broken}); got != x.want {
				t.Errorf("excuse when the broken parts are %+v = %q, want %q", x.broken, got, x.want)
			}
		})
	}
}

func TestEachExcuseHasOneRule(t *testing.T) {
	isListed := map[probes.Excuse]bool{}
	for _, r := range rules {
		if isListed[r.excuse] {
			t.Errorf("the excuse %q has a second row in rules, want one", r.excuse)
		}
		if r.effect == None {
			t.Errorf("the rule of the excuse %q has no effect, want one", r.excuse)
		}
		if r.words == "" {
			t.Errorf("the rule of the excuse %q has no words, want some for reports", r.excuse)
		}
		isListed[r.excuse] = true
	}
}
