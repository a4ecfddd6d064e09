package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/providers"
	"mailquorum/internal/typed"
)

// Provider is a gateway or a mailbox provider.
type Provider struct {
	// Support says how to reach it, such as a phone number and your contract. It is not
	// public. Default: none.
	Support string `yaml:"support,omitempty"`

	// Status is the https:// address of its Statuspage, or of its Atom or RSS feed. The status page shows its notices
	// about mail. An incident that it declares opens a ticket if it is Microsoft or Google, or has status_only.
	// The word none turns that off, also for Microsoft's service health.
	// Default: the feed of Google Workspace for google, and no address for the others.
	Status string `yaml:"status,omitempty"`

	// StatusOnly lists words such as a region or a component: "UK Grid". A notice at that address then counts only if its
	// title, components or posts contain one of them. Default: all notices about mail are shown, but only those of
	// Microsoft and Google open a ticket.
	StatusOnly []string `yaml:"status_only,omitempty"`

	// StatusAllow lists the private addresses and networks that status may resolve to, like a destination's allow.
	// Default: none, only public addresses are allowed.
	StatusAllow []string `yaml:"status_allow,omitempty"`

	// SLA holds its terms, for `mailquorum report sla`. Default: no SLA target, and all downtime counts.
	SLA SLA `yaml:"sla,omitempty"`

	// Maintenance lists the windows that it has announced. Default: none.
	Maintenance []Window `yaml:"maintenance,omitempty"`
}

// NoStatus as Provider.Status means that a provider's notices are not read.
const NoStatus = "none"

// StatusOf returns a provider's settings with the default of Status, also if the file has no section for it.
func (f *File) StatusOf(name string) Provider {
	p := *cmp.Or(f.Providers[name], &Provider{})
	known, _ := providers.Find(name)
	p.Status = cmp.Or(p.Status, known.Status)
	return p
}

// Window is planned maintenance. No alerts are sent during it, and the SLA report lists these minutes separately. It
// counts only from the time at which you apply it. A window that has passed stays in the history, so you can remove it from the file.
type Window struct {
	// From is its start, as "2027-03-06 22:00" in the monitor's zone, or with an offset as in RFC 3339.
	// A day in place of the date makes it weekly: "Sat 22:00", or with a zone of its own,
	// "Sat 22:00 Europe/London". Required.
	From string `yaml:"from"`

	// Until is its end, at most 7 days later: "2027-03-07 02:00", or "Sun 02:00" in a weekly one. A
	// bare "02:00" means the first after the start. Required.
	Until string `yaml:"until"`

	// Text is the reason. Default: none.
	Text string `yaml:"text,omitempty"`

	// Parse sets these.
	Start    time.Time  `yaml:"-"`
	End      time.Time  `yaml:"-"`
	Weekly   api.Weekly `yaml:"-"` // in place of Start and End
	Provider string     `yaml:"-"` // that has announced it; "" for the window of a domain or route
}

// SLA holds a provider's terms. The presets follow published terms. Set the other fields
// where your contract differs.
type SLA struct {
	// Like is the preset to start from: microsoft, google, mimecast, or plain, which has no SLA target and counts all
	// downtime. Default: plain.
	Like string `yaml:"like,omitempty"`

	// Promise is the SLA target: the monthly uptime in percent, up to 100. Default: the preset's.
	Promise float64 `yaml:"promise,omitempty"`

	// Granularity is the length of the periods that count as wholly up or down. Default: 1m.
	Granularity time.Duration `yaml:"granularity,omitempty"`

	// Shortest is the shortest continuous downtime that counts. Default: all downtime counts.
	Shortest time.Duration `yaml:"shortest,omitempty"`

	// Maintenance is how much announced maintenance is excluded per month. 0s excludes
	// none. Default: the preset's.
	Maintenance *time.Duration `yaml:"maintenance,omitempty"`

	// Zone no longer acts. Default: none, since months begin in the `zone` at the top of the file.
	Zone string `yaml:"zone,omitempty"`

	// Credits are owed when the provider misses its SLA target. Default: the preset's.
	Credits []Credit `yaml:"credits,omitempty"`

	// Since is the first month of these terms, such as 2026-11. They replace what was entered for that month and the later
	// ones, so this corrects a mistake in a past month. The report says so. Remove it, or name a later month, before you
	// enter a new contract. Default: the month in which you apply them.
	Since string `yaml:"since,omitempty"`
}

