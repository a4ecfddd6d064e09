package excuse

// The pages in testdata give each rule as a table. One region decides about one message at a time, so a line is a
// message here. The command "find" answers with the excuse of each:
//
//	find inbound broken=network
//	missing
//	late
//	----
//	missing: network
//	late: none
//
// The first argument is one of the services below, and each line is one of the fates. These arguments may follow:
//
//	broken=(port,clock)  has the fields of Broken that are set, and "mx" for the domain's MX records
//	earlier=port         is the excuse that the message was given before
//	setup                says that the service had never worked
//	own-address          says that it is a content canary with another recipient than the plain ones

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// The providers of the domain.
const (
	outsider = iota
	secondOutsider
	monitor
	gateway
	tenant
)

// services has the kinds of mail. Each message takes the first route.
var services = map[string]*roster.Service{
	"inbound":          newService(roster.Inbound, []int{outsider, gateway, tenant}),
	"internal":         newService(roster.Internal, []int{tenant}),
	"outbound":         newService(roster.Outbound, []int{tenant, gateway, outsider}),
	"outbound-to-port": newService(roster.Outbound, []int{tenant, gateway, monitor}),
	"outbound-to-two": newService(roster.Outbound,
		[]int{tenant, gateway, outsider}, []int{tenant, gateway, secondOutsider}),
	"single-route": {},
}

// overdue is how long mail may take on each route.
const overdue = 30 * time.Second

var sent = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

var fates = map[string]observation.Observation{
	// The message was accepted.
	"timely":    {Outcome: probes.Delivered, Latency: overdue},
	"late":      {Outcome: probes.Delivered, Latency: overdue + time.Second},
	"junked":    {Outcome: probes.Junked, Latency: time.Second},
	"waited":    {Outcome: probes.Delivered, Latency: time.Second, HasWaited: true},
	"under-way": {Outcome: probes.InFlight, Known: sent.Add(overdue)},
	"overdue":   {Outcome: probes.InFlight, Known: sent.Add(overdue + time.Second)},
	"missing":   {Outcome: probes.Lost, Stage: probes.StageTransit},

	"bounced":             {Outcome: probes.Bounced, Stage: probes.StageTransit, Refusers: 1 << gateway},
	"bounced-by-outsider": {Outcome: probes.Bounced, Stage: probes.StageTransit, Refusers: 1 << outsider},
	"bounced-by-our-port": {Outcome: probes.Bounced, Stage: probes.StageTransit, Refusers: 1 << monitor},
	"no-such-user":        {Outcome: probes.Bounced, Stage: probes.StageTransit, Reply: probes.Reply{Code: 550, Enhanced: "5.1.1"}},
	"unauthenticated": {
		Outcome: probes.Bounced, Stage: probes.StageTransit, Refusers: 1 << outsider,
		Reply: probes.Reply{Code: 550, Enhanced: "5.7.26"},
	},
	"taken-for-spam": {
		Outcome: probes.Bounced, Stage: probes.StageTransit, Refusers: 1 << outsider,
		Reply: probes.Reply{Code: 550, Enhanced: "5.7.1", Text: "Message rejected as spam (spf=pass dkim=pass)"},
	},

	// Its submission failed.
	"unresolved":      {Outcome: probes.Failed, Stage: probes.StageResolve},
	"unanswered":      {Outcome: probes.Failed, Stage: probes.StageConnect},
	"proxy-error":     {Outcome: probes.Unknown, Stage: probes.StageConnect},
	"bad-certificate": {Outcome: probes.Failed, Stage: probes.StageTLS},
	"login-error":     {Outcome: probes.Failed, Stage: probes.StageAuth},
	"wrong-password":  newRefusal(probes.AuthFailed, probes.StageAuth, 535, "5.7.8"),
	"greylisted":      newRefusal(probes.Unknown, probes.StageEnvelope, 450, "4.7.1"),
	"deferred":        newRefusal(probes.Failed, probes.StageEnvelope, 451, "4.3.0"),
	"throttled":       newRefusal(probes.Throttled, probes.StageEnvelope, 450, "4.7.0"),
	"sender-refused":  newRefusal(probes.Policy, probes.StageEnvelope, 550, "5.7.1"),
	"over-quota":      newRefusal(probes.Policy, probes.StageEnvelope, 552, "5.2.2"),
	"rejected":        newRefusal(probes.Failed, probes.StageData, 554, "5.0.0"),
	"may-be-accepted": newRefusal(probes.Ambiguous, probes.StageData, 451, "4.3.0"),

	// The mailbox could not be read.
	"unreadable":        {IsScan: true, Outcome: probes.Failed, Stage: probes.StageRetrieve},
	"scan-unanswered":   {IsScan: true, Outcome: probes.Failed, Stage: probes.StageConnect},
	"scan-login-denied": {IsScan: true, Outcome: probes.Failed, Stage: probes.StageRetrieve, RefusesLogin: true},
	"scan-over-limit":   {IsScan: true, Outcome: probes.Policy, Stage: probes.StageRetrieve},
	"scan-proxy-error":  {IsScan: true, Outcome: probes.Unknown, Reply: probes.Reply{Code: 407}},
	"readable-again":    {IsScan: true, Outcome: probes.Failed, Stage: probes.StageRetrieve, Latency: time.Hour},
}

