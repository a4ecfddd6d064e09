// Package traffic sums up the test messages of a range of time for the status page: a lane of bars for each region, and
// the figures of each direction. It is pure. It counts and measures with package downtime, as the reports do, so that
// the page and the reports cannot disagree.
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

// Service is what the history has of one service in a range of time.
type Service struct {
	Name      string
	Canaries  []downtime.Canary // oldest first, with the records of the times in which the mailbox was not read
	Watch     downtime.Watch    // with the summaries of the range, and of the week after it
	Incidents []api.Incident    // at least those that overlap the range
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

// Summarize returns the service's traffic in a range. spans are those of that range, and have passed through
// downtime.Assign. interval is the time between two of the service's scheduled canaries.
func (s Service) Summarize(r api.Range, spans []downtime.Span, interval time.Duration) api.DirectionTraffic {
	t, drawn := s.Count(r, spans), DrawLanes(r, s)
	t.Lanes, t.Slot = drawn.Lanes, drawn.Slot
	t.Spans = listTrouble(spans)
	t.Samples = Samples(s.Canaries, SlotOf(r), interval)
	t.Usual = s.Usual()
	return t
}

// Count is the part of Summarize that draws nothing. It returns Uptime, Mail, NoResult, Median, P95 and LastArrival.
func (s Service) Count(r api.Range, spans []downtime.Span) api.DirectionTraffic {
	t := api.DirectionTraffic{Uptime: AddUp(spans), Mail: s.Watch.CountScheduled(r.From, r.To)}

	var latencies []time.Duration
	for _, c := range s.Canaries {
		if c.Outcome.HasArrived() && !c.IsScan {
			t.LastArrival = instant.Max(t.LastArrival, c.Sent.Add(c.Waited+c.Latency))
		}

		switch {
		case !isScheduled(c):
		case c.Outcome.HasArrived():
			latencies = append(latencies, max(c.Latency, time.Millisecond))
		case isUnderWay(c) && t.Mail.Awaited > 0:
			t.Mail.Awaited--
			t.Mail.Sent--
			if s.Watch.Now.Sub(c.Sent) > roster.DefaultDeadline { // its region is silent, or cannot read the mailbox
				t.NoResult++
			}
		}
	}

	slices.Sort(latencies)
	t.Median = percentile(latencies, 50)
	t.P95 = percentile(latencies, 95)
	return t
}

// isScheduled reports whether a canary is a scheduled test message that its region has not set aside.
func isScheduled(c downtime.Canary) bool { return !c.IsScan && !c.Confirm && c.SetAside == "" }

// Usual returns how long the service's mail usually takes apart from its incidents, or 0 if too few messages show that.
func (s Service) Usual() time.Duration {
	calm := slices.DeleteFunc(slices.Clone(s.Canaries), func(c downtime.Canary) bool {
		return !isScheduled(c) || c.IsInTrouble(s.Name, s.Incidents)
	})
	if !downtime.ShowsUsual(calm) {
		return 0
	}
	return downtime.Usual(calm)
}

// percentile returns the pth percentile of sorted values by the nearest-rank method, or 0 if there are none.
func percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)*p-1)/100]
}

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

// Samples returns a sample for each step of time in which scheduled canaries were sent, oldest first. It is the message
// with the median delivery time, at the time when that very message was sent, so a delay never shows before its cause.
// An empty sample marks a step in which messages failed and none arrived, and a pause of more than three intervals.
func Samples(canaries []downtime.Canary, step, interval time.Duration) (samples []api.Sample) {
	var ofStep []api.Sample
	for _, c := range canaries {
		if !isScheduled(c) || isUnderWay(c) {
			continue
		}

		if n := len(ofStep); n > 0 && !c.Sent.Truncate(step).Equal(ofStep[0].At.Truncate(step)) {
			previous := ofStep[n-1].At
			samples = append(samples, medianSample(ofStep))
			ofStep = ofStep[:0]
			if c.Sent.Sub(previous) > step+3*interval {
				samples = append(samples, api.Sample{At: previous})
			}
		}

		sample := api.Sample{At: c.Sent}
		if c.Outcome.HasArrived() {
			sample.Latency = max(c.Latency, time.Millisecond)
		}
		ofStep = append(ofStep, sample)
	}

	if len(ofStep) > 0 {
		samples = append(samples, medianSample(ofStep))
	}
	return samples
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
