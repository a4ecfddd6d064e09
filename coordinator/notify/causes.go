package notify

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// This file holds a "cannot test" alert back from a destination that gets another for the same cause.

// Cause is why the monitor cannot test one service of an alert, or could not.
type Cause struct {
	What      wording.BlindCause
	Service   string
	Since     time.Time     // when it joined the alert's incident, or zero if that opened with it
	Until     time.Time     // when it last held
	Confirmed time.Time     // of the newest evidence that the service cannot be tested
	Worked    time.Time     // when the last test message was sent that arrived before the trouble
	Turn      time.Duration // in which each region tries the service once
	IsCurrent bool

	IsSilenced, WasSilenced bool // the service is silenced now, and was so Timing.Blind ago

	told time.Time // when its alert woke somebody, or zero
}

func (c Cause) needsAlert() bool { return c.IsCurrent && !c.IsSilenced }

// blindAlert is a "cannot test" alert at one destination.
type blindAlert struct {
	id       api.AlertID
	causes   []Cause   // of the services for which the destination gets it
	queued   time.Time // since when it could be sent
	accepted time.Time // by the destination or its stand-in, or zero
	isTried  bool      // some coordinator has begun to send it there
}

// gatherSlots is how long an alert waits if other providers may have one too. Their incidents can open within
// moments of each other, and all coordinators must choose among the same.
const gatherSlots = 2

// hold says why an alert is held back from a destination.
type hold int

const (
	notHeld  hold = iota
	yielding      // another alert may go first, or this one has nothing to tell now
	heard         // the destination has accepted other alerts for its causes
)

// selectHeldBack returns those of a destination's alerts that would tell it nothing new. Of several with the same news,
// one that is being sent goes on, and otherwise the first by its key. It sorts alerts.
func selectHeldBack(now time.Time, alerts []blindAlert, t roster.Timing) map[api.AlertID]hold {
	rank := map[bool]int{false: 1}
	slices.SortFunc(alerts, func(a, b blindAlert) int {
		return cmp.Or(rank[a.isTried]-rank[b.isTried], a.id.Compare(b.id))
	})

	held := map[api.AlertID]hold{}
	told := listTold(alerts)
	planned := slices.Clone(told)
	for _, a := range alerts {
		if !a.accepted.IsZero() {
			continue
		}

		untold, _ := a.findNews(now, told, t.Blind)
		news, due := a.findNews(now, planned, t.Blind)
		isGathering := len(alerts) > 1 && !a.isTried && now.Sub(due) < gatherSlots*t.Rank
		switch {
		case untold == nil && slices.ContainsFunc(a.causes, Cause.needsAlert):
			held[a.id] = heard
		case news == nil || isGathering:
			held[a.id] = yielding
		}
		planned = append(planned, news...)
	}
	return held
}

// listTold returns the causes with which the accepted alerts have woken somebody. A silenced one stops counting, but
// not at once, which would wake the person who has just set the silence.
func listTold(alerts []blindAlert) (told []Cause) {
	for _, a := range alerts {
		for _, c := range a.causes {
			if c.Since.Before(a.accepted) && (!c.IsSilenced || !c.WasSilenced) {
				c.told = a.accepted
				told = append(told, c)
			}
		}
	}
	return told
}

// findNews returns the alert's present causes that the told ones do not cover, and when the first became due. If some
// are covered, a further one must first last for the wait, as it would have to for an alert of its own.
func (a blindAlert) findNews(now time.Time, told []Cause, wait time.Duration) (news []Cause, first time.Time) {
	isCovered := func(c Cause) bool {
		return slices.ContainsFunc(told, func(other Cause) bool { return other.covers(now, c, wait) })
	}
	isPartlyCovered := slices.ContainsFunc(a.causes, isCovered)

	for _, c := range a.causes {
		var due time.Time
		if isPartlyCovered {
			due = c.Since.Add(wait)
		}
		if c.needsAlert() && !now.Before(due) && !isCovered(c) {
			news = append(news, c)
			first = instant.Min(cmp.Or(first, due), due)
		}
	}
	return news, instant.Max(first, a.queued)
}

// covers reports whether an alert with this cause stands for another's. After a repair, the hosts need the wait to try
// their logins again, and then test the domains one by one. So it still does until the other service has failed anew,
// or has had its turn. Bounces in the same words have another cause if that mail still worked a wait after the alert.
func (c Cause) covers(now time.Time, other Cause, wait time.Duration) bool {
	isSame := c.What == other.What && c.What != wording.BlindCause{}
	if c.What.Bounce != "" && !c.told.IsZero() && other.Worked.Sub(c.told) > wait {
		return false
	}

	noticed := c.Until.Add(wait)
	return isSame && other.Confirmed.Before(noticed) && now.Before(noticed.Add(other.Turn))
}

// findHeldBack applies selectHeldBack to each destination, given the waiting jobs.
func (p *Pipeline) findHeldBack(now time.Time, jobs []*job) map[AlertAt]hold {
	waiting := map[api.AlertID]*job{}
	for _, j := range jobs {
		if j.Action == store.Trigger && j.Alert.Subject.Kind() == api.SubjectBlind {
			waiting[j.Alert] = j
		}
	}
	if len(waiting) == 0 || p.cfg.Causes == nil {
		return nil
	}

	held := map[AlertAt]hold{}
	causes := p.cfg.Causes()
	for _, r := range p.cfg.Routes {
		var alerts []blindAlert
		for id := range causes {
			alerts = append(alerts, p.newBlindAlert(r, id, causes[id], waiting[id]))
		}
		for id, why := range selectHeldBack(now, alerts, p.timing) {
			held[AlertAt{id, r.To.Name()}] = why
		}
	}
	return held
}

// newBlindAlert returns an alert as a route gets it. j is its waiting trigger, or nil.
func (p *Pipeline) newBlindAlert(r Route, id api.AlertID, causes []Cause, j *job) blindAlert {
	receipts := p.cfg.Store.ListReceiptsAt(id, r.To.Name())
	a := blindAlert{id: id, accepted: firstAccepted(receipts, r.To)}
	a.isTried = len(receipts) > 0
	if a.isTried && r.StandIn != nil {
		a.accepted = cmp.Or(a.accepted, firstAccepted(p.cfg.Store.ListReceiptsAt(id, r.StandIn.Name()), r.StandIn))
	}
	if j != nil {
		a.queued = instant.Max(j.Created, p.settled)
	}

	for _, c := range causes {
		if !r.Audience.Has(c.Service) {
			continue
		}
		isSent := !a.accepted.IsZero() || j != nil && j.event.isAbout(c.Service)
		if isSent && r.isMatch(Event{Class: string(api.LevelBlind), Services: []string{c.Service}}) {
			a.causes = append(a.causes, c)
		}
	}
	return a
}

func (p *Pipeline) holdOf(a AlertAt) hold {
	if held := p.heldBack.Load(); held != nil {
		return (*held)[a]
	}
	return notHeld
}
