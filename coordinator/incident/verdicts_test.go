package incident

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// newVerdict makes every verdict of this package's tests. It has a ballot for each region, and counts that match them.
func newVerdict(ro *roster.Roster, service string, ballotOf func(region string) verdict.Ballot) *verdict.Verdict {
	v := &verdict.Verdict{Service: service, Ballots: make([]verdict.Ballot, 0, len(ro.Regions))}
	for _, region := range ro.Regions {
		b := ballotOf(region.Name)
		b.Region = region
		if ro.IsJoining(region.Name) {
			v.Joining = append(v.Joining, b)
		} else {
			v.Ballots = append(v.Ballots, b)
		}
	}

	count := func(o vote.Opinion) int { return v.Count(func(b *verdict.Ballot) bool { return b.Vote.Opinion == o }) }
	v.N = len(v.Ballots)
	v.Q = v.N/2 + 1
	v.Up, v.Down, v.Abstain = count(vote.Up), count(vote.Down), count(vote.Abstain)
	v.Silent = v.N - v.Up - v.Down - v.Abstain
	return v
}

var (
	regionVotes = map[byte]vote.Vote{
		'.': {Opinion: vote.Up},
		'm': {Opinion: vote.Up},
		'x': {Opinion: vote.Down, Reason: vote.Refused},
		'?': {Opinion: vote.Abstain, Reason: vote.ControlFails},
		'c': {Opinion: vote.Abstain, Reason: vote.ControlFails},
		'u': {Opinion: vote.Abstain, Reason: vote.Starved},
		'd': {Reason: vote.Overdue},
		'v': {Reason: vote.Starting},
		'w': {Reason: vote.Starting},
		'O': {Reason: vote.OutsideFails},
		'z': {Reason: vote.NoData},
		'e': {Reason: vote.NoData},
		'C': {Reason: vote.NoData},
		'o': {Reason: vote.OutsideFails},
		'n': {Reason: vote.CannotReceive},
		'p': {Reason: vote.OwnAccount, Stage: probes.StageAuth},
		'r': {Reason: vote.OwnAccount, Stage: probes.StageRetrieve},
		'q': {Reason: vote.OwnAccount, Stage: probes.StageEnvelope},
	}
	blockageCauses = map[byte]vote.Vote{
		'x': {Reason: vote.Refused},
		'h': {Reason: vote.Overdue},
		'u': {Reason: vote.Unreadable},
		'p': {Reason: vote.Unreadable, RefusesLogin: true},
		't': {Reason: vote.Refused, BlocksTenant: true},
	}
	lostShares  = map[byte]float64{'s': 0, 'f': 0.1, 'l': 0.5}
	suspectSets = map[byte][]roster.Provider{'g': {gate}, 'm': {box}, 'r': {box}, 'b': {gate, box}, 'd': {gate, firstDNS}}
	firstDNS    = roster.Provider{Kind: roster.DNS, Name: "d1.test"}
	pathChanges = map[byte]vote.Change{
		'm': {Kind: vote.ChangedMX, Old: "mx.gate.test", New: "mx2.gate.test"},
		'i': {Kind: vote.IdleExchanger, New: "mx.gate.test"},
		's': {Kind: vote.ChangedSPF, Route: "from-post", Old: "pass", New: "fail"},
	}
)

// newBallot returns the ballot for a mark of a region's line. Our account is refused on the given route, if at all.
func newBallot(s span, route string) verdict.Ballot {
	if s.mark == 'Q' {
		s.mark, s.from = 'q', start.Add(time.Minute)
	}

	b := verdict.Ballot{Fresh: s.mark != 'z', Vote: regionVotes[s.mark], IsVouched: s.mark == 'v'}
	b.IsWaiting, b.IsSenderRepaired = s.mark == 'w', s.mark == 'O'
	if isOneOf(s.mark, "xdcupr") {
		b.FailingSince = s.from
	}
	if isOneOf(s.mark, "xdprq") {
		b.Vote.Since, b.Vote.Last = s.from, s.until
	}

	switch s.mark {
	case 'p', 'r', 'q':
		b.Account = b.Vote
		b.Account.Routes = []string{route}
	case 'm':
		b.Faults = []vote.Fault{{Part: vote.PartMailbox, Name: "box1"}}
	case 'e', 'c':
		b.Obstacle = &observation.Observation{Error: "proxy error"}
	case 'C':
		b.Obstacle = &observation.Observation{Error: "network is unreachable", Excuse: excuse.Network}
	}
	return b
}

