package incident

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// Part is a machine as those see it who may hear of only some domains. It has nothing of any other domain, so the texts
// that follow from it need no filter. It only reads the machine, and is valid until the next Step.
type Part struct {
	whole    *Machine
	own      *Machine // nil before the first Step
	inferred []string // the members of own that the incident has not tested
}

// Narrow returns the part of the machine that concerns some services, which must be all of their domains. contacts
// replace those of the machine.
func (m *Machine) Narrow(services []string, contacts wording.Contacts) Part {
	p := Part{whole: m}
	if m.result == nil {
		return p
	}

	w := *m.situation
	w.Contacts = contacts
	w.services = slices.DeleteFunc(slices.Clone(services), func(service string) bool { return !m.isWatched(service) })
	w.amended = map[string]*verdict.Verdict{}
	for _, service := range services {
		w.amended[service] = m.narrowVerdict(service, services, m.s.State == api.IncidentOpen)
	}

	p.own = &Machine{situation: &w, s: m.s}
	o := &p.own.s.outage
	o.situation, o.Members, o.Services = &w, nil, nil
	o.MostDomains, o.LeftBehind, o.leftSeen = 0, nil, time.Time{}
	for _, service := range services {
		x, isInferred := m.s.findOwnMember(service)
		if x != nil {
			o.Members, o.Services = append(o.Members, x), append(o.Services, service)
		}
		if isInferred {
			p.inferred = append(p.inferred, service)
		}
	}
	return p
}

// findOwnMember returns a service's part in the open incident, or nil. One that was not tested gets that of the service
// which stands for it, without what is on that one's path alone.
func (o *outage) findOwnMember(service string) (_ *member, isInferred bool) {
	x := o.findMember(service)
	tried := o.representative(service)
	if tried == nil || x != nil && x.Level != "" {
		return x, false
	}

	own := *tried
	own.Service = service
	own.HitRoutes = o.verdict(service).Trouble().Routes
	own.Suspects = o.service(service).Path.List(o.service(service).Path.Select(func(p roster.Provider) bool {
		return slices.Contains(tried.Suspects, p) || p.Kind == roster.DNS && slices.ContainsFunc(tried.Suspects, isDNS)
	}))
	return &own, true
}

func isDNS(p roster.Provider) bool { return p.Kind == roster.DNS }

// narrowVerdict returns a copy of the verdict on one of some services. A server's words may name any recipient, so the
// copy quotes a server only where that has answered about those services alone. othersFail says that the incident
// is not recovering as a whole.
func (w *situation) narrowVerdict(service string, own []string, othersFail bool) *verdict.Verdict {
	v := *w.verdict(service)
	v.Ballots = slices.Clone(v.Ballots)
	for i := range v.Ballots {
		v.Ballots[i].Faults = w.narrowFaults(v.Ballots[i].Faults, own)
	}

	narrow := func(f verdict.Finding) verdict.Finding {
		if f.Tried != nil {
			f.Tried, f.Cause = nil, withOwnWords(f.Cause, v.Ballots)
		}
		return f
	}
	narrowShare := func(sh verdict.Share) verdict.Share {
		sh.Finding = narrow(sh.Finding)
		return sh
	}

	v.Blockages = mapAll(v.Blockages, func(b verdict.Blockage) verdict.Blockage {
		if b.Tried != nil && othersFail { // the mail that it waits for is theirs
			b.Backlog = time.Time{}
		}
		b.Finding = narrow(b.Finding)
		return b
	})
	v.Regional, v.ByRoute = mapAll(v.Regional, narrowShare), mapAll(v.ByRoute, narrowShare)
	v.Share, v.Unconfirmed = mapOne(v.Share, narrowShare), mapOne(v.Unconfirmed, narrowShare)
	v.SetupTrouble = mapOne(v.SetupTrouble, narrow)
	v.Content.Trouble, v.Content.Share = mapOne(v.Content.Trouble, narrow), mapOne(v.Content.Share, narrowShare)
	return &v
}

