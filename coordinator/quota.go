package coordinator

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// The limits on the remarks of one coordinator, which keep a stolen key from filling the disks. Each group of remarks
// has its own, so that planned windows and notes cannot crowd out a silence.
const (
	maxOpenWindows  = 600  // that have not ended: one for each of 500 domains, and two years of weekly ones
	maxDailyRemarks = 1000 // in any 24 hours
)

// remarkGroup is remarks that share their limits. Its value names them in an error.
type remarkGroup string

const (
	silences       remarkGroup = "silences"
	plannedWindows remarkGroup = "maintenance windows and planned silences"
	otherRemarks   remarkGroup = "notes, updates and other remarks"
)

func groupOf(r api.Remark) remarkGroup {
	switch {
	case r.Kind == api.Silence && r.From.Sub(r.Made) <= maxClockSkew:
		return silences
	case r.Kind == api.Silence, r.Kind == api.Maintenance:
		return plannedWindows
	}
	return otherRemarks
}

// quota counts the remarks that one coordinator has signed. That coordinator asks it before it accepts a command, and
// so does each other before it takes the remark. So what a command has accepted holds everywhere (promise 10).
type quota map[remarkGroup][]takenRemark

type takenRemark struct {
	id string
	at time.Time // by the clock of this host, since a thief can date a remark at will
}

// take counts a remark, or returns an api.ErrInvalid that says which limit it would exceed. isOpen has the IDs of the
// windows and announcements that have not ended. Ending one of those is always allowed, since that works only once.
func (q quota) take(now time.Time, r api.Remark, isOpen map[string]bool) error {
	if r.Kind == api.End && isOpen[r.Of] {
		return nil
	}

	group := groupOf(r)
	isToday := func(t takenRemark) bool { return now.Sub(t.at) < roster.Day }
	q[group] = slices.DeleteFunc(q[group], func(t takenRemark) bool { return !isToday(t) && !isOpen[t.id] })

	var today, open int
	for _, t := range q[group] {
		if isToday(t) {
			today++
		}
		if isOpen[t.id] {
			open++
		}
	}

	switch {
	case today >= maxDailyRemarks:
		return fmt.Errorf("%w: this host has taken %d %s within 24 hours, which is the limit: "+
			"try again later, or on another host",
			api.ErrInvalid, today, group)
	case open >= maxOpenWindows && group != otherRemarks && r.Until.After(now):
		return fmt.Errorf("%w: this host has %d %s that have not ended, which is the limit: "+
			"end some with `mailquorum resume ID`",
			api.ErrInvalid, open, group)
	}
	q.add(now, r)
	return nil
}

func (q quota) add(at time.Time, r api.Remark) {
	q[groupOf(r)] = append(q[groupOf(r)], takenRemark{r.ID, at})
}
