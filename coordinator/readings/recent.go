package readings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/traffic"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// dayOfMail summarizes the last day of a service.
type dayOfMail struct {
	flows map[string]api.Flow // by region; "" is the whole service
	legs  map[roster.ProviderKind]time.Duration
}

// WithMail gives the detailed services of a status their recent mail, and the others what the votes tell. It waits for
// the history for at most two seconds, and sets NoHistory if it has to do without.
func (rd *Readings) WithMail(st api.Status) api.Status {
	detailed := st.Detailed()
	key := strings.Join(detailed, " ")
	recent, ok := rd.recent.find(key, cachedViews).
		get(rd.node.Timing.Upkeep/12, readServices(rd, detailed, rd.readRecent))
	lastDay, _ := rd.lastDay.find(key, cachedViews).
		get(rd.node.Timing.Upkeep, readServices(rd, detailed, rd.readLastDay))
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
		s.Interval = rd.node.Roster.TurnOf(s.Name)
		if k := slices.IndexFunc(st.Incidents, func(in api.Incident) bool { return in.ID == s.Incident }); k >= 0 {
			s.Usual = cmp.Or(s.Usual, votedUsual(s)) // of a service whose trouble is only inferred
			if counted, ok := st.Incidents[k].MailByService[s.Name]; ok && st.Incidents[k].TestedFor(s.Name) == s.Name {
				s.Usual = counted.Usual
			}
		}

		for k := range s.Regions {
			g := &s.Regions[k]
			g.Flow = mail.flows[g.Name]
			addRecentMail(g, s.Path, recent[s.Name], api.DelayedAfter(s.Usual, rd.node.Timing))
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

func (rd *Readings) readRecent(service string, now time.Time) (rows []history.Row, err error) {
	from := now.Add(-api.RecentIntervals * rd.node.Roster.TurnOf(service))
	_, err = rd.records.History.ReadCanaries(service, from, now, func(r history.Row) { rows = append(rows, r) })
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

func (rd *Readings) readLastDay(service string, now time.Time) (dayOfMail, error) {
	incidents := incidentsSince(rd.records.Incidents(), now.Add(-day))
	out := dayOfMail{flows: map[string]api.Flow{}}
	var all, arrived []downtime.Canary
	calm := map[string]*downtime.UsualTimes{"": {}}

	err := rd.records.History.ReadOutcomes(service, now.Add(-day), now, func(x downtime.Canary) {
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
			sampler := traffic.Sampler{Step: step, Interval: rd.node.Roster.IntervalOf(service)}
			for _, x := range all {
				sampler.Add(x)
			}
			flow.Samples = sampler.Samples()
		}
		out.flows[region] = flow
	}

	if err == nil && showsUsual {
		out.legs, err = rd.records.ReadLegs(service, arrived, api.DelayedAfter(out.flows[""].Usual, rd.node.Timing))
	}
	return out, err
}
