// Package config reads mailquorum.yaml, the one file that describes a whole monitor. The comments
// of its structs are the manual: a test generates docs/configuration.md and the JSON schema from them.
//
// It works in two steps, and neither touches the network. Parse checks the text and expands the
// domains to services and routes. File.Load then gathers what one region needs: its logins,
// secrets and certificates.
//
// Both are strict. They report all unknown fields, wrong types and invalid values at once, each
// with file, line, column, the source line and a caret. A setting that is valid but unwise gets a
// warning.
//
// Each section, such as accounts or destinations, has a Go file of its name with its type and its checks.
package config

import (
	_ "embed"
	"time"

	"mailquorum/internal/roster"
)

// Names and defaults that users see.
const (
	FileName      = "mailquorum.yaml"
	SecretsDir    = "secrets" // beside the file
	DefaultListen = "127.0.0.1:9310"
	MeshPort      = "7946"
)

// Example is a commented file to start from.
//
//go:embed example.yaml
var Example string

// Schema is the file's JSON Schema (draft 2020-12), for editors. `go test ./internal/config -update`
// generates it.
//
//go:embed schema.json
var Schema string

// File describes the whole monitor. It holds no secrets: each is the file secrets/NAME beside it,
// named after its account or destination.
type File struct {
	// Accounts are the mail accounts that send and receive test messages, by a name of your choice. Required.
	Accounts map[string]*Account `yaml:"accounts"`

	// Domains are the mail domains to monitor, by their name in the DNS. A monitor supports at most 500 domains that
	// have outside accounts. Required without routes.
	Domains map[string]*Domain `yaml:"domains,omitempty"`

	// Routes are additional mail paths from one account to another, for example through a relay, directly to the MX,
	// through a redirect, or with a large message. Each route is monitored as a service with the same name. Default:
	// none.
	Routes map[string]*Route `yaml:"routes,omitempty"`

	// Providers hold what you know about a gateway or mailbox provider, by the name that
	// `mailquorum config check` prints. Default: none.
	Providers map[string]*Provider `yaml:"providers,omitempty"`

	// Destinations receive notifications, at most 1000. Default: none, so nobody is alerted.
	Destinations map[string]*Destination `yaml:"destinations,omitempty"`

	// Alerts say which destinations get alerts, and which get tickets. Required if there are several destinations. A
	// single destination gets the alerts by default, or the tickets if its type is mail or the file lists it only
	// under ticket.
	Alerts Alerts `yaml:"alerts,omitempty"`

	// Regions are the hosts of the monitor, one in each region, at most 21. Changes then take
	// effect with `mailquorum apply`. Default: this host alone.
	Regions map[string]*Region `yaml:"regions,omitempty"`

	// Receiver configures the mail server with which a host receives its outbound test messages. With regions, each has
	// its own name. Default: see its fields.
	Receiver Receiver `yaml:"receiver,omitempty"`

	// Interval is the time between two test messages in each direction while mail is healthy, at least 1s. The regions
	// and the outside accounts take turns to send them. Daily limits, including the default ones, make the interval
	// longer: `mailquorum config check` prints the result. Default: 2m.
	Interval time.Duration `yaml:"interval,omitempty"`

	// Content configures the test messages with a link and an attachment, for all domains. Default: see its fields.
	Content Content `yaml:"content,omitempty"`

	// Deadline is how long mail may take before it counts as missing, at least 10s. Default: 5m.
	Deadline time.Duration `yaml:"deadline,omitempty"`

	// Zone is the monitor's time zone, such as Europe/London. Pages, alerts, reports and commands show times in this zone,
	// and the months of an SLA begin in it. It also applies to times without an offset in this file, in commands and in
	// forms. Default: UTC.
	Zone string `yaml:"zone,omitempty"`

	// Controls are servers outside your providers, which show whether a region's own network
	// works. A region does not vote while most of them fail. Use at least three, in three networks:
	// dns://ADDRESS for a resolver, tls://HOST:PORT for a handshake, or an https:// URL that
	// answers with 200 or 204. Only the last uses HTTPS_PROXY, as Graph does.
	// Default: none, with a warning.
	Controls []string `yaml:"controls,omitempty"`

	// DeadMan pings a service that alerts you when the monitor stops, or cannot deliver an alert. Default: none.
	DeadMan *DeadMan `yaml:"dead_man,omitempty"`

	// HostSecrets lists the secrets that are not in secrets/, because each host has its own,
	// for example from a vault. Default: none.
	HostSecrets []string `yaml:"host_secrets,omitempty"`

	// HTTP configures the status page, the API and the metrics. Default: see its fields.
	HTTP HTTP `yaml:"http,omitempty"`

	// PushMetrics is the http:// or https:// address to which the regions without an address send their
	// metrics, every 15 seconds: https://metrics.example.net/api/v1/import/prometheus for VictoriaMetrics.
	// The optional secret push-metrics holds USER:PASSWORD, or a bearer token. Default: none.
	PushMetrics string `yaml:"push_metrics,omitempty"`

	// Links are added to notifications. Default: none.
	Links Links `yaml:"links,omitempty"`

	// History configures the record of all test messages. Default: see its fields.
	History History `yaml:"history,omitempty"`

	// Log configures the log, which goes to standard error. Default: see its fields.
	Log Log `yaml:"log,omitempty"`

	// Name is the monitor's name on the status page and in the keys of its alerts. It cannot change after
	// the first start. Two monitors that send alerts to the same pager service need different names. Default: the name
	// that the monitor got at its first start, such as monitor-3f9a2c.
	Name string `yaml:"name,omitempty"`

	// Parse sets these.
	Path     string         `yaml:"-"` // appears in messages
	Text     []byte         `yaml:"-"`
	Services []*Service     `yaml:"-"` // of the domains, then of the routes, each by name
	Timing   roster.Timing  `yaml:"-"`
	Location *time.Location `yaml:"-"` // of Zone
	Warnings Problems       `yaml:"-"`

	doc    *document
	limits []*limit

	sharedMailboxes map[string]*Account // for the plain addresses in Domain.Mailboxes
}

