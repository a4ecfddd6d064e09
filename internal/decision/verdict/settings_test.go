package verdict

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

// This file builds the monitor of a drawing, and applies the settings that follow its questions.

// The providers of each domain, as indexes into its path.
const (
	firstOutsider = iota
	secondOutsider
	theMonitor
	theDNS
	theGateway
	theMailbox
)

// buildRoster gives the monitor all that the lines name. Each region is in contact, and has a network of its own.
func (d *drawing) buildRoster() {
	regions := 0
	routes := map[roster.Direction]int{}
	for _, l := range d.lines {
		regions = max(regions, l.Region+1)
		routes[l.direction] = max(routes[l.direction], l.Route+1)
	}
	d.roster = wiretest.NewRoster(nil, strings.Split(letters[:regions], "")...)
	d.states = slices.Repeat([]RegionState{{Fresh: true}}, regions)

	for _, l := range d.lines {
		name := nameService(l.domain, l.direction)
		if d.roster.ServiceIndex(name) < 0 {
			d.roster.Services = append(d.roster.Services, newService(l.domain, l.direction, routes[l.direction]))
		}

		s := &d.roster.Services[d.roster.ServiceIndex(name)]
		if l.isBypass && s.RouteIndex("bypass") < 0 {
			s.Routes = append(s.Routes, roster.Route{Name: "bypass", Interval: time.Hour})
			s.Path.Routes = append(s.Path.Routes, roster.PathRoute{Crosses: []int{firstOutsider, theMailbox}, Witness: true})
		}
		if l.Mailbox >= max(1, len(s.Mailboxes)) {
			s.Mailboxes = strings.Split(digits[:l.Mailbox+1], "")
		}
		if l.IsContent {
			s.ContentInterval = 30 * time.Minute
		}
	}
}

func newService(domain int, direction roster.Direction, routes int) roster.Service {
	s := roster.Service{
		Name: nameService(domain, direction), Provider: "acme",
		Interval: roster.DefaultInterval, For: roster.DefaultFor, Slow: roster.DefaultSlow,
		Path: &roster.Path{Domain: string(digits[domain]), Direction: direction, Providers: []roster.Provider{
			firstOutsider:  {Kind: roster.Outside, Name: "outside1"},
			secondOutsider: {Kind: roster.Outside, Name: "outside2"},
			theMonitor:     {Kind: roster.Monitor, Name: "monitor"},
			theDNS:         {Kind: roster.DNS, Name: "dns"},
			theGateway:     {Kind: roster.Gateway, Name: "gateway"},
			theMailbox:     {Kind: roster.Mailbox, Name: "mailbox"},
		}},
	}
	for route := range routes {
		crosses := map[roster.Direction][]int{
			roster.Inbound:  {firstOutsider + route, theDNS, theGateway, theMailbox},
			roster.Outbound: {theMailbox, theGateway, firstOutsider + route},
			roster.Internal: {theMailbox},
		}
		s.Routes = append(s.Routes, wiretest.Route(string(digits[route])))
		s.Path.Routes = append(s.Path.Routes, roster.PathRoute{Crosses: crosses[direction]})
	}
	return s
}

// applySetting applies a setting of the whole case, of some regions, or of some domains.
func (d *drawing) applySetting(key string, values []string) {
	values = append(slices.Clone(values), "", "", "") // later values are optional
	switch value := values[0]; key {
	case "step": // step=10s: the time from one mark to the next
		d.step = d.parseDuration(value)
	case "wait": // wait=5m: the mail is judged that much later
		d.wait = d.parseDuration(value)
	case "of": // of=outbound2: the questions are about this direction and domain, and not those of the first line
		if d.asked = d.roster.ServiceIndex(value); d.asked < 0 {
			d.text.Fatalf(d.t, "unknown service %q", value)
		}
	case "only": // only=confirming: the follow-ups of other urgencies are left out
		if d.urgency = value; !slices.Contains(urgencyNames, value) {
			d.text.Fatalf(d.t, "unknown urgency %q", value)
		}
	case "silent", "joining", "network", "senders", "own-password", "abstains", "fault", "mx", "new-mx", "contact":
		for _, region := range d.parseIndexes(value, letters) {
			d.configureRegion(region, key, values)
		}
	case "new", "other-gateway", "other-provider":
		for _, domain := range d.parseIndexes(value, digits) {
			d.configureDomain(string(digits[domain]), key)
		}
	default:
		for i := range d.roster.Services {
			d.configureService(&d.roster.Services[i], key, value)
		}
	}
}

