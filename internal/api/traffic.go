package api

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file has what the status page draws of the test messages. None of it is served as JSON.

// Range is the time [From, To).
type Range struct{ From, To time.Time }

// Length returns the time from From to To.
func (r Range) Length() time.Duration { return r.To.Sub(r.From) }

// Contains reports whether t lies in the range.
func (r Range) Contains(t time.Time) bool { return !t.Before(r.From) && t.Before(r.To) }

// Overlaps reports whether two ranges share a moment, or touch each other.
func (r Range) Overlaps(other Range) bool { return !r.From.After(other.To) && !other.From.After(r.To) }

// Traffic is the test messages of one domain, one incident or some groups of domains in a range of time.
type Traffic struct {
	// Range is shorter than the one that was asked for if the monitor began to test these services within that.
	Range
	IsEarliest bool // the history has nothing from before the range
	IsPruned   bool // the history has deleted some test messages of the range, but its counts and spans still have them
	IsCut      bool // the range ends before the incident does, because that has too many test messages

	// Directions has an entry for each service of a domain, by the service's name. For an incident, it has one for each
	// roster.Direction, which holds the test messages of all its domains, and has only Lanes and Slot.
	Directions map[string]DirectionTraffic

	// Groups has the lanes that were asked for, by their keys. For a domain, it has an entry for each service whose own
	// messages do not show its state, with those of the other domains that have the same providers.
	Groups map[string]GroupTraffic
}

// GroupTraffic is one direction of the mail of several domains, from all regions together.
type GroupTraffic struct {
	Domains int

	// These are for a range of up to a day, and are as in DirectionTraffic. But Mail has the follow-ups too: in an
	// outage they are most of the evidence.
	Mail        Mail
	Bars        []Bar
	Slot, Usual time.Duration

	States []SlotState // for a longer range, oldest first
}

// SlotState is the worst state that some domains had in a slot of time.
type SlotState struct {
	Range
	State   State // Down, Degraded, Up, or Unknown if none of them was monitored
	Domains int   // how many of them had it
}

// DirectionTraffic is the test messages of one direction of mail.
type DirectionTraffic struct {
	Lanes map[string]Lane // by region
	Slot  time.Duration   // the time for which each bar stands, or 0 if each test message has a bar of its own

	Spans []IncidentSpan // the times in which the mail was down, degraded or unknown, oldest first

	// The rest leaves out the follow-ups, which are sent because something has failed.
	Uptime      Uptime
	Mail        Mail          // as in SLA.Count, but without the messages that are still under way
	NoResult    int           // how many of those have been under way for longer than the default deadline
	Samples     []Sample      // oldest first
	Median, P95 time.Duration // of the delivery times, by nearest rank; 0 if no message has arrived
	Usual       time.Duration // the median apart from incidents, or 0 until ten such messages have arrived

	LastArrival time.Time // of the messages that were sent in the range, follow-ups too; zero if none has arrived
}

// ServiceFigures are the figures of one service that the metrics have.
type ServiceFigures struct {
	Day   DirectionTraffic // of the last 24 hours; only Uptime, Mail, Median and P95 are complete
	Month Uptime           // of the last 30 days

	Unconfirmed int // how many of the day's messages were refused or have not arrived, although no quorum saw trouble
}

// IncidentSpan is a Span with the ID of the incident in which it lies, which may be "".
type IncidentSpan struct {
	Span
	Incident string
}

// Lane is one region's part of a direction's traffic. Both lists are sorted by time.
type Lane struct {
	Bars []Bar
	Gaps []Gap
}

// Bar stands for one test message, or for the worst of those that were sent in a slot of time.
type Bar struct {
	Canary
	Count int // how many test messages it stands for
}

// fatesFromBest ranks the fates. The monitor's own trouble says nothing about the mail, so it never hides a result.
var fatesFromBest = []Fate{
	FateUnknown, FateSetAside, FateOnTime, FateDelayed, FateFailed, FateAwaited, FateMissing, FateLost,
}

// IsWorseThan reports whether a test message has fared worse than another: by its fate, and then by its delivery time.
func (c Canary) IsWorseThan(other Canary) bool {
	rank := func(c Canary) int {
		if c.IsUnderWay {
			return -1
		}
		return slices.Index(fatesFromBest, c.Fate)
	}
	return cmp.Or(rank(c)-rank(other), cmp.Compare(c.Latency, other.Latency)) > 0
}

// Gap is a time in which a region's test messages did not count, or in which it could not read the mailbox. From and To
// are equal if the history knows of only one such message.
type Gap struct {
	Range
	Excuse probes.Excuse // the monitor's own trouble; "": the mailbox could not be read, and that counts as a failure
}

// Uptime divides a time by what is known of a service's mail. Its durations are whole minutes.
type Uptime struct {
	Watched time.Duration // the time whose state is known
	Unknown time.Duration // the rest, since the first measurement
	Down    time.Duration // the downtime, which is a part of Watched
}

// UptimeOf adds up some days.
func UptimeOf(days []Day) (u Uptime) {
	for _, d := range days {
		u.Watched += d.Watched
		u.Unknown += d.Unknown
		u.Down += d.Down
	}
	return u
}

// Percent returns the share of the watched time that was not down, from 0 to 100, or false if no time was watched.
func (u Uptime) Percent() (float64, bool) {
	if u.Watched <= 0 {
		return 0, false
	}
	return 100 * float64(u.Watched-u.Down) / float64(u.Watched), true
}

// Message is all that the history knows about one test message.
type Message struct {
	Canary
	Details   probes.Canary // as its region reported it
	IsThinned bool          // the history has deleted most of the details, as it does for old messages that were on time

	Path     *roster.Path      // as it was configured at the time; nil for a single route
	Owners   []roster.Provider // who runs the server of each of Details.Hops; the zero value if that is unknown
	Usual    time.Duration     // the service's usual delivery time in the day before; 0: unknown
	Incident string            // the ID of the outage or delay during which it was sent, or ""

	// Earlier and Later are its neighbours in its region's lane. They are zero if there is none.
	Earlier, Later Canary
}
