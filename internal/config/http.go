package config

import (
	"cmp"
	"strings"
)

// HTTP is each host's server for /metrics, /-/healthy and /-/ready. An agent adds /debug. A
// coordinator adds the status page and /api/v1/. Writing there needs the secret api-token, of at least
// 16 characters. Without one, each host creates its own, which its commands use.
type HTTP struct {
	// Listen is the server's host:port. Reading needs no authentication, and incidents contain
	// notes, server replies and queue ids, so keep it on loopback, and let others use login_listen.
	// Default: 127.0.0.1:9310.
	Listen string `yaml:"listen,omitempty"`

	// LoginListen is the host:port at which coordinators serve the status page and the API behind a login, with forms
	// for silences, notes and other actions. Each needs web.yml in its configuration directory, with users and perhaps
	// TLS, in the format of Prometheus. A host that has joined needs that file only if url can lead to it. The login
	// needs url too, unless it is on loopback. Default: none.
	LoginListen string `yaml:"login_listen,omitempty"`

	// MetricsListen is the host:port of a server for /metrics, /-/healthy and /-/ready alone, without
	// a login. Default: none.
	MetricsListen string `yaml:"metrics_listen,omitempty"`

	// URL is the http:// or https:// address of the status page, for links in notifications.
	// It may have the path below which a reverse proxy serves it.
	// Without a login, the server refuses other host names than this, its region's address and the machine's own.
	// Default: that of listen. If that is on loopback, notifications have no link.
	URL string `yaml:"url,omitempty"`

	// PublicListen is the host:port of a server for the public view alone, which shows no
	// replies, addresses, regions or notes. Put a TLS proxy in front of it. Other sites may frame and
	// fetch only this port. Default: none, the view is only at /public/ of listen.
	PublicListen string `yaml:"public_listen,omitempty"`

	// PublicURL is the http:// or https:// address at which people reach the public view. The status page offers
	// it as the link for your users.
	// Default: none, the links in its feed and summary are relative.
	PublicURL string `yaml:"public_url,omitempty"`

	// PublicHelp is one line that tells the readers of the public view where to get help, such as "Call the service desk
	// on extension 4711." Default: none.
	PublicHelp string `yaml:"public_help,omitempty"`

	// PublicByDomain keeps the domains from each other, since they may be different customers. public_listen then
	// serves only each domain's own view, below /domains/NAME/, and a public text that names another customer must be
	// confirmed. Set it to false if all domains are your own: / then lists them. Default: true with several domains.
	PublicByDomain *bool `yaml:"public_by_domain,omitempty"`
}

// Links are http:// or https:// URLs that help the person on call.
type Links struct {
	// Runbook is the URL of your copy of deploy/RUNBOOK.md. The coordinator adds the anchor
	// of the section, such as #outage. Default: the one that it serves below http.url.
	Runbook string `yaml:"runbook,omitempty"`

	// Grafana is the URL of the dashboard dashboards/service.json, which ends in
	// /d/mailquorum-service. The coordinator adds the service and the time. Default: none.
	Grafana string `yaml:"grafana,omitempty"`

	// Trace is the URL of a failed test message's trace, with TRACE in place of its ID. Default: none.
	Trace string `yaml:"trace,omitempty"`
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

	if h.lacksLoginURL() && !c.has("regions") {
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
		c.errorf("links.trace", "the URL needs the word TRACE in place of the trace ID")
	}
}

// lacksLoginURL reports whether people could reach the login from elsewhere, and URL does not say where.
func (h HTTP) lacksLoginURL() bool {
	return h.LoginListen != "" && !IsLoopbackAddress(h.LoginListen) && h.URL == ""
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