// configureRegion applies a setting to one region. Where that concerns a service, it is the one of the first line.
func (d *drawing) configureRegion(region int, key string, values []string) {
	name, state, service := d.roster.Regions[region].Name, &d.states[region], &d.roster.Services[0]
	since := start.Add(d.parseDuration(cmp.Or(values[2], "0s")))
	switch key {
	case "silent": // silent=ab: they are out of contact
		state.Fresh = false
	case "contact": // contact=(ab, since, 2m): they came into contact only then, and not long ago
		state.FreshSince = since
	case "joining": // joining=a: it sends canaries, but has no vote yet
		d.roster.Nodes[d.roster.AgentIndex(name)].Joining = true
	case "network": // network=ab: they share one
		d.roster.Regions[region].Domain = values[0]
	case "senders": // senders=ab: only they test the service
		service.Regions = append(service.Regions, name)
	case "own-password": // own-password=ab: each has its own, and the others share one
		if service.Credentials == nil {
			service.Credentials = map[string]string{}
		}
		service.Credentials[name] = name
	case "abstains": // abstains=(a, clock, 2m): what it distrusts, and since when
		state.AbstainsSince = since
		state.Abstains = lookUp(d, values[1], map[string]vote.Reason{
			"controls": vote.ControlFails, "clock": vote.BadClock, "process": vote.Starved, "ports": vote.PortsClosed,
		})
	case "fault": // fault=(a, port, 2m): what is broken, and since when
		part := lookUp(d, values[1], map[string]vote.Part{
			"port": vote.PartPort, "path": vote.PartPath, "mailbox": vote.PartMailbox,
		})
		state.Faults = append(state.Faults, vote.Fault{Part: part, Since: since.Unix(), Services: []uint16{0}})
	case "mx": // mx=(ab, broken): what their lookups of the MX records show
		state.MX = append(state.MX, lookUp(d, values[1], map[string]vote.MX{
			"usual": {State: blame.Sound, IsUsual: true}, "sound": {State: blame.Sound}, "broken": {State: blame.Broken},
			"stale": {State: blame.Doubtful, IsUsual: true},
		}))
	case "new-mx": // new-mx=(ab, mx2, 2m): they have seen the records change to this value at this time
		change := vote.Change{Kind: vote.ChangedMX, New: values[1], At: since}
		state.Changes = map[int][]vote.Change{0: append(state.Changes[0], change)}
	}
}

func (d *drawing) configureDomain(domain, key string) {
	for i := range d.roster.Services {
		switch s := &d.roster.Services[i]; {
		case s.Path.Domain != domain:
		case key == "new": // new=23: the mail of these domains has never worked
			d.settingUp = append(d.settingUp, i)
			slices.Sort(d.settingUp)
		case key == "other-gateway": // other-gateway=2: it has the same provider, but is in a group of its own
			s.Path.Providers[theGateway].Name += domain
		case key == "other-provider": // other-provider=2: it has nothing in common with the others
			s.Provider += domain
		}
	}
}

func (d *drawing) configureService(s *roster.Service, key, value string) {
	switch key {
	case "for": // for=5m: the setting alerts.for, which is two minutes otherwise
		s.For = d.parseDuration(value)
	case "interval": // interval=4m30s: the time between two turns, which is two minutes otherwise
		s.Interval = d.parseDuration(value)
	case "unread-bounces": // the routes' senders are relays whose bounces nobody reads
		for i := range s.Routes {
			s.Routes[i].MaySuppress = true
		}
	case "slow": // slow=5m: the setting alerts.slow
		s.Slow = d.parseDuration(value)
	case "relay": // a relay sends the inbound mail of the first route, and nobody reads its bounces
		s.Routes[0].MaySuppress = s.Path.Direction == roster.Inbound
	case "own-port": // the regions themselves receive the outbound mail of the first route
		if s.Path.Direction == roster.Outbound {
			s.Path.Routes[0].Crosses = []int{theMailbox, theGateway, theMonitor}
		}
	case "accounts": // accounts=112: the outside account of each domain's first route, which has a daily limit
		s.Routes[0].Reserves = []roster.Reserve{{Name: string(value[strings.Index(digits, s.Path.Domain)])}}
	case "well-known": // the domain's mailboxes are at a well-known provider
		s.Path.Providers[theMailbox].Name = "google"
	case "no-path": // the service is a single route, which belongs to no domain
		s.Path = nil
	default:
		d.text.Fatalf(d.t, "unknown setting %q", key)
	}
}
