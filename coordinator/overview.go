package coordinator

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/traffic"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// Capacities of the overviewCaches.
const (
	cachedIncidents = 16
	cachedTraffic   = 64 // each may take a third of a megabyte
	cachedViews     = 256
)

// overviewCaches hold what the status page needs of the history, by service. The key of recent and
// lastDay is the list of services that a view shows.
type overviewCaches struct {
	bugs *bugRecorder

	recent  cacheSet[map[string][]history.Row]
	lastDay cacheSet[map[string]dayOfMail]
	days    cache[map[string][]downtime.Span]
	mail    cacheSet[api.Report] // by incident

	allDays cache[map[string][]api.Day]
	figures cache[map[string]api.ServiceFigures] // for the metrics

	traffic  cacheSet[api.Traffic] // by services and time, or by incident
	messages cacheSet[foundMessage]
	turn     chan struct{} // capacity 1: full while one of these two is being read
}

// prepare must be called before the first use.
func (o *overviewCaches) prepare(log *slog.Logger) {
	o.turn = make(chan struct{}, 1)
	o.bugs = &bugRecorder{log: log}

	o.recent.bugs = o.bugs
	o.lastDay.bugs = o.bugs
	o.days.bugs = o.bugs
	o.mail.bugs = o.bugs
	o.allDays.bugs = o.bugs
	o.figures.bugs = o.bugs
	o.traffic.bugs = o.bugs
	o.messages.bugs = o.bugs
}

// DescribeHistoryProblem tells the reader of a page why it may lack parts of the history, or returns "". It does not
// block.
func (c *Coordinator) DescribeHistoryProblem() string {
	if c.records.HasUnreadableRecords() {
		return wording.DescribeDamagedHistory(c.node.Name)
	}
	if c.overview.bugs.hasRecentBug() {
		return "A bug in mailquorum has just stopped a reading of the history, so test messages or figures may be " +
			"missing. Alerts are not affected. This host's log has the details."
	}
	return ""
}

// expireFigures has the uptimes measured again for the next viewer.
func (o *overviewCaches) expireFigures() {
	o.days.expire()
	o.traffic.expire()
}

// dayOfMail summarizes the last day of a service.
type dayOfMail struct {
	flows map[string]api.Flow // by region; "" is the whole service
	legs  map[roster.ProviderKind]time.Duration
}

// Overview returns the Status with the providers' notices, and the recent mail of its detailed services. It waits
// for the history for at most two seconds, and sets NoHistory if it has to do without.
func (c *Coordinator) Overview() api.Status {
	st := c.withMail(c.withDue(c.withNotices(c.Status())))
	st.MonitorTickets = c.listMonitorTickets()
	return st
}

// DomainOverview is Overview with only the services of one api.Service.Domain. Its incidents and
// silences are still those of all.
func (c *Coordinator) DomainOverview(domain string) api.Status {
	isOfAnother := func(s roster.Service) bool { return domainOf(s) != domain }
	st := c.statusOf(slices.DeleteFunc(slices.Clone(c.node.Roster.Services), isOfAnother))
	return c.withMail(c.withDue(c.withNotices(st)))
}

func (c *Coordinator) withMail(st api.Status) api.Status {
	detailed := st.Detailed()
	key := strings.Join(detailed, " ")
	recent, ok := c.overview.recent.find(key, cachedViews).
		get(c.node.Timing.Upkeep/12, readServices(c, detailed, c.readRecent))
	lastDay, _ := c.overview.lastDay.find(key, cachedViews).
		get(c.node.Timing.Upkeep, readServices(c, detailed, c.readLastDay))
	st.NoHistory = !ok

	for i := range st.Services {
		s := &st.Services[i]
		if !slices.Contains(detailed, s.Name) {
			addVotedMail(s)
			continue
		}

		mail := lastDay[s.Name]
		s.Flow = mail.flows[""]
		s.Legs = mail.legs
		s.Interval = c.node.Roster.TurnOf(s.Name)
		if k := slices.IndexFunc(st.Incidents, func(in api.Incident) bool { return in.ID == s.Incident }); k >= 0 {
			s.Usual = cmp.Or(s.Usual, votedUsual(s)) // of a service whose trouble is only inferred
			if counted, ok := st.Incidents[k].MailByService[s.Name]; ok && st.Incidents[k].TestedFor(s.Name) == s.Name {
				s.Usual = counted.Usual
			}
		}

		for k := range s.Regions {
			g := &s.Regions[k]
			g.Flow = mail.flows[g.Name]
			addRecentMail(g, s.Path, recent[s.Name], api.DelayedAfter(s.Usual, c.node.Timing))
			noteArrival(&s.Flow, g.LastSent, g.LastArrival, g.Latency)
		}
	}
	return st
}

// addVotedMail gives a service and its regions what the votes tell of their mail.
func addVotedMail(s *api.Service) {
	for i := range s.Regions {
		g := &s.Regions[i]
		g.Flow = api.Flow{LastArrival: g.Vote.Arrived.UTC(), Usual: g.Vote.Usual}
		noteArrival(&s.Flow, g.LastArrival, g.LastArrival, 0)
	}
	s.Usual = votedUsual(s)
}

// votedUsual returns the usual latency of the slowest region, or 0 if none knows it.
func votedUsual(s *api.Service) (usual time.Duration) {
	for _, g := range s.Regions {
		usual = max(usual, g.Vote.Usual)
	}
	return usual
}