// withOwnWords replaces the quotations in the cause of a group's trouble by the reply to one of the domain's own canaries,
// if that has the same codes.
func withOwnWords(cause vote.Vote, ballots []verdict.Ballot) vote.Vote {
	cause.Reply, cause.Remote, cause.Error, cause.Routes = "", "", "", nil
	for _, b := range ballots {
		if b.Refused == nil {
			continue
		}
		if own := verdict.Describe(b.Refused); own.Codes() == cause.Codes() {
			cause.Reply, cause.Remote = own.Reply, own.Remote
		}
	}
	return cause
}

// narrowFaults returns the failing controls and the refused accounts among a region's faults. Of the reply to an account
// that other domains use too, it keeps only the codes.
func (w *situation) narrowFaults(faults []vote.Fault, own []string) (kept []vote.Fault) {
	isOfOther := func(i uint16) bool {
		return int(i) >= len(w.roster.Services) || !slices.Contains(own, w.roster.Services[i].Name)
	}
	for _, f := range faults {
		if f.IsAccount() && slices.ContainsFunc(f.Services, isOfOther) {
			f.Reason = cmp.Or(wording.FindReplyCode(f.Reason), refusedLogin.FindString(f.Reason))
		}
		if f.IsAccount() || f.Part == vote.PartControl {
			kept = append(kept, f)
		}
	}
	return kept
}

func mapAll[T any](list []T, change func(T) T) (out []T) {
	for _, item := range list {
		out = append(out, change(item))
	}
	return out
}

func mapOne[T any](item *T, change func(T) T) *T {
	if item == nil {
		return nil
	}
	return new(change(*item))
}

// Description is what an open alert says to those who read a Part.
type Description struct {
	Text  wording.Notification
	Votes vote.Table
	Onset time.Time // of their own trouble
	News  string    // changes only with what is worth an update; "": any change of Text is
}

// Describe is Machine.Describe for the part. named are its services that the alert has been about.
func (p Part) Describe(id api.AlertID, named []string, onset time.Time) (d Description, ok bool) {
	switch {
	case p.own == nil:
	case id.Subject != p.whole.Subject():
		d, ok = p.describeEpisode(id)
	case p.whole.s.isOpen() && id.Epoch == p.whole.s.Epoch:
		d, ok = p.describeDelivery(named, onset)
	}

	for i := range d.Votes.Ballots {
		d.Votes.Ballots[i].Note = "" // it may name an account
	}
	return d, ok
}

func (p Part) describeDelivery(named []string, onset time.Time) (Description, bool) {
	o := &p.own.s.outage
	t := p.own.deliveryFacts(nil)
	t.Level = cmp.Or(o.worstLevel(), t.Level)
	t.All = p.own.flowsOf(sortedSet(slices.Concat(named, o.Services)))
	t.Untried, t.Unproven = p.ListUntried(named), nil
	for i, f := range t.Faults {
		t.Faults[i].IsInferred = slices.Contains(p.own.flowsOf(p.inferred), f.MailFlow)
	}

	t.Onset = time.Time{}
	for _, x := range o.Members {
		own := cmp.Or(x.Onset, onset)
		t.Onset = instant.Min(cmp.Or(t.Onset, own), own)
	}
	t.Onset = cmp.Or(t.Onset, onset)
	if t.All == nil {
		return Description{}, false
	}

	text := t.Alert()
	news := []string{text.Title, cmp.Or(t.Headline(), text.Summary)}
	return Description{text, o.votes(), t.Onset, strings.Join(append(news, t.Changes...), "\n")}, true
}

func (p Part) describeEpisode(id api.AlertID) (Description, bool) {
	kind, e := p.findEpisode(id)
	if e == nil {
		return Description{}, false
	}

	s := p.own.surveyKnown(kind, e, p.own.services)
	if s.hit == nil {
		return Description{}, false
	}

	own := *e
	if since := e.Since[s.hit[0].Service]; s.hit[0].Service != e.Services[0] && since.After(e.Opened) {
		own.Onset = since
	}
	return Description{Text: p.own.episodeText(kind, &own, s), Votes: p.own.episodeVotes(kind, s), Onset: own.Onset}, true
}

// findEpisode returns the open episode that has an alert, or nil.
func (p Part) findEpisode(id api.AlertID) (*episodeKind, *episode) {
	if kind := findKind(id.Subject.Kind()); kind != nil {
		return kind, p.whole.findOpenEpisode(kind.name, id.Epoch)
	}
	return nil, nil
}

