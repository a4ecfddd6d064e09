package notify

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// This file is the only way from an event to a destination. The outbox has each event as the operator reads it. A
// destination that may hear of only some domains gets a new event, which has nothing of the stored one but its identity
// and the destination's own services. Config.Describe words that from the facts about those.

// Audience is the services of the domains and routes of which a destination may hear. The operator's is nil.
type Audience struct {
	services []string // sorted
}

// NewAudience returns the audience of some services. Without any, it hears of no domain.
func NewAudience(services []string) *Audience {
	return &Audience{slices.Compact(slices.Sorted(slices.Values(services)))}
}

// Services returns the audience's services, sorted. The caller must not change them.
func (a *Audience) Services() []string { return a.services }

// Has reports whether the audience may hear of a service.
func (a *Audience) Has(service string) bool {
	if a == nil {
		return true
	}
	_, has := slices.BinarySearch(a.services, service)
	return has
}

// Select returns those of the services of which the audience may hear, or nil.
func (a *Audience) Select(services []string) (own []string) {
	for _, service := range services {
		if a.Has(service) {
			own = append(own, service)
		}
	}
	return own
}

// reach is the routes that lead to one destination.
type reach struct {
	routes []Route   // to it, and those for which it stands in
	own    *Audience // of the first kind
	wide   *Audience // of both kinds
}

func findReaches(routes []Route) map[string]reach {
	byName := map[string][]Route{}
	for _, r := range routes {
		for _, d := range ListDestinations([]Route{r}) {
			byName[d.Name()] = append(byName[d.Name()], r)
		}
	}

	reaches := map[string]reach{}
	for name, all := range byName {
		isOfOther := func(r Route) bool { return r.To.Name() != name }
		reaches[name] = reach{all, joinAudiences(slices.DeleteFunc(slices.Clone(all), isOfOther)), joinAudiences(all)}
	}
	return reaches
}

func joinAudiences(routes []Route) *Audience {
	var services []string
	for _, r := range routes {
		if r.Audience == nil {
			return nil
		}
		services = append(services, r.Audience.services...)
	}
	return NewAudience(services)
}

// WidestAudiences returns for each destination all that it may hear of, also as a stand-in.
func WidestAudiences(routes []Route) map[string]*Audience {
	widest := map[string]*Audience{}
	for name, r := range findReaches(routes) {
		widest[name] = r.wide
	}
	return widest
}

// IsWithin reports whether a destination hears of nothing but an audience's services.
func (p *Pipeline) IsWithin(destination string, a *Audience) bool {
	wide := p.reaches[destination].wide
	return wide != nil && len(a.Select(wide.services)) == len(wide.services)
}

// maxFellows keeps an acknowledgement small enough for the other hosts.
const maxFellows = 100

// ListFellows returns the destinations that hear of no other domains than a pager does, sorted. They are those for which
// its people can acknowledge an alert about some services. It returns nil if the pager hears of all these services.
func (p *Pipeline) ListFellows(pager string, services []string) (fellows []string) {
	own := p.reaches[pager].own
	isOfOther := func(service string) bool { return !own.Has(service) }
	if !slices.ContainsFunc(services, isOfOther) {
		return nil
	}

	for name, r := range p.reaches {
		if r.own != nil && len(r.own.services) > 0 && !slices.ContainsFunc(r.own.services, isOfOther) && name != pager {
			fellows = append(fellows, name)
		}
	}
	slices.Sort(fellows)
	return slices.Sorted(slices.Values(append(fellows[:min(len(fellows), maxFellows)], pager)))
}

// findAudience returns for whom an event is worded at a destination. A stand-in takes the audience of the routes that
// it stands in for, unless it gets the event by its own. One that the file no longer lists is the operator's only for the
// alerts that it has got as such.
func (p *Pipeline) findAudience(to Destination, e Event) *Audience {
	reach, isConfigured := p.reaches[to.Name()]
	if isConfigured && reach.own == nil {
		return nil
	}

	matching := MatchingRoutes(reach.routes, e)
	switch {
	case slices.ContainsFunc(matching, func(r Route) bool { return r.To.Name() == to.Name() }):
		return reach.own
	case matching != nil:
		return reach.wide
	case isConfigured && len(reach.own.services) > 0:
		return reach.own
	}

	receipts := p.cfg.Store.ListReceiptsAt(e.Alert, to.Name())
	isWhole := func(r store.Receipt) bool { return r.News != 0 && !r.IsNarrowed }
	if slices.ContainsFunc(receipts, isWhole) {
		return nil
	}
	return &Audience{}
}

// message is an event as one destination may read it. Only address makes one, and sendOnce takes nothing else.
type message struct {
	to     Destination
	event  Event
	stored Event  // from which that was made
	news   uint32 // see store.Receipt
}

// address returns the message that tells a destination of an event as things stand now.
func (p *Pipeline) address(to Destination, e Event) message {
	receipts := p.cfg.Store.ListReceiptsAt(e.Alert, to.Name())
	stored, audience := e, p.findAudience(to, e)
	switch {
	case audience != nil:
		e = p.narrow(to, audience, e, receipts)
	case e.Occasion == "":
		if p.cfg.Amend != nil {
			e.Own = p.selectServices(e, to.Name())
			e = p.cfg.Amend(e)
		}
		e = limitSeverity(p.reaches[to.Name()].routes, to, p.addEarlier(e))
	}

	m := message{to: to, stored: stored, news: sumUpNews(e)}
	e.reword = func(carrier *Audience) Event { return p.narrow(to, carrier, stored, receipts) }
	age := time.Since(e.At)
	if e.Action == store.Trigger && e.Class != KeepAlive && age >= standInSlots*p.timing.Rank {
		e.Body = append(slices.Clip(e.Body), wording.SentLate(age))
	}
	if e.Occasion == "" {
		e.FirstSummary = cmp.Or(findFirstSummary(selectPresent(receipts, e.Action)),
			fmt.Sprintf("%.*s", maxFirstSummary, e.Summary))
	}
	m.event = e
	return m
}

