package config

import (
	"strings"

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
	for _, path := range d.unquoted {
		d.errorf(path, needsQuotes) // unless a check has refused the value itself
	}

	if len(d.problems) > 0 {
		return nil, d.annotate(d.problems) // without warnings, which may only follow from the errors
	}
	f.Warnings = d.annotate(d.warnings)
	return f, nil
}

func (c checker) checkFile() {
	c.f.Location = c.checkZone()
	c.checkHTTP()
	c.checkRegions()
	c.checkAccounts()
	c.checkReceivers()
	c.checkDestinations()
	c.checkDefaultAlerts()
	expander{c}.expandServices()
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
	adviser(c).warnUnwiseSettings()
}

// checkTiming derives the timing, and the pace of each route.
func (c checker) checkTiming() {
	c.f.Timing = roster.Timing{Interval: c.f.Interval, Deadline: c.f.Deadline}.WithDefaults()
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
