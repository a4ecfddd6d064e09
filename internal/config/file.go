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
	// Accounts are the mail accounts that send and receive canaries, by a name of your choice.
	// Required.
	Accounts map[string]*Account `yaml:"accounts"`

	// Domains are the mail domains to watch, by their name in the DNS. A monitor of up to five regions
	// watches at most 100 with outside accounts. Required without routes.
	Domains map[string]*Domain `yaml:"domains,omitempty"`

	// Routes are further paths from one account to another: through a relay, direct to the MX,
	// through a redirect, or with a large mail. Each is a service of its name. Default: none.
	Routes map[string]*Route `yaml:"routes,omitempty"`

	// Providers hold what you know about a gateway or mailbox provider, by the name that
	// `mailquorum config check` prints. Default: none.
	Providers map[string]*Provider `yaml:"providers,omitempty"`

	// Destinations receive notifications, at most 16. Default: none, so nobody is paged.
	Destinations map[string]*Destination `yaml:"destinations,omitempty"`

	// Alerts say which destinations get what. Required with several destinations. A single
	// one gets the pages by default, or the tickets if its type is mail.
	Alerts Alerts `yaml:"alerts,omitempty"`

	// Regions are the hosts of the monitor, one in each region, at most 21. Changes then take
	// effect with `mailquorum apply`. Default: this host alone.
	Regions map[string]*Region `yaml:"regions,omitempty"`

	// Interval is the time between the canaries of a route in each region, at least 1s.
	// Domains that take turns, and the routes of an account with a daily limit, may be slower. Default: 1m.
	Interval time.Duration `yaml:"interval,omitempty"`

	// Deadline is how long mail may take before it counts as lost, at least 10s. With a shorter
	// one than the default, the monitor also judges delays and recoveries sooner. Default: 5m.
	Deadline time.Duration `yaml:"deadline,omitempty"`

	// Zone is the monitor's time zone, such as Europe/London. Pages and reports show it. Times without
	// an offset are in it: in this file, in commands and in forms. Default: UTC.
	Zone string `yaml:"zone,omitempty"`

	// Controls are servers outside your providers, which show whether a region's own network
	// works. A region abstains when most of them fail. Use at least three, in three networks:
	// dns://ADDRESS for a resolver, tls://HOST:PORT for a handshake, or an https:// URL that
	// answers with 200 or 204. Only the last uses HTTPS_PROXY, as Graph does.
	// Default: none, with a warning.
	Controls []string `yaml:"controls,omitempty"`

	// DeadMan pings a service that alerts you when the monitor stops. Default: none.
	DeadMan *DeadMan `yaml:"dead_man,omitempty"`

	// HostSecrets lists the secrets that are not in secrets/, because each host has its own,
	// for example from a vault. Default: none.
	HostSecrets []string `yaml:"host_secrets,omitempty"`

	// HTTP configures the status page, the API and the metrics. Default: see its fields.
	HTTP HTTP `yaml:"http,omitempty"`

	// PushMetrics is the http:// or https:// address to which the regions without an address send their
	// metrics, four times per interval: https://metrics.example.net/api/v1/import/prometheus for VictoriaMetrics.
	// The optional secret push-metrics holds USER:PASSWORD, or a bearer token. Default: none.
	PushMetrics string `yaml:"push_metrics,omitempty"`

	// Links are added to notifications. Default: none.
	Links Links `yaml:"links,omitempty"`

	// History configures the record of all canaries. Default: see its fields.
	History History `yaml:"history,omitempty"`

	// Log configures the log, which goes to standard error. Default: see its fields.
	Log Log `yaml:"log,omitempty"`

	// Name is the monitor's name in pages and in the keys of its alerts. It cannot change after
	// the first start. Default: that of the first domain or route.
	Name string `yaml:"name,omitempty"`

	// Parse sets these.
	Path     string         `yaml:"-"` // appears in messages
	Text     []byte         `yaml:"-"`
	Services []*Service     `yaml:"-"` // of the domains, then of the routes, each by name
	Timing   roster.Timing  `yaml:"-"`
	Location *time.Location `yaml:"-"` // of Zone
	Warnings Problems       `yaml:"-"`

	doc *document
}

