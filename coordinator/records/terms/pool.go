package terms

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/roster"
)

// Pool makes Terms that share their equal parts. A monitor keeps the terms of all its past, and most changes of the
// file leave most of them as they were. The zero value is ready. A pool is not safe for concurrent use, but its terms
// are.
type Pool struct {
	parts   map[[sha256.Size]byte]any // pointers, by a digest of the type and the value
	rosters map[[8]byte]*sharedRoster // by roster.Roster.Hash
}

// Add returns the terms of a configuration. The caller must not change that afterwards.
func (p *Pool) Add(c Configuration) Terms {
	if p.parts == nil {
		p.parts = map[[sha256.Size]byte]any{}
		p.rosters = map[[8]byte]*sharedRoster{}
	}

	windows := slices.Clone(c.Windows)
	for i, w := range windows {
		windows[i].Services = p.shareNames(w.Services)
	}
	return Terms{From: c.From, Rules: *share(p, c.Rules), Windows: *share(p, windows), roster: p.shareRoster(c.Roster)}
}

// Decode is Add for a Configuration in JSON. It fails if that is malformed, or has no roster.
func (p *Pool) Decode(text []byte) (Terms, error) {
	var saved struct {
		Configuration
		Roster *json.RawMessage `json:"Roster"` // roster.Decode checks it
	}
	if err := json.Unmarshal(text, &saved); err != nil {
		return Terms{}, err
	}
	if saved.Roster == nil {
		return Terms{}, errors.New("the terms have no roster")
	}

	ro, err := roster.Decode(*saved.Roster)
	if err != nil {
		return Terms{}, err
	}
	saved.Configuration.Roster = ro
	return p.Add(saved.Configuration), nil
}

// share returns the pool's one copy of a value.
func share[T any](p *Pool, value T) *T {
	key := sha256.Sum256(fmt.Appendf(encode(value), "%T", value))
	if p.parts[key] == nil {
		p.parts[key] = &value
	}
	return p.parts[key].(*T)
}

func encode(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic("terms: " + err.Error()) // plain data only
	}
	return text
}

func (p *Pool) shareNames(names []string) []string {
	names = slices.Clone(names)
	for i, name := range names {
		names[i] = *share(p, name)
	}
	return *share(p, names)
}

// sharedRoster is a roster that takes two pointers and an index for each service.
type sharedRoster struct {
	hash     [8]byte
	margin   time.Duration // the longest downtime.Margin of its services
	rest     roster.Roster // without the services
	services []sharedService
	byName   []int32 // the indexes of services, sorted by their names
}

// sharedService keeps a service's times apart from the rest. One edit can change the times of all services, as when
// a new domain takes its turns with the others, but many services have the same.
type sharedService struct {
	rest  *roster.Service
	times *serviceTimes
}

type serviceTimes struct {
	Interval, ContentInterval, For, Slow time.Duration
	RouteIntervals                       []time.Duration
}

func (p *Pool) shareRoster(ro *roster.Roster) *sharedRoster {
	hash := ro.Hash()
	if known := p.rosters[hash]; known != nil {
		return known
	}

	shared := &sharedRoster{hash: hash, services: make([]sharedService, len(ro.Services))}
	shared.rest = roster.Roster{
		Cluster: ro.Cluster,
		Version: ro.Version,
		Regions: *share(p, ro.Regions),
		Nodes:   *share(p, ro.Nodes),
		Timing:  ro.Timing,
	}
	for i, s := range ro.Services {
		shared.services[i] = p.shareService(s)
		shared.margin = max(shared.margin, downtime.Margin(ro, s.Name))
		shared.byName = append(shared.byName, int32(i))
	}
	slices.SortFunc(shared.byName, func(i, j int32) int { return shared.compareName(i, ro.Services[j].Name) })
	p.rosters[hash] = shared
	return shared
}

// shareService leaves out the digest and the reserves, which change often and enter no figure.
func (p *Pool) shareService(s roster.Service) sharedService {
	times := serviceTimes{Interval: s.Interval, ContentInterval: s.ContentInterval, For: s.For, Slow: s.Slow}
	s.Interval, s.ContentInterval, s.For, s.Slow = 0, 0, 0, 0
	s.Digest = ""

	s.Routes = slices.Clone(s.Routes)
	for i := range s.Routes {
		times.RouteIntervals = append(times.RouteIntervals, s.Routes[i].Interval)
		s.Routes[i].Interval = 0
		s.Routes[i].Reserves = nil
	}
	return sharedService{share(p, s), share(p, times)}
}

func (s sharedService) expand() roster.Service {
	service := *s.rest
	service.Interval = s.times.Interval
	service.ContentInterval = s.times.ContentInterval
	service.For = s.times.For
	service.Slow = s.times.Slow

	service.Routes = slices.Clone(service.Routes)
	for i, interval := range s.times.RouteIntervals {
		service.Routes[i].Interval = interval
	}
	return service
}

func (r *sharedRoster) expand() *roster.Roster {
	ro := r.rest
	ro.Services = make([]roster.Service, len(r.services))
	for i, s := range r.services {
		ro.Services[i] = s.expand()
	}
	ro.IndexServices()
	return &ro
}

func (r *sharedRoster) findService(name string) (roster.Service, bool) {
	if i := r.indexOf(name); i >= 0 {
		return r.services[i].expand(), true
	}
	return roster.Service{}, false
}

// indexOf returns the index of a service, or -1.
func (r *sharedRoster) indexOf(name string) int {
	if i, isFound := slices.BinarySearchFunc(r.byName, name, r.compareName); isFound {
		return int(r.byName[i])
	}
	return -1
}

func (r *sharedRoster) compareName(i int32, name string) int {
	return strings.Compare(r.services[i].rest.Name, name)
}
