package report

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/history"
	"mailquorum/coordinator/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// usualIntervals is how many probe intervals before the onset give the usual latency.
const usualIntervals = 60

// Counter counts the mail of incidents. Nothing else does: the regions' votes only decide.
type Counter struct {
	Timing roster.Timing
	// Read has the contract of history.History.ReadOutcomes.
	Read func(service string, from, to time.Time, f func(sla.Canary)) error
}

// CountMail returns an incident's tally, or the error of Read. uncounted lists the regions whose
// newest results Read lacks. Coordinators with the same canaries get the same result.
func (c Counter) CountMail(in api.Incident, now time.Time, uncounted []string) (api.Tally, error) {
	in.Tally = api.Tally{
		MailByService: map[string]api.Mail{}, MailByRegion: map[string]api.Mail{},
		Uncounted: uncounted, Final: !in.Closed.IsZero() && len(uncounted) == 0,
	}
	for _, service := range in.Services {
		usual, err := c.findUsualLatency(service, in.Onset)
		if err != nil {
			return api.Tally{}, err
		}
		m := api.Mail{Usual: usual, DelayedAfter: api.DelayedAfter(usual, c.Timing)}
		in.MailByService[service] = m
		in.Mail.Usual, in.Mail.DelayedAfter = max(in.Mail.Usual, m.Usual), max(in.Mail.DelayedAfter, m.DelayedAfter)
	}
	var err error
	if in.MailUntil, err = c.findTroubleEnd(in, now); err != nil {
		return api.Tally{}, err
	}
	err = c.readFates(in, in.MailUntil, func(service string, x sla.Canary, fate api.Fate) {
		in.Mail = in.Mail.Add(fate, x.Latency)
		in.MailByService[service] = in.MailByService[service].Add(fate, x.Latency)
		in.MailByRegion[x.Region] = in.MailByRegion[x.Region].Add(fate, x.Latency)
		if arrived := x.Sent.Add(x.Latency); fate == api.FateDelayed && arrived.After(in.LastDelayed) {
			in.LastDelayed = arrived
		}
	})
	return in.Tally, err
}

// findUsualLatency returns the median of the service's slowest route, or 0 if no mail arrived.
func (c Counter) findUsualLatency(service string, onset time.Time) (usual time.Duration, err error) {
	routes := map[string][]time.Duration{}
	err = c.Read(service, onset.Add(-usualIntervals*c.Timing.Interval), onset, func(x sla.Canary) {
		if x.Outcome.HasArrived() && x.Sent.Add(x.Latency).Before(onset) {
			routes[x.Route] = append(routes[x.Route], max(x.Latency, time.Millisecond))
		}
	})
	for _, latencies := range routes {
		usual = max(usual, median(latencies))
	}
	return usual, err
}

// median sorts its argument, which must not be empty.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[(len(all)-1)/2]
}

// findTroubleEnd returns the moment after the last canary in trouble was sent. Without such a
// canary, it returns the end of the incident.
func (c Counter) findTroubleEnd(in api.Incident, now time.Time) (end time.Time, err error) {
	limit := cmp.Or(in.Ended, in.Closed, now).UTC()
	err = c.readFates(in, limit, func(_ string, x sla.Canary, fate api.Fate) {
		// Some mail is always on its way, and the history learns of arrivals a little later.
		underWay := fate == api.FateAwaited && in.State != api.IncidentOpen && now.Sub(x.Sent) < in.Mail.DelayedAfter+c.Timing.Interval
		if fate != api.FateOnTime && !underWay && !x.Sent.Before(end) {
			end = x.Sent.Add(time.Millisecond)
		}
	})
	return cmp.Or(end, limit), err
}

func (c Counter) readFates(in api.Incident, until time.Time, f func(service string, x sla.Canary, fate api.Fate)) error {
	for _, service := range in.Services {
		err := c.Read(service, in.Onset, until, func(x sla.Canary) { f(service, x, in.FateOf(service, x.Region, x.Outcome, x.Latency)) })
		if err != nil {
			return err
		}
	}
	return nil
}

// MarkDelayed changes a service's period [from, to), so that the mail that delivery incidents have
// delayed counts as late. The history keeps their canaries for ever. It returns the error of Read.
func (c Counter) MarkDelayed(p *history.Period, service string, from, to time.Time, incidents []api.Incident) error {
	delayed := map[sla.Canary]bool{}
	key := func(x sla.Canary) sla.Canary { return sla.Canary{Region: x.Region, Route: x.Route, Sent: x.Sent} }
	for _, in := range incidents {
		if !in.IsDelivery() || in.MailByService[service].Delayed == 0 {
			continue
		}
		in.Services = []string{service}
		err := c.readFates(in, in.MailUntil, func(_ string, x sla.Canary, fate api.Fate) {
			if fate == api.FateDelayed && x.Outcome != probes.Late && !x.Sent.Before(from) && x.Sent.Before(to) {
				delayed[key(x)] = true
			}
		})
		if err != nil {
			return err
		}
	}
	n := min(uint32(len(delayed)), p.Count.Delivered) // a damaged summary may lack them
	p.Count.Delivered, p.Count.Late = p.Count.Delivered-n, p.Count.Late+n
	for i, x := range p.Canaries {
		if delayed[key(x)] {
			p.Canaries[i].Outcome = probes.Late
		}
	}
	return nil
}
