package main

// troubleBugs hold our own trouble against a provider, or let it hide a real outage.
var troubleBugs = []bug{
	{
		name:     "own trouble: an old session proves that mail is absent",
		file:     "probes/reader/login.go",
		old:      `return r.login.isCheck && !r.login.hasFound && time.Since(r.login.began) < trustedGaps*r.cfg.LoginGap`,
		new:      `return true`,
		packages: "./internal/demo",
		run:      "^TestTroubleInAllRegionsIsOurs$/stale",
	},
	{
		name:     "own trouble: slow reading counts as slow mail",
		file:     "agent/track.go",
		old:      `if s.At.Sub(absent) <= clockSkew {`,
		new:      `if true {`,
		packages: "./internal/demo",
		run:      "^TestTroubleInAllRegionsIsOurs$/throttled",
	},
	{
		name:     "own trouble: the agent waits for its disk",
		file:     "agent/journal/write.go",
		old:      `j.syncBy(j.WriteSoon)`,
		new:      `j.syncBy(j.Write)`,
		packages: "./internal/demo",
		run:      "^TestTroubleInAllRegionsIsOurs$/disk",
	},
	{
		name:     "own trouble: a stall goes unnoticed",
		file:     "agent/agent.go",
		old:      `a.selfCheck.stalls.tick(now)`,
		new:      ``,
		packages: "./internal/demo",
		run:      "^TestTroubleInAllRegionsIsOurs$/starved",
	},
	{
		name:     "own trouble: a resolver is always believed",
		file:     "agent/selfcheck.go",
		old:      `if !differs || s.hasVaried(to) && !isReferenceWrong {`,
		new:      `if !differs || !isReferenceWrong || true {`,
		packages: "./internal/demo",
		run:      "^TestAResolverThatLiesBlamesNobody$/one_name",
	},
	{
		name:     "own trouble: closed ports are never suspected",
		file:     "agent/ports.go",
		old:      `return isAnySilent && ctx.Err() == nil`,
		new:      `return isAnySilent && false`,
		packages: "./internal/demo -searches 4",
		run:      "^TestSearchOwnTrouble$",
	},
	{
		name: "own trouble: a server that is down is taken for closed ports",
		file: "agent/ports.go",
		old: `failed.Port {
			return false`,
		new: `failed.Port {
			return true`,
		packages: "./internal/demo -searches 10",
		run:      "^TestSearchOutageBesideOwnTrouble$",
	},
	{
		name:     "own trouble: no new login is made, so nothing is ever absent",
		file:     "probes/reader/login.go",
		old:      `return r.login.hasScanned && !r.isTrusted() &&`,
		new:      `return false &&`,
		packages: "./internal/demo -searches 10",
		run:      "^TestSearchOutageBesideOwnTrouble$",
	},
	{
		name:     "own trouble: split DNS is taken for a lie",
		file:     "agent/selfcheck.go",
		old:      `return time.Since(s.varied[to.Host]) < variedFor`,
		new:      `return false`,
		packages: "./internal/demo",
		run:      "^TestSplitDNSHidesNoOutage$",
	},
	{
		name:     "own trouble: a company that was silent before is taken for closed ports",
		file:     "agent/ports.go",
		old:      ` && !peer.failsAlone`,
		new:      ``,
		packages: "./internal/demo",
		run:      "^TestADeadOutsideProviderHidesNoOutage$",
	},
}
