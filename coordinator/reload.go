package coordinator

import (
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// keepLastState is for how long a state outlasts its coordinator. A rendering of the public view is shown for five more
// seconds, which makes a minute.
const keepLastState = 55 * time.Second

// LastStates are the states that the services had before a reload, by name. The public view shows them while the next
// coordinator collects reports. They decide nothing, and are never saved, so a host that was off has none.
type LastStates map[string]lastState

type lastState struct {
	service api.Service
	until   time.Time
}

// LastStates returns Config.LastStates for the coordinator that follows this one. Call it once this one has stopped.
func (c *Coordinator) LastStates() LastStates {
	until := time.Now().Add(keepLastState)
	states := LastStates{}
	st := c.Status()
	for _, s := range st.Services {
		switch _, isKept := st.BeforeReload[s.Name]; {
		case isKept: // another reload does not make it younger
			states[s.Name] = c.cfg.LastStates[s.Name]
		case isConclusive(s.State):
			s.Path = nil // the next configuration has its own
			states[s.Name] = lastState{s, until}
		}
	}
	return states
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

// isConclusive reports whether a state says anything about mail. The others also come from regions that still reload.
func isConclusive(state api.State) bool {
	return state != api.Unknown && state != api.NotConfirmed && state != api.Blind
}
