package sim

import (
	"cmp"
	"fmt"

	"mailquorum/agent/evidence"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

// Domain is a domain with two outside accounts, as init writes it, for Options.Domain.
type Domain struct {
	Name            string
	Inside, Outside string // the fields of its own account, and of the first outside one, that give the servers
}

const ownServers = "smtp: mail.example.net, imap: mail.example.net"

// The domains whose figures are published.
var (
	OwnServers   = &Domain{"own servers", ownServers, ownServers}
	OnMicrosoft  = &Domain{"Microsoft 365", "provider: microsoft, " + oauth, ownServers}
	OnWorkspace  = &Domain{"Google Workspace", "provider: google", ownServers}
	GmailOutside = &Domain{"own servers, free Gmail outside", ownServers, "provider: google, daily_limit: 500"}
)

const oauth = "oauth: {method: secret, client_id: id, tenant: example.com}"

func (d *Domain) file(regions int) string {
	text := fmt.Sprintf(`accounts:
  inside: {username: canary@example.com, %s}
  outside-1: {username: canary@one.example, %s}
  outside-2: {username: canary@two.example, smtp: mail.two.example, imap: mail.two.example}
domains:
  example.com: {account: inside, outside: [outside-1, outside-2], gateway: %s}
regions:
`, d.Inside, d.Outside, provider)
	for i := range regions {
		text += fmt.Sprintf("  r%d: {address: r%[1]d.example.net}\n", i)
	}
	return text
}

// route is a route of the simulated monitor.
type route struct {
	evidence.RouteName
	isInbound bool // an outside provider accepts its mail, whatever the trouble
}

// buildRoster sets the roster and the routes.
func (o *Options) buildRoster() {
	o.roster = &roster.Roster{Cluster: "sim", Timing: o.World.Timing}
	o.routes = nil
	if o.Domain != nil {
		o.addDomain()
	} else {
		o.addPlainRoutes()
	}

	for i := range o.roster.Services {
		if o.AtOnce {
			o.roster.Services[i].For = 0
		}
	}
	for i := range o.Regions {
		name := fmt.Sprint("r", i)
		o.roster.Regions = append(o.roster.Regions, roster.Region{Name: name})
		wiretest.AddNode(o.roster, name, roster.Agent, name)
	}
	wiretest.AddNode(o.roster, coordinator, roster.Coordinator, "r0")
}

func (o *Options) addDomain() {
	f, err := config.Parse("mailquorum.yaml", []byte(o.Domain.file(o.Regions)))
	if err != nil {
		panic(err) // the text is a constant
	}

	o.roster.Timing = f.Timing
	o.World.Timing = f.Timing
	for _, s := range f.Services {
		o.roster.Services = append(o.roster.Services, f.RosterService(s))
		for _, r := range s.Routes {
			o.routes = append(o.routes, route{evidence.RouteName{Route: r.Name, Service: s.Name}, s.Path.Direction == roster.Inbound})
		}
	}
}

func (o *Options) addPlainRoutes() {
	for i := range cmp.Or(o.Routes, 1) {
		if i == 0 || o.Separate {
			o.roster.Services = append(o.roster.Services, roster.Service{Name: fmt.Sprint("s", i), Provider: provider, For: roster.DefaultFor, Slow: roster.DefaultSlow})
		}
		service := o.roster.Services[len(o.roster.Services)-1].Name
		o.routes = append(o.routes, route{RouteName: evidence.RouteName{Route: fmt.Sprint("route", i), Service: service}})
	}
}
