package incident

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// outage is a provider's newest delivery incident: which services it hits, how badly, and who is suspected.
type outage struct {
	*view `json:"-"`

	Epoch uint64            `json:"Epoch"` // its number
	State api.IncidentState `json:"State"` // "" before the first incident
	Level api.Level         `json:"Level"`

	Onset     time.Time `json:"Onset"` // the first failure
	Opened    time.Time `json:"Opened"`
	Recovered time.Time `json:"Recovered"` // when mail worked again; zero while it fails
	Back      time.Time `json:"Back"`      // the newest recovery
	Closed    time.Time `json:"Closed"`    // of this incident, or while it is open, of the one before
	Relapses  int       `json:"Relapses"`  // how often its mail has failed again before the close

	Services    []string `json:"Services"`
	MostDomains int      `json:"MostDomains,omitempty"` // that it has affected, if that was inferred for some

	Suspicions []api.Suspicion `json:"Suspicions"`
	Earlier    []api.Suspicion `json:"Earlier"` // of the closed incidents within Timing.Window; their suspects decide how long the hold is
	Members    []*member       `json:"Members"`

	// Of the directions that have no part in it, Unaffected are known to have worked. Disturbed have had a message fail.
	Unaffected []roster.Direction `json:"Unaffected"`
	Disturbed  []roster.Direction `json:"Disturbed"`

	isHandedOver bool // it was closed because other suspects have begun a new outage
}

// member is a service that the incident has hit.
type member struct {
	Service  string            `json:"Service"`
	Level    api.Level         `json:"Level"`   // outage, degraded, or "" once its mail flows again
	Blocked  time.Time         `json:"Blocked"` // its newest failure in a suspicion
	Losing   bool              `json:"Losing"`  // so much of its mail is lost that it counts as an outage
	Suspects []roster.Provider `json:"Suspects"`

	HitRegions []string  `json:"HitRegions"`
	HitRoutes  []string  `json:"HitRoutes"`
	ShareSeen  time.Time `json:"ShareSeen"` // when a share of its mail last failed

	Due         bool     `json:"Due"`     // its outage has lasted long enough to alert, or continues one that has
	SlowDue     bool     `json:"SlowDue"` // its failing share has lasted long enough for a ticket
	Past        past     `json:"Past"`
	Told        severity `json:"ToldSeverity"` // what the alert last said of it
	AlertNumber int      `json:"AlertNumber"`  // the first alert that named its outage, from 1; 0: none

	trouble trouble // at the last Step

	candidate      []roster.Provider // the suspects of the newest verdict; they replace Suspects after renameWait
	candidateSince time.Time
}

func (o *outage) isOpen() bool {
	return o.State == api.IncidentOpen || o.State == api.IncidentRecovering
}

// findMember returns the service's part in the open incident, or nil.
func (o *outage) findMember(service string) *member {
	i := slices.IndexFunc(o.Members, func(x *member) bool { return x.Service == service })
	if i >= 0 && o.isOpen() {
		return o.Members[i]
	}
	return nil
}

// minShare is how long a share of the mail must fail before it opens an incident.
const minShare = time.Minute

// isHit reports whether a service belongs in an incident: it is in trouble, or in the hold after a
// blockage for which no incident was closed yet.
func (o *outage) isHit(service string) bool {
	v := o.verdict(service)
	if v.Share != nil && !v.Share.IsInferred(service) && v.Share.Length() >= o.timing.Scale(minShare) {
		return true
	}
	if len(v.Blockages) == 0 {
		return false
	}
	if last := v.Blockages[len(v.Blockages)-1]; !last.IsCurrent && !last.Until.After(o.Closed) {
		return false
	}

	c := o.course(service)
	b := c.newest()
	return !b.IsInferred(service) && (b.IsCurrent || o.now.Before(c.holdDownEnd()))
}

// adopt takes over another coordinator's incident number, after this one has missed some incidents.
func (o *outage) adopt(r wire.IncidentCounters) {
	closed := r.ClosedTime()
	if closed.After(o.now) {
		closed = o.now
	}

	*o = outage{view: o.view, Epoch: r.Closed, Closed: instant.Max(o.Closed, closed), Earlier: o.recentSuspicions()}
}

