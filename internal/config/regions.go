package config

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"mailquorum/internal/roster"
)

// Region is one host of the monitor.
type Region struct {
	// Address is the host or host:port at which the other regions reach it; the usual port is
	// 7946. Default: none, so the region only makes outgoing connections.
	Address string `yaml:"address,omitempty"`

	// Jobs is agent (sends test messages and votes), coordinator (counts the votes and sends alerts) or both. A
	// coordinator needs an address. Default: both with an address, else agent.
	Jobs roster.Role `yaml:"jobs,omitempty"`

	// Network names its cloud or carrier. An outage needs votes from two networks, if the regions
	// span several. Default: one of its own.
	Network string `yaml:"network,omitempty"`

	// Controls override the top-level controls in this region. Default: the top-level setting.
	Controls []string `yaml:"controls,omitempty"`

	// Listen replaces http.listen on this host. Default: the top-level setting.
	Listen string `yaml:"listen,omitempty"`

	// URL replaces http.url on this host. A coordinator's alerts then link to its own status page, which works even
	// while another coordinator is down. Default: the top-level setting.
	URL string `yaml:"url,omitempty"`

	// MeshListen is the host:port at which it listens for the others, if NAT changes the port.
	// Default: all interfaces, on the port of its address.
	MeshListen string `yaml:"mesh_listen,omitempty"`

	// Receiver configures its mail server. Default: see its fields.
	Receiver Receiver `yaml:"receiver,omitempty"`
}

// IsAlone reports whether the file describes a monitor of one host, which needs no apply.
func (f *File) IsAlone() bool { return len(f.Regions) == 0 }

// Region returns the region of that name, or nil. In a file without regions, every name means its one host.
func (f *File) Region(name string) *Region {
	if f.IsAlone() {
		return &Region{Jobs: roster.Both, Listen: f.HTTP.Listen, Receiver: f.Receiver}
	}
	return f.Regions[name]
}

// RegionNames returns the sorted names of the regions. In a file without regions, that is only alone.
func (f *File) RegionNames(alone string) []string {
	if f.IsAlone() {
		return []string{alone}
	}
	return sortedNames(f.Regions)
}

// Voters returns the sorted names of the regions that watch a service. In a file without
// regions, that is only "".
func (f *File) Voters(s *Service) []string {
	return slices.DeleteFunc(f.RegionNames(""), func(name string) bool {
		isListed := len(s.Regions) == 0 || slices.Contains(s.Regions, name)
		return !isListed || !f.Region(name).Jobs.Includes(roster.Agent)
	})
}

func (c checker) checkRegions() {
	if !c.has("regions") || !c.checkLength("regions", len(c.f.Regions), roster.MaxRegions) {
		return
	}

	owners := map[string]string{} // region names by address
	hasJob := map[roster.Role]bool{}
	for _, name := range sortedNames(c.f.Regions) {
		at := entry("regions", name)
		g := c.f.Regions[name]
		c.checkName(at, name)
		c.checkRegion(at, g)

		address := strings.ToLower(g.Address)
		if other := owners[address]; other != "" && address != "" {
			c.errorf(at+".address", "%s is also the address of %s: give each region its own host or port", g.Address, other)
		}
		owners[address] = name

		hasJob[g.Jobs] = true
		if c.hasFailed(at+".address") || c.hasFailed(at+".jobs") {
			hasJob[roster.Both] = true // the value is invalid: assume both jobs, to avoid a second error
		}
	}

	switch {
	case hasJob[roster.Both]:
	case !hasJob[roster.Coordinator]:
		c.errorf("regions", "no region counts the votes: give at least one an address, and better three")
	case !hasJob[roster.Agent]:
		c.errorf("regions", "no region sends test messages: give at least one the job agent or both")
	}
}

func (c checker) checkRegion(at string, g *Region) {
	usual := roster.Agent
	if g.Address != "" {
		usual = roster.Both
		g.Address = WithPort(g.Address, MeshPort)
		c.checkAddress(at+".address", g.Address)
	}
	checkChoice(c.document, at+".jobs", &g.Jobs, usual, roster.Agent, roster.Coordinator, roster.Both)

	switch {
	case g.Jobs == roster.Agent:
		c.forbid(at, "applies only to coordinators, because an agent accepts no connections. Remove it, or change jobs",
			"address", "mesh_listen")
	case g.Address == "":
		c.errorf(at+".address", "address is missing: add the host at which the other regions connect to this coordinator")
	}
	if g.Network != "" {
		c.checkName(at+".network", g.Network)
	}

	c.checkListenAddress(at+".listen", g.Listen)
	c.checkListenAddress(at+".mesh_listen", g.MeshListen)
	g.Listen = cmp.Or(g.Listen, c.f.HTTP.Listen)
	g.MeshListen = cmp.Or(g.MeshListen, meshListenAddress(g.Address))

	further := c.f.HTTP.furtherListeners()
	taken := append(further, listener{address: g.Listen, name: "the status page"})
	if other, ok := findClash(g.MeshListen, taken); ok {
		c.errorf(at+".address", "%s listens on that port: choose another", other.name)
	}
	if other, ok := findClash(g.Listen, further); ok && c.has(at+".listen") {
		c.errorf(at+".listen", "%s listens on that port: choose another", other.name)
	}

	if g.URL != "" {
		c.checkURL(at+".url", g.URL, "https", "http")
	} else if c.f.HTTP.lacksLoginURL() && g.Jobs != roster.Agent {
		c.errorf(at+".url", "url is missing: add the address at which people log in, here or under http")
	}
}

// meshListenAddress returns where a coordinator with this host:port listens by default: on all
// interfaces, unless the host is a loopback IP address. It returns "" for an invalid address.
func meshListenAddress(address string) string {
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil:
		return ""
	case net.ParseIP(host).IsLoopback():
		return address
	}
	return ":" + port
}