// Credit is owed when a month's uptime falls below a threshold.
type Credit struct {
	// Below is the threshold in percent. Required.
	Below float64 `yaml:"below"`

	// Due describes the credit in words. Required.
	Due string `yaml:"due"`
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
		c.checkStatus(at, c.f.StatusOf(name))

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

func (c checker) checkStatus(at string, p Provider) {
	if p.Status == "" || p.Status == NoStatus {
		c.forbid(at, "needs an address under status: add one, or remove this", "status_only", "status_allow")
		return
	}

	if strings.Contains(p.Status, "://") {
		c.checkURL(at+".status", p.Status, "https")
	} else {
		c.errorf(at+".status", "expected a URL that begins with https://, or the word none")
	}
	c.checkAllowList(at+".status_allow", p.StatusAllow)
}

const (
	maxWindow       = 7 * 24 * time.Hour
	maxLikelyWeekly = 3 * 24 * time.Hour // a long weekend
)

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
		if weekly.End-weekly.Start > maxLikelyWeekly {
			c.warnf(at+".until", `%s. If that is too long, correct until: a night lasts from "Sat 22:00" until "Sun 02:00"`,
				w.describe(c.f.Location))
		}
		return
	}

	start, err := api.ParseDate(w.From, c.f.Location)
	if err != nil {
		c.errorf(at+".from", `%s: %v. A weekly window begins as "Sat 22:00"`, quote(w.From), err)
		return
	}

	_, end, err := api.ParseSpan("", w.Until, "", start.In(c.f.Location))
	if err != nil {
		c.errorf(at+".until", "%s", strings.TrimPrefix(err.Error(), api.ErrInvalid.Error()+": "))
	} else if api.IsWeekly(w.Until) { // it would look as if the window were weekly
		c.errorf(at+".until", `%s: expected a time such as "2027-03-07 02:00" or 02:00`, quote(w.Until))
	} else if length := end.Sub(start); length <= 0 || length > maxWindow {
		c.errorf(at+".until", "expected an end after the start, and at most 7 days between them")
	}
	w.Start = start
	w.End = end
}

// describe says when a checked window turns the alerts off, and for how long. zone is the monitor's.
func (w Window) describe(zone *time.Location) string {
	if w.Weekly == (api.Weekly{}) {
		const layout = "2006-01-02 15:04"
		return fmt.Sprintf("maintenance from %s until %s (%s) turns alerts off once, for %s",
			w.Start.In(zone).Format(layout), w.End.In(zone).Format(layout), zone, formatHours(w.End.Sub(w.Start)))
	}

	const layout = "Monday 15:04"
	sunday := time.Date(2006, time.January, 1, 0, 0, 0, 0, time.UTC)
	start, end := sunday.Add(w.Weekly.Start), sunday.Add(w.Weekly.End)
	return fmt.Sprintf("maintenance from %s until %s (%s) turns alerts off for %s a week",
		start.Format(layout), end.Format(layout), w.Weekly.Zone, formatHours(end.Sub(start)))
}

// formatHours writes a duration in words, but never in days.
func formatHours(d time.Duration) string {
	if d < 24*time.Hour {
		return duration.Format(d, duration.Words)
	}
	return fmt.Sprintf("%.4g hours", d.Hours())
}

func (c checker) checkSLA(at string, s *SLA) {
	checkChoice(c.document, at+".like", &s.Like, "plain", "plain", "microsoft", "google", "mimecast")

	percentages := map[string]float64{at + ".promise": s.Promise}
	for i, due := range s.Credits {
		credit := index(at+".credits", i)
		percentages[credit+".below"] = due.Below
		c.require(credit+".below", c.has(credit+".below"))
		c.require(credit+".due", due.Due != "")
	}
	for path, v := range percentages {
		if v > 0 && v < 50 {
			c.warnf(path, "the SLA's %g means an uptime of %[1]g %%, which mail reaches even if it is down for half "+
				"of the month: write the uptime in percent, such as 99.9", v)
		}
	}

	durations := map[string]*time.Duration{
		".granularity": &s.Granularity,
		".shortest":    &s.Shortest,
		".maintenance": s.Maintenance,
	}
	for field, v := range durations {
		if v != nil && *v%time.Minute != 0 {
			c.errorf(at+field, "expected whole minutes")
		}
	}

	if begin, months, _ := typed.Months(s.Since); months == 1 {
		s.Since = begin.Format("2006-01")
		c.allowUnquoted(at + ".since") // YAML takes 11.2026 for a number
	} else if s.Since != "" {
		c.errorf(at+".since", "expected a month such as 2026-11")
	}
	if s.Zone != "" {
		c.warnf(at+".zone",
			"this setting no longer acts, because all months begin in the `zone` at the top of the file: remove it")
	}
}

// checkZone loads the monitor's time zone, and gives its name the usual spelling. It returns UTC after an error.
func (c checker) checkZone() *time.Location {
	zone, err := typed.Zone(c.f.Zone)
	if err != nil {
		c.errorf("zone", "%s: %v", quote(c.f.Zone), err)
		return time.UTC
	}

	switch name := zone.String(); {
	case slices.Contains([]string{"EST", "MST"}, name):
		c.warnf("zone", "%s has no summer time: if your clocks change, write a name such as America/New_York or America/Denver", name)
	case strings.HasPrefix(name, "Etc/GMT+"), strings.HasPrefix(name, "Etc/GMT-"):
		c.warnf("zone", "%s is UTC%s, and has no summer time: write a name such as Europe/London if you mean something else",
			name, time.Time{}.In(zone).Format("-07"))
	}
	if c.f.Zone != "" {
		c.f.Zone = zone.String()
	}
	return zone
}
