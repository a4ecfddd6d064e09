package observer

import (
	"cmp"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// While a host does not run, it sees nothing, and its port 25 is closed. This file works out at the next start which
// canaries that may have delayed.

// greetingPatience is how long a sender that has connected to our port is sure to wait for the greeting.
const greetingPatience = time.Minute

// RecordVerdict notes whether outbound mail is overdue in any region. If the host then restarts, that shows whether the
// trouble began before the restart.
func (o *Observer) RecordVerdict(result *verdict.Result) {
	for _, from := range o.ends.toPort {
		from.IsInDoubt = false
	}
	for route, from := range o.ends.toPort {
		v := result.Verdicts[route.Service]
		from.IsInDoubt = from.IsInDoubt || v.IsInDoubt || v.Trouble() != nil
	}
}

// recordBeforeStart takes a canary from the journal as a sign that the agent ran at its time. After a crash, the saved
// state can be ten minutes older than the newest canary.
func (e *ends) recordBeforeStart(c probes.Canary) {
	if !e.isRunning && !e.Listened.IsZero() {
		e.Listened = instant.Min(e.started, instant.Max(e.Listened, instant.Max(c.Sent, c.Resolved)))
	}
}

// RecordStart records that the agent runs again after a restart or a reload. Call it once the canaries of the journal
// are recorded. isPortKept says that the port has stayed open meanwhile, so that senders only had to wait for the
// greeting.
//
// A server that has found our port closed may stay away for an hour, so its missing mail is set aside until some
// arrives. But if that mail was overdue before the host stopped, the restart is unlikely to be the cause. Its failures
// then go on counting, with our own hosts among the suspects.
func (o *Observer) RecordStart(now time.Time, isPortKept bool) {
	e := o.ends
	e.isRunning = true
	stopped := cmp.Or(e.Listened, now)
	pause := now.Sub(stopped)
	switch {
	case e.Listened.IsZero():
		o.recordForAll(probes.Canary{Sent: now}) // see probes.Canary.IsJournalStart
	case pause > o.timing.Negligible: // SLA reports count that time as unknown
		o.recordForAll(probes.Canary{Sent: stopped, Latency: pause, Stage: probes.StageRetrieve, SetAside: excuse.Off})
	}
	if isPortKept && pause <= o.timing.Scale(greetingPatience) {
		return
	}

	underWay := map[*source]time.Time{} // when each company's oldest awaited canary was sent
	for route, from := range e.toPort {
		for _, id := range o.routes[route].awaited {
			c, _ := o.feed.Find(id)
			underWay[from] = instant.Min(cmp.Or(underWay[from], c.Sent), c.Sent)
		}
	}

	before := e.summary()
	for _, from := range e.toPort {
		wasOverdue := from.IsInDoubt || from.Avoiding.overlap(stopped, stopped)
		switch sent, isUnderWay := underWay[from]; {
		case wasOverdue && pause <= o.timing.Negligible: // a restart of seconds, as in an upgrade, changes nothing
		case wasOverdue:
			from.Unreached.add(span{stopped, now})
			from.Avoiding.add(span{now, now.Add(o.timing.Scale(hostBackoff))})
		case isUnderWay:
			e.recordClosure(instant.Min(sent, stopped), now, from)
		case pause > o.timing.Negligible: // mail that had missed its deadline may have waited too
			from.Unreached.add(span{stopped, now})
		}
	}
	o.reviewEnds(before)
}

// recordForAll stores a record about the whole host, once for each service.
func (o *Observer) recordForAll(c probes.Canary) {
	c.IsScan, c.Outcome = true, probes.Unknown
	isRecorded := map[int]bool{}
	for _, route := range o.order {
		if isRecorded[route.Service] {
			continue
		}
		isRecorded[route.Service] = true

		s := &o.roster.Services[route.Service]
		c.ID, c.Service, c.Route = o.recordID(o.scanID(route, c.Sent)), s.Name, s.Routes[route.Route].Name
		o.rejudged = append(o.rejudged, c)
	}
}
