package coordinator

import (
	"slices"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// This file tells the pipeline whether a notification is still true.

// checkNeeded answers the pipeline's third stage.
func (nf *notifier) checkNeeded(e notify.Event) notify.Need {
	if kind := e.Alert.Subject.Kind(); e.Class == notify.Silence || kind == api.SubjectTest || health.IsKind(kind) {
		return notify.Send // its resolve supersedes its trigger
	}
	if e.Class == notify.KeepAlive || e.Action == store.Resolve && e.Incident == "" {
		return notify.Send // it has no incident, or is an abandoned alert
	}

	in, ok := nf.Store.Incident(e.Incident)
	if !ok {
		return notify.Hold
	}
	if e.Action == store.Trigger && in.Closed.IsZero() && nf.mustWait(e, in) {
		return notify.Hold
	}

	// The last mail may have arrived just before the close. Give the history a moment to count it.
	isCounting := nf.History != nil && !in.Final && time.Since(e.At).Abs() < nf.Node.Timing.Rank/2
	if e.Action == store.Resolve && isCounting {
		return notify.Hold
	}
	return nf.decider.checkAlert(in, e.Action)
}

// mustWait reports whether a trigger of an open incident is held back. Each waits for the end of a silence. An outage's
// alert also waits while mail flows, unless it says just that and can wake nobody (promise 3). The close drops what is
// still waiting.
func (nf *notifier) mustWait(e notify.Event, in api.Incident) bool {
	services := e.Services
	isAlerted := func(service string) bool { return !slices.Contains(e.Degraded, service) }
	if e.Class == string(api.LevelOutage) && slices.ContainsFunc(services, isAlerted) && !(e.SeemsOver && e.IsQuietThere) {
		services = nf.decider.selectDown(in.Provider, services)
		if services == nil && e.IsOpenThere { // the update says that other mail fails now
			services = nf.decider.selectDown(in.Provider, in.Services)
		}
	}

	now := time.Now()
	mustWait := nf.areSilenced(now, services) // also if there are none
	if mustWait && len(services) > 0 {
		nf.announceSilences(now) // it may have begun since the last refresh
	}
	return mustWait
}

// listBlindCauses implements notify.Config.Causes.
func (nf *notifier) listBlindCauses() map[api.AlertID][]notify.Cause {
	now := time.Now()
	causes := map[api.AlertID][]notify.Cause{}
	for _, s := range nf.decider.listBlindSpots() {
		causes[s.Alert] = append(causes[s.Alert], notify.Cause{
			What:        s.Cause,
			Service:     s.Service,
			Since:       s.Since,
			Until:       s.Until,
			Confirmed:   s.Confirmed,
			Worked:      s.Worked,
			Turn:        nf.Node.Roster.TurnOf(s.Service),
			IsCurrent:   s.IsCurrent,
			IsSilenced:  nf.areSilenced(now, []string{s.Service}),
			WasSilenced: nf.areSilenced(now.Add(-nf.Node.Timing.Blind), []string{s.Service}),
		})
	}
	return causes
}