func newRefusal(outcome probes.Outcome, stage probes.Stage, code int, enhanced string) observation.Observation {
	return observation.Observation{Outcome: outcome, Stage: stage, Reply: probes.Reply{Code: code, Enhanced: enhanced}}
}

func newService(d roster.Direction, routes ...[]int) *roster.Service {
	path := &roster.Path{Direction: d, Providers: []roster.Provider{
		outsider:       {Kind: roster.Outside, Name: "first"},
		secondOutsider: {Kind: roster.Outside, Name: "second"},
		monitor:        {Kind: roster.Monitor},
		gateway:        {Kind: roster.Gateway},
		tenant:         {Kind: roster.Mailbox},
	}}
	for _, crosses := range routes {
		path.Routes = append(path.Routes, roster.PathRoute{Crosses: crosses})
	}
	return &roster.Service{Path: path}
}

func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) { datadriven.RunTest(t, path, runFind) })
}

func runFind(t *testing.T, d *datadriven.TestData) (answer string) {
	if d.Cmd != "find" || len(d.CmdArgs) == 0 || services[d.CmdArgs[0].Key] == nil {
		d.Fatalf(t, "the command is %q, want find and a service", d.FullCmd())
	}

	for fate := range strings.SplitSeq(d.Input, "\n") {
		c := Case{Observation: readObservation(t, fate), Service: services[d.CmdArgs[0].Key]}
		for _, arg := range d.CmdArgs[1:] {
			applyArgument(t, &c, arg)
		}
		answer += fmt.Sprintf("%s: %s\n", fate, cmp.Or(Find(c), "none"))
	}
	return answer
}

func readObservation(t *testing.T, fate string) *observation.Observation {
	o, isKnown := fates[fate]
	if !isKnown {
		t.Fatalf("unknown fate %q", fate)
	}
	o.Sent, o.Known, o.Overdue = sent, cmp.Or(o.Known, sent), overdue
	return &o
}

func applyArgument(t *testing.T, c *Case, arg datadriven.CmdArg) {
	b := &c.Broken
	parts := map[string]*bool{
		"network": &b.Network, "clock": &b.Clock, "process": &b.Process, "port": &b.Port, "sender": &b.Sender,
		"sending": &b.Sending, "reading": &b.Reading, "space": &b.Space, "receiver": &b.Receiver, "address": &b.Address,
		"mx": &c.IsMXBroken,
	}

	switch arg.Key {
	case "broken":
		for _, part := range arg.Vals {
			if parts[part] == nil {
				t.Fatalf("unknown part %q", part)
			}
			*parts[part] = true
		}
	case "earlier":
		c.Excuse = probes.Excuse(arg.SingleVal(t))
		if ruleOf(c.Excuse).excuse == "" {
			t.Fatalf("unknown excuse %q", c.Excuse)
		}
	case "own-address":
		c.HasOwnAddress = true
	case "setup":
		c.IsSetup = true
	default:
		t.Fatalf("unknown argument %q", arg.Key)
	}
}