// flow turns the lines of one service into verdicts, column by column.
type flow struct {
	drawing
	label   string
	service roster.Service
	routes  []string // without the bypass

	mark      byte // the newest on the service's own line
	seen      span // what a region sees that has no line
	arrivals  map[string]time.Time
	arrived   time.Time
	doubted   time.Time // the first failure since mail last arrived
	latest    verdict.Latest
	blockages []verdict.Blockage
	share     *verdict.Share
}

// judge returns the verdict for the next column. tried is set if the mark is about the whole group.
func (f *flow) judge(ro *roster.Roster, column int, mark byte, tried []string) *verdict.Verdict {
	now := f.timeOf(column)
	f.updateSeen(mark, now)
	v := newVerdict(ro, f.service.Name, func(region string) verdict.Ballot { return f.castBallot(region, column) })
	if mark == '_' {
		f.blockages, f.share = nil, nil
	} else if !v.IsBlind() {
		f.recordResults(now)
		f.recordFindings(verdict.Finding{Until: now, Regions: v.DownRegions(), Routes: f.routes, Tried: tried})
	}

	v.Arrived, v.Latest, v.Share, v.Blockages = f.arrived, f.latest, f.share, slices.Clone(f.blockages)
	for _, arrival := range f.arrivals {
		v.Own.Arrival = instant.Max(v.Own.Arrival, arrival)
	}
	v.IsInDoubt = mark == 'd'
	if isOneOf(mark, "dwo") {
		v.Proof = verdict.Proof{Lacking: 1, HasSetback: mark != 'w'}
	}
	if b := v.Blockage(); b != nil {
		b.IsCurrent = v.IsQuorum((*verdict.Ballot).IsDown)
	} else if mark == 'b' {
		b = &v.Blockages[len(v.Blockages)-1]
		b.Backlog = b.Ended.Add(10 * time.Minute)
	}

	if v.Trouble() != nil {
		v.Suspects = f.service.Path.SetOf(gate)
	} else {
		f.addRegionalShares(v)
	}
	for _, l := range f.lines {
		if l.subject == f.label && l.detail != "" {
			f.addDetail(v, l.detail, f.spanAt(l, column))
		}
	}
	return v
}

func (f *flow) updateSeen(mark byte, now time.Time) {
	f.mark = mark
	switch {
	case mark == '-':
		return
	case isOneOf(mark, "xhuptsfl"):
		mark = 'x'
	case isOneOf(mark, "do_"):
		mark = 'd'
	case !isOneOf(mark, "?v"):
		mark = '.'
	}

	if mark != f.seen.mark {
		f.seen = span{mark: mark, from: now}
	}
	f.seen.until = now
}

func (f *flow) castBallot(region string, column int) verdict.Ballot {
	seen, arrives := f.seen, isOneOf(f.mark, ".kb:sfl")
	for _, l := range f.lines {
		isOfRegion := l.subject == f.label && detailMarks[l.detail] == "" && strings.Contains(l.detail, region)
		if isOfRegion && l.markAt(column) != '=' {
			seen, arrives = f.spanAt(l, column), isOneOf(l.markAt(column), ".m")
		}
	}
	if arrives {
		f.arrivals[region] = f.timeOf(column)
	}

	b := newBallot(seen, f.routes[0])
	if b.Fresh {
		b.Vote.Arrived = f.arrivals[region]
	}
	return b
}

