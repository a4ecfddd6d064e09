package observation

import (
	"slices"
	"strings"

	"mailquorum/internal/roster"
)

// setupArrivals is how many canaries must have arrived, however late, to show that a new direction works.
const setupArrivals = 10

// Setups knows which directions of which domains have ever worked. Any other is being set up, until one of its canaries
// has arrived in time, or ten have arrived at all.
//
// It knows a direction by its domain, and forgets none. So no change of the accounts, the gateway or the regions begins
// a setup again, and neither does removing the domain and adding it back. The zero value knows nothing. It is saved as
// JSON.
type Setups struct {
	Worked map[string]bool `json:"worked,omitempty"`
	// Late has the IDs of the late canaries of each direction that is being set up.
	Late map[string][]uint64 `json:"late,omitempty"`
}

func setupKey(p *roster.Path) string { return strings.ToLower(p.Domain) + " " + string(p.Direction) }

// IsSettingUp reports whether a service has never worked. A service that the file defines as a single route has no
// domain, and is never being set up.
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

// End records that a service which was being set up has now worked.
func (s *Setups) End(service *roster.Service) {
	if s.Worked == nil {
		s.Worked = map[string]bool{}
	}
	s.Worked[setupKey(service.Path)] = true
	delete(s.Late, setupKey(service.Path))
}

// Learn checks a service's observations for arrivals that end its setup, and reports whether Setups has changed. It may
// have seen them before. Canaries with an attachment, and those that go past the gateway, do not show that ordinary
// mail works.
func (s *Setups) Learn(service *roster.Service, t roster.Timing, all []*Observation) (hasLearned bool) {
	if len(all) == 0 || !s.IsSettingUp(service) {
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