// DeadMan is a service such as healthchecks.io or Dead Man's Snitch. Each coordinator sends it empty
// POSTs while it is working and gets reports from enough regions. The pings also stop while an alert has been
// due for five minutes and no destination has accepted it. The secret dead-man is the URL. With
// dead-man.REGION, a coordinator has its own.
type DeadMan struct {
	// Every is the time between two pings. Default: 1m.
	Every time.Duration `yaml:"every,omitempty"`

	// Allow lists the private addresses and networks that the URL may resolve to. Default: none.
	Allow []string `yaml:"allow,omitempty"`
}

// History is the coordinators' record of all test messages.
type History struct {
	// Keep is how long it keeps each test message. The minimum is 24h, but test messages stay at least 8 days, because
	// their outcome can still change. Test messages of incidents and SLA summaries stay for ever. Default: 100d.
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

func (c checker) checkSettings() {
	f := c.f
	checkChoice(c.document, "log.level", &f.Log.Level, "info", "debug", "info", "warn", "error")
	checkChoice(c.document, "log.format", &f.Log.Format, "auto", "auto", "text", "json")

	if f.Name != "" {
		c.checkName("name", f.Name)
	}

	if f.History.Keep != 0 && f.History.Keep < 24*time.Hour {
		c.errorf("history.keep", "expected at least 24h")
	} else if f.History.Keep == 0 && c.has("history.keep") {
		c.warnf("history.keep", "0 means the default, so test messages are kept for 100 days: write how long to keep them, up to 365d")
	}
	if f.DeadMan != nil {
		c.checkAllowList("dead_man.allow", f.DeadMan.Allow)
	}
	c.checkInterval("interval", f.Interval)
	c.checkContent("content", "", f.Content)
	if c.has("deadline") && f.Deadline < roster.MinDeadline {
		c.errorf("deadline", "expected at least %v", roster.MinDeadline)
	}
}

func (c checker) checkInterval(at string, interval time.Duration) {
	if c.has(at) && interval < roster.MinInterval {
		c.errorf(at, "expected at least %v: faster test messages would flood the provider", roster.MinInterval)
	}
}
