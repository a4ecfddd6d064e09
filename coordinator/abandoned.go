package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/wording"
)

// sweeper resolves the alerts of coordinators that are gone, or have lost their state. It acts only while it knows
// what is true: it hears most regions, and they have no trouble that they cannot confirm.
type sweeper struct {
	cfg         *Config
	node        *node.Node
	decider     *decider
	records     *records.Records
	pipeline    *notify.Pipeline
	checkQuorum func() error // returns nil while this coordinator hears most regions

	heardSince   time.Time // since when this coordinator has known what is true without interruption
	missingSince time.Time // since when some other coordinator has been missing without interruption
	resolveAt    time.Time // when unconfirmed alerts are resolved next, or zero if there is no need
}

func newSweeper(c *Coordinator) *sweeper {
	s := &sweeper{
		cfg:         &c.cfg,
		node:        c.node,
		decider:     c.decider,
		records:     c.records,
		pipeline:    c.notifier.pipeline,
		checkQuorum: c.CheckQuorum,
	}
	if c.cfg.LostCoordinator {
		s.resolveAt = time.Now()
	}
	return s
}

// abandonedAfter is for how long a coordinator must know what is true, and an alert must lack an open incident, before
// the coordinator resolves that alert.
const abandonedAfter = 10 * time.Minute

// sweep is called once a minute.
func (s *sweeper) sweep(ctx context.Context) {
	now := time.Now()
	if s.checkQuorum() != nil || s.decider.hasUnconfirmedTrouble() {
		s.heardSince = time.Time{}
		return
	}
	s.heardSince = cmp.Or(s.heardSince, now)

	s.skipRecordedEpochs()
	s.resolveUnconfirmed(ctx, now)
	if wait := s.node.Timing.Scale(abandonedAfter); now.Sub(s.heardSince) >= wait {
		s.resolveAbandoned(now, s.pipeline.UnresolvedAlerts(now.Add(-wait)))
	}
}

// skipRecordedEpochs keeps new incidents from taking the names of those that were copied from other histories.
func (s *sweeper) skipRecordedEpochs() {
	seen := map[api.Subject]bool{}
	for _, in := range s.records.Incidents() {
		if !seen[in.Subject] && !in.Closed.IsZero() {
			s.decider.skipAlert(in.Alert)
		}
		seen[in.Subject] = true
	}
}

// resolveAbandoned resolves those of the alerts for which this coordinator has no open incident.
func (s *sweeper) resolveAbandoned(now time.Time, alerts []api.AlertID) {
	open := s.cfg.Store.Incidents(0)
	for _, alert := range alerts {
		isOwn := func(in api.Incident) bool { return in.Subject == alert.Subject && in.Epoch <= alert.Epoch }
		if !incident.IsKind(alert.Subject.Kind()) || slices.ContainsFunc(open, isOwn) || s.decider.isSuppressing(alert.Subject) {
			continue
		}

		s.decider.skipAlert(alert)
		s.pipeline.Resolve(s.abandonedEvent(now, alert))
	}
}

// resolveAgainAfter is how often the alerts that a missing coordinator may have sent are resolved.
const resolveAgainAfter = time.Hour

// resolveUnconfirmed ends the unconfirmed alerts that a missing coordinator may have sent. It has no
// receipts for them, so it resolves their keys on the off chance: every resolveAgainAfter, and once more
// when that coordinator is back or removed.
func (s *sweeper) resolveUnconfirmed(ctx context.Context, now time.Time) {
	t := s.node.Timing
	isMissing := slices.ContainsFunc(s.node.Peers(now), func(p node.Peer) bool { return p.IsCoordinator() && !p.Fresh })
	switch {
	case isMissing && s.missingSince.IsZero():
		s.missingSince = now
		s.resolveAt = cmp.Or(s.resolveAt, now.Add(2*t.Blind))
	case !isMissing && !s.missingSince.IsZero():
		s.resolveAt = now
		if now.Sub(s.missingSince) < t.Blind*4/5 { // too short for an alert
			s.resolveAt = time.Time{}
		}
		s.missingSince = time.Time{}
	}
	if s.resolveAt.IsZero() || now.Before(s.resolveAt) {
		return
	}

	for _, provider := range s.decider.listProviders() {
		subject := api.NewSubject(api.SubjectUnconfirmed, provider)
		e := s.abandonedEvent(now, api.AlertID{Cluster: s.node.Roster.Cluster, Subject: subject})
		e.Services = s.node.Roster.ServicesOf(provider)
		if err := s.pipeline.ResolveUnknown(ctx, e); err != nil {
			s.node.Log.Debug("cannot resolve an unconfirmed alert", "provider", provider, "err", err)
			return // and try again
		}
	}

	s.resolveAt = time.Time{}
	if isMissing {
		s.resolveAt = now.Add(t.Scale(resolveAgainAfter))
	}
}

func (s *sweeper) abandonedEvent(now time.Time, alert api.AlertID) notify.Event {
	level := alert.Subject.Kind().Level()
	e := notify.NewEvent(now, alert, string(level), s.cfg.sourceOf(alert.Subject), wording.Abandoned())
	e.Action, e.IsGeneral = store.Resolve, true
	return e
}
