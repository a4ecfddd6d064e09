package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
)

// runRecounts keeps the incidents' tallies current until ctx ends. It counts a current incident
// four times per probe interval. It counts a past one once per interval, since lost mail may arrive.
func (r *replicator) runRecounts(ctx context.Context) {
	pause := r.Node.Timing.Interval / 4
	for nextFull := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-r.caughtUp:
		case <-time.After(pause):
		}
		now, maxAge := time.Now(), r.Node.Timing.Deadline
		if !now.Before(nextFull) {
			nextFull, maxAge = now.Add(r.Node.Timing.Interval), trackedFor
		}
		r.recountIncidents(now, maxAge)
		pause = max(r.Node.Timing.Interval/4, min(10*time.Since(now), r.Node.Timing.Deadline)) // an incident may last for weeks
	}
}

// recountIncidents counts the incidents that are open, or have closed within maxAge.
func (r *replicator) recountIncidents(now time.Time, maxAge time.Duration) {
	for _, in := range r.Store.Incidents(recentIncidents) {
		if now.Sub(cmp.Or(in.Closed, now)) > maxAge {
			continue
		}
		if _, err := r.recountIncident(in.ID, now); err != nil {
			r.Node.Log.Warn("cannot count the canaries of an incident", "incident", in.ID, "err", err)
		}
	}
}

// recountIncident saves and returns an incident with a new tally. If the history cannot be read,
// it marks the old tally as incomplete. It returns api.ErrNoIncident for an unknown ID.
func (r *replicator) recountIncident(id string, now time.Time) (api.Incident, error) {
	r.counting.Lock()
	defer r.counting.Unlock()
	in, ok := r.Store.Incident(id)
	if !ok {
		return in, api.ErrNoIncident
	}
	voters, due := votingRegions(r.Node.Roster, in), cmp.Or(in.Closed, now.Add(-r.Node.Timing.Interval))
	uncounted := slices.DeleteFunc(slices.Clone(voters), func(region string) bool {
		return r.Node.Roster.AgentIndex(region) < 0 || !r.lastSync(region).Before(due)
	})
	// After a restart the history may be filling again, and old canaries may be gone.
	if in.Final && len(uncounted) > 0 || in.Mail.Sent > 0 && now.Sub(due) > trackedFor {
		return in, nil
	}
	tally, err := r.counter().CountMail(in, now, uncounted)
	if err == nil {
		tally.Hosts = r.describeHosts(in, tally)
		in.Tally = tally
	} else if !in.Final {
		in.Uncounted = voters
	}
	r.Store.UpdateIncident(in.ID, func(current api.Incident) api.Incident {
		if current.Alert == in.Alert { // it may have returned meanwhile
			current.Tally = in.Tally
		}
		return current
	})
	return in, err
}

// describeHosts returns Tally.Hosts for an incident's new tally. That needs the canaries' details, so it
// reads them only after the close, and only until the count has settled.
func (r *replicator) describeHosts(in api.Incident, tally api.Tally) []string {
	if in.Closed.IsZero() || tally.Mail.Delayed == 0 {
		return nil
	}
	if in.Final && in.Mail == tally.Mail {
		return in.Hosts
	}

	in.Tally = tally
	findings := report.NewFindings(in, r.Node.Roster.Services...)
	if _, err := r.readCanaries(in, findings.Add); err != nil {
		r.Node.Log.Warn("cannot compare the hosts of an incident", "incident", in.ID, "err", err)
		return nil
	}
	return findings.DescribeHosts()
}

func (r *replicator) counter() report.Counter {
	return report.Counter{Timing: r.Node.Timing, Read: r.History.ReadOutcomes}
}