// complete returns a message with the figures that take time to count, if it is an audience's and can wait for them.
func (p *Pipeline) complete(m message) message {
	e := m.event
	if e.Audience != nil && (e.Action == store.Resolve && e.Occasion == "" || e.Occasion == Reminder) {
		m.stored.MayWait = true
		counted := p.address(m.to, m.stored).event
		m.event.Title, m.event.Summary, m.event.Body, m.event.Details = counted.Title, counted.Summary, counted.Body, counted.Details
	}
	return m
}

// sumUpNews returns a checksum that differs between two versions of an alert if the second tells people something new.
func sumUpNews(e Event) uint32 {
	news := cmp.Or(e.News, wording.Notification{Title: e.Title, Summary: e.Summary, Details: e.Body}.Gist())
	return max(1, crc32.ChecksumIEEE(fmt.Append(nil, e.Severity, e.Peak().Severity, e.Class, news)))
}

// narrow returns a new event for an audience. receipts are those of its alert at the destination.
func (p *Pipeline) narrow(to Destination, a *Audience, e Event, receipts []store.Receipt) Event {
	named := a.Select(slices.Concat(e.Services, e.Degraded))
	if e.Occasion == "" {
		triggers := p.listTriggers(e.Alert)
		for _, t := range triggers {
			named = append(named, a.Select(slices.Concat(t.Services, t.Degraded))...)
		}
		named = NewAudience(named).services

		present := selectPresent(receipts, e.Action)
		e = selectEarlier(e, present, addReopenings(triggers, present, named))
		if n := len(e.Earlier); n > 0 && e.Action == store.Resolve {
			e = e.withLabelsOf(e.Earlier[n-1])
		}
		e = limitSeverity(p.reaches[to.Name()].routes, to, e)
	}

	// Receivers find an open alert by its key and its labels, so one that 0.9.2 has opened keeps them.
	isOld := slices.ContainsFunc(receipts, func(r store.Receipt) bool { return mayHaveTriggered(r) && r.News == 0 })
	own := e.selectIdentity(a, isOld)
	own.Own, own.Audience = named, a
	for _, v := range e.Earlier {
		own.Earlier = append(own.Earlier, v.selectIdentity(a, isOld))
	}

	if e.IsGeneral {
		own.Title, own.Summary, own.Body = e.Title, e.Summary, e.Body
		own.Links = slices.DeleteFunc(slices.Clone(e.Links), func(l Link) bool { return l.Kind != "notice" })
	}
	if p.cfg.Describe != nil {
		own = p.cfg.Describe(a, to.Name(), own)
	}
	if own.Summary == "" {
		own.SetText(wording.Unspecified(own.Action == store.Resolve))
	}

	// The same goes for its subject, even if the name in that has become another customer's, or no longer is.
	if slices.ContainsFunc(receipts, mayHaveTriggered) {
		own.HidesSubject = !isOld && slices.ContainsFunc(receipts, func(r store.Receipt) bool { return r.HidesSubject })
	}
	if own.HidesSubject {
		own = own.withHiddenSubject()
		for i, v := range own.Earlier {
			own.Earlier[i] = v.withHiddenSubject()
		}
	}
	return own
}

// withHiddenSubject returns the event with a digest in place of the name in its key, its labels and its incident's ID.
func (e Event) withHiddenSubject() Event {
	name, hidden := e.Alert.Subject.Provider(), hideSubject(e.Alert)
	if e.Source == name {
		e.Source = hidden.Subject.Provider()
	}
	if e.Incident != "" {
		e.Incident = api.IncidentID(hidden.Subject, e.Alert.Epoch)
	}
	e.Alert = hidden
	return e
}

func hideSubject(alert api.AlertID) api.AlertID {
	alert.Subject = api.NewSubject(alert.Subject.Kind(), fmt.Sprintf("%.8x", sha256.Sum256([]byte(alert.Subject))))
	return alert
}

// selectIdentity returns all of an event that an audience may have. A field that is added to Event stays out.
func (e Event) selectIdentity(a *Audience, keepsClass bool) Event {
	own := Event{
		Action:    e.Action,
		Alert:     e.Alert,
		Revision:  e.Revision,
		Incident:  e.Incident,
		Severity:  e.Severity,
		Class:     e.Class,
		Source:    e.Source,
		Component: e.Component,
		At:        e.At,
		Occasion:  e.Occasion,
		MayWait:   e.MayWait,
		Services:  a.Select(slices.Concat(e.Services, e.Degraded)),

		Acknowledgement: wording.NarrowAcknowledgement(e.Acknowledgement),
	}

	isOthersOutage := e.Class == string(api.LevelOutage) && !e.Severity.IsAbove(Warning) && a.Select(e.Services) == nil
	if isOthersOutage && !keepsClass {
		own.Class = string(api.LevelDegraded)
	}
	return own
}

// findFirstSummary returns the summary with which any coordinator may have opened an alert at a destination, or "".
func findFirstSummary(receipts []store.Receipt) string {
	var first store.Receipt
	for _, r := range receipts {
		if mayHaveTriggered(r) && (first.At.IsZero() || r.At.Before(first.At)) {
			first = r
		}
	}
	return first.FirstSummary
}