// begin opens the next incident, for the trouble of a service.
func (o *outage) begin(service string) {
	v := o.verdict(service)
	f := v.Trouble()
	if v.Blockage() != nil || f == nil {
		f = &o.course(service).blockages[0].Finding
	}

	next := outage{view: o.view, Epoch: o.Epoch + 1, State: api.IncidentOpen, Opened: o.now, Closed: o.Closed, Earlier: o.recentSuspicions()}
	onset := f.First
	if o.isHandedOver {
		next.Closed = o.Back
	} else {
		onset = instant.Max(onset, instant.Min(o.Back, f.From))
	}
	next.Onset = onset.Truncate(time.Second).UTC()
	*o = next
}

// recentSuspicions returns Earlier for the next incident.
func (o *outage) recentSuspicions() []api.Suspicion {
	return slices.DeleteFunc(slices.Concat(o.Earlier, o.Suspicions), func(d api.Suspicion) bool { return o.now.Sub(d.To) > o.timing.Window })
}

// end closes the incident.
func (o *outage) end(at time.Time) {
	for _, x := range o.Members {
		o.endSuspicion(x, "")
	}
	if o.Level == api.LevelOutage {
		o.Recovered = cmp.Or(o.Recovered, o.recoveryTime())
	}
	o.Recovered = cmp.Or(o.Recovered, o.Back)
	o.State = api.IncidentClosed
	o.Closed = at
}

// updateMembers lets each service in trouble join, and updates all members.
func (o *outage) updateMembers() {
	for _, service := range o.services {
		if o.findMember(service) == nil && o.isHit(service) {
			o.Members = append(o.Members, &member{Service: service, Blocked: o.Closed})
			o.Services = sortedSet(append(o.Services, service))
		}
	}

	for _, x := range o.Members {
		o.updateLevel(x)
		o.updateSuspects(x)
		x.SlowDue = x.SlowDue || o.hasShareLasted(x)
	}
	o.updateUnaffected()
}

// lastingLoss is the part of the mail that must be lost for a failing share to remain an outage.
const lastingLoss = 0.1

// updateLevel records when a member was blocked, and decides between outage, degraded and working.
func (o *outage) updateLevel(x *member) {
	v := o.verdict(x.Service)
	c := o.course(x.Service)

	sh := v.Share
	x.Losing = sh != nil && (!sh.LosingSince.IsZero() || x.Losing && sh.Lost >= lastingLoss)
	if sh != nil {
		x.ShareSeen = o.now
	}
	if x.Losing && o.openSuspicion(x.Service) == nil && !sh.LosingSince.IsZero() {
		o.suspect(x, sh.LosingSince, sh.Until)
	}

	for _, b := range c.blockages {
		if b.Until.After(x.Blocked) && (b.Ended.IsZero() || o.now.Before(c.holdDownEnd()) || x.Level != "") {
			if !x.Losing && b.From.After(x.Blocked) {
				o.endSuspicion(x, x.Level)
			}
			o.suspect(x, b.From, b.Until)
			x.HitRegions = b.Regions
			x.HitRoutes = b.Routes
		}
	}

	switch {
	case x.Losing:
		o.suspect(x, sh.Until, sh.Until)
	case v.Blockage() != nil:
		o.suspect(x, x.Blocked, x.Blocked)
	case sh != nil:
		o.endSuspicion(x, api.LevelDegraded)
		o.dropChanceSuspicions(x)
	case !v.IsBlind() || !o.isWatched(x.Service) || len(c.blockages) > 0:
		o.endSuspicion(x, "")
	}

	if f := v.Trouble(); f != nil {
		x.HitRegions = f.Regions
		x.HitRoutes = f.Routes
	}
}

// renameWait is how long new suspects must stand before they replace the old ones.
const renameWait = 10 * time.Second

// updateSuspects copies the verdict's suspects to a member. They are not part of the alert's key, so a change only
// updates the alert. New suspects replace the old ones after renameWait, and not while the service recovers.
func (o *outage) updateSuspects(x *member) {
	v := o.verdict(x.Service)
	named := o.service(x.Service).Path.List(v.Suspects)
	switch f := v.Trouble(); {
	case named == nil || f == nil:
	case f.Cause.RefusesLogin:
		named = append(named, roster.MailboxSettings)
	case f.Cause.BlocksTenant:
		named = append(named, roster.OwnTenant)
	}
	if x.Level == "" || v.Blockage() != nil && !v.IsBlocked() {
		named = nil
	}
	if x.Suspects == nil {
		x.Suspects = named
	}
	if !slices.Equal(named, x.candidate) {
		x.candidate = named
		x.candidateSince = o.now
	}

	isNew := named != nil && !slices.Equal(named, x.Suspects)
	if isNew && o.now.Sub(x.candidateSince) >= o.timing.Scale(renameWait) {
		o.splitSuspicion(x, named)
		x.Suspects = named
	}
	if d := o.openSuspicion(x.Service); d != nil {
		d.Suspects = x.Suspects
	}
}

