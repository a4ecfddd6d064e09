package api

import (
	"cmp"
	"slices"
	"time"
)

// Span is a part of an incident in which a service's mail was not known to be healthy. It is measured from the test
// messages, by the same function as the SLA's minutes.
type Span struct {
	Service string    `json:"service"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to,omitzero"` // zero while it lasts
	State   State     `json:"state"`       // down, degraded or unknown

	// Minutes is its length so far. Down is how many of them are downtime: all if the mail was down, and while it
	// was degraded, the share that was refused or never arrived.
	Minutes int `json:"minutes"`
	Down    int `json:"down"`

	IsInferred   bool `json:"inferred,omitempty"`   // the messages of like domains show it, and the domain's own do not
	IsUnreadable bool `json:"unreadable,omitempty"` // it is down only because the mailbox could not be read

	// A service's first downtime has LastGood, and its last has FirstGood. They are when the last timely test message before
	// it was sent, and when the first after it arrived, so the true start and end lie between them.
	// Each is zero if there was none within three turns.
	LastGood  time.Time `json:"last_good,omitzero"`
	FirstGood time.Time `json:"first_good,omitzero"`
}

// Length returns the difference of its two times as a clock without seconds shows them.
func (s Span) Length() time.Duration {
	return s.To.Truncate(time.Minute).Sub(s.From.Truncate(time.Minute))
}

// IsContinuedBy reports whether another span begins where this one ends, and is of the same kind.
func (s Span) IsContinuedBy(next Span) bool {
	return s.To.Equal(next.From) && s.State == next.State && s.IsInferred == next.IsInferred &&
		s.IsUnreadable == next.IsUnreadable
}

// Extend adds a span that continues this one.
func (s *Span) Extend(next Span) {
	s.To = next.To
	s.Minutes += next.Minutes
	s.Down += next.Down
}

// Until returns the part of the span before a time, or false if there is none. The zero time cuts nothing off.
func (s Span) Until(end time.Time) (Span, bool) {
	if end.IsZero() || !s.To.IsZero() && s.To.Before(end) {
		return s, true
	}

	s.To, s.FirstGood = end, time.Time{}
	s.Minutes = int(s.Length() / time.Minute)
	s.Down = min(s.Down, s.Minutes)
	return s, s.From.Before(end)
}

// Figures are the only figures that any page, report or command gives for one domain and direction of an incident.
// Durations are whole minutes.
type Figures struct {
	Service   string
	Start     time.Time
	Recovered time.Time     // when its mail worked again after the last trouble; zero until then
	Left      time.Time     // when it was removed or moved, if it had not recovered by then
	Downtime  time.Duration // includes Share and Unreadable
	Unknown   time.Duration

	LastGood, FirstGood time.Time // as in Span

	Share         time.Duration // the part of Downtime that stands for a failing share of the mail
	Unreadable    time.Duration // the part in which only the mailbox could not be read
	Inferred      time.Duration // the part that the messages of like domains show
	Interruptions int           // how often its mail went down
	IsMeasured    bool          // its mail was down or degraded; otherwise the two times are the monitor's own
}

// FiguresOf returns the figures of one of the incident's services.
func (in Incident) FiguresOf(service string) Figures {
	f := Figures{Service: service, Start: in.Onset, Recovered: in.Recovering}
	var downUntil time.Time

	for _, s := range in.SpansOf(service) {
		down := time.Duration(s.Down) * time.Minute
		f.Downtime += down
		f.LastGood, f.FirstGood = cmp.Or(f.LastGood, s.LastGood), cmp.Or(s.FirstGood, f.FirstGood)
		if s.IsInferred {
			f.Inferred += down
		}

		switch {
		case s.State == Unknown:
			f.Unknown += time.Duration(s.Minutes) * time.Minute
			if f.IsMeasured && s.From.Equal(f.Recovered) { // it has not been seen to work yet
				f.Recovered = s.To
			}
			continue
		case s.State == Degraded:
			f.Share += down
		case s.IsUnreadable:
			f.Unreadable += down
		}

		if s.State == Down {
			if s.From.Sub(downUntil) >= Lull {
				f.Interruptions++
			}
			downUntil = s.To
		}
		if !f.IsMeasured {
			f.Start = s.From
		}
		f.Recovered = s.To
		f.IsMeasured = true
	}

	if left := in.LeftAt(service); !left.IsZero() && !(f.IsMeasured && cmp.Or(f.Recovered, left).Before(left)) {
		f.Recovered, f.Left = time.Time{}, left
	}
	return f
}

