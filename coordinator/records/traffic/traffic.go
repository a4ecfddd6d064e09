// Package traffic sums up the test messages of a range of time for the status page: a lane of bars for each region, and
// the figures of each direction. It is pure. It counts and measures with package downtime, as the reports do, so that
// the page and the reports cannot disagree.
//
// It takes the messages one by one, and does not keep them: 90 days of one direction can have 777,600.
package traffic

import (
	"cmp"
	"math"
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// Service is what is needed to tell the fate of one service's test messages in a range of time.
type Service struct {
	Name      string
	Watch     downtime.Watch // with the summaries of the range, and of the week after it
	Incidents []api.Incident // at least those that overlap the range
}

// Describe returns one of the service's canaries with its fate. Within an incident, a message is late if the incident's
// own count calls it so. At other times it is late if its region took it for overdue, as in the SLA report.
func (s Service) Describe(c downtime.Canary) api.Canary {
	delayedAfter := time.Duration(math.MaxInt64)
	for i := range s.Incidents {
		in := &s.Incidents[i]
		if mail, ok := in.MailByService[s.Name]; ok && (api.Range{From: in.Onset, To: in.MailUntil}).Contains(c.Sent) {
			delayedAfter = min(delayedAfter, mail.DelayedAfter)
		}
	}

	fate := c.Fate(delayedAfter, s.Watch)
	return api.Canary{
		ID:         c.ID,
		Service:    s.Name,
		Region:     c.Region,
		Route:      c.Route,
		Sent:       c.Sent,
		Fate:       fate,
		Latency:    c.Latency,
		IsFollowUp: c.Confirm,
		IsUnderWay: isUnderWay(c),
		SetAside:   c.SetAside,
	}
}

// isUnderWay reports whether a canary has been accepted, and is not overdue yet.
func isUnderWay(c downtime.Canary) bool { return c.Outcome.Open() && !c.HasFailed && c.SetAside == "" }

// Counter works out the figures of one service. Set Service before the first Add.
type Counter struct {
	Service

	latencies   downtime.Latencies
	usual       downtime.UsualTimes
	lastArrival time.Time
	underWay    int
	noResult    int // how many of those have passed their deadline
}

// Add takes one of the service's canaries.
func (n *Counter) Add(c downtime.Canary) {
	if c.Outcome.HasArrived() && !c.IsScan {
		n.lastArrival = instant.Max(n.lastArrival, c.Sent.Add(c.Waited+c.Latency))
	}

	switch {
	case !isScheduled(c):
	case c.Outcome.HasArrived():
		n.latencies.Add(c.Latency)
		if !c.IsInTrouble(n.Name, n.Incidents) {
			n.usual.Add(c)
		}
	case isUnderWay(c):
		n.underWay++
		if n.Watch.Now.Sub(c.Sent) > roster.DefaultDeadline { // its region is silent, or cannot read the mailbox
			n.noResult++
		}
	}
}

// Usual returns how long the service's mail usually takes apart from its incidents, or 0 if too few messages show that.
func (n *Counter) Usual() time.Duration { return n.usual.Known() }

// Count returns the service's traffic in a range, without Lanes, Slot and Samples. spans are those of that range, and
// have passed through downtime.Assign.
func (n *Counter) Count(r api.Range, spans []downtime.Span) api.DirectionTraffic {
	mail := n.Watch.CountScheduled(r.From, r.To)
	underWay := min(n.underWay, mail.Awaited) // the summaries may lack the newest messages
	mail.Awaited -= underWay
	mail.Sent -= underWay

	return api.DirectionTraffic{
		Spans:       listTrouble(spans),
		Uptime:      AddUp(spans),
		Mail:        mail,
		NoResult:    min(n.noResult, underWay),
		Median:      n.latencies.Percentile(50),
		P95:         n.latencies.Percentile(95),
		Usual:       n.Usual(),
		LastArrival: n.lastArrival,
	}
}

// isScheduled reports whether a canary is a scheduled test message that its region has not set aside.
func isScheduled(c downtime.Canary) bool { return !c.IsScan && !c.Confirm && c.SetAside == "" }

// AddUp returns the minutes of some spans, as an incident's figures count them.
func AddUp(spans []downtime.Span) (u api.Uptime) {
	for _, s := range spans {
		shown := s.ForReport()
		if shown.State == api.Unknown {
			u.Unknown += shown.Length()
			continue
		}
		u.Watched += shown.Length()
		u.Down += time.Duration(shown.Down) * time.Minute
	}
	return u
}

// listTrouble returns the spans in which mail was not up. A time in which mail was degraded stays whole, although only
// some of its minutes may count as downtime.
func listTrouble(spans []downtime.Span) (trouble []api.IncidentSpan) {
	for _, s := range spans {
		if s.State == downtime.Up {
			continue
		}

		next := api.IncidentSpan{Span: s.ForReport(), Incident: s.Incident}
		if n := len(trouble); n > 0 && trouble[n-1].IsContinuedBy(next.Span) && trouble[n-1].Incident == s.Incident {
			trouble[n-1].Extend(next.Span)
		} else {
			trouble = append(trouble, next)
		}
	}
	return trouble
}

// Sampler finds a sample for each Step of time in which scheduled canaries were sent. It is the message with the median
// delivery time, at the time when that very message was sent, so a delay never shows before its cause. An empty sample
// marks a step in which messages failed and none arrived, and a pause of more than three intervals.
type Sampler struct {
	Step     time.Duration
	Interval time.Duration // between two of the service's scheduled canaries

	samples, ofStep []api.Sample
}

// Add takes the canaries of one service, oldest first.
func (s *Sampler) Add(c downtime.Canary) {
	if !isScheduled(c) || isUnderWay(c) {
		return
	}

	if n := len(s.ofStep); n > 0 && !c.Sent.Truncate(s.Step).Equal(s.ofStep[0].At.Truncate(s.Step)) {
		previous := s.ofStep[n-1].At
		s.samples = append(s.samples, medianSample(s.ofStep))
		s.ofStep = s.ofStep[:0]
		if c.Sent.Sub(previous) > s.Step+3*s.Interval {
			s.samples = append(s.samples, api.Sample{At: previous})
		}
	}

	sample := api.Sample{At: c.Sent}
	if c.Outcome.HasArrived() {
		sample.Latency = max(c.Latency, time.Millisecond)
	}
	s.ofStep = append(s.ofStep, sample)
}

// Samples returns the samples, oldest first. Nothing may be added afterwards.
func (s *Sampler) Samples() []api.Sample {
	if len(s.ofStep) == 0 {
		return nil
	}
	return append(s.samples, medianSample(s.ofStep))
}

// medianSample returns the median of the samples that have a latency, or else the first. It sorts its argument.
func medianSample(all []api.Sample) api.Sample {
	slices.SortStableFunc(all, func(a, b api.Sample) int { return cmp.Compare(a.Latency, b.Latency) })
	first := slices.IndexFunc(all, func(s api.Sample) bool { return s.Latency > 0 })
	if first < 0 {
		return all[0]
	}
	return all[(first+len(all))/2]
}
