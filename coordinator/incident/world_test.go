package incident

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

var (
	post = roster.Provider{Kind: roster.Outside, Name: "post"}
	web  = roster.Provider{Kind: roster.Outside, Name: "web"}
	gate = roster.Provider{Kind: roster.Gateway, Name: "gate"}
	box  = roster.Provider{Kind: roster.Mailbox, Name: "box"}

	directions = map[string]roster.Direction{"in": roster.Inbound, "out": roster.Outbound, "int": roster.Internal}

	// The numbers stand for post, web, the DNS, gate and box.
	pathRoutes = map[roster.Direction][]roster.PathRoute{
		roster.Inbound: {
			{Name: "from-post", Crosses: []int{0, 2, 3, 4}},
			{Name: "from-web", Crosses: []int{1, 2, 3, 4}},
			{Name: "bypass", Crosses: []int{0, 4}, Witness: true},
		},
		roster.Outbound: {{Name: "to-post", Crosses: []int{4, 3, 0}}, {Name: "to-web", Crosses: []int{4, 3, 1}}},
		roster.Internal: {{Name: "self", Crosses: []int{4}}},
	}

	contacts = wording.Contacts{
		Accounts: map[string]wording.MonitorAccount{
			"post": {Name: "post", Address: "us@post.test", Provider: "post", Secret: "post", SendsAt: "smtp.post.test"},
			"web":  {Name: "web", Address: "us@web.test", Provider: "web", SendsAt: "smtp.web.test"},
			"box1": {Name: "box1", Address: "box1@d1.test", Provider: "box", SendsAt: "smtp.box.test", ReadsAt: "imap.box.test"},
			"box2": {Name: "box2", Address: "box2@d1.test", Provider: "box"},
			"box3": {Name: "box3", Address: "box3@d1.test", Provider: "box"},
		},
		Routes: map[string]wording.RouteAccounts{
			"from-post": {From: "post", To: "box1"},
			"from-web":  {From: "web", To: "box1"},
			"bypass":    {From: "post", To: "box1"},
			"to-post":   {From: "box1", To: "post"},
			"to-web":    {From: "box1", To: "web"},
			"self":      {From: "box1", To: "box1"},
		},
	}
)

// newService returns the service for a label such as "in2".
func newService(label string) roster.Service {
	parts := serviceLabel.FindStringSubmatch(label)
	domain, direction := "d"+cmp.Or(parts[2], "1")+".test", directions[parts[1]]
	if direction == "" {
		return roster.Service{Name: label, Provider: gate.Name, Routes: []roster.Route{{Name: "self"}}}
	}

	s := roster.Service{Name: domain + "-" + string(direction), Provider: gate.Name, Path: &roster.Path{
		Domain:    domain,
		Direction: direction,
		Providers: []roster.Provider{post, web, {Kind: roster.DNS, Name: domain}, gate, box},
		Hosts:     [][]string{{"post.test"}, {"web.test"}, nil, {"gate.test"}, {"box.test"}},
		Routes:    pathRoutes[direction],
	}}
	for _, r := range s.Path.Routes {
		route := roster.Route{Name: r.Name}
		if r.Witness {
			route.Interval = time.Hour
		}
		s.Routes = append(s.Routes, route)
	}
	return s
}

func nameService(label string) string { return newService(label).Name }

// settings are the arguments that all commands take.
type settings struct {
	step, alertAfter, slow time.Duration
	regions                int
	networks, joining      []string
}

var defaults = settings{step: time.Minute, alertAfter: roster.DefaultFor, slow: roster.DefaultSlow, regions: 3}

func (s settings) newRoster(labels ...string) *roster.Roster {
	ro := &roster.Roster{Cluster: "c"}
	for _, name := range strings.Split("abcdefg"[:s.regions], "") {
		isJoining := slices.Contains(s.joining, name)
		ro.Regions = append(ro.Regions, roster.Region{Name: name})
		ro.Nodes = append(ro.Nodes, roster.Node{Name: name, Region: name, Role: roster.Both, Joining: isJoining})
	}
	for i, network := range s.networks {
		ro.Regions[i].Domain = network
	}
	for _, label := range labels {
		service := newService(label)
		service.For, service.Slow = s.alertAfter, s.slow
		ro.Services = append(ro.Services, service)
	}
	return ro
}

func newMachine(ro *roster.Roster) *Machine {
	m := NewMachine(ro, gate.Name)
	m.Contacts = contacts
	return m
}

// world plays a drawing to the machine of the provider gate.
type world struct {
	*testing.T
	drawing
	roster      *roster.Roster // before any service is removed or moved
	labels      []string       // of its services
	groups      [][]*flow
	machine     *Machine
	column      int // of the next step
	transitions []Transition
}

func newWorld(t *testing.T, s settings, text string) *world {
	w := &world{T: t, drawing: parseDrawing(t, text, s.step)}
	w.labels = w.listServices()
	w.roster = s.newRoster(w.labels...)
	w.machine = newMachine(w.roster)
	for _, members := range w.roster.Groups() {
		var group []*flow
		for _, i := range members {
			f := &flow{drawing: w.drawing, label: w.labels[i], service: w.roster.Services[i]}
			f.arrivals = map[string]time.Time{}
			for _, r := range f.service.Routes[:f.service.TurnRoutes()] {
				f.routes = append(f.routes, r.Name)
			}
			group = append(group, f)
		}
		w.groups = append(w.groups, group)
	}
	return w
}

// playUntil plays the columns up to and including the last.
func (w *world) playUntil(last int) {
	for ; w.column <= last; w.column++ {
		verdicts := map[string]*verdict.Verdict{}
		for _, group := range w.groups {
			judgeGroup(w.roster, group, w.column, verdicts)
		}

		host := w.findLine("host", "").markAt(w.column)
		isReloaded := slices.ContainsFunc(w.lines, func(l line) bool { return l.detail == "config" && w.hasChanged(l) })
		if host != '.' || isReloaded {
			w.restart()
		}
		if host != 'z' {
			w.stepMachine(verdicts)
		}
	}
}

func (w *world) hasChanged(l line) bool { return l.markAt(w.column) != l.markAt(max(0, w.column-1)) }

func (w *world) stepMachine(verdicts map[string]*verdict.Verdict) {
	peer := w.findLine("peer", "")
	if mark := peer.markAt(w.column); mark != '.' {
		n, at := uint64(mark-'0'), w.timeOf(strings.IndexByte(peer.marks, mark))
		w.machine.Merge(wire.IncidentCounters{Provider: gate.Name, Opened: n, Closed: n, ClosedAt: at.UnixMilli()})
	}

	var result verdict.Result
	for _, s := range w.machine.roster.Services {
		result.Verdicts = append(result.Verdicts, verdicts[s.Name])
	}
	w.transitions = append(w.transitions, w.machine.Step(w.timeOf(w.column), &result)...)
}

// restart restores the machine from its snapshot, with the configuration that the drawing has now.
func (w *world) restart() {
	ro := *w.roster
	ro.Services = nil
	for i, s := range w.roster.Services {
		switch w.findLine(w.labels[i], "config").markAt(w.column) {
		case 'r':
			continue
		case 'm':
			s.Provider = "other"
		}
		ro.Services = append(ro.Services, s)
	}

	snapshot := w.machine.Snapshot()
	w.machine = newMachine(&ro)
	if err := w.machine.Restore(snapshot); err != nil {
		w.Fatal(err)
	}
}
