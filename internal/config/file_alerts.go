package config

import (
	"time"

	"mailquorum/internal/api"
)

// Alerts route incidents to destinations. An incident reaches each destination once, however many
// of its services are routed there.
type Alerts struct {
	// Page names the destinations for what is worth waking for: an outage, or a blind monitor.
	// Default: none.
	Page []string `yaml:"page,omitempty"`

	// Ticket names the destinations for the rest: slow mail, trouble in a minority of regions,
	// trouble with our own accounts and hosts, and the start of a silence. A destination that is not
	// listed here gets nothing but pages. Default: none.
	Ticket []string `yaml:"ticket,omitempty"`

	// For is how long canaries must show that mail is blocked before that pages. Interruptions
	// within 30 minutes add up. A shorter one is on the status page and in the books, and notifies
	// nobody. 0s pages as soon as the regions agree. Default: 2m.
	For *time.Duration `yaml:"for,omitempty"`

	// Slow is the delay that is worth a ticket once it has lasted ten minutes. 0s tells of any
	// unusual delay at once. Default: 1m.
	Slow *time.Duration `yaml:"slow,omitempty"`
}

// Destination receives notifications. A new one is told of open incidents. One that you remove only
// from alerts still gets their resolves. One that you remove entirely does not: `mailquorum status`
// then lists its open alerts.
type Destination struct {
	// Type is one of these. pagerduty: its secret is the integration key of the Events API v2;
	// the optional NAME.webhook verifies acknowledgements that PagerDuty posts to /hooks/NAME.
	// slack (also Mattermost, Rocket.Chat, Discord) and teams: its secret is the URL of the
	// incoming webhook. webhook: the same, for JSON in Alertmanager's format; the optional
	// NAME.key signs each request. alertmanager: needs no secret. These two may have NAME.token,
	// a bearer token, or NAME.basic-auth with USER:PASSWORD. A secret URL may hold USER:PASSWORD@.
	// command: runs the program commands/NAME, which root has put into each coordinator's
	// configuration directory. mail: no secret; a host with both jobs sends it through an account
	// whose canaries arrive, so it suits tickets. docs/works-with.md has the details. Required.
	Type DestinationType `yaml:"type"`

	// To is the mail address. Choose one outside the watched domains. Required for mail.
	To string `yaml:"to,omitempty"`

	// URL is PagerDuty's endpoint, without /v2/enqueue: https, or http to this host. The EU uses
	// https://events.eu.pagerduty.com. Default: https://events.pagerduty.com.
	URL string `yaml:"url,omitempty"`

	// URLs are the addresses of all members of an Alertmanager cluster, without /api/v2/alerts.
	// Required for alertmanager.
	URLs []string `yaml:"urls,omitempty"`

	// Allow lists the private addresses and networks (10.1.2.3, 10.0.0.0/8) that its URL may
	// resolve to. An http:// URL needs it. With it, HTTPS_PROXY is not used.
	// Default: none, only public addresses are allowed.
	Allow []string `yaml:"allow,omitempty"`

	// Fallback names the destination that gets a page if this one refuses it for good, or
	// accepts nothing for 60s. Default: none.
	Fallback string `yaml:"fallback,omitempty"`
}

// DestinationType is the protocol of a destination.
type DestinationType string

// The types of destination.
const (
	PagerDuty    DestinationType = "pagerduty"
	Slack        DestinationType = "slack"
	Teams        DestinationType = "teams"
	Webhook      DestinationType = "webhook"
	Alertmanager DestinationType = "alertmanager"
	Command      DestinationType = "command"
	Mail         DestinationType = "mail"
)

// DeadMan is a service such as healthchecks.io or Dead Man's Snitch. Each coordinator sends it empty
// POSTs while it is deciding and hears enough regions. The secret dead-man is the URL. With
// dead-man.REGION, a coordinator has its own.
type DeadMan struct {
	// Every is the time between two pings. Default: 1m.
	Every time.Duration `yaml:"every,omitempty"`

	// Allow lists the private addresses and networks that the URL may resolve to. Default: none.
	Allow []string `yaml:"allow,omitempty"`
}

// Provider is a gateway or a mailbox provider.
type Provider struct {
	// Support says how to reach it, such as a phone number and your contract. It is not
	// public. Default: none.
	Support string `yaml:"support,omitempty"`

	// SLA holds its terms, for `mailquorum report sla`. Default: no promise, and every minute counts.
	SLA SLA `yaml:"sla,omitempty"`

	// Maintenance lists the windows that it has announced. Default: none.
	Maintenance []Window `yaml:"maintenance,omitempty"`
}

