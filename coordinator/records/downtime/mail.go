package downtime

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/decision/reach"
	"mailquorum/internal/roster"
)

// mail is the canaries that are measured together: those of one service, or those of a group. All its times are in
// milliseconds.
type mail struct {
	window   period   // the period in which they were sent
	canaries []canary // in the order of sending, without those that have no result yet
	scans    []canary // the periods in which a mailbox could not be read
	pauses   []canary // the times in which a region did not run

	stay  period  // when a service had this provider
	setup periods // when it had never worked

	quorum   quorum.Rule
	senders  int   // how many regions take turns
	parts    int   // how many mailboxes a service has, or how many services a group
	interval int64 // the time between two scheduled canaries
	slow     int64 // a delay above this counts towards a failing share
	isGroup  bool
	timing   roster.Timing

	takesTurns bool      // it is the mail of one domain of a group
	absences   []periods // for each service of a group, when it had another provider or was being set up
}

// canary is one canary, or one period in which a mailbox could not be read or a region did not run.
type canary struct {
	*Result
	*source
	sent, latency int64

	isLocal           bool // it failed because of its own route, mailbox or domain, while other mail arrived
	isFromOtherDomain bool // it has arrived in time, but with another sender: see alias.go
}

// source is the region and the path that a series of canaries has in common.
type source struct {
	way
	region string
}

// way is the service, route and mailbox of some canaries, whichever region has sent them.
type way struct{ service, route, mailbox string }

func (c canary) arrival() int64 { return c.sent + c.latency }

// readMail returns a service's canaries around the time that is asked for.
func readMail(in Input, service string, lanes []Lane) *mail {
	s, _ := in.Roster.Service(service)
	margin := Margin(in.Roster, service)
	m := &mail{
		window:   period{in.From.Add(-margin).UnixMilli(), min(in.To.Add(margin).UnixMilli(), in.Now.UnixMilli())},
		quorum:   quorum.For(in.Roster, service),
		senders:  len(in.Roster.Senders(s)),
		parts:    max(1, len(s.Mailboxes)),
		interval: s.Interval.Milliseconds(),
		slow:     s.Slow.Milliseconds(),
		timing:   in.Roster.Timing.WithDefaults(),
	}

	var n int64
	for _, l := range lanes {
		for _, s := range l.Series {
			n += max(0, s.countBefore(m.window.to)-s.countBefore(m.window.from))
		}
	}
	m.canaries = make([]canary, 0, n)

	for _, l := range lanes {
		from := &source{way{service, l.Route, l.Mailbox}, l.Region}
		for i := range l.Series {
			m.addSeries(from, &l.Series[i])
		}
	}
	m.sortCanaries()

	m.setup = m.findSetup()
	m.stay = period{in.Stays[service].From.UnixMilli(), math.MaxInt64}
	if left := in.Stays[service].To; !left.IsZero() {
		m.stay.to = left.UnixMilli()
	}
	return m
}

// findTimeElsewhere returns when a service had another provider.
func (m *mail) findTimeElsewhere() periods { return periods{m.window}.without(periods{m.stay}) }

func (m *mail) addSeries(from *source, r *Series) {
	if r.Result.IsScan {
		list := &m.scans
		if r.Result.SetAside == excuse.Off {
			list = &m.pauses
		}
		for n := range r.N {
			*list = append(*list, canary{Result: &r.Result, source: from, sent: r.sent(n), latency: r.Latency})
		}
		return
	}

	if hasResult := r.Result.Outcome.HasArrived() || r.Result.HasFailed || r.Result.SetAside != ""; hasResult {
		c := canary{Result: &r.Result, source: from, latency: r.Latency}.withoutAliasExcuse()
		for n, end := r.countBefore(m.window.from), r.countBefore(m.window.to); n < end; n++ {
			c.sent = r.sent(n)
			m.canaries = append(m.canaries, c)
		}
	}
}

// sortCanaries sorts the canaries by time, in the same way at all coordinators. A follow-up that replaces a scheduled
// canary comes after that one.
func (m *mail) sortCanaries() {
	rank := map[bool]int{true: 1}
	slices.SortFunc(m.canaries, func(a, b canary) int {
		if a.sent != b.sent {
			return cmp.Compare(a.sent, b.sent)
		}
		return cmp.Or(rank[a.Confirm]-rank[b.Confirm], cmp.Compare(a.region, b.region),
			cmp.Compare(a.service, b.service), cmp.Compare(a.route, b.route))
	})
}