// At the start of a suspicion, new suspects only correct an early guess.
const (
	guessPeriod      = 3 * time.Minute
	widerGuessPeriod = time.Minute // if they include the old ones
)

// splitSuspicion ends the open suspicion and begins a new one when the suspects change, so that each is charged only with
// its own time. It does not split if the new suspects are some of the old ones, or if the suspicion has only just begun:
// they then hold for all of it. If suspects are only added, it splits sooner. That happens when the culprit is back and
// another provider has yet to retry its mail, and the earlier time must stay with the culprit.
func (o *outage) splitSuspicion(x *member, named []roster.Provider) {
	d := o.openSuspicion(x.Service)
	isNarrower := !slices.ContainsFunc(named, func(p roster.Provider) bool { return !slices.Contains(x.Suspects, p) })
	isWider := !slices.ContainsFunc(x.Suspects, func(p roster.Provider) bool { return !slices.Contains(named, p) })
	early := o.timing.Scale(guessPeriod)
	if isWider {
		early = o.timing.Scale(widerGuessPeriod)
	}
	if f := o.verdict(x.Service).Trouble(); f != nil && f.Cause.Reason == vote.Unreadable {
		isNarrower = false // a mailbox that fails now does not show who stopped the mail before
	}
	if d == nil || isNarrower || x.Blocked.Sub(d.From) < early {
		return
	}

	d.To = x.Blocked.UTC()
	o.Suspicions = append(o.Suspicions, api.Suspicion{Service: x.Service, From: d.To})
}

// hasShareLasted reports whether a member has been degraded for long enough to open a ticket.
func (o *outage) hasShareLasted(x *member) bool {
	share := o.verdict(x.Service).Share
	return x.Level == api.LevelDegraded && share != nil && (o.service(x.Service).Slow == 0 || share.Length() >= o.timing.Degraded)
}

// minHandOver is how long an outage with other suspects must last before it is a new incident, however short
// alerts.for is.
const minHandOver = time.Minute

// handOver reports whether the incident's suspects have recovered, and entirely different ones have caused a new outage
// that is due for an alert. That is a new incident, so handOver removes its suspicion from this one.
func (o *outage) handOver() bool {
	since := o.presentOutageStart()
	isPresent := func(d api.Suspicion) bool { return d.To.IsZero() || d.To.After(since) }

	var former, present []roster.Provider
	for _, d := range o.Suspicions {
		if isPresent(d) {
			present = append(present, d.Suspects...)
		} else if d.To.After(d.From) {
			former = append(former, d.Suspects...)
		}
	}

	isNew := slices.ContainsFunc(o.Members, func(x *member) bool {
		if x.Level != api.LevelOutage || !slices.Equal(x.Suspects, x.candidate) {
			return false
		}
		b := o.verdict(x.Service).Blockage()
		return b != nil && b.IsCurrent && b.Length() >= max(o.service(x.Service).For, o.timing.Scale(minHandOver)) && b.From.After(o.Onset)
	})
	isKnown := func(p roster.Provider) bool { return slices.Contains(former, p) }
	if !isNew || former == nil || present == nil || slices.ContainsFunc(present, isKnown) {
		return false
	}

	o.Suspicions = slices.DeleteFunc(o.Suspicions, isPresent)
	o.Services = slices.DeleteFunc(o.Services, func(service string) bool {
		return !slices.ContainsFunc(o.Suspicions, func(d api.Suspicion) bool { return d.Service == service })
	})
	o.Back = o.lastSuspicionEnd()
	o.isHandedOver = true
	return true
}

// worstLevel returns the level of the member that is hit worst, or "" if all work.
func (o *outage) worstLevel() (level api.Level) {
	for _, x := range o.Members {
		if level == "" || x.Level == api.LevelOutage {
			level = x.Level
		}
	}
	return level
}

func (o *outage) worstVerdict() *verdict.Verdict {
	level := o.worstLevel()
	for _, x := range o.Members {
		if x.Level == level && o.isWatched(x.Service) {
			return o.verdict(x.Service)
		}
	}
	return &verdict.Verdict{}
}

// maxDoubtWait is the longest that the newest test messages keep an incident open after its hold.
const maxDoubtWait = 15 * time.Minute

