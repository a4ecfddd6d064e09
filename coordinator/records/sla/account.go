package sla

import (
	"cmp"
	"sort"
	"time"
)

// State is the measured state of one minute.
type State uint8

// The states of a minute. The first five are those of package downtime.
const (
	Unknown State = iota
	Up
	Degraded
	Losing // degraded, and it stands for mail that was refused or never arrived
	Down

	// The provider is one of several that may be at fault.
	SharedLosing
	Shared
)

// Span is the period [From, To).
type Span struct{ From, To time.Time }

// Class is how the rule counts a minute.
type Class string

// The classes of a minute. Each is in exactly one.
const (
	ClassUp          Class = "up"
	ClassDegraded    Class = "degraded"
	ClassDown        Class = "down"
	ClassShared      Class = "shared"
	ClassBrief       Class = "down, not counted"
	ClassMaintenance Class = "maintenance"
	ClassUnknown     Class = "unknown"
)

// Run is a period whose minutes have the same class. A degraded one may have minutes that count as downtime.
type Run struct {
	Span
	Class Class
}

// Account is a month in minutes. Each minute of the month is in exactly one of Up,
// Degraded, Down, Shared, Brief, Maintenance and Unknown.
type Account struct {
	Minutes     int
	Up          int
	Degraded    int
	Down        int // counted against the promise; it includes those that stand for a failing share
	Shared      int // down, perhaps through another provider
	Brief       int // down, and not counted: too short
	Maintenance int // announced, and left out
	Unknown     int
	Runs        []Run // the periods that were not up, oldest first
}

// ComputeAccount applies the rule to the minutes of a month, which begins at from.
func ComputeAccount(r Rule, from time.Time, minutes Minutes, announced []Span) Account {
	a := Account{Minutes: minutes.Len()}
	period := max(1, r.minutes(r.Granularity))
	pieces := cutPieces(minutes, findMaintenance(r, from, a.Minutes, announced), period)
	applyGranularity(pieces, period)
	dropShortRuns(pieces, r.minutes(r.Shortest))

	last := ClassUp
	for _, p := range pieces {
		c, sum := ClassUnknown, &a.Unknown
		switch {
		case p.isMaintenance:
			c, sum = ClassMaintenance, &a.Maintenance
		case p.isCounted:
			c, sum = ClassDown, &a.Down
		case p.state == Down || p.isDown:
			c, sum = ClassBrief, &a.Brief
		case p.state == Shared:
			c, sum = ClassShared, &a.Shared
		case p.state == Losing:
			c, sum = ClassDegraded, &a.Down
		case p.state == SharedLosing:
			c, sum = ClassDegraded, &a.Shared
		case p.state == Up:
			c, sum = ClassUp, &a.Up
		case p.state == Degraded:
			c, sum = ClassDegraded, &a.Degraded
		}
		*sum += p.len()

		if c != last {
			a.beginRun(from.Add(time.Duration(p.begin)*time.Minute), last, c)
		}
		last = c
	}

	a.beginRun(from.Add(time.Duration(a.Minutes)*time.Minute), last, ClassUp)
	return a
}

// beginRun ends the run of one class, and begins that of the next.
func (a *Account) beginRun(at time.Time, last, next Class) {
	if last != ClassUp {
		a.Runs[len(a.Runs)-1].To = at
	}
	if next != ClassUp {
		a.Runs = append(a.Runs, Run{Span{From: at}, next})
	}
}

// CountExcluded returns how many minutes of a span an account counts as maintenance, and in how many of those mail was
// down. from and minutes are those of ComputeAccount.
func (a Account) CountExcluded(s Span, from time.Time, minutes Minutes) (excluded, down int) {
	index := func(t time.Time) int { return firstMinute(from, t, a.Minutes) }
	for _, r := range a.Runs {
		if r.Class != ClassMaintenance {
			continue
		}
		for _, part := range minutes.Slice(max(index(r.From), index(s.From)), min(index(r.To), index(s.To))) {
			excluded += part.N
			if part.State >= Losing {
				down += part.N
			}
		}
	}
	return excluded, down
}

// firstMinute returns the index of the first of n minutes that begins at t or later.
func firstMinute(from, t time.Time, n int) int {
	return min(max(0, int((t.Sub(from)+time.Minute-1)/time.Minute)), n)
}

// AvailabilityRange returns the availability in percent, outside maintenance. Low assumes
// that all unknown and shared minutes were down, high that none was. Both are 100 if no minute counts.
func (a Account) AvailabilityRange() (low, high float64) {
	n := float64(a.Minutes - a.Maintenance)
	if n == 0 {
		return 100, 100
	}

	low = 100 * (n - float64(a.Down+a.Shared+a.Unknown)) / n
	high = 100 * (n - float64(a.Down)) / n
	return low, high
}

// Verdict records whether the promise was kept.
type Verdict string

// The verdicts.
const (
	Kept         Verdict = "kept"
	Broken       Verdict = "broken"
	Undetermined Verdict = "undetermined" // it depends on the unknown or shared minutes
	NoPromise    Verdict = "not given"
)

// EvaluatePromise compares the account of a whole month with the promise, and describes the credit that may
// be due.
func (r Rule) EvaluatePromise(a Account) (v Verdict, due string) {
	low, high := a.AvailabilityRange()
	switch {
	case r.Promise == 0:
		return NoPromise, ""
	case low >= r.Promise:
		return Kept, ""
	case high >= r.Promise:
		return Undetermined, ""
	}

	due = r.creditDue(high)
	if most := r.creditDue(low); most != due {
		doubtful := "that were not monitored"
		if a.Shared > 0 {
			doubtful = "that are unclear or were not monitored"
		}
		due = cmp.Or(due, "nothing") + ", or up to " + most + " depending on the minutes " + doubtful
	}
	return Broken, due
}

// ErrorBudget returns how many minutes of the account of a whole month may be down without breaking the promise. It
// returns 0 if there is no promise.
func (r Rule) ErrorBudget(a Account) int {
	if r.Promise == 0 {
		return 0
	}
	return sort.Search(a.Minutes-a.Maintenance, func(down int) bool {
		a.Down = down + 1
		_, high := a.AvailabilityRange()
		return high < r.Promise
	})
}

// creditDue returns the credit of the lowest tier above the availability.
func (r Rule) creditDue(availability float64) string {
	for _, c := range r.Credits {
		if availability < c.Below {
			return c.Due
		}
	}
	return ""
}