// mergeGroup returns the canaries of all services of a group. It leaves out those that were sent through another
// provider.
func mergeGroup(byService map[string]*mail) *mail {
	services := slices.Sorted(maps.Keys(byService))
	group := *byService[services[0]]
	group.canaries, group.scans, group.pauses, group.setup = nil, nil, nil, nil
	group.parts = len(services)
	group.isGroup = true

	n := 0
	for _, m := range byService {
		n += len(m.canaries)
	}
	group.canaries = make([]canary, 0, n)

	for _, service := range services {
		m := byService[service]
		group.absences = append(group.absences, union(m.setup, m.findTimeElsewhere()))
		group.canaries = append(group.canaries, m.sentIn(m.stay)...)
		group.scans = append(group.scans, m.scans...)
		group.pauses = append(group.pauses, m.pauses...)
		group.window = period{max(group.window.from, m.window.from), min(group.window.to, m.window.to)}
		group.interval = max(group.interval, m.interval)
		if m.quorum.Voters().Len() > group.quorum.Voters().Len() {
			group.quorum, group.senders = m.quorum, m.senders
		}
	}
	group.sortCanaries()

	// Some of the group's domains may be unable to send, so do not expect a canary every few seconds.
	group.interval = max(group.interval/int64(len(services)), min(group.interval, group.timing.Deadline.Milliseconds()))
	return &group
}

// turn returns the time between two scheduled canaries of one region.
func (m *mail) turn() int64 { return m.interval * int64(m.senders) }

// minGrace is by how much a scheduled canary may be late, however short the interval is.
const minGrace = 30 * time.Second

// grace returns by how much a scheduled canary may be late without having missed its turn.
func (m *mail) grace() int64 { return max(m.interval/2, m.scale(minGrace)) }

// scale converts one of the package's time constants to milliseconds. Tests that run faster than real time shorten it.
func (m *mail) scale(d time.Duration) int64 { return m.timing.Scale(d).Milliseconds() }

// sentIn returns the canaries that were sent in a period.
func (m *mail) sentIn(p period) []canary {
	first := func(t int64) int {
		return sort.Search(len(m.canaries), func(i int) bool { return m.canaries[i].sent >= t })
	}
	return m.canaries[first(p.from):first(p.to)]
}

// partOf returns a canary's domain if the mail is that of a group, and otherwise its mailbox.
func (m *mail) partOf(c canary) string {
	if m.isGroup {
		return c.service
	}
	return c.mailbox
}

// failsInParts reports whether some canaries have failed in n domains or mailboxes, or in all if there are fewer.
func (m *mail) failsInParts(n int, canaries []canary) bool {
	parts := map[string]bool{}
	for _, c := range canaries {
		if c.HasFailed && !c.isLocal {
			parts[m.partOf(c)] = true
		}
	}
	return len(parts) >= min(n, m.parts)
}

// failsWidely reports whether the failures of a period are in five domains or mailboxes, or in all that there were when
// it began.
func (m *mail) failsWidely(p period) bool {
	present := m.parts
	for _, absence := range m.absences {
		if absence.contains(p.from) {
			present--
		}
	}
	return m.failsInParts(min(reach.Widespread, present), m.sentIn(p))
}

// markLocalFailures marks the failures that are the trouble of a single route, mailbox or domain. Follow-ups go where
// mail fails, so such trouble would soon give each region two failures in a row, and look like downtime.
//
// The failures of one path are local if some region has had two of them, with a timely arrival on another path in
// between. That holds for all of them, until a canary on that path arrives in time. In a group, a path may have no
// turn between two outages. So the end of an outage of many domains clears its failures too.
func (m *mail) markLocalFailures() {
	type streak struct {
		members []int
		began   map[string]int // the index of each region's first failure
		isLocal bool
	}
	streaks := map[way]*streak{}
	lastTimely := map[string]int{} // the index of each region's newest timely arrival
	afterTimely := 0               // the index after the newest of those

	for i, c := range m.canaries {
		if c.IsTimely() {
			if run := m.canaries[afterTimely:i]; m.isGroup && len(run) > 0 && m.failsInParts(reach.Widespread, run) {
				maps.DeleteFunc(streaks, func(_ way, s *streak) bool { return !s.isLocal })
			}
			lastTimely[c.region], afterTimely = i, i+1
			delete(streaks, c.way)
			continue
		}

		s := streaks[c.way]
		if s == nil {
			s = &streak{began: map[string]int{}}
			streaks[c.way] = s
		}
		s.members = append(s.members, i)
		if first, exists := s.began[c.region]; !exists {
			s.began[c.region] = i
		} else if lastTimely[c.region] > first {
			s.isLocal = true
		}

		if s.isLocal {
			for _, member := range s.members {
				m.canaries[member].isLocal = true
			}
			s.members = nil
		}
	}
}
