package config

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes/control"
)

// checker checks a file and fills in its defaults.
type checker struct {
	*document
	f *File
}

// Parse checks the text of a file, fills in the defaults, and expands its domains. path appears only
// in messages. The error is Problems.
func Parse(path string, text []byte) (*File, error) {
	d := newDocument(path, text)
	f := &File{Path: path, Text: text, doc: d}
	if d.decode(f) {
		checker{d, f}.checkFile()
	}

	if len(d.problems) > 0 {
		return nil, d.annotate(d.problems) // without warnings, which may only follow from the errors
	}
	f.Warnings = d.annotate(d.warnings)
	return f, nil
}

func (c checker) checkFile() {
	c.f.Location = c.checkZone("zone", c.f.Zone)
	c.checkHTTP()
	c.checkRegions()
	c.checkAccounts()
	c.checkDestinations()
	c.checkDefaultAlerts()
	c.expandServices()
	c.checkProviders()
	c.checkSettings()
	if len(c.problems) > 0 {
		return // the rest needs valid routes
	}

	c.checkSecretNames()
	c.checkTiming()
	c.checkControls("controls", c.f.Controls)
	for name, g := range c.f.Regions {
		c.checkControls(entry("regions", name)+".controls", g.Controls)
	}
	c.warnUnwiseSettings()
}

// IsAlone reports whether the file describes a monitor of one host, which needs no apply.
func (f *File) IsAlone() bool { return len(f.Regions) == 0 }

