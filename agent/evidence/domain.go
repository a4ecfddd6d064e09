package evidence

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/agent/blame"
	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Service is one region's evidence about a service.
type Service struct {
	roster.Service
	Routes []*Route // its witnesses too
	Facts  *Facts
}

// Answers are a region's votes on a service.
type Answers struct {
	Service  int // index in the roster; set by Region.Votes
	Delivery vote.Vote
	Account  vote.Vote
	Routes   vote.Vote // down: some of its routes fail, and the delivery vote does not tell of that

	NeedsLookup bool // the MX records were not looked up since a failure began
}

// routeState is a route while its domain is judged.
type routeState struct {
	*Route
	way      roster.PathRoute // zero without a path
	vote     vote.Vote        // after Local.FilterVote
	account  vote.Vote
	flow     blame.Flow
	suspects roster.PartySet
}

// isJunked reports whether the route's mail arrives, but in the junk folder.
func (r routeState) isJunked() bool {
	return r.account.Opinion == vote.Down && r.account.Stage == probes.StageNone
}

// DomainVotes returns the region's votes on the services of one domain, or on one service without a
// path. Their routes witness for each other: see package blame. A route that fails only because of an
// outside provider has no part in the delivery vote.
func (l *Local) DomainVotes(now time.Time, services []Service) []Answers {
	states := make([][]*routeState, len(services))
	var inbound *Facts
	for i, s := range services {
		if s.Path != nil && s.Path.Direction == roster.Inbound {
			inbound = s.Facts
		}
		for _, r := range s.Routes {
			way, _ := s.Path.Route(r.name)
			states[i] = append(states[i], &routeState{
				Route:   r,
				way:     way,
				vote:    l.FilterVote(now, r.Vote(now)),
				account: r.AccountVote(now),
			})
		}
	}

	mx := blame.Doubtful
	all := slices.Concat(states...)
	if path := services[0].Path; path != nil {
		mx = l.nameSuspects(now, path, all, cmp.Or(inbound, &Facts{}))
	}

	answers := make([]Answers, len(services))
	for i, s := range services {
		answers[i] = l.answer(now, s, states[i])
		if s.Facts == inbound {
			answers[i].NeedsLookup = inbound.NeedsLookup(newestOnset(all))
			isDown := answers[i].Delivery.Opinion == vote.Down
			answers[i].Delivery.MXUnchanged = isDown && mx == blame.Sound && inbound.isMXUsual(now, l.timing)
		}
	}
	return answers
}

// AwaitsScan reports whether the route votes down for absent mail, although the mailbox was not read since
// the first was due. A server whose packets vanish looks like an empty mailbox until a timeout, and at an
// outside provider that must not page.
func (r *Route) AwaitsScan(now time.Time) bool {
	v := r.Vote(now)
	usual := time.Duration(r.baseline.median * float64(time.Second))
	return v.Opinion == vote.Down && v.Reason == vote.Overdue && r.lastRead.Before(v.Since.Add(2*usual))
}

// newestOnset returns when the last of the routes that fail began to, or zero.
func newestOnset(routes []*routeState) (onset time.Time) {
	for _, r := range routes {
		if r.flow.Symptom > blame.Works && r.vote.Since.After(onset) {
			onset = r.vote.Since
		}
	}
	return onset
}

// nameSuspects fills in the flows and suspects of a domain's routes, and returns the state of its MX records.
func (l *Local) nameSuspects(now time.Time, path *roster.Path, routes []*routeState, facts *Facts) blame.MX {
	var flows, junked []blame.Flow
	for _, r := range routes {
		r.flow = l.flowOf(path, facts, r)
		flows = append(flows, r.flow)

		// Junk is a fault of its own: for it, only mail in the inbox clears a part.
		inbox := blame.Flow{Crosses: r.way.Crosses, At: r.flow.At}
		if r.isJunked() {
			inbox = blame.Flow{Crosses: r.way.Crosses, Symptom: blame.Absent, At: r.account.Since}
		} else if r.flow.Symptom == blame.Works {
			inbox.Symptom = blame.Works
		}
		junked = append(junked, inbox)
	}

	mx := facts.stateOfMX(now, newestOnset(routes), l.timing)
	ofJunk := blame.Name(path, junked, blame.Sound)
	for i, suspects := range blame.Name(path, flows, mx) {
		routes[i].suspects = cmp.Or(suspects, ofJunk[i])
	}
	return mx
}

// flowOf reduces a route's vote to what package blame needs.
func (l *Local) flowOf(path *roster.Path, facts *Facts, r *routeState) blame.Flow {
	v := r.vote
	isMailboxLoginRefused := v.Stage == probes.StageAuth && r.account.Stage == probes.StageRetrieve

	// A canary may meet a fault that began just after it was sent, so a witness must be a little later.
	f := blame.Flow{Crosses: r.way.Crosses, At: v.Since.Add(l.timing.Drought / 12)}
	switch {
	case v.Opinion == vote.Up && r.falters():
	case v.Opinion == vote.Up:
		f.Symptom = blame.Works
		f.At = v.Arrived
	case v.Opinion != vote.Down && !v.IsSuspicious():
	case v.Stage == probes.StageRetrieve || isMailboxLoginRefused:
		f.Symptom = blame.Unreadable
	case v.Reason == vote.Unreachable || v.Reason == vote.Refused:
		f.Symptom = blame.Unsubmitted
	case v.Reason == vote.BouncedBack:
		f.Refusers = findRefusers(path, facts, r.way, v)
		f.CitesDNS = probes.CitesDNS(v.Reply)
		f.Symptom = blame.Refused
		if f.Refusers == 0 && v.Remote == "" {
			f.Symptom = blame.Absent
		}
	default:
		f.Symptom = blame.Absent
	}
	return f
}

