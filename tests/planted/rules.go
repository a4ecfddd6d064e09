package main

// rule is a rule of the decision, with an edit that takes it out. The story must then fail.
type rule struct {
	name, story    string
	file, old, new string
}

var rules = []rule{
	{"a blockage needs a quorum", "two-of-five-fail",
		"internal/decision/quorum/quorum.go", "return voters/2 + 1", "return 1"},
	{"a quorum spans two networks", "local-one-transit",
		"internal/decision/quorum/quorum.go", "!r.AreConfined(regions)", "true"},
	{"one refused password is no outage", "password-expires",
		"internal/decision/verdict/blockage.go", "s.quorum.Agree(all) && s.spansLogins(all)", "s.quorum.Agree(all)"},
	{"one region hides no blockage", "liar-flaps",
		"internal/decision/verdict/blockage.go", "earlier != nil && earlier.isCurrent", "earlier != nil && false"},
	{"a blockage is on all routes", "two-accounts-one-refused",
		"internal/decision/verdict/run.go", " && w.testableRoutes()&^r.routes == 0", ""},
	{"slow mail is not blocked", "all-mail-is-late",
		"internal/decision/verdict/run.go", "min(2*w.latencies[gap], w.scope.timing.Deadline*9/10)", "0"},
	{"the trouble of a few domains is not that of all", "two-of-many-domains",
		"internal/decision/verdict/blockage.go", "!s.coversParts(b.evidence) || s.hasUnconfirmedPart(b) || ", ""},
	{"a second mailbox alerts", "one-mailbox-then-two",
		"internal/decision/verdict/variants.go", "len(blocked) < 2 ||", "len(blocked) < 3 ||"},
	{"content has the times of a sandbox", "slow-sandbox",
		"internal/roster/timing.go", "t.Negligible = t.Sandbox / 6\n", "t.Deadline = t.Sandbox / 6\n"},
	{"an outage explains its content canaries", "an-outage-is-not-about-content",
		"internal/decision/verdict/variants.go", "c.IsScan || c.kind != arrived &&", "c.IsScan || false &&"},
	{"a relapse during the hold wakes nobody", "relapse-during-the-hold",
		"coordinator/incident/waking.go", "troubleMemory = verdict.EndlessStop", "troubleMemory = verdict.EndlessStop / 6"},
	{"like domains are judged together", "many-domains",
		"internal/decision/verdict/judge.go", "for _, members := range r.Groups() {",
		"for members := range slices.Chunk(slices.Concat(r.Groups()...), 1) {"},
	{"a share of the mail can fail", "slow-share",
		"internal/decision/verdict/share.go", "sh.isFound = sp.isAlarmed && ", "sh.isFound = false && "},
	{"a share that is lost alerts", "a-part-refused",
		"internal/decision/verdict/share.go", "sh.losingSince = st.findLoss(sh.trials)", "_ = st.findLoss"},
	{"failures may fall on one region or account", "one-outside-account-holds",
		"internal/decision/verdict/locate.go", "maxIsolated = 8", "maxIsolated = 0"},
	{"a mailbox that is away briefly is no share", "local-nat",
		"internal/decision/verdict/share.go", "c.Known.Sub(c.Sent) < s.timing.Scale(minUnreadable)", "false"},
	{"a failure is followed up", "postmark",
		"internal/decision/verdict/doubt.go", "if len(noticed) < needed {", "if len(noticed) < needed+1000 {"},
	{"trouble tests the other directions", "another-company-fails",
		"internal/decision/verdict/suspects.go", "if isUrgent && ", "if false && isUrgent && "},
	{"the reserve limits the follow-ups", "limits-hold",
		"agent/pace/reserve.go", "size-float64(all+1) >= spared*size", "all >= 0"},
	{"sampling leaves a part of the reserve", "limits-hold",
		"agent/pace/reserve.go", ">= spared*size", ">= 0"},
	{"others send in place of a region", "others-stand-in",
		"agent/pace/turns.go", "p.replaceTurn(now, st, v, plan)", ""},
	{"a region's own trouble excuses its failures", "two-regions-offline",
		"agent/observer/local.go", "l.hasControls = total > 0", "l.hasControls, passed = total > 0, total"},
	{"an alert waits for alerts.for", "for-an-hour",
		"coordinator/incident/course.go", "sum >= alertAfter", "sum >= 0"},
	{"a stop after a waking stays new", "stop-after-a-waking",
		"coordinator/incident/alert.go", " && !x.trouble.beganAfter(m.s.LastWaking)", ""},
	{"short blockages add up", "short-and-often",
		"coordinator/incident/course.go", "sum += added.Length()", "sum = added.Length()"},
	{"a short blockage is watched for a relapse", "short-stalls",
		"internal/decision/verdict/doubt.go", "f.watchForRelapse(b, wait)", ""},
	{"a single host tests as soon as its network is back", "alone-and-offline",
		"agent/pace/turns.go", "st.missed = l", "st.missed = nil"},
	{"a backlog is no recovery", "only-the-backlog-arrives",
		"coordinator/incident/closing.go", "v.Proof.Lacks(o.now) && !o.now", "false && !o.now"},
	{"an earlier backlog ends no blockage", "stop-beside-a-backlog",
		"internal/decision/verdict/run.go", "r.arrivals = s.dropStragglers(r.arrivals)", ""},
	{"the hold grows with each relapse", "mimecast-2019",
		"coordinator/incident/course.go", "h.relapse(lull, o.timing)", ""},
	{"other suspects are a new incident", "another-company-fails",
		"coordinator/incident/machine.go", "if o.handOver() {", "if false {"},
	{"an outage does not also alert as blind", "refusal-with-a-bad-clock",
		"coordinator/incident/episode.go", " && !isOffline && !v.IsSettingUp && !m.hasAlerted(service)", " && !isOffline && !v.IsSettingUp"},
}

func ruleBugs() (all []bug) {
	for _, r := range rules {
		all = append(all, bug{
			name:     "rule: " + r.name,
			file:     r.file,
			old:      r.old,
			new:      r.new,
			packages: "./tests/scenario",
			run:      "^TestStories$/^" + r.story + "$",
		})
	}
	return all
}
