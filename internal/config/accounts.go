package config

import (
	"cmp"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/providers"
	"mailquorum/probes"
)

// The usual ports, best first (RFC 8314 section 3).
var (
	IMAPPorts = []string{"993", "143"}
	SMTPPorts = []string{"465", "587", "25"}
)

// UsualTLS returns the TLS mode that is usual on the port of a host:port.
func UsualTLS(address string) TLSMode {
	if _, port := splitAddress(address); port == 25 || port == 587 || port == 143 {
		return StartTLS
	}
	return Implicit
}

// SendServer returns the host:port of the account's submission server, the URL of Graph, or "".
func (a *Account) SendServer() string { return cmp.Or(a.Graph, a.SMTP) }

// ReadServer returns the host:port of the account's mailbox, the URL of Graph, or "".
func (a *Account) ReadServer() string { return cmp.Or(a.Graph, a.IMAP) }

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
			c.errorf(at+".server_name", "%s is not a host name: want one such as mail.example.com", quote(a.ServerName))
		}
		if a.Hello != "" && !probes.ValidHello(a.Hello) {
			c.errorf(at+".hello", `%s: want a host name, or an address literal such as "[192.0.2.1]"`, quote(a.Hello))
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
		c.errorf(at+".username", "want one line without control characters")
	}

	switch {
	case *address != "":
		c.checkMailAddress(at+".address", *address)
	case probes.ValidAddress(username):
		*address = username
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

	switch {
	case a.SMTP+a.IMAP+a.Graph != "", a.Username == "":
	case known.Graph != "" && a.OAuth != nil:
		a.Graph = known.Graph
	default:
		a.SMTP = known.SMTP
		a.IMAP = known.IMAP
	}

	if a.SMTP == hostOf(known.SMTP) { // its port may be unusual
		a.SMTP = known.SMTP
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

func (c checker) checkGraph(at string, a *Account) {
	if _, ok := probes.GraphServer(a.Graph); !ok {
		c.errorf(at+".graph", "want a URL without a path, such as https://graph.microsoft.com")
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
		c.errorf(at+".authserv_id", "want only the word before the first semicolon of Authentication-Results")
	}
	if a.Keep > 168*time.Hour {
		c.errorf(at+".keep", "want at most 168h (7 days)")
	}
}

// checkCredential checks how the account logs in.
func (c checker) checkCredential(at string, a *Account) {
	o := a.OAuth
	if o == nil {
		checkChoice(c.document, at+".mechanism", &a.Mechanism, "", "plain", "login")
		return
	}
	checkChoice(c.document, at+".mechanism", &a.Mechanism, "", "xoauth2", "oauthbearer")

	at += ".oauth"
	c.require(at+".method", o.Method != "")
	checkChoice(c.document, at+".method", &o.Method, "", WithKey, WithSecret, WithBrowser)
	if o.Method == "" {
		return // it decides which other fields are required
	}

	if a.Provider == providers.Microsoft.Name && o.Endpoint == "" {
		o.Tenant = cmp.Or(o.Tenant, domainOf(a.Username))
	}
	c.require(at+".client_id", o.ClientID != "" || o.isServiceAccount())
	c.checkEndpoints(at, a)

	if o.Method == WithKey {
		c.forbid(at, "cannot be combined with a key: remove it", "basic_auth")
	}
	if _, err := time.Parse(time.DateOnly, o.Expires); o.Expires != "" && err != nil {
		c.errorf(at+".expires", "%s: want a day such as 2028-03-31", quote(o.Expires))
	}
}

func (o *OAuth) isServiceAccount() bool {
	return o.Method == WithKey && o.Tenant == "" && o.ClientID == ""
}

// checkEndpoints fills in the URLs and scopes of Microsoft and Google. A service account's endpoint
// is in its key.
func (c checker) checkEndpoints(at string, a *Account) {
	o := a.OAuth
	google := providers.Google.OAuth
	hasGoogleClient := strings.HasSuffix(o.ClientID, ".apps.googleusercontent.com")
	isGoogle := a.Provider == providers.Google.Name || o.Endpoint == google.Token || hasGoogleClient

	var scopes []string
	switch {
	case o.Tenant != "":
		authority := providers.Microsoft.OAuth.Authority + o.Tenant
		if !validHost(o.Tenant) {
			authority = strings.TrimSuffix(o.Tenant, "/")
			c.checkURL(at+".tenant", authority, "https")
		}
		o.Endpoint = cmp.Or(o.Endpoint, authority+"/oauth2/v2.0/token")
		scopes = microsoftScopes(a.Graph, o.Method == WithBrowser)
	case o.isServiceAccount():
		scopes = google.AppScopes
	case isGoogle:
		o.Endpoint = cmp.Or(o.Endpoint, google.Token)
		o.Authorize = cmp.Or(o.Authorize, google.Authorize)
		scopes = google.UserScopes
	default:
		c.require(at+".endpoint", o.Endpoint != "")
	}

	if o.Scopes == nil {
		o.Scopes = scopes
	}

	if c.has(at + ".endpoint") {
		c.checkURL(at+".endpoint", o.Endpoint, "https")
	}
	if c.has(at + ".authorize") {
		c.checkURL(at+".authorize", o.Authorize, "https")
	}

	o.Authorize = cmp.Or(o.Authorize, strings.TrimSuffix(o.Endpoint, "token")+"authorize")
}

// microsoftScopes returns the scopes for Graph, or for SMTP and IMAP if graph is empty. They differ
// for a signed-in user and for an application.
func microsoftScopes(graph string, signedIn bool) []string {
	switch {
	case graph != "" && signedIn:
		return []string{graph + "/Mail.Send", graph + "/Mail.ReadWrite", "offline_access"}
	case graph != "":
		return []string{graph + "/.default"}
	case signedIn:
		return providers.Microsoft.OAuth.UserScopes
	}
	return providers.Microsoft.OAuth.AppScopes
}
