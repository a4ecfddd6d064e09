package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/providers"
	"mailquorum/internal/typed"
	"mailquorum/probes"
)

// Account is a mail account that nobody else uses. Its secret is its password, or the credential
// that oauth names.
type Account struct {
	// Username is the login name, usually the mail address. Required, except for an account
	// that only sends and needs no login.
	Username string `yaml:"username,omitempty"`

	// Address is the account's mail address. Default: the username. Required if that is not
	// an address.
	Address string `yaml:"address,omitempty"`

	// Provider is the company that runs the account. There are presets for [providers.Names]. They know the names of
	// the servers, except that the relay ses needs smtp. Default: one of those providers if the servers or the address
	// identify it, and otherwise the domain of the servers.
	Provider string `yaml:"provider,omitempty"`

	// SMTP is the host or host:port of its submission server; the usual port is 465, and 587 at a
	// known relay. An account without one only receives. Default: the provider's, unless imap or graph is set.
	SMTP string `yaml:"smtp,omitempty"`

	// IMAP is the host or host:port of its mailbox; the usual port is 993. An account without
	// one only sends. Default: the provider's, unless smtp or graph is set.
	IMAP string `yaml:"imap,omitempty"`

	// Graph is the URL of Microsoft Graph, to send and read there in place of smtp and imap. It
	// needs oauth. Default: https://graph.microsoft.com for the provider microsoft with oauth.
	Graph string `yaml:"graph,omitempty"`

	// OAuth makes the account log in with tokens instead of a password. Default: none.
	OAuth *OAuth `yaml:"oauth,omitempty"`

	// Logins give regions their own login at the same servers, by region. The secret of each is secrets/ACCOUNT.REGION.
	// Each region then has its own daily limit, and refused logins can count as an outage. With a shared login they
	// never do, because one expired password could explain them. Default: none.
	Logins map[string]*Login `yaml:"logins,omitempty"`

	// DailyLimit is how many messages each of its logins may send in any 24 hours, and an outside account may also
	// receive; 0 is no limit. The test messages slow down to stay below that, also in an outage. Default: 700, or 500
	// for an outside account and 1000 for a relay; less if its provider allows less.
	DailyLimit uint64 `yaml:"daily_limit,omitempty"`

	// SMTPTLS is implicit, starttls or plain. A login with plain must stay on this host.
	// Default: starttls on ports 587, 25, 2525 and 2587, else implicit.
	SMTPTLS TLSMode `yaml:"smtp_tls,omitempty"`

	// IMAPTLS is the same for imap. Default: starttls on port 143, else implicit.
	IMAPTLS TLSMode `yaml:"imap_tls,omitempty"`

	// Mechanism is plain or login with a password, xoauth2 or oauthbearer with oauth.
	// Default: the first of the two that the server offers.
	Mechanism string `yaml:"mechanism,omitempty"`

	// CAFile is a PEM file of the certificates to trust at its servers, relative to this file.
	// It is sent to the hosts together with the configuration. Default: the system's.
	CAFile string `yaml:"ca_file,omitempty"`

	// ServerName is the name expected in its servers' certificates. Default: their hosts.
	ServerName string `yaml:"server_name,omitempty"`

	// ClientCert presents a client certificate. The secret ACCOUNT.client-cert holds the
	// certificate, its chain and its key, as PEM. Default: false.
	ClientCert bool `yaml:"client_cert,omitempty"`

	// Hello is the name sent in EHLO (RFC 5321 section 4.1.1.1), or an address literal such as
	// "[192.0.2.1]". Default: the host's name if it has a dot, else the sender's domain.
	Hello string `yaml:"hello,omitempty"`

	// Reuse keeps a connection to smtp for up to 4 minutes and 100 test messages, for providers that limit logins.
	// Failures of DNS, TLS and login then show only on the next new connection. Default: false.
	Reuse bool `yaml:"reuse,omitempty"`

	// Folders are the folders in which a test message counts as delivered. With Graph, a folder is a well-known name or
	// an ID. The other folders are searched when a message is missing, and one that is found there gives a ticket.
	// Default: INBOX.
	Folders []string `yaml:"folders,omitempty"`

	// Junk is the spam folder. A test message there counts as junked. Default: the folders that the server marks as
	// \Junk (RFC 6154), else those with a common name.
	Junk string `yaml:"junk,omitempty"`

	// Sent is the folder in which the provider saves submitted mail. The agent deletes its own test messages there, so
	// that they do not fill the account. Default: the folder that the server marks as \Sent, or one with a usual name.
	Sent string `yaml:"sent,omitempty"`

	// AuthservID is the receiving server's name in Authentication-Results (RFC 8601), such as
	// mx.google.com. Default: none, so the topmost header is used.
	AuthservID string `yaml:"authserv_id,omitempty"`

	// Keep is how long a test message stays in the mailbox after it arrives, for debugging. At most 168h. Default: 0s,
	// the agent deletes it at once.
	Keep time.Duration `yaml:"keep,omitempty"`

	// IsRegions is set on the account that Parse adds for the monitor's own hosts: see RegionsAccount.
	IsRegions bool `yaml:"-"`

	// Owner is set if this stands for a plain address in Domain.Mailboxes. It names the account whose application reads
	// it.
	Owner string `yaml:"-"`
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

// The usual ports, best first (RFC 8314 section 3).
var (
	IMAPPorts = []string{"993", "143"}
	SMTPPorts = []string{"465", "587", "25"}
)

// UsualTLS returns the TLS mode that is usual on the port of a host:port.
func UsualTLS(address string) TLSMode {
	if _, port := splitAddress(address); slices.Contains([]int{25, 587, 2525, 2587, 143}, port) {
		return StartTLS
	}
	return Implicit
}

// SendServer returns the host:port of the account's submission server, the URL of Graph, or "".
func (a *Account) SendServer() string { return cmp.Or(a.Graph, a.SMTP) }

// ReadServer returns the host:port of the account's mailbox, the URL of Graph, or "".
func (a *Account) ReadServer() string { return cmp.Or(a.Graph, a.IMAP) }

// SendProtocol returns the protocol of SendServer.
func (a *Account) SendProtocol() probes.Protocol {
	if a.Graph != "" {
		return probes.Graph
	}
	return probes.SMTPAndIMAP
}

// ReadProtocol returns the protocol of ReadServer.
func (a *Account) ReadProtocol() probes.Protocol {
	switch {
	case a.IsRegions:
		return probes.Receiver
	case a.Graph != "":
		return probes.Graph
	}
	return probes.SMTPAndIMAP
}

// CanSend reports whether canaries can be submitted with the account.
func (a *Account) CanSend() bool { return a.SendServer() != "" }

// CanReceive reports whether canaries can be sent to the account.
func (a *Account) CanReceive() bool { return a.ReadServer() != "" || a.IsRegions }

// IsRelay reports whether the account only sends.
func (a *Account) IsRelay() bool { return a.CanSend() && !a.CanReceive() }

func (a *Account) namesServer() bool { return a.SendServer() != "" || a.ReadServer() != "" }

func (a *Account) usesTLS() bool {
	sendsWithTLS := a.SMTP != "" && a.SMTPTLS != Plain
	readsWithTLS := a.IMAP != "" && a.IMAPTLS != Plain
	return sendsWithTLS || readsWithTLS || a.Graph != ""
}

// describeServers names all that decides who sees the account's secrets, given its certificates.
func (a *Account) describeServers(certificates []byte) string {
	var parts []string
	add := func(value, label string) {
		if value != "" {
			parts = append(parts, label+" "+value)
		}
	}

	add(a.SMTP, "smtp ("+string(a.SMTPTLS)+")")
	add(a.IMAP, "imap ("+string(a.IMAPTLS)+")")
	add(a.Graph, "graph")
	if a.OAuth != nil {
		add(a.OAuth.Endpoint, "tokens from")
	}
	add(a.ServerName, "server_name")
	if certificates != nil {
		add(bindingDigest(string(certificates)), "ca_file")
	}
	return strings.Join(parts, ", ")
}

// loginOf returns the login that a region uses.
func (a *Account) loginOf(region string) Login {
	if own := a.Logins[region]; own != nil {
		return *own
	}
	return Login{Username: a.Username, Address: a.Address}
}

func (c checker) checkAccounts() {
	c.require("accounts", len(c.f.Accounts) > 0)

	for _, name := range sortedNames(c.f.Accounts) {
		at := entry("accounts", name)
		a := c.f.Accounts[name]
		c.checkName(at, name)
		c.checkLogins(at, a)
		c.checkKind(at, a)
		c.applyProvider(at, a)

		if a.Graph != "" {
			c.checkGraph(at, a)
		} else {
			c.checkServer(at+".smtp", a, &a.SMTP, &a.SMTPTLS, SMTPPorts[0])
			c.checkServer(at+".imap", a, &a.IMAP, &a.IMAPTLS, IMAPPorts[0])
		}

		c.checkCredential(at, a)
		c.checkMailbox(at, a)

		if a.ServerName != "" && !validHost(a.ServerName) {
			c.errorf(at+".server_name", "%s is not a host name: expected one such as mail.example.com", quote(a.ServerName))
		}
		if a.Hello != "" && !probes.ValidHello(a.Hello) {
			c.errorf(at+".hello", `%s: expected a host name, or an address literal such as "[192.0.2.1]"`, quote(a.Hello))
		}
	}
}

// checkLogins checks the account's login name and address, and those of regions.
func (c checker) checkLogins(at string, a *Account) {
	if c.require(at+".username", a.Username+a.Address != "") {
		c.checkLogin(at, a.Username, &a.Address)
	}
	if a.Username == "" {
		c.forbid(at, "needs a username: add one, or remove this field", "imap", "graph", "oauth", "logins", "mechanism")
	}

	for region, login := range a.Logins {
		at := entry(at+".logins", region)
		findNamed(c.document, at, "region", region, c.f.Regions)
		if c.require(at+".username", login.Username != "") {
			c.checkLogin(at, login.Username, &login.Address)
		}
	}
}

func (c checker) checkLogin(at, username string, address *string) {
	if strings.ContainsFunc(username, func(r rune) bool { return r < ' ' }) {
		c.errorf(at+".username", "expected one line without control characters")
	}

	switch {
	case *address != "":
		c.checkMailAddress(at+".address", *address)
	case probes.ValidAddress(typed.Host(username)):
		*address = typed.Host(username)
	default:
		c.errorf(at+".username", "this is not a mail address: correct it, or add the field address")
	}
}

// checkKind warns of an account that cannot log in at its provider's usual servers.
func (c checker) checkKind(at string, a *Account) {
	o := cmp.Or(a.OAuth, &OAuth{})
	namesServers := a.SMTP+a.IMAP+o.Tenant+o.Endpoint != ""
	if err := providers.CheckAccount(domainOf(a.Username), string(o.Method)); err != nil && !namesServers {
		c.warnf(at+".username", "%v", err)
	}
}

// applyProvider names the account's provider, and takes from the table what the file leaves open.
func (c checker) applyProvider(at string, a *Account) {
	if a.Provider != "" {
		c.checkName(at+".provider", a.Provider)
	}

	server := cmp.Or(hostOf(a.Graph), hostOf(WithPort(cmp.Or(a.SMTP, a.IMAP), "1")))
	known, isKnown := providers.Find(cmp.Or(a.Provider, server, domainOf(a.Address)))
	if !isKnown {
		domain, _ := publicsuffix.EffectiveTLDPlusOne(strings.TrimSuffix(server, ".")) // fails for an IP address
		a.Provider = cmp.Or(a.Provider, NameFrom(domain), NameFrom(domainOf(a.Address)))
		return
	}

	a.Provider = cmp.Or(a.Provider, known.Name)
	if known.Terms != "" {
		c.warnf(at, "%s, so it may close this account: use a relay, or a provider that allows automated test messages",
			known.Terms)
	}

	switch {
	case a.namesServer(), a.Username == "":
	case known.Graph != "" && a.OAuth != nil:
		a.Graph = known.Graph
	default:
		a.SMTP = known.SMTP
		a.IMAP = known.IMAP
	}

	if a.SMTP == hostOf(known.SMTP) { // its port may be unusual
		a.SMTP = known.SMTP
	}
	if known.IsRelay() && a.SMTP != "" {
		a.SMTP = WithPort(a.SMTP, known.SMTPPorts[0])
	}
}

// checkServer checks an optional SMTP or IMAP server, and fills in its port and TLS mode.
func (c checker) checkServer(at string, a *Account, address *string, mode *TLSMode, port string) {
	if *address == "" {
		if c.has(at + "_tls") {
			c.errorf(at+"_tls", "there is no server for this mode: add it, or remove the field")
		}
		return
	}

	c.checkServerName(at, *address)
	*address = WithPort(*address, port)
	c.checkAddress(at, *address)
	checkChoice(c.document, at+"_tls", mode, UsualTLS(*address), Implicit, StartTLS, Plain)

	switch {
	case *mode == Plain && a.Username != "" && !IsLoopbackAddress(*address):
		c.errorf(at+"_tls", "plain would send the password to %s unencrypted: use implicit or starttls", hostOf(*address))
	case *mode == Implicit && UsualTLS(*address) == StartTLS:
		c.warnf(at+"_tls", "this port usually needs starttls, not implicit")
	}
}

// checkServerName points out a port, or a word such as none, in the place of a server. Both are valid names of a host.
func (c checker) checkServerName(at, address string) {
	report := c.warnf
	if slices.Contains(c.unquoted, at) {
		report = c.errorf
	}

	_, isBool := typed.Bool(address)
	if _, err := strconv.ParseUint(address, 10, 16); err == nil {
		report(at, "this looks like a port, but is taken for the name of a host: write both, as in mail.example.com:%s", address)
	} else if _, isNone := typed.Keyword(address, "none", "null", "disabled"); isNone || isBool {
		report(at, "this word is taken for the name of a host: leave %s out if the account has no such server", at[strings.LastIndex(at, ".")+1:])
	}
}

func (c checker) checkGraph(at string, a *Account) {
	if _, ok := probes.GraphServer(a.Graph); !ok {
		c.errorf(at+".graph", "expected a URL without a path, such as https://graph.microsoft.com")
	}
	c.forbid(at, "cannot be used with Microsoft Graph: remove it",
		"smtp", "imap", "smtp_tls", "imap_tls", "mechanism", "reuse", "hello")
	c.require(at+".oauth", a.OAuth != nil)
}

func (c checker) checkMailbox(at string, a *Account) {
	if a.ReadServer() == "" {
		c.forbid(at, "needs imap: add that, or remove this field", "folders", "junk", "sent", "authserv_id", "keep")
		return
	}

	if len(a.Folders) == 0 {
		a.Folders = []string{"INBOX"}
	}

	used := map[string]bool{}
	addFolder := func(path, name string) {
		if name != "" && used[name] {
			c.errorf(path, "folder %s is used twice in this account: remove one", quote(name))
		}
		used[name] = true
	}
	for i, name := range a.Folders {
		addFolder(index(at+".folders", i), name)
	}
	addFolder(at+".junk", a.Junk)
	addFolder(at+".sent", a.Sent)

	if strings.ContainsAny(a.AuthservID, "; \t=") {
		c.errorf(at+".authserv_id", "expected only the word before the first semicolon of Authentication-Results")
	}
	if a.Keep > 168*time.Hour {
		c.errorf(at+".keep", "expected at most 168h (7 days)")
	}
}
