package coordinator

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/wording"
)

// Links are optional URLs that notifications link to, besides the status page.
type Links struct {
	Runbook string // a copy of deploy/RUNBOOK.md; the section's anchor is appended
	Grafana string // the dashboard; the service and the time range are appended
	Trace   string // a trace viewer; TRACE is replaced with the trace ID
}

// runbookURL returns the runbook's section on a class of alerts, or "" if no address works from elsewhere.
func (c *Config) runbookURL(class string) string {
	anchor := "#" + strings.ReplaceAll(wording.RunbookSection(class), " ", "-")
	switch {
	case c.Links.Runbook != "":
		return c.Links.Runbook + anchor
	case c.URL != "":
		return c.URL + "/runbook" + anchor
	}
	return ""
}

// runbookHint says where that section is, in words if there is no link.
func (c *Config) runbookHint(class string) string {
	return cmp.Or(c.runbookURL(class),
		fmt.Sprintf("the section %q of the runbook, which the status page links to", wording.RunbookSection(class)))
}

// linkTarget is the trouble that some links are about.
type linkTarget struct {
	incident string // its ID; empty for a test alert
	class    string
	services []string
	onset    time.Time
	trace    string // the trace ID of a failed test message; optional
}

// buildLinks returns the links of a notification. The dashboard gets only a few services, so that it stays readable.
func (nf *notifier) buildLinks(to linkTarget) (out []notify.Link) {
	add := func(kind, text, href string) { out = append(out, notify.Link{Href: href, Text: text, Kind: kind}) }
	if to.incident == "" {
		out = notify.StatusLinks(nf.URL, "")
	} else if nf.URL != "" {
		add("status", "Incident and timeline", nf.URL+"/incidents/"+to.incident)
	}

	if href := nf.runbookURL(to.class); href != "" {
		add("runbook", "Runbook", href)
	}
	if nf.Links.Grafana != "" {
		from := to.onset.Add(-15 * time.Minute).UnixMilli()
		query := url.Values{"var-service": to.services[:min(len(to.services), 3)], "from": {fmt.Sprint(from)}, "to": {"now"}}
		separator := "?"
		if strings.Contains(nf.Links.Grafana, "?") {
			separator = "&"
		}
		add("dashboard", "Dashboard", nf.Links.Grafana+separator+query.Encode())
	}
	if nf.Links.Trace != "" && to.trace != "" {
		add("trace", "Trace of a test message that failed", strings.ReplaceAll(nf.Links.Trace, "TRACE", to.trace))
	}
	return out
}