// Account is a mail account that nobody else uses. Its secret is its password, or the credential
// that oauth names.
type Account struct {
	// Username is the login name, usually the mail address. Required, except for an account
	// that only sends and needs no login.
	Username string `yaml:"username,omitempty"`

	// Address is the account's mail address. Default: the username. Required if that is not
	// an address.
	Address string `yaml:"address,omitempty"`

	// Provider is the company that runs the account. These bring their servers: google,
	// microsoft, fastmail, icloud, yahoo, mailbox.org, posteo, migadu. Default: one of those if
	// the servers or the address show it, else the domain of the servers.
	Provider string `yaml:"provider,omitempty"`

	// SMTP is the host or host:port of its submission server; the usual port is 465.
	// Default: the provider's, unless imap or graph is set.
	SMTP string `yaml:"smtp,omitempty"`

	// IMAP is the host or host:port of its mailbox; the usual port is 993. An account without
	// one only sends. Default: the provider's, unless smtp or graph is set.
	IMAP string `yaml:"imap,omitempty"`

	// Graph is the URL of Microsoft Graph, to send and read there in place of smtp and imap. It
	// needs oauth. Default: https://graph.microsoft.com for the provider microsoft with oauth.
	Graph string `yaml:"graph,omitempty"`

	// OAuth makes the account log in with tokens instead of a password. Default: none.
	OAuth *OAuth `yaml:"oauth,omitempty"`

	// Logins give regions their own login at the same servers, by region. The secret of each is
	// secrets/ACCOUNT.REGION. Regions then share no daily limit, and refused logins can count as an
	// outage, which they never do while one expired password could explain them. Default: none.
	Logins map[string]*Login `yaml:"logins,omitempty"`

	// DailyLimit is how many messages each of its logins may send in 24 hours; 0 is no limit. The
	// routes on which it sends slow down to stay below that, also in an outage. Default: the
	// provider's, as listed in docs/providers/README.md, or none.
	DailyLimit uint64 `yaml:"daily_limit,omitempty"`

	// SMTPTLS is implicit, starttls or plain. A login with plain must stay on this host.
	// Default: starttls on ports 587 and 25, else implicit.
	SMTPTLS TLSMode `yaml:"smtp_tls,omitempty"`

	// IMAPTLS is the same for imap. Default: starttls on port 143, else implicit.
	IMAPTLS TLSMode `yaml:"imap_tls,omitempty"`

	// Mechanism is plain or login with a password, xoauth2 or oauthbearer with oauth.
	// Default: the first of the two that the server offers.
	Mechanism string `yaml:"mechanism,omitempty"`

	// CAFile is a PEM file of the certificates to trust at its servers, relative to this file.
	// It travels to the hosts with the configuration. Default: the system's.
	CAFile string `yaml:"ca_file,omitempty"`

	// ServerName is the name expected in its servers' certificates. Default: their hosts.
	ServerName string `yaml:"server_name,omitempty"`

	// ClientCert presents a client certificate. The secret ACCOUNT.client-cert holds the
	// certificate, its chain and its key, as PEM. Default: false.
	ClientCert bool `yaml:"client_cert,omitempty"`

	// Hello is the name sent in EHLO (RFC 5321 section 4.1.1.1), or an address literal such as
	// "[192.0.2.1]". Default: the host's name if it has a dot, else the sender's domain.
	Hello string `yaml:"hello,omitempty"`

	// Reuse keeps a connection to smtp for up to 4 minutes and 100 canaries, for providers that
	// limit logins. Failures of DNS, TLS and login then show only on the next new connection.
	// Default: false.
	Reuse bool `yaml:"reuse,omitempty"`

	// Folders are the folders in which a canary counts as delivered. With Graph, a folder is a
	// well-known name or an ID. Default: INBOX.
	Folders []string `yaml:"folders,omitempty"`

	// Junk is the spam folder. A canary there counts as junked. Default: the folder that
	// the server marks as \Junk (RFC 6154), else one with a common name.
	Junk string `yaml:"junk,omitempty"`

	// Sent is the folder in which the provider saves submitted mail. The agent deletes its own
	// canaries there, so that they do not fill the account. Default: the folder that the server
	// marks as \Sent, or one with a usual name.
	Sent string `yaml:"sent,omitempty"`

	// AuthservID is the receiving server's name in Authentication-Results (RFC 8601), such as
	// mx.google.com. Default: none, the topmost header field counts.
	AuthservID string `yaml:"authserv_id,omitempty"`

	// Keep is how long a canary stays in the mailbox after it arrives, for debugging. At
	// most 168h. Default: 0s, the agent deletes it at once.
	Keep time.Duration `yaml:"keep,omitempty"`
}