// recordResults records what has arrived or failed, and ends the findings that are over.
func (f *flow) recordResults(now time.Time) {
	if isOneOf(f.mark, "xhuptfldo") {
		f.latest.Stuck, f.doubted = now, cmp.Or(f.doubted, now)
	}
	if isOneOf(f.mark, "ks") {
		f.latest.Late = now
	}
	if isOneOf(f.mark, ".kbv:sfl") {
		f.arrived, f.latest.Delivered = now, now
	}
	if isOneOf(f.mark, ".kbv:sflo") {
		f.latest.Arrival, f.doubted = now, time.Time{}
		if b := f.findOpenBlockage(); b != nil {
			b.Ended = now
		}
	}

	if isOneOf(f.mark, ".kbv") {
		f.share = nil
	}
}

func (f *flow) findOpenBlockage() *verdict.Blockage {
	if n := len(f.blockages); n > 0 && f.blockages[n-1].Ended.IsZero() {
		return &f.blockages[n-1]
	}
	return nil
}

// recordFindings begins or extends a blockage or a failing share, if the mark stands for one.
func (f *flow) recordFindings(found verdict.Finding) {
	now := found.Until
	if cause, ok := blockageCauses[f.mark]; ok {
		if f.findOpenBlockage() == nil {
			f.blockages = append(f.blockages, verdict.Blockage{Finding: verdict.Finding{First: f.doubted, From: now}})
		}
		b := f.findOpenBlockage()
		found.First, found.From, found.Cause = b.First, b.From, cause
		found.Cause.Since = b.From
		b.Finding = found
	}

	if lost, ok := lostShares[f.mark]; ok {
		old := cmp.Or(f.share, &verdict.Share{})
		found.From = cmp.Or(old.From, now)
		found.First, found.Cause = found.From, vote.Vote{Reason: vote.Missing, Since: found.From}
		f.share = &verdict.Share{Finding: found, Failed: lost, Lost: lost, Last: now}
		switch f.mark {
		case 's':
			f.share.Failed, f.share.Late, f.share.Cause.Reason = 0.5, 0.5, vote.Slow
		case 'l':
			f.share.LosingSince = cmp.Or(old.LosingSince, now)
		}
	} else if f.share != nil && f.mark == 'd' {
		f.share = new(*f.share)
		f.share.Last = now
	}
}

func (f *flow) addRegionalShares(v *verdict.Verdict) {
	for _, b := range v.Ballots {
		if b.IsDown() {
			found := f.newFinding(span{from: b.Vote.Since, until: b.Vote.Last}, b.Region.Name)
			v.Regional = append(v.Regional, verdict.Share{Finding: found})
		}
	}
}

func (f *flow) newFinding(s span, regions ...string) verdict.Finding {
	cause := vote.Vote{Reason: vote.Refused}
	return verdict.Finding{First: s.from, From: s.from, Until: s.until, Regions: regions, Routes: f.routes, Cause: cause}
}

// addDetail adds what one of a service's further lines shows. The regions a and b see it.
func (f *flow) addDetail(v *verdict.Verdict, detail string, s span) {
	found := f.newFinding(s, "a", "b")
	switch {
	case detail == "suspects":
		v.Suspects = f.service.Path.SetOf(suspectSets[s.mark]...)
		v.MayBeRestart = s.mark == 'r'
	case s.mark == '.':
	case detail == "route":
		if s.mark != '2' {
			found.Routes = f.routes[:1]
		}
		if s.mark == 'J' {
			found.Tried = []string{v.Service}
		}
		if isOneOf(s.mark, "j2J") {
			found.Cause.Reason = vote.Junked
		}
		v.ByRoute = append(v.ByRoute, verdict.Share{Finding: found, Failed: 1, IsOutsiders: s.mark == 'o'})
	case detail == "share":
		exceeds := map[byte]float64{'m': verdict.LargeShare / 2, 'l': verdict.LargeShare}[s.mark]
		for _, sh := range []**verdict.Share{&v.Share, &v.Content.Share} {
			if *sh != nil {
				*sh = new(**sh)
				(*sh).IsSlight, (*sh).Exceeds = true, exceeds
			}
		}
		for i := range v.ByRoute {
			v.ByRoute[i].IsSlight, v.ByRoute[i].Exceeds = true, exceeds
		}
	case detail == "unconfirmed":
		v.Unconfirmed = &verdict.Share{Finding: found, Lost: lostShares[s.mark]}
		if s.mark == 'l' {
			v.Unconfirmed.LosingSince = s.from
		}
	case detail == "proof":
		v.Proof = verdict.Proof{Lacking: 1, HasSetback: s.mark == 'x'}
		if s.mark == 'q' {
			v.Proof.Until = s.from.Add(25 * time.Minute)
		}
	case detail == "own":
		f.addOwn(&v.Own, s)
	case detail == "content":
		v.Content = f.describeContent(s.mark, found)
	case strings.HasPrefix(detail, "box"):
		address := contacts.Accounts[detail].Address
		v.Mailboxes = append(v.Mailboxes, verdict.Mailbox{Finding: found, Address: address, IsBlocked: s.mark == 'x'})
		if v.Share != nil && s.mark == 'x' {
			v.Share = new(*v.Share)
			v.Share.BlockedMailboxes++
		}
	case detail == "setup":
		v.IsSettingUp = true
		if s.mark == 'x' {
			v.SetupTrouble = new(found)
		}
	case detail == "change" && s.mark == 'u':
		v.MXUnchanged = true
	case detail == "change":
		change := pathChanges[s.mark]
		change.At = s.from
		for i := range v.Ballots {
			if b := &v.Ballots[i]; b.Fresh {
				b.Changes = append(b.Changes, change)
			}
		}
	}
}

