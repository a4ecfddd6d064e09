package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // a zone that passes on one host must pass on all, also in the image

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

const (
	maxDestinations = 16
	maxWindow       = 7 * 24 * time.Hour
)

func (c checker) checkDestinations() {
	c.checkLength("destinations", len(c.f.Destinations), maxDestinations)

	for name, d := range c.f.Destinations {
		at := entry("destinations", name)
		c.checkName(at, name)
		c.require(at+".type", d.Type != "")
		checkChoice(c.document, at+".type", &d.Type, "", PagerDuty, Slack, Teams, Webhook, Alertmanager, Command, Mail)
		c.checkAllowList(at, d.Allow)

		if d.Fallback == name {
			c.errorf(at+".fallback", "want another destination")
		} else if d.Fallback != "" {
			findNamed(c.document, at+".fallback", "destination", d.Fallback, c.f.Destinations)
		}

		switch d.Type {
		case PagerDuty:
			c.checkPagerDuty(at, d)
		case Alertmanager:
			c.checkAlertmanager(at, name, d)
		case Slack, Teams, Webhook:
			reason := fmt.Sprintf("is a secret, because anyone who knows it can post there: put it into %s/%s", SecretsDir, name)
			c.forbid(at, reason, "url", "urls")
		case Command:
			c.forbid(at, "is not for a command: remove it", "url", "urls", "allow")
		case Mail:
			c.checkMail(at, d)
		}

		if d.Type != Mail {
			c.forbid(at, "is only for the type mail: remove it", "to")
		}
		if d.Type != PagerDuty && d.Type != Alertmanager {
			c.hidden = append(c.hidden, c.positions[at+".url"]) // a webhook's URL is its secret
		}
	}
}

func (c checker) checkMail(at string, d *Destination) {
	c.forbid(at, "is not for mail: remove it", "url", "urls", "allow")
	if c.require(at+".to", d.To != "") && !probes.ValidAddress(d.To) {
		c.errorf(at+".to", "%s: want one mail address, such as ops@example.net", quote(d.To))
	}
}

func (c checker) checkPagerDuty(at string, d *Destination) {
	c.forbid(at, "is not for pagerduty: remove it", "urls", "allow")
	d.URL = cmp.Or(d.URL, "https://events.pagerduty.com")

	switch u := c.checkURL(at+".url", d.URL, "https", "http"); {
	case u.Path != "" || u.RawQuery != "":
		c.errorf(at+".url", "want only scheme and host: the coordinator adds /v2/enqueue")
	case u.Scheme == "http" && !isLoopbackHost(u.Hostname()):
		c.errorf(at+".url", "http:// to another host would send the integration key unencrypted: use https://")
	}
}

func (c checker) checkAlertmanager(at, name string, d *Destination) {
	c.forbid(at, "is not for alertmanager: list its members as urls", "url")
	c.require(at+".urls", len(d.URLs)+len(d.URL) > 0)

	for i, s := range d.URLs {
		at := index(at+".urls", i)
		if u, err := url.Parse(s); err == nil && u.User != nil {
			c.errorf(at, "want a URL without user or password: write USER:PASSWORD into %s/%s", SecretsDir, name+basicAuthSuffix)
			continue
		}
		if u := c.checkPostURL(at, s, d.Allow); strings.Contains(u.Path, "/api/") || u.RawQuery != "" {
			c.errorf(at, "want Alertmanager's base URL: the coordinator adds /api/v2/alerts")
		}
	}
}

// checkPostURL checks a URL that may be a secret. Its errors never show the URL.
func (d *document) checkPostURL(at, s string, allow []string) *url.URL {
	u := d.checkURL(at, s, "https", "http")
	if u.Scheme == "http" && len(allow) == 0 {
		d.errorf(at, "an http:// URL needs its address in allow: add that, or use https://")
	}
	return u
}

func (c checker) checkAllowList(at string, allow []string) {
	for i, s := range allow {
		if _, err := parsePrefix(s); err != nil {
			c.errorf(index(at+".allow", i), "%s: want an address or a network, such as 10.1.2.3 or 10.0.0.0/8", quote(s))
		}
	}
}

func parsePrefix(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return a.Prefix(a.BitLen())
	}
	return netip.ParsePrefix(s)
}

// Prefixes converts an allow list that Parse has checked.
func Prefixes(allow []string) (out []netip.Prefix) {
	for _, s := range allow {
		if prefix, err := parsePrefix(s); err == nil {
			out = append(out, prefix)
		}
	}
	return out
}