// readServices returns a function that calls read for each service.
func readServices[T any](
	c *Coordinator, services []string, read func(service string, now time.Time) (T, error),
) func() (map[string]T, error) {
	return func() (all map[string]T, err error) {
		if c.cfg.History == nil {
			return nil, records.ErrNoHistory
		}

		c.records.Refresh()
		all = map[string]T{}
		for _, s := range services {
			all[s], err = read(s, time.Now().UTC())
			if err != nil {
				c.node.Log.Warn("cannot read the history for the status page", "err", err)
				return nil, err
			}
		}
		return all, nil
	}
}

func (c *Coordinator) readRecent(service string, now time.Time) (rows []history.Row, err error) {
	from := now.Add(-api.RecentIntervals * c.node.Roster.TurnOf(service))
	_, err = c.cfg.History.ReadCanaries(service, from, now, func(r history.Row) { rows = append(rows, r) })
	return rows, err
}

// addRecentMail gives a region its canaries, its last arrival and the reply that explains its vote.
func addRecentMail(g *api.Region, path *roster.Path, rows []history.Row, delayedAfter time.Duration) {
	for _, r := range rows {
		if r.Region != g.Name {
			continue
		}

		fate := downtime.NewCanary(r.Region, r.Canary).Fate(delayedAfter, downtime.Watch{})
		isRefused := !r.Outcome.IsAccepted() || r.Outcome == probes.Bounced
		if !r.Confirm {
			g.Recent = append(g.Recent, api.Canary{Sent: r.Sent, Fate: fate, Latency: r.Latency, QueueID: r.QueueID})
		}

		switch {
		case r.Outcome.HasArrived():
			noteArrival(&g.Flow, r.Sent, r.Seen, r.Latency)
		case r.Sent.Before(g.Vote.Since) || g.Vote.Since.IsZero():
		case g.Vote.Reason == vote.Unreadable: // no submission explains that
		case !g.Vote.Reason.IsDelay() && isRefused:
			g.Reply = cmp.Or(r.Error, r.Reply.String())
		case g.Vote.Reason.IsDelay() && !isRefused:
			g.Reply = cmp.Or(g.Reply, describeAcceptance(path, r))
		}
	}
}

// describeAcceptance returns the reply to a canary's submission. Its queue ID is the sender's, whoever holds the mail.
func describeAcceptance(path *roster.Path, r history.Row) string {
	route, ok := path.Route(r.Route)
	if !ok || r.Reply.Code == 0 {
		return r.Reply.String()
	}
	return fmt.Sprintf("%v (from %v)", r.Reply.String(), path.Providers[route.Crosses[0]])
}

func noteArrival(f *api.Flow, sent, arrived time.Time, latency time.Duration) {
	f.LastArrival = instant.Max(f.LastArrival, arrived.UTC())
	if !sent.Before(f.LastSent) {
		f.LastSent, f.Latency = sent.UTC(), latency
	}
}

func (c *Coordinator) readLastDay(service string, now time.Time) (dayOfMail, error) {
	incidents := incidentsSince(c.Incidents(), now.Add(-day))
	out := dayOfMail{flows: map[string]api.Flow{}}
	var all, arrived []downtime.Canary
	calm := map[string]*downtime.UsualTimes{"": {}}

	err := c.cfg.History.ReadOutcomes(service, now.Add(-day), now, func(x downtime.Canary) {
		if x.Confirm || x.SetAside != "" {
			return
		}
		all = append(all, x)
		if x.Outcome.HasArrived() {
			arrived = append(arrived, x)
		}
		if calm[x.Region] == nil {
			calm[x.Region] = &downtime.UsualTimes{}
		}
		if !x.IsInTrouble(service, incidents) {
			calm[""].Add(x)
			calm[x.Region].Add(x)
		}
	})
	if len(arrived) == 0 {
		return out, err
	}

	for _, x := range arrived {
		for _, region := range []string{"", x.Region} {
			flow := out.flows[region]
			noteArrival(&flow, x.Sent, x.Sent.Add(x.Latency), x.Latency)
			out.flows[region] = flow
		}
	}

	showsUsual := calm[""].Known() > 0
	for region, flow := range out.flows {
		if showsUsual {
			flow.Usual = calm[region].Estimate()
		}
		if region == "" {
			step := traffic.SlotOf(api.Range{From: all[0].Sent, To: now})
			sampler := traffic.Sampler{Step: step, Interval: c.node.Roster.IntervalOf(service)}
			for _, x := range all {
				sampler.Add(x)
			}
			flow.Samples = sampler.Samples()
		}
		out.flows[region] = flow
	}

	if err == nil && showsUsual {
		out.legs, err = c.records.ReadLegs(service, arrived, api.DelayedAfter(out.flows[""].Usual, c.node.Timing))
	}
	return out, err
}

// IncidentLinks returns the links of an incident's notifications that lead away from the status page.
func (c *Coordinator) IncidentLinks(in api.Incident) []notify.Link {
	links := c.notifier.buildLinks(linkTarget{
		incident: in.ID,
		class:    string(in.WorstLevel()),
		services: in.Services,
		onset:    in.Onset,
		trace:    c.records.FindTrace(cmp.Or(in.Services...), in.Onset),
	})
	return slices.DeleteFunc(links, func(l notify.Link) bool { return l.Kind == "status" })
}