// closeBlocker returns what a recovering incident waits for: something other than time, or else a time.
func (o *outage) closeBlocker() (blocker string, until time.Time) {
	until = instant.Max(o.holdDownEnd(), o.backlogEnd())
	for _, x := range o.Members {
		v := o.verdict(x.Service)
		switch {
		case !o.isWatched(x.Service):
		case v.IsBlind():
			return wording.NextTestMessage(o.flowOf(x.Service).Direction), until
		case (v.IsInDoubt || v.AwaitsMail) && !o.now.Before(until) && o.now.Sub(until) < o.timing.Scale(maxDoubtWait):
			return "the newest test messages for " + o.flowsOf([]string{v.Service}).String(), until
		}
	}
	return "", until
}

// holdDownEnd returns when the holds of all members are over.
func (o *outage) holdDownEnd() (end time.Time) {
	for _, x := range o.Members {
		end = instant.Max(end, o.course(x.Service).holdDownEnd())
		if !x.ShareSeen.IsZero() {
			end = instant.Max(end, x.ShareSeen.Add(o.timing.Scale(shareHoldDown)))
		}
	}
	return cmp.Or(end, o.Back.Add(o.timing.Scale(firstHoldDown)))
}

// backlogEnd returns until when absent mail keeps the incident open, or zero.
func (o *outage) backlogEnd() (end time.Time) {
	for _, x := range o.Members {
		for _, b := range o.course(x.Service).blockages {
			end = instant.Max(end, b.Backlog)
		}
	}
	return end
}

// scope returns what the incident hits now.
func (o *outage) impacts() (out []api.Impact) {
	for _, x := range o.Members {
		if x.Level == "" {
			continue
		}

		f := o.verdict(x.Service).Trouble()
		out = append(out, api.Impact{
			Service:    x.Service,
			Level:      x.Level,
			Regions:    sortedSet(x.HitRegions),
			Routes:     sortedSet(x.HitRoutes),
			Unreadable: f != nil && f.Cause.Reason == vote.Unreadable,
			Suspects:   x.Suspects,
		})
	}
	return out
}

// standIn returns a member whose trouble holds for a service that was not tried, or nil.
func (o *outage) representative(service string) *member {
	if f := o.verdict(service).Trouble(); f != nil && f.IsInferred(service) {
		if x := o.findMember(f.Tried[0]); x != nil && x.Level != "" {
			return x
		}
	}
	return nil
}

// inferredServices maps each member that stands for a group of domains to the group's services that were not tried.
func (o *outage) inferredServices() (inferred map[string][]string) {
	for _, service := range o.services {
		if o.representative(service) == nil {
			continue
		}
		if inferred == nil {
			inferred = map[string][]string{}
		}
		for _, tried := range o.verdict(service).Trouble().Tried {
			inferred[tried] = append(inferred[tried], service)
		}
	}
	return inferred
}

// pendingServices returns the members whose trouble is too short so far.
func (o *outage) pendingServices() (services []string) {
	for _, x := range o.Members {
		if x.Level != "" && !x.isDue() {
			services = append(services, x.Service)
		}
	}
	return services
}

// isDue reports whether a member is at its level for long enough to tell people.
func (x *member) isDue() bool {
	return x.Level == api.LevelOutage && x.Due || x.Level == api.LevelDegraded && x.SlowDue
}

// isDue reports whether the incident is at its level for long enough to tell people.
func (o *outage) isDue() bool {
	return slices.ContainsFunc(o.Members, func(x *member) bool { return x.Level == o.Level && x.isDue() })
}

// servicesByAlert returns the members that the first alert has named, and those that a further one has.
func (o *outage) servicesByAlert() (first, further []string) {
	for _, x := range o.Members {
		switch {
		case x.AlertNumber == 1:
			first = append(first, x.Service)
		case x.AlertNumber > 1:
			further = append(further, x.Service)
		}
	}
	return first, further
}

// areSiblings reports whether two services are the same, or of the same domain.
func (w *view) areSiblings(a, b string) bool {
	p := w.service(a).Path
	q := w.service(b).Path
	return a == b || p != nil && q != nil && p.Domain == q.Domain
}

// siblingsOf returns the services of the same domains as these, and these.
func (w *view) siblingsOf(services []string) []string {
	return slices.DeleteFunc(slices.Clone(w.services), func(sibling string) bool {
		return !slices.ContainsFunc(services, func(service string) bool { return w.areSiblings(service, sibling) })
	})
}