func (c checker) checkDefaultAlerts() {
	c.checkAlerts("alerts", c.f.Alerts)
	c.f.Alerts.For = cmp.Or(c.f.Alerts.For, new(roster.DefaultFor))
	c.f.Alerts.Slow = cmp.Or(c.f.Alerts.Slow, new(roster.DefaultSlow))

	names := sortedNames(c.f.Destinations)
	switch {
	case c.has("alerts.page") || c.has("alerts.ticket"):
	case len(names) == 1 && c.f.Destinations[names[0]].Type == Mail:
		c.f.Alerts.Ticket = names
	case len(names) == 1:
		c.f.Alerts.Page = names
	case len(names) > 1 && !c.hasFailed("alerts") && !c.has("alerts"):
		c.errorf("destinations", "alerts is missing: add a line such as `alerts: {page: [%s], ticket: [%s]}`",
			names[0], names[1])
	}
}

func (c checker) checkAlerts(at string, a Alerts) {
	for path, names := range map[string][]string{at + ".page": a.Page, at + ".ticket": a.Ticket} {
		c.checkNoRepeats(path, names)
		for i, name := range names {
			findNamed(c.document, index(path, i), "destination", name, c.f.Destinations)
		}
	}
}

func (c checker) checkAudience(at string, a *Audience) {
	c.checkAlerts(at+".alerts", a.Alerts)
	c.checkWindows(at+".maintenance", a.Maintenance)
}

func (c checker) checkWindows(path string, windows []Window) {
	for i := range windows {
		at := index(path, i)
		w := &windows[i]
		hasFrom := c.require(at+".from", w.From != "")
		if c.require(at+".until", w.Until != "") && hasFrom {
			c.checkWindow(at, w)
		}
	}
}

func (c checker) checkWindow(at string, w *Window) {
	if api.IsWeekly(w.From) {
		weekly, err := api.ParseWeekly(w.From, w.Until, c.f.Location)
		if err != nil {
			c.errorf(at+".from", "%s", err)
		}
		w.Weekly = weekly
		return
	}

	start, ok := api.ParseDate(w.From, c.f.Location)
	if !ok {
		c.errorf(at+".from", `%s: want a time such as "2027-03-06 22:00", 2027-03-06T22:00:00+01:00 or "Sat 22:00"`,
			quote(w.From))
		return
	}

	_, end, err := api.ParseSpan("", w.Until, "", start.In(c.f.Location))
	if err != nil {
		c.errorf(at+".until", `%s: want a time such as "2027-03-07 02:00" or 02:00`, quote(w.Until))
	} else if length := end.Sub(start); length <= 0 || length > maxWindow {
		c.errorf(at+".until", "want an end after the start, and at most 7 days between them")
	}
	w.Start = start
	w.End = end
}

// checkProviders checks what the file says about providers, and gives their services their maintenance.
func (c checker) checkProviders() {
	var known []string
	for _, s := range c.f.Services {
		known = append(known, s.Providers()...)
	}
	slices.Sort(known)
	known = slices.Compact(known)

	for name, provider := range c.f.Providers {
		at := entry("providers", name)
		c.checkName(at, name)
		c.checkSLA(at+".sla", &provider.SLA)

		c.checkWindows(at+".maintenance", provider.Maintenance)
		for i := range provider.Maintenance {
			provider.Maintenance[i].Provider = name
		}

		if !slices.Contains(known, name) {
			c.warnf(at, "no service belongs to %s, so this applies only to past months. The providers are: %s",
				quote(name), listNames(known))
		}
	}

	for _, s := range c.f.Services {
		for _, name := range s.Providers() {
			if provider := c.f.Providers[name]; provider != nil {
				s.Maintenance = slices.Concat(s.Maintenance, provider.Maintenance)
			}
		}
	}
}

func (c checker) checkSLA(at string, s *SLA) {
	checkChoice(c.document, at+".like", &s.Like, "plain", "plain", "microsoft", "google", "mimecast")

	percentages := map[string]float64{at + ".promise": s.Promise, at + ".share": s.Share}
	for i, due := range s.Credits {
		credit := index(at+".credits", i)
		percentages[credit+".below"] = due.Below
		c.require(credit+".below", c.has(credit+".below"))
		c.require(credit+".due", due.Due != "")
	}
	for path, v := range percentages {
		if !(v >= 0 && v <= 100) {
			c.errorf(path, "want a percentage from 0 to 100")
		}
	}

	durations := map[string]*time.Duration{
		".granularity": &s.Granularity,
		".shortest":    &s.Shortest,
		".maintenance": s.Maintenance,
	}
	for field, v := range durations {
		if v != nil && *v%time.Minute != 0 {
			c.errorf(at+field, "want whole minutes")
		}
	}

	s.Location = c.checkZone(at+".zone", s.Zone)
}

// checkZone loads a time zone. It returns UTC for "", and after an error.
func (c checker) checkZone(path, name string) *time.Location {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		c.errorf(path, "unknown time zone %s: want a name such as Europe/London", quote(name))
		return time.UTC
	}
	return zone
}