// Region returns the region of that name, or nil. In a file without regions, every name means its one host.
func (f *File) Region(name string) *Region {
	if f.IsAlone() {
		return &Region{Jobs: roster.Both, Listen: f.HTTP.Listen}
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

func (c checker) checkHTTP() {
	h := &c.f.HTTP
	c.checkListenAddress("http.listen", h.Listen)
	h.Listen = cmp.Or(h.Listen, DefaultListen)

	taken := []listener{{"http.listen", h.Listen, "the status page"}}
	for _, l := range h.furtherListeners() {
		c.checkListenAddress(l.path, l.address)
		if other, ok := findClash(l.address, taken); ok {
			c.errorf(l.path, "%s already listens on %s: choose another port", other.name, other.address)
		}
		taken = append(taken, l)
	}

	if h.LoginListen != "" && h.URL == "" && !c.has("regions") {
		c.errorf("http.login_listen", "url is missing: add the address at which people log in")
	}

	links := c.f.Links
	for path, link := range map[string]string{
		"http.url":        h.URL,
		"http.public_url": h.PublicURL,
		"push_metrics":    c.f.PushMetrics,
		"links.runbook":   links.Runbook,
		"links.grafana":   links.Grafana,
		"links.trace":     links.Trace,
	} {
		if link != "" {
			c.checkURL(path, link, "https", "http")
		}
	}

	if links.Trace != "" && !strings.Contains(links.Trace, "TRACE") {
		c.errorf("links.trace", "want TRACE in place of the trace ID")
	}
}

// listener is a port of the file.
type listener struct{ path, address, name string }

// furtherListeners returns those beside Listen. Their addresses may be empty.
func (h HTTP) furtherListeners() []listener {
	return []listener{
		{"http.public_listen", h.PublicListen, "the public view"},
		{"http.login_listen", h.LoginListen, "the login"},
		{"http.metrics_listen", h.MetricsListen, "the server of the metrics"},
	}
}

// findClash returns the first listener that takes the port of an address.
func findClash(address string, taken []listener) (listener, bool) {
	for _, l := range taken {
		if listenersClash(address, l.address) {
			return l, true
		}
	}
	return listener{}, false
}

// listenersClash reports whether one host cannot listen at both addresses.
func listenersClash(a, b string) bool {
	hostA, portA := splitAddress(a)
	hostB, portB := splitAddress(b)
	sameHost := hostA == hostB || isUnspecifiedHost(hostA) || isUnspecifiedHost(hostB)
	return sameHost && portA > 0 && portA == portB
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
			hasJob[roster.Both] = true // it may have been meant to
		}
	}

	switch {
	case hasJob[roster.Both]:
	case !hasJob[roster.Coordinator]:
		c.errorf("regions", "no region counts the votes: give at least one an address, and better three")
	case !hasJob[roster.Agent]:
		c.errorf("regions", "no region sends canaries: give at least one the job agent or both")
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
		c.forbid(at, "is for coordinators: an agent only calls out. Remove it, or change jobs", "address", "mesh_listen")
	case g.Address == "":
		c.errorf(at+".address", "address is missing: add the host at which the other regions call this coordinator")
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
	} else if c.f.HTTP.LoginListen != "" && c.f.HTTP.URL == "" && g.Jobs != roster.Agent {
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

func (c checker) checkSettings() {
	f := c.f
	checkChoice(c.document, "log.level", &f.Log.Level, "info", "debug", "info", "warn", "error")
	checkChoice(c.document, "log.format", &f.Log.Format, "auto", "auto", "text", "json")

	if f.Name != "" {
		c.checkName("name", f.Name)
	}

	if f.History.Keep != 0 && f.History.Keep < 24*time.Hour {
		c.errorf("history.keep", "want at least 24h")
	}
	if f.DeadMan != nil {
		c.checkAllowList("dead_man", f.DeadMan.Allow)
	}
	c.checkInterval("interval", f.Interval)
	if c.has("deadline") && f.Deadline < roster.MinDeadline {
		c.errorf("deadline", "want at least %v", roster.MinDeadline)
	}
}

func (c checker) checkInterval(at string, interval time.Duration) {
	if c.has(at) && interval < roster.MinInterval {
		c.errorf(at, "want at least %v: faster canaries would flood the provider", roster.MinInterval)
	}
}

// DefaultName returns the name of a new monitor.
func (f *File) DefaultName() string {
	return cmp.Or(f.Name, NameFrom(cmp.Or(sortedNames(f.Domains)...)), f.Services[0].Name)
}

// checkTiming derives the timing, and the pace of each route.
func (c checker) checkTiming() {
	usual := roster.DefaultTiming()
	c.f.Timing = roster.DeriveTiming(cmp.Or(c.f.Interval, usual.Interval), cmp.Or(c.f.Deadline, usual.Deadline))
	c.planTurns()
	c.planPaces()
}

// checkControls checks that the controls are valid, and independent of the providers and of each other.
func (c checker) checkControls(path string, controls []string) {
	usedBy := map[string]string{} // by host
	for name, a := range c.f.Accounts {
		usedBy[hostOf(a.SendServer())] = "account " + name
		usedBy[hostOf(a.ReadServer())] = "account " + name
	}

	byName := map[string]string{} // the name labels a control's metrics
	for i, s := range controls {
		at := index(path, i)
		u := c.checkURL(at, s, "dns", "tls", "https")
		if c.hasFailed(at) {
			continue
		}

		t := controlTarget(s)
		if t.Kind != control.HTTPS {
			c.checkAddress(at, t.Address)
		}
		if other := byName[t.Name]; other != "" && other != s {
			c.errorf(at, "an earlier control has the name %s too: choose another host", t.Name)
		}
		byName[t.Name] = s

		host := strings.ToLower(u.Hostname())
		if other := usedBy[host]; other != "" {
			c.warnf(at, "%s also uses %s: a control must be independent of the providers and of other controls", other, host)
		} else if isLoopbackHost(host) {
			c.warnf(at, "%s is this host, so it cannot show whether the network works: choose another", host)
		}
		usedBy[host] = "another control"
	}
	c.checkNoRepeats(path, controls)
}

// controlTarget converts an entry of controls. Its name is the entry without its scheme.
func controlTarget(s string) control.Target {
	scheme, rest, _ := strings.Cut(s, "://")
	t := control.Target{Name: NameFrom(rest), Kind: control.Kind(strings.ToLower(scheme)), Address: s}
	switch t.Kind {
	case control.DNS:
		t.Address = WithPort(rest, "53")
	case control.TLS:
		t.Address = WithPort(rest, "443")
	}
	return t
}