func (f *flow) addOwn(own *verdict.Own, s span) {
	if s.mark == 'n' {
		own.Arrival, own.Stuck = start, s.from
		return
	}
	if s.mark == 'a' {
		own.Arrival = s.from
		return
	}

	own.IsUnproven = isOneOf(s.mark, "uxUXQ")
	if isOneOf(s.mark, "ux") {
		own.TriedUntil = s.from.Add(15 * time.Minute)
	} else {
		own.Selective = f.timeOf(1)
	}
	if isOneOf(s.mark, "xX") {
		own.Failures = new(f.newFinding(s, "a"))
	}
	if s.mark == 'Q' {
		own.Failures = new(f.newFinding(s, "a", "b"))
	}
	if s.mark == 's' {
		own.Works, own.IsSpared = own.Selective, true
	}
}

func (f *flow) describeContent(mark byte, found verdict.Finding) verdict.Content {
	switch mark {
	case 'd':
		return verdict.Content{IsFailing: true}
	case 'r':
		return verdict.Content{Refusal: &verdict.ContentRefusal{Route: f.routes[0], Since: found.From, Region: "c"}}
	case 'f':
		return verdict.Content{Trouble: &found, Share: &verdict.Share{Finding: found}, PlainArrived: f.arrived}
	case 'X', 'i':
		found.Tried = []string{nameService("in")}
	}
	return verdict.Content{Trouble: &found, IsFailing: mark != 'i', PlainArrived: f.arrived}
}

// judgeGroup adds the verdicts on the like services of several domains for the next column.
func judgeGroup(ro *roster.Roster, group []*flow, column int, verdicts map[string]*verdict.Verdict) {
	var tried []string
	var groupMark byte
	for _, f := range group {
		if mark := f.findLine(f.label, "").markAt(column); isOneOf(mark, "XSL") {
			tried, groupMark = append(tried, f.service.Name), mark-'A'+'a'
		}
	}

	var latest verdict.Latest
	lacking := 0
	for _, f := range group {
		if mark := f.findLine(f.label, "").markAt(column); isOneOf(mark, "XSLi") {
			verdicts[f.service.Name] = f.judge(ro, column, groupMark, tried)
		} else {
			verdicts[f.service.Name] = f.judge(ro, column, mark, nil)
		}
		lacking = max(lacking, verdicts[f.service.Name].Proof.Lacking)
		latest.Delivered = instant.Max(latest.Delivered, f.latest.Delivered)
		latest.Stuck = instant.Max(latest.Stuck, f.latest.Stuck)
		latest.Late = instant.Max(latest.Late, f.latest.Late)
		latest.Arrival = instant.Max(latest.Arrival, f.latest.Arrival)
	}
	for _, f := range group {
		verdicts[f.service.Name].Latest = latest
		verdicts[f.service.Name].Proof.Lacking = lacking
	}
}
