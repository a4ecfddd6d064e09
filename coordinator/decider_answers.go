package coordinator

import (
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// This file has what other goroutines may ask the decider. Nothing else takes its lock but its own loop.

func (d *decider) deliveryVerdict(s roster.Service) *verdict.Verdict {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.providers[s.Provider].machine.Verdict(s.Name)
}

// skipAlert is incident.Machine.SkipAlert, in the loop.
func (d *decider) skipAlert(alert api.AlertID) {
	select {
	case d.skipped <- alert:
	default: // the next sweep repeats it
	}
}

// checkAlert decides whether an action on one of an incident's alerts is still true. A delivery
// incident's trigger needs a quorum of regions that can tell.
func (d *decider) checkAlert(in api.Incident, action store.Action) notify.Need {
	d.mu.Lock()
	defer d.mu.Unlock()

	p := d.providers[in.Provider]
	switch {
	case action == store.Trigger && !in.Closed.IsZero():
		return notify.Drop
	case p == nil:
		return notify.Send
	case action == store.Trigger && in.Level == api.LevelBlind && !isStillBlind(p.machine, in):
		return notify.Hold
	case action == store.Resolve && in.Subject.Kind() == api.SubjectUnconfirmed && p.machine.HasUnconfirmedAlert():
		return notify.Drop // the next alert has the same key
	case !in.IsDelivery() || action == store.Resolve:
		return notify.Send
	}

	canTell := func(service string) bool { return !p.machine.Verdict(service).IsBlind() }
	if slices.ContainsFunc(d.Node.Roster.ServicesOf(in.Provider), canTell) {
		return notify.Send
	}
	return notify.Hold
}

// selectDown returns those of some services that have an outage in a provider's open incident.
func (d *decider) selectDown(provider string, services []string) (down []string) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, service := range services {
		if p := d.providers[provider]; p != nil && p.machine.IsDown(service) {
			down = append(down, service)
		}
	}
	return down
}

// describeAlert is incident.Machine.Describe, for any provider.
func (d *decider) describeAlert(
	alert api.AlertID, services []string, onset time.Time,
) (wording.Notification, vote.Table, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if p := d.providers[alert.Subject.Provider()]; p != nil {
		return p.machine.Describe(alert, services, onset)
	}
	return wording.Notification{}, vote.Table{}, false
}

// listBlindSpots is incident.Machine.ListBlindSpots, for all providers.
func (d *decider) listBlindSpots() (spots []incident.BlindSpot) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, p := range d.providers {
		spots = append(spots, p.machine.ListBlindSpots()...)
	}
	return spots
}

// isStillBlind reports whether the alert of a blind or unconfirmed incident is still true.
func isStillBlind(m *incident.Machine, in api.Incident) bool {
	if in.Subject.Kind() == api.SubjectUnconfirmed {
		return slices.ContainsFunc(in.Services, m.IsUnconfirmed)
	}
	return slices.ContainsFunc(in.Services, m.IsBlind)
}

// hasUnconfirmedTrouble reports whether some mail has an unconfirmed alert, or is about to get one, and no quorum is in
// contact to judge it. All coordinators use the same key for that alert, so resolving a missing one's would end ours.
func (d *decider) hasUnconfirmedTrouble() bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	isHeard := func(*verdict.Ballot) bool { return true }
	return slices.ContainsFunc(d.Node.Roster.Services, func(s roster.Service) bool {
		m := d.providers[s.Provider].machine
		return m.IsUnconfirmed(s.Name) || m.HasUnconfirmedAlert() && !m.Verdict(s.Name).IsQuorum(isHeard)
	})
}

// isSuppressing reports whether some trouble has no incident here only because of the flap suppression. Another
// coordinator's ticket about it is then still true.
func (d *decider) isSuppressing(subject api.Subject) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	p := d.providers[subject.Provider()]
	return p != nil && p.machine.IsSuppressing(subject.Kind())
}

// readPart calls read with an audience's part of the machine of an alert's provider, if there is one.
func (d *decider) readPart(a *notify.Audience, alert api.AlertID, contacts wording.Contacts, read func(incident.Part)) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if p := d.providers[alert.Subject.Provider()]; p != nil {
		read(p.machine.Narrow(a.Services(), contacts))
	}
}

// findDeliveryID returns the ID of a provider's newest delivery incident.
func (d *decider) findDeliveryID(provider string) string {
	d.mu.Lock()
	defer d.mu.Unlock()

	m := d.providers[provider].machine
	return api.IncidentID(m.Subject(), m.Counters().Opened)
}

// isAnyUp reports whether the canaries of one of the services arrive.
func (d *decider) isAnyUp(services []string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(services, func(s string) bool { return d.states.current[s].State == api.Up })
}

// cannotTestAny reports whether too few regions can test one of the services, or confirm its failures.
func (d *decider) cannotTestAny(services []string) bool {
	return slices.ContainsFunc(services, func(name string) bool {
		s, exists := d.Node.Roster.Service(name)
		if !exists {
			return false
		}
		v := d.deliveryVerdict(s)
		return v.IsBlind() || v.LacksSecondNetwork()
	})
}

// listLastStates returns api.Status.BeforeReload for some services.
func (d *decider) listLastStates(now time.Time, services []roster.Service) map[string]api.Service {
	d.mu.Lock()
	defer d.mu.Unlock()

	kept := map[string]api.Service{}
	for _, s := range services {
		if last := d.states.beforeReload[s.Name]; now.Before(last.until) {
			kept[s.Name] = last.service
		}
	}
	return kept
}

// serviceStatus returns how a service fares, given the open incidents.
func (d *decider) serviceStatus(s roster.Service, incidents []api.Incident) api.Service {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.describeService(s, incidents)
}

// listProviders returns those that have a machine, even if they have left the roster.
func (d *decider) listProviders() []string { return slices.Collect(maps.Keys(d.providers)) }
