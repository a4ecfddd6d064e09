package observation

import (
	"slices"
	"strings"

	"mailquorum/internal/roster"
)

// setupArrivals is how many messages end a setup, however long they took.
const setupArrivals = 10

// Setups knows which directions of which domains have worked. Any other is being set up, until one of its messages has
// arrived within its service's Slow, or ten have arrived at all.
//
// It knows a direction by its domain, and forgets none. So no change of the accounts, the gateway or the regions begins a
// setup again, and neither does removing the domain and adding it back. The zero value knows nothing. It is saved as JSON.
type Setups struct {
	Worked map[string]bool     `json:"worked,omitempty"`
	Late   map[string][]uint64 `json:"late,omitempty"` // of the other directions: the IDs of the messages that have arrived
}

func setupKey(p *roster.Path) string { return strings.ToLower(p.Domain) + " " + string(p.Direction) }

// IsSettingUp reports whether a service has yet to work. A single route belongs to no domain, and is never being set up.
func (s *Setups) IsSettingUp(service *roster.Service) bool {
	return service.Path != nil && !s.Worked[setupKey(service.Path)]
}

// List returns the indexes of the services that are being set up, in ascending order.
func (s *Setups) List(r *roster.Roster) (services []int) {
	for i := range r.Services {
		if s.IsSettingUp(&r.Services[i]) {
			services = append(services, i)
		}
	}
	return services
}

// End records that a service which was being set up has worked.
func (s *Setups) End(service *roster.Service) {
	if s.Worked == nil {
		s.Worked = map[string]bool{}
	}
	s.Worked[setupKey(service.Path)] = true
	delete(s.Late, setupKey(service.Path))
}

// Learn takes a service's observations, which it may have seen before, and reports whether it has learned anything.
// Messages with an attachment, and those that go past the gateway, do not show that ordinary mail works.
func (s *Setups) Learn(service *roster.Service, t roster.Timing, all []*Observation) (hasLearned bool) {
	if !s.IsSettingUp(service) {
		return false
	}

	key := setupKey(service.Path)
	for _, o := range all {
		isOrdinary := !o.IsScan && !o.IsContent && o.Route < service.TurnRoutes()
		if !isOrdinary || !o.Outcome.HasArrived() || slices.Contains(s.Late[key], o.ID) {
			continue
		}

		isTimely := o.Latency <= service.SetupLimit(t) && !o.HasWaited
		if isTimely || len(s.Late[key])+1 >= setupArrivals {
			s.End(service)
			return true
		}

		if s.Late == nil {
			s.Late = map[string][]uint64{}
		}
		s.Late[key] = append(s.Late[key], o.ID)
		hasLearned = true
	}
	return hasLearned
}