// Window is planned maintenance. Nobody is paged meanwhile, and the SLA report lists these minutes
// separately. The books keep a window that has passed, so you can remove it from the file.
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
	// Like is the preset to start from: microsoft, google, mimecast, or plain, which
	// promises nothing and counts every minute. Default: plain.
	Like string `yaml:"like,omitempty"`

	// Promise is the monthly availability in percent, up to 100. Default: the preset's.
	Promise float64 `yaml:"promise,omitempty"`

	// Granularity is the length of the periods that count as wholly up or down. Default: 1m.
	Granularity time.Duration `yaml:"granularity,omitempty"`

	// Shortest is the shortest continuous downtime that counts. Default: all downtime counts.
	Shortest time.Duration `yaml:"shortest,omitempty"`

	// Share is a percentage of the regions with results. A minute is down if canaries
	// fail in more regions than that. Default: 50.
	Share float64 `yaml:"share,omitempty"`

	// Maintenance is how much announced maintenance is excluded per month. 0s excludes
	// none. Default: the preset's.
	Maintenance *time.Duration `yaml:"maintenance,omitempty"`

	// Zone is the time zone in which months begin, such as Europe/London. Default: UTC.
	Zone string `yaml:"zone,omitempty"`

	// Credits are owed when the provider misses its promise. Default: the preset's.
	Credits []Credit `yaml:"credits,omitempty"`

	// Location is Zone after loading.
	Location *time.Location `yaml:"-"`
}

// Credit is owed when a month's availability falls below a threshold.
type Credit struct {
	// Below is the threshold in percent. Required.
	Below float64 `yaml:"below"`

	// Due describes the credit in words. Required.
	Due string `yaml:"due"`
}

// HTTP is each host's server for /metrics, /-/healthy and /-/ready. An agent adds /debug. A
// coordinator adds the status page and /api/v1/. Writing there needs the secret api-token, of at least
// 16 characters. Without one, each host creates its own, which its commands use.
type HTTP struct {
	// Listen is the server's host:port. Reading needs no authentication, and incidents contain
	// notes, server replies and queue ids, so keep it on loopback, and let others use login_listen.
	// Default: 127.0.0.1:9310.
	Listen string `yaml:"listen,omitempty"`

	// LoginListen is the host:port at which coordinators serve the same with a login, and with forms
	// to act. Each needs web.yml in its configuration directory, with users and perhaps TLS, in the
	// format of Prometheus. It needs url too. Default: none.
	LoginListen string `yaml:"login_listen,omitempty"`

	// MetricsListen is the host:port of a server for /metrics, /-/healthy and /-/ready alone, without
	// a login. Default: none.
	MetricsListen string `yaml:"metrics_listen,omitempty"`

	// URL is the http:// or https:// address of the status page, for links in notifications.
	// It may have the path below which a reverse proxy serves the page.
	// Without a login, the server refuses other host names than this, its region's address and the machine's own.
	// Default: that of listen. If that is on loopback, notifications have no link to the page.
	URL string `yaml:"url,omitempty"`

	// PublicListen is the host:port of a server for the public view alone, which shows no
	// replies, addresses, regions or notes. Put a TLS proxy in front of it. Default: none, the view
	// is only at /public/ of listen.
	PublicListen string `yaml:"public_listen,omitempty"`

	// PublicURL is the http:// or https:// address at which people reach the public view.
	// Default: none, the links in its feed and summary are relative.
	PublicURL string `yaml:"public_url,omitempty"`

	// PublicByDomain makes public_listen serve only each domain's own view, below /domains/NAME/. Set it if
	// the domains belong to different customers. Default: false, it also lists all domains at /.
	PublicByDomain bool `yaml:"public_by_domain,omitempty"`
}

// Links are http:// or https:// URLs that help the person on call.
type Links struct {
	// Runbook is the URL of your copy of deploy/RUNBOOK.md. The coordinator adds the kind
	// of incident as an anchor, such as #outage. Default: the one that it serves below http.url.
	Runbook string `yaml:"runbook,omitempty"`

	// Grafana is the URL of the dashboard dashboards/service.json, which ends in
	// /d/mailquorum-service. The coordinator adds the service and the time. Default: none.
	Grafana string `yaml:"grafana,omitempty"`

	// Trace is the URL of a failed canary's trace, with TRACE in place of its ID. Default: none.
	Trace string `yaml:"trace,omitempty"`
}

// History is the coordinators' record of all canaries.
type History struct {
	// Keep is how long it keeps each canary. The minimum is 24h, but canaries stay at least 8
	// days, because their outcome can still change. Canaries of incidents and SLA summaries stay
	// for ever. Default: 2400h (100 days).
	Keep time.Duration `yaml:"keep,omitempty"`

	// Postgres keeps it in PostgreSQL. The secret history is the address, such as
	// postgres://user:password@host/name?sslmode=verify-full. Only a host's own secret may name
	// files, as sslrootcert does. Decisions and notifications never wait for the database.
	// Default: false, it is a file in each coordinator's state directory.
	Postgres bool `yaml:"postgres,omitempty"`
}

// Log configures the log.
type Log struct {
	// Level is debug, info, warn or error. Default: info.
	Level string `yaml:"level,omitempty"`

	// Format is text, json or auto (text on a terminal, else json). Default: auto.
	Format string `yaml:"format,omitempty"`
}