// ListUntried returns the mail of those of the services that is known neither to work nor to fail.
func (p Part) ListUntried(services []string) wording.MailFlows {
	return p.whole.flowsOf(slices.DeleteFunc(slices.Clone(services), func(service string) bool {
		own := p.whole.verdict(service).Own
		return !own.IsUnproven && !(p.whole.IsOpen() && p.whole.s.hasOnlyFailed(service))
	}))
}

// Standing is how an open alert concerns some domains. If it has neither Failing nor IsOver, that is not known.
type Standing struct {
	Level   api.Level // of Failing
	Failing []string  // the services that are worst off, once their trouble is due for a notification

	IsOver   bool          // none of the domains has the trouble any more
	HoldDown time.Duration // for which that must stay so
}

// Judge returns how an open alert concerns the part. It is over when the incident would close if it had no other domain.
func (p Part) Judge(id api.AlertID) Standing {
	switch {
	case p.own == nil:
	case id.Subject != p.whole.Subject():
		return p.judgeEpisode(id)
	case p.whole.s.isOpen() && id.Epoch == p.whole.s.Epoch:
		return p.judgeDelivery()
	}
	return Standing{}
}

func (p Part) judgeDelivery() (s Standing) {
	m, o := p.whole, &p.own.s.outage
	if s.Level = o.worstLevel(); s.Level != "" {
		for _, x := range o.Members {
			isAnnounced := x.isDue() && m.reasonOf(x) == "" // else the machine is about to announce it
			if x.Level == s.Level && isAnnounced && !p.hasLeftGroup(x) {
				s.Failing = append(s.Failing, x.Service)
			}
		}
		return s
	}

	mayFail := func(service string) bool {
		if x := m.s.findMember(service); x != nil {
			return !m.s.isConfirmed(service) && !m.s.worksByItself(x)
		}
		_, lacks := m.LacksEvidence(service)
		return lacks || m.verdict(service).Trouble() != nil
	}
	if slices.ContainsFunc(o.services, mayFail) || o.services != nil && m.s.mayRestOfGroupFail() {
		return s
	}

	blocker, until := o.closeBlocker()
	return Standing{IsOver: blocker == "" && !m.now.Before(until), HoldDown: m.timing.Scale(firstHoldDown)}
}

// hasLeftGroup reports whether a member's trouble is only inferred, from domains that have been failing ever since its own
// mail came back. Their failures are no sign that it fails again. Those of a domain that has had a relapse are.
func (p Part) hasLeftGroup(x *member) bool {
	o := &p.whole.s.outage
	hasRelapsed := func(tried *member) bool {
		return tried.Level != "" && tried.Group == x.Group && tried.Service != x.Service &&
			o.verdict(tried.Service).Latest.Delivered.After(cmp.Or(tried.Onset, o.Onset))
	}

	v := o.verdict(x.Service)
	isInferred := v.Trouble() != nil && v.Trouble().IsInferred(x.Service)
	return isInferred && v.Latest.WorksSince(o.Onset) && !slices.ContainsFunc(o.Members, hasRelapsed)
}

func (p Part) judgeEpisode(id api.AlertID) Standing {
	kind, e := p.findEpisode(id)
	if e == nil {
		return Standing{}
	}

	s := Standing{Level: kind.name.Level(), IsOver: true, HoldDown: e.duration(kind.holdDown(p.own.timing), p.own.timing)}
	for _, service := range p.own.services {
		if !slices.Contains(e.Services, service) {
			continue
		}

		c := kind.condition(p.whole, p.whole.verdict(service))
		s.IsOver = s.IsOver && c.isOver
		since, hasBegun := p.whole.s.Episodes[kind.name].Since[service]
		if c.holds && (c.isDue || c.wait > 0 && hasBegun && p.own.now.Sub(since) >= c.wait) {
			s.Failing = append(s.Failing, service)
		}
	}
	return s
}

// SplitFlows divides some services into those that the provider still has, those that another has now, and those that
// have left the roster.
func (p Part) SplitFlows(services []string) (watched, moved, removed wording.MailFlows) {
	return p.whole.splitFlows(services)
}
