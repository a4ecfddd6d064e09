package coordinator

import (
	"time"

	"mailquorum/internal/api"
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
