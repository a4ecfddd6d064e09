package coordinator

import (
	"cmp"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
)

// This file says which state each service is in, and since when.

// deriveState combines a service's incidents and its verdict. The caller holds the lock.
func (d *decider) deriveState(now time.Time, m *incident.Machine, service string) api.State {
	state, _ := m.ServiceState(service)
	v := m.Verdict(service)
	switch {
	case state != api.Down && v.IsBlind() && m.HasBlindAlert(service):
		return api.Blind
	case m.HasBlindAlert(service) && v.Up == 0 && v.ReliesOnOneNetwork():
		return api.NotConfirmed
	case state == api.Down, state == api.Degraded:
		return state
	case v.IsSettingUp:
		return api.Unknown
	}

	if _, lacks := m.LacksEvidence(service); lacks {
		return api.NotConfirmed
	}

	state = cmp.Or(state, d.stateOfVerdict(now, v))
	s, _ := d.Node.Roster.Service(service)
	if v.Sender == verdict.SenderReplaced && state != api.Blind {
		return api.NotConfirmed
	}
	if state != api.Unknown && state != api.Blind && v.IsBlindNow(s.Path) {
		return api.NotConfirmed
	}
	return state
}

// stateOfVerdict returns the state of a service that has no part in an incident.
func (d *decider) stateOfVerdict(now time.Time, v *verdict.Verdict) api.State {
	isSuspicious := func(b *verdict.Ballot) bool { return b.Vote.IsSuspicious() }
	switch v.State {
	case verdict.Up:
		return api.Up
	case verdict.Regional:
		if v.Regional != nil {
			return api.Regional
		}
		return api.Suspected
	case verdict.Major, verdict.Full:
		return api.Suspected // too short so far for an incident
	case verdict.Unsettled:
		if v.Down > 0 || v.Count(isSuspicious) > 0 {
			return api.Suspected
		}
	case verdict.Blind:
		// After a start, the regions need a while to hear each other.
		hadTime := v.Abstain > 0 || now.Sub(d.settled) > d.Node.Timing.Blind
		if hadTime && v.Up == 0 {
			return api.Blind
		}
	}
	return api.Unknown
}

// serviceStates tracks since when each service has been in its state, also across restarts.
type serviceStates struct {
	store   *store.Store
	maxGap  time.Duration // the longest restart that does not interrupt a state
	current map[string]store.ServiceState
	saved   map[string]store.ServiceState // from before the start, until confirmed or contradicted

	beforeReload LastStates // of the services that have had no conclusive state since
}

// allServices names the saved state that speaks for each service which was saved after its Since. So confirming them
// writes one row, and not one for each.
const allServices = ""

func newServiceStates(st *store.Store, maxGap time.Duration) serviceStates {
	saved := st.ServiceStates()
	if all, ok := saved[allServices]; ok {
		for name, s := range saved {
			if !s.Seen.Before(all.Since) {
				s.Seen = instant.Max(s.Seen, all.Seen)
				saved[name] = s
			}
		}
	}
	return serviceStates{store: st, maxGap: maxGap, current: map[string]store.ServiceState{}, saved: saved}
}

// set updates a service's state. It saves every change, and at each full minute that the states still hold.
func (ss serviceStates) set(now time.Time, service string, state api.State) {
	if isConclusive(state) {
		delete(ss.beforeReload, service)
	}

	saved := ss.saved[service]
	isRecent := !saved.Seen.After(now) && now.Sub(saved.Seen) <= ss.maxGap
	s := ss.current[service]

	if s.State != state {
		s = store.ServiceState{Service: service, State: state, Since: now}
		if isRecent && saved.State == state {
			s.Since = saved.Since
		}
	}

	// Unknown does not contradict the saved state: the regions may not have been heard yet.
	undecided := isRecent && state == api.Unknown && saved.State != state
	if !undecided && s.Seen.IsZero() {
		delete(ss.saved, service)
		s.Seen = now
		ss.store.Note(store.Change{State: &s})
	}
	ss.current[service] = s

	if all := ss.current[allServices]; !undecided && isInAnotherPeriod(now, all.Seen, time.Minute) {
		all = store.ServiceState{Service: allServices, Since: cmp.Or(all.Since, now), Seen: now}
		ss.current[allServices] = all
		ss.store.Note(store.Change{State: &all})
	}
}

// isInAnotherPeriod reports whether the clock has passed a multiple of period between two times.
func isInAnotherPeriod(a, b time.Time, period time.Duration) bool {
	return !a.Truncate(period).Equal(b.Truncate(period))
}

// isConclusive reports whether a state says anything about mail. The others also come from regions that still reload.
func isConclusive(state api.State) bool {
	return state != api.Unknown && state != api.NotConfirmed && state != api.Blind
}
