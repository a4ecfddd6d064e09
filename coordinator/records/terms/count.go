package terms

import (
	"cmp"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// countScheduled counts the service's scheduled canaries of [from, to). It reads only those of the days that lie there in
// part, or have no saved count.
func (e *evaluation) countScheduled(from, to time.Time) (mail api.Mail) {
	for start := from.Truncate(roster.Day); e.SavedCount != nil && !start.Add(roster.Day).After(to); {
		end := start.Add(roster.Day)
		if saved := e.SavedCount(e.service, start); saved != nil && !start.Before(from) {
			mail = mail.Plus(e.countFromLanes(from, start)).Plus(*saved)
			from = end
		}
		start = end
	}
	return mail.Plus(e.countFromLanes(from, to))
}

// maxWait is more than the time from the sending of a canary to its last attempt. Lanes have it at the latter.
const maxWait = 6 * time.Hour

func (e *evaluation) countFromLanes(from, to time.Time) api.Mail {
	if !from.Before(to) {
		return api.Mail{}
	}

	countUntil := func(end time.Time) api.Mail {
		return downtime.Watch{Now: e.Now, Lanes: e.read(from.Add(-maxWait), end)}.CountScheduled(from, to)
	}
	if mail := countUntil(to); isFinal(mail) {
		return mail
	}
	return countUntil(to.Add(roster.TrackedFor))
}

// isFinal reports whether a count has no missing mail. Whether that is lost depends on the days that follow.
func isFinal(count api.Mail) bool { return count.Missing+count.Lost == 0 }

func (e *evaluation) read(from, to time.Time) []downtime.Lane {
	lanes, err := e.Read(e.service, from, to)
	e.err = cmp.Or(e.err, err)
	return lanes
}