// Login is a region's own login at an account's servers.
type Login struct {
	// Username is the login name. Required.
	Username string `yaml:"username"`

	// Address is its mail address. Default: the username. Required if that is not an address.
	Address string `yaml:"address,omitempty"`
}

// TLSMode is how a connection to a mail server is encrypted.
type TLSMode string

// The TLS modes.
const (
	Implicit TLSMode = "implicit" // TLS from the first byte (RFC 8314)
	StartTLS TLSMode = "starttls" // STARTTLS is required
	Plain    TLSMode = "plain"    // no TLS
)

// OAuth says how an account gets its OAuth 2 access tokens. A failure to get one never counts as
// an outage.
type OAuth struct {
	// Method says what the account's secret is. key: the PEM certificate and RSA key of a
	// Microsoft application, or the JSON key of a Google service account (RFC 7523). secret: a
	// client secret (RFC 6749 section 4.4). browser: a refresh token, which `mailquorum login`
	// writes on each host; a client secret, if there is one, is ACCOUNT.client-secret. Required.
	Method OAuthMethod `yaml:"method"`

	// Tenant is the ID or a domain of a Microsoft tenant. In a national cloud it is a URL such as
	// https://login.microsoftonline.us/ID. Default: at Microsoft, the domain of the username.
	Tenant string `yaml:"tenant,omitempty"`

	// ClientID is the ID of the registered application. Required, except for a service account.
	ClientID string `yaml:"client_id,omitempty"`

	// Expires is the day on which the secret or key expires, such as 2028-03-31. `mailquorum
	// config check`, the log and an alert rule warn 30 days before. Default: the certificate's, or none.
	Expires string `yaml:"expires,omitempty"`

	// Endpoint is the https:// URL of the token endpoint. Default: that of the tenant, the
	// service account or Google. Required otherwise.
	Endpoint string `yaml:"endpoint,omitempty"`

	// Authorize is the https:// URL at which `mailquorum login` signs in. Default: Google's,
	// or endpoint with authorize in place of token.
	Authorize string `yaml:"authorize,omitempty"`

	// Scopes are the scopes to request. Default: those that Microsoft or Google need, else none.
	Scopes []string `yaml:"scopes,omitempty"`

	// BasicAuth sends the client's ID and secret in a header instead of the form. Default: false.
	BasicAuth bool `yaml:"basic_auth,omitempty"`
}

// OAuthMethod is the kind of credential with which an account gets tokens.
type OAuthMethod string

// The methods.
const (
	WithKey     OAuthMethod = "key"
	WithSecret  OAuthMethod = "secret"
	WithBrowser OAuthMethod = "browser"
)

// Domain is a mail domain. It gives the service DOMAIN-internal, mail from its account to itself.
// With outside accounts it also gives DOMAIN-inbound and DOMAIN-outbound.
type Domain struct {
	// Account names its account in that domain. Required.
	Account string `yaml:"account"`

	// Outside names accounts at other providers, which exchange canaries with it. A direction is
	// down when it fails for all of them, so use two, and at most 5.
	// Default: none, so the MX and a gateway are not watched.
	Outside []string `yaml:"outside,omitempty"`

	// Gateway names the company that filters its mail, such as mimecast. The domains behind one
	// gateway, or without one at one provider, share their incidents. Default: none.
	Gateway string `yaml:"gateway,omitempty"`

	// Bypass is an address of the account that outside mail reaches past the gateway, such as
	// canary@example.onmicrosoft.com. The first outside account sends canaries there too. They show
	// whether the gateway or the mailbox provider holds mail. Open that way for this address alone.
	// A region with its own login uses that login's name at the same domain. Default: none, so held mail names both.
	Bypass string `yaml:"bypass,omitempty"`

	// Address is an alias of the account in this domain, if one account serves several. It may
	// hold {tag}, like a route's recipient. Default: the account's address.
	Address string `yaml:"address,omitempty"`

	// Interval is the time between its canaries in each region, at least 1s. With it the domain takes no
	// turns. Default: the file's. More than 10 domains of a gateway or mailbox provider take turns, so that
	// each of 100 has ten times the file's interval.
	Interval time.Duration `yaml:"interval,omitempty"`

	Audience `yaml:",inline"`
}

