package main

// endsBugs take our own port or a relay for the domain.
var endsBugs = []bug{
	{
		name:     "own end: a failure does not wait for the control canary",
		file:     "agent/observer/ends.go",
		old:      `isCovered = e.lacksControls(c) || e.port.covers(c, e.timing)`,
		new:      `isCovered = true`,
		packages: "./tests/cluster",
		run:      "^TestTruthTable$/port_25_is_closed_at_all$",
	},
	{
		name:     "own end: a relay that holds mail is taken for the domain",
		file:     "agent/observer/ends.go",
		old:      `if isPortOpen && !s.wanted.IsZero() &&`,
		new:      `if false && !s.wanted.IsZero() &&`,
		packages: "./tests/cluster",
		run:      "^TestTruthTable$/the_relay_holds$",
	},
	{
		name:     "own end: a restart closes no port",
		file:     "agent/region/restart.go",
		old:      `g.observer.RecordStart(now, past.IsPortKept)`,
		new:      ``,
		packages: "./tests/cluster",
		run:      "^TestMailThatMayHaveMetOurClosedPortIsUnknown$/restart",
	},
	{
		name:     "own end: a reload closes the port",
		file:     "daemon/agent.go",
		old:      `IsPortKept: p.port.keepAt(portAddress),`,
		new:      `IsPortKept: p.port.keepAt(portAddress) && false,`,
		packages: "./tests/cluster",
		run:      "^TestNoOutboundOutageIsExcusedWithoutEvidence$/the_hosts_reload",
	},
	{
		name:     "own end: a stranger excuses an outage",
		file:     "probes/receiver/limits.go",
		old:      `evicted.standing() == familiar && !mayBeProxy`,
		new:      `evicted.standing() != stranger || !mayBeProxy`,
		packages: "./tests/cluster",
		run:      "^TestNoOutboundOutageIsExcusedWithoutEvidence$/strangers",
	},
	{
		name:     "own end: a control canary that was never sent excuses an outage",
		file:     "agent/observer/ends.go",
		old:      `case e.isControlMissing():`,
		new:      `case true:`,
		packages: "./agent/observer",
		run:      "^TestAControlCanaryThatWasNotSentExcusesNothing$",
	},
	{
		name:     "own end: one arrival shows that all servers of a gateway are back",
		file:     "agent/observer/ends.go",
		old:      `!e.hasStraggler(from, c.AttemptStart(), feed)`,
		new:      `true`,
		packages: "./agent/observer",
		run:      "^TestOneArrivalDoesNotShowThatAllServersAreBack$",
	},
	{
		name:     "own end: a suppressed address is kept",
		file:     "agent/observer/address.go",
		old:      `a.plus = test.Plus`,
		new:      `_ = test.Plus`,
		packages: "./tests/cluster",
		run:      "^TestTruthTable$/the_relay_suppresses_the_address$",
	},
}