// SpansOf returns the spans of one service, oldest first. An inferred service may have none of its own.
func (in Incident) SpansOf(service string) []Span {
	if own := in.Inferred[service].Spans; own != nil && !in.IsFalseAlarm() {
		return slices.Clone(own)
	}
	return filter(in.Spans, func(s Span) bool { return s.Service == service })
}

// Longest returns the figures of the service with the longest downtime. A headline gives these.
func (in Incident) Longest() (longest Figures) {
	for i, service := range in.Services {
		if f := in.FiguresOf(service); i == 0 || f.Downtime > longest.Downtime || f.IsMeasured && !longest.IsMeasured {
			longest = f
		}
	}
	return longest
}

// HadPauses reports whether some of the incident's mail stopped, worked for a while, and stopped again.
func (in Incident) HadPauses() bool {
	return slices.ContainsFunc(in.Services, func(service string) bool { return in.FiguresOf(service).Interruptions > 1 })
}

// HasOneDowntime reports whether all of the incident's services have the same downtime.
func (in Incident) HasOneDowntime() bool {
	longest := in.Longest().Downtime
	return !slices.ContainsFunc(in.Services, func(service string) bool {
		return in.FiguresOf(service).Downtime != longest
	})
}

// WasUneven reports whether some of several domains were down for clearly less time than others.
func (in Incident) WasUneven() bool {
	longest := in.Longest().Downtime
	_, domains := in.AffectedDomains()
	return domains > 1 && slices.ContainsFunc(in.AllServices(), func(service string) bool {
		return longest-in.FiguresOf(in.MeasuredFor(service)).Downtime > sameRepair
	})
}

// WithMeasuredTimes returns the incident as people are to see it. Onset and Recovering are then those of its
// figures, and no longer the times at which the alert took notice.
func (in Incident) WithMeasuredTimes() Incident {
	var start, recovered time.Time
	isOver := in.State != IncidentOpen

	for _, service := range in.Services {
		f := in.FiguresOf(service)
		if !f.IsMeasured {
			continue
		}

		isOver = isOver && !cmp.Or(f.Recovered, f.Left).IsZero()
		if start.IsZero() || f.Start.Before(start) {
			start = f.Start
		}
		if f.Recovered.After(recovered) {
			recovered = f.Recovered
		}
	}

	if in.wasOnlySlow() && in.MailUntil.After(in.Recovering) {
		recovered = in.MailUntil
	}

	isCutShort := in.IsCutShort()
	if !start.IsZero() || isCutShort {
		in.Recovering = time.Time{}
	}
	if isOver && !isCutShort {
		in.Recovering = cmp.Or(recovered, in.Recovering)
	}
	in.Onset = cmp.Or(start, in.Onset)
	if !in.Stopped.After(in.Onset) { // the lesser trouble before it was too little to measure
		in.Stopped = time.Time{}
	}
	return in
}

// Lull is the shortest time without downtime that separates two interruptions of an incident.
const Lull = time.Minute

// Relapse returns the downtime of the newest interruption, oldest first, or nil if there was only one.
func (in Incident) Relapse() (newest []Span) {
	down := slices.DeleteFunc(slices.Clone(in.Spans), func(s Span) bool { return s.State != Down })
	slices.SortStableFunc(down, func(a, b Span) int { return a.From.Compare(b.From) })

	for i, s := range down {
		wasNotOver := func(earlier Span) bool { return earlier.To.IsZero() || s.From.Sub(earlier.To) < Lull }
		if i > 0 && !slices.ContainsFunc(down[:i], wasNotOver) {
			newest = down[i:]
		}
	}
	return newest
}
