package main

import "path"

// decisionBugs are small mistakes in the decision's rules. The tests of the same package must catch each.
var decisionBugs = []bug{
	inDecision("a quorum may lie in one network", "quorum/quorum.go", " && !r.AreConfined(regions)", ""),
	inDecision("a region that is still joining votes", "quorum/quorum.go", "!r.IsJoining(r.Regions[region].Name)", "true"),
	inDecision("the first region dates what a quorum saw", "quorum/quorum.go", "return value(region)", "return value(order[0])"),
	inDecision("the first region's arrival dates the end of a blockage", "verdict/blockage.go",
		"return s.firstArrival(region, b.until) })",
		"return instant.Min(s.firstArrival(region, b.until), cmp.Or(s.firstArrival(0, b.until), s.firstArrival(region, b.until))) })"),
	inDecision("one region's arrival counts as the quorum's newest", "verdict/judge.go",
		"return s.regions[region].arrived })", "return instant.Max(s.regions[region].arrived, s.regions[0].arrived) })"),
	inDecision("one expired shared password is an outage", "verdict/blockage.go", " && s.spansLogins(all)", ""),
	inDecision("a silent region's old failures keep a blockage current", "verdict/blockage.go", " || !s.states[r.region].Fresh", ""),
	inDecision("a lone region needs only two failures", "verdict/run.go", "max(n, 2*n/s.quorum.Size())", "n"),
	inDecision("failures on one route of two make a blockage", "verdict/run.go", " && w.testableRoutes()&^r.routes == 0", ""),
	inDecision("one region decides that the MX records are broken", "verdict/judge.go", "g.quorum.Agree(agreeing)", "agreeing != 0"),
	inDecision("the verdict's cache misses that a region abstains", "verdict/judge.go", " && a.Abstains == b.Abstains", ""),
	inDecision("exactly a quorum counts as blind", "verdict/verdict.go",
		"!quorum.IsMajority(v.CanTell(), v.N)", "v.CanTell() < v.Q || v.N > 1 && v.CanTell() == v.Q"),
	{
		name:     "decision: a backlog makes the monitor blind",
		file:     "coordinator/incident/episode.go",
		old:      "v.IsMajority(fails)",
		new:      "v.Count(fails) < 0",
		packages: "./coordinator/incident",
		run:      "^TestRules$",
	},
}

func inDecision(name, file, old, new string) bug {
	file = path.Join("internal/decision", file)
	return bug{name: "decision: " + name, file: file, old: old, new: new, packages: "./" + path.Dir(file) + " -short", run: "."}
}