// Audience says who cares about a domain or a route, and when.
type Audience struct {
	// Title is what its users call it. It is public. Default: its name.
	Title string `yaml:"title,omitempty"`

	// Users says who is hit when it fails, such as "Everyone in the London office". It is
	// public. Default: "Users of" and its title.
	Users string `yaml:"users,omitempty"`

	// Alerts replace those of the file. Default: the file's, for each field that is left out.
	Alerts Alerts `yaml:"alerts,omitempty"`

	// Maintenance lists its planned windows. Default: none.
	Maintenance []Window `yaml:"maintenance,omitempty"`
}

// Route is one mail path: a region submits a canary with one account, and waits for it in the
// mailbox of another.
type Route struct {
	// From names the account that sends. Required.
	From string `yaml:"from"`

	// To names the account that receives. Required.
	To string `yaml:"to"`

	// Recipient is the address that canaries go to, such as one that redirects to the account.
	// In canary+{tag}@example.com, {tag} becomes the canary's tag. The agent then finds a canary
	// even if a gateway rewrites header and body, but greylisting may delay each one. Default:
	// the address of to.
	Recipient string `yaml:"recipient,omitempty"`

	// Sender is the address that canaries come from. Default: the address of from.
	Sender string `yaml:"sender,omitempty"`

	// ReturnPath is the envelope sender, which receives bounces. With {tag}, the agent can
	// match a bounce that quotes nothing of the canary (VERP). Default: the sender.
	ReturnPath string `yaml:"return_path,omitempty"`

	// MX is a domain. Regions deliver straight to its mail exchangers, on port 25 and without a
	// login, with TLS if it works. They need an open port 25, reverse DNS, and a place in the
	// sender's SPF record. Default: none, they submit at the server of from.
	MX string `yaml:"mx,omitempty"`

	// DKIMSelector makes the agent sign the canaries for the sender's domain (RFC 6376), for use
	// with mx. The secret ROUTE.dkim is the PEM key, RSA or Ed25519. `mailquorum config check`
	// prints the DNS record. Default: none.
	DKIMSelector string `yaml:"dkim_selector,omitempty"`

	// Family is ipv4 or ipv6. Use one route for each to detect an outage of one family.
	// Default: both, in the resolver's order.
	Family string `yaml:"family,omitempty"`

	// Size pads each canary with text to this many bytes, at most 10485760 (10 MiB), for
	// filters and queues that treat large mail differently. Default: 0, about 1500 bytes.
	Size uint64 `yaml:"size,omitempty"`

	// Attachment attaches a text file, which holds the padding if size is set. Default: false.
	Attachment bool `yaml:"attachment,omitempty"`

	// Provider is the company whose incidents and SLA the route belongs to. Default: that of from
	// if it is a relay, which has no mailbox; else that of a domain of to or from; else that of from.
	Provider string `yaml:"provider,omitempty"`

	// Regions are the regions that watch it. Default: all.
	Regions []string `yaml:"regions,omitempty"`

	Audience `yaml:",inline"`

	// Parse sets these.
	Name    string `yaml:"-"`
	Service string `yaml:"-"`

	IsWitness bool        `yaml:"-"` // it is a domain's bypass
	Pace      roster.Pace `yaml:"-"` // zero if it has the file's interval and no daily limit

	path      string        // where its problems are shown
	unlimited time.Duration // its interval without a daily limit
}

// Region is one host of the monitor.
type Region struct {
	// Address is the host or host:port at which the other regions reach it; the usual port is
	// 7946. Default: none, it only calls out.
	Address string `yaml:"address,omitempty"`

	// Jobs is agent (sends canaries and votes), coordinator (counts votes and pages) or both. A
	// coordinator needs an address. Default: both with an address, else agent.
	Jobs roster.Role `yaml:"jobs,omitempty"`

	// Network names its cloud or carrier. An outage needs votes from two networks, if the regions
	// span several. Default: one of its own.
	Network string `yaml:"network,omitempty"`

	// Controls replace those of the file in this region. Default: the file's.
	Controls []string `yaml:"controls,omitempty"`

	// Listen replaces http.listen on this host. Default: the file's.
	Listen string `yaml:"listen,omitempty"`

	// URL replaces http.url on this host. A coordinator's alerts then link to its own page, which
	// works while another is down. Default: the file's.
	URL string `yaml:"url,omitempty"`

	// MeshListen is the host:port at which it listens for the others, if NAT changes the port.
	// Default: all interfaces, on the port of its address.
	MeshListen string `yaml:"mesh_listen,omitempty"`
}
