package downtime

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
)

// mail is the messages that are measured together: those of one service, or those of a group. All its times are in
// milliseconds.
type mail struct {
	window   period   // in which they were sent
	canaries []canary // in the order of sending, without those that have no result yet
	scans    []canary // the runs of failed looks
	pauses   []canary // the times in which a region did not run

	voters   []string
	senders  int   // how many regions take turns
	parts    int   // how many mailboxes a service has, or how many services a group
	interval int64 // between two scheduled messages
	slow     int64 // a delay above this counts towards a failing share
	isGroup  bool
	timing   roster.Timing
}

// message is one canary.
type canary struct {
	*Result
	*source
	sent, latency int64

	isLocal bool // see markLocalFailures
}

// source is what the messages of a lane have in common.
type source struct {
	way
	region string
}

// way is the path of some messages, from any region.
type way struct{ service, route, mailbox string }

func (c canary) arrival() int64 { return c.sent + c.latency }

// readMail returns a service's messages around the time that is asked for.
func readMail(in Input, service string, lanes []Lane) *mail {
	s, _ := in.Roster.Service(service)
	margin := Margin(in.Roster, service)
	m := &mail{
		window:   period{in.From.Add(-margin).UnixMilli(), min(in.To.Add(margin).UnixMilli(), in.Now.UnixMilli())},
		senders:  len(in.Roster.Senders(s)),
		parts:    max(1, len(s.Mailboxes)),
		interval: s.Interval.Milliseconds(),
		slow:     s.Slow.Milliseconds(),
		timing:   in.Roster.Timing.WithDefaults(),
	}
	for _, g := range in.Roster.VotingRegions(service) {
		m.voters = append(m.voters, g.Name)
	}

	for _, l := range lanes {
		from := &source{way{service, l.Route, l.Mailbox}, l.Region}
		for i := range l.Series {
			m.addSeries(from, &l.Series[i])
		}
	}
	m.sortCanaries()
	return m
}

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
		for n := r.countBefore(m.window.from); n < r.countBefore(m.window.to); n++ {
			m.canaries = append(m.canaries, canary{Result: &r.Result, source: from, sent: r.sent(n), latency: r.Latency})
		}
	}
}

// sortCanaries sorts them in the same way at all coordinators. A follow-up that stands in for a turn comes after that.
func (m *mail) sortCanaries() {
	rank := map[bool]int{true: 1}
	slices.SortFunc(m.canaries, func(a, b canary) int {
		if a.sent != b.sent {
			return cmp.Compare(a.sent, b.sent)
		}
		return cmp.Or(rank[a.Confirm]-rank[b.Confirm], cmp.Compare(a.region, b.region), cmp.Compare(a.service, b.service), cmp.Compare(a.route, b.route))
	})
}

// mergeGroup returns the messages of all services of a group.
func mergeGroup(byService map[string]*mail) *mail {
	services := slices.Sorted(maps.Keys(byService))
	group := *byService[services[0]]
	group.canaries, group.scans, group.pauses = nil, nil, nil
	group.parts = len(services)
	group.isGroup = true

	for _, service := range services {
		m := byService[service]
		group.canaries = append(group.canaries, m.canaries...)
		group.scans = append(group.scans, m.scans...)
		group.pauses = append(group.pauses, m.pauses...)
		group.window = period{max(group.window.from, m.window.from), min(group.window.to, m.window.to)}
		group.interval = max(group.interval, m.interval)
		if len(m.voters) > len(group.voters) {
			group.voters, group.senders = m.voters, m.senders
		}
	}
	group.sortCanaries()

	// Some of its domains may not be able to send, so it is not expected to have a message every few seconds.
	group.interval = max(group.interval/int64(len(services)), min(group.interval, group.timing.Deadline.Milliseconds()))
	return &group
}

func (m *mail) quorum() int { return roster.QuorumSize(len(m.voters)) }

// turn returns the time between two scheduled messages of one region.
func (m *mail) turn() int64 { return m.interval * int64(m.senders) }

// minGrace is by how much a scheduled message may be late, however short the interval is.
const minGrace = 30 * time.Second

// grace returns by how much a scheduled message may be late without having missed its turn.
func (m *mail) grace() int64 { return max(m.interval/2, m.scale(minGrace)) }

// scale returns one of the package's times in milliseconds.
func (m *mail) scale(d time.Duration) int64 { return m.timing.Scale(d).Milliseconds() }

// sentIn returns the messages that were sent in a period.
func (m *mail) sentIn(p period) []canary {
	first := func(t int64) int {
		return sort.Search(len(m.canaries), func(i int) bool { return m.canaries[i].sent >= t })
	}
	return m.canaries[first(p.from):first(p.to)]
}

// partOf returns a message's domain if the mail is that of a group, and otherwise its mailbox.
func (m *mail) partOf(c canary) string {
	if m.isGroup {
		return c.service
	}
	return c.mailbox
}

// widespread is in how many domains or mailboxes mail must fail before that is taken for the trouble of all.
const widespread = 5

// failsInParts reports whether some messages have failed in n domains or mailboxes, or in all if there are fewer.
func (m *mail) failsInParts(n int, canaries []canary) bool {
	parts := map[string]bool{}
	for _, c := range canaries {
		if c.HasFailed && !c.isLocal {
			parts[m.partOf(c)] = true
		}
	}
	return len(parts) >= min(n, m.parts)
}

// markLocalFailures finds the trouble of single routes, mailboxes or domains. Follow-ups go where mail fails, so that
// trouble would soon give each region two failures in a row. The messages of a way are local from one that arrived in time
// to the next, if meanwhile a region has had two of them in trouble, and has got other mail through in between.
func (m *mail) markLocalFailures() {
	type streak struct {
		members []int
		began   map[string]int // by region: the index of its first member
		isLocal bool
	}
	streaks := map[way]*streak{}
	lastTimely := map[string]int{} // by region

	for i, c := range m.canaries {
		if c.isTimely() {
			lastTimely[c.region] = i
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