// falters reports whether several of the route's last canaries were slow or failed. Such a route clears nobody:
// a fault that hits half of the mail may have spared it by chance.
func (r *Route) falters() bool {
	troubled := 0
	for _, c := range r.history[max(0, len(r.history)-recoveryRun):] {
		hasFailed := c.Outcome == probes.Lost || c.Outcome == probes.Bounced
		if c.slow || c.Outcome == probes.Late || hasFailed {
			troubled++
		}
	}
	return troubled >= 2
}

// findRefusers returns the hops after the sender that may have refused a canary that bounced. That is the
// bounce's Remote-MTA, or else its author. An unknown host is the hop after a known author.
func findRefusers(path *roster.Path, facts *Facts, way roster.PathRoute, v vote.Vote) roster.PartySet {
	hops := slices.DeleteFunc(slices.Clone(way.Crosses), path.OfKind(roster.DNS).Has)
	ownerOf := func(host string) roster.PartySet {
		if gateway := path.OfKind(roster.Gateway); gateway != 0 && facts.IsExchanger(host) && path.Owners(host) == 0 {
			return gateway
		}
		return path.Owners(host)
	}

	refusers := ownerOf(cmp.Or(v.Remote, v.Reporter))
	if refusers == 0 && v.Remote != "" {
		for i, hop := range hops[:len(hops)-1] {
			if ownerOf(v.Reporter).Has(hop) {
				refusers |= 1 << hops[i+1]
			}
		}
	}
	return refusers &^ (1 << hops[0])
}

// answer returns the votes on one service.
func (l *Local) answer(now time.Time, s Service, routes []*routeState) (a Answers) {
	var voting []*Route
	var accounts []vote.Vote
	var named, excused roster.PartySet
	for _, r := range routes {
		if !r.isJunked() {
			accounts = append(accounts, r.account)
		}

		switch {
		case r.way.Witness:
		case isOutsidersFault(s.Path, r, routes):
			excused |= r.suspects
		case r.vote.Opinion == vote.Down:
			named |= r.suspects
			fallthrough
		default:
			voting = append(voting, r.Route)
		}
	}

	a.Account = vote.CombineRoutes(roster.Any, accounts)
	a.Delivery = l.deliveryVote(now, s.Combine, voting)
	isOutbound := s.Path != nil && s.Path.Direction == roster.Outbound
	awaitsScan := func(r *Route) bool { return r.AwaitsScan(now) }
	if isOutbound && a.Delivery.Opinion == vote.Down && slices.ContainsFunc(voting, awaitsScan) {
		a.Delivery.Opinion = vote.Unsettled
	}

	cannotTell := len(voting) == 0 || a.Delivery.Reason == vote.NoData
	if a.Delivery.Opinion == vote.Down {
		a.Delivery.Suspects = named
	} else if excused != 0 && cannotTell {
		a.Delivery = vote.Vote{Reason: vote.OutsideFails, Suspects: excused}
	}
	if a.Delivery.Opinion == vote.Down && !l.badClockSince.IsZero() { // its times would mislead
		a.Delivery.Since = time.Time{}
		a.Delivery.Last = time.Time{}
		a.Delivery.Arrived = time.Time{}
	}

	a.Routes = routesVote(s.Path, routes, a.Delivery)
	return a
}

// isOutsidersFault reports whether a route fails, and only an outside provider can be at fault. A refusal
// at an outside provider's servers counts as its fault, unless another one refuses the mail too.
func isOutsidersFault(path *roster.Path, r *routeState, siblings []*routeState) bool {
	outside := path.OfKind(roster.Outside)
	if r.flow.Symptom <= blame.Works {
		return false
	}
	if r.suspects&^outside == 0 {
		return true
	}

	isRefusedOutside := func(r *routeState) bool {
		return r.flow.Symptom == blame.Refused && r.flow.Refusers != 0 && r.flow.Refusers&^outside == 0
	}
	return isRefusedOutside(r) && r.suspects&outside != 0 && !slices.ContainsFunc(siblings, func(other *routeState) bool {
		return other != r && isRefusedOutside(other) && other.flow.Refusers != r.flow.Refusers
	})
}

// routesVote tells of the routes that fail, or land in junk, unless the delivery vote or the account's does.
func routesVote(path *roster.Path, routes []*routeState, delivery vote.Vote) vote.Vote {
	out := vote.Vote{Opinion: vote.Up}
	for _, r := range routes {
		v := r.vote
		isInDelivery := delivery.Opinion == vote.Down && !isOutsidersFault(path, r, routes)
		isTold := isInDelivery || v.Stage == probes.StageAuth
		if r.isJunked() && v.Opinion != vote.Down {
			v = vote.Vote{Opinion: vote.Down, Reason: vote.Junked, Since: r.account.Since}
		} else if v.Opinion != vote.Down || isTold {
			continue
		}

		if out.Opinion != vote.Down {
			out = v
			out.Routes = nil
		}
		areBothDelays := v.Reason.IsDelay() && out.Reason.IsDelay()
		if v.Reason == out.Reason || areBothDelays {
			out.Routes = append(out.Routes, r.name)
			out.Suspects |= r.suspects
		}
	}
	return out
}
