package config

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"mailquorum/internal/providers"
	"mailquorum/internal/typed"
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

	// SecretName names the secret that holds the key, with the method key. The accounts of one application in
	// many tenants share it, so a new certificate replaces one file. Default: the account's name.
	SecretName string `yaml:"secret_name,omitempty"`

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
	} else {
		c.forbid(at, "needs the method key: remove it", "secret_name")
	}
	if o.SecretName != "" {
		c.checkName(at+".secret_name", o.SecretName)
	}
	if _, err := typed.Date(o.Expires); o.Expires != "" && err != nil {
		c.errorf(at+".expires", "%s: %v", quote(o.Expires), err)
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

// sharedKeyName returns the name of the secret in which the account's key is, if the file names one.
func (a *Account) sharedKeyName() string { return cmp.Or(a.OAuth, &OAuth{}).SecretName }

// sharesKey reports whether some account names this secret as its key.
func (f *File) sharesKey(secret string) bool {
	for _, a := range f.Accounts {
		if a.sharedKeyName() == secret {
			return true
		}
	}
	return false
}

// describeApplication is describeServers for a key that serves many tenants. It names the application and the
// host that issues its tokens, in place of one tenant's endpoint.
func (a *Account) describeApplication(certificates []byte) string {
	o := cmp.Or(a.OAuth, &OAuth{})
	issuer := o.Endpoint
	if u, err := url.Parse(o.Endpoint); err == nil {
		issuer = u.Host
	}

	anyTenant := *a
	anyTenant.OAuth = &OAuth{Endpoint: fmt.Sprintf("%s for the %s of %s", issuer, o.Method, o.ClientID)}
	return anyTenant.describeServers(certificates)
}

// checkSharedKeys checks that the accounts which share a key use one application at the same servers.
// owners says what each secret belongs to, and gets the keys that bear no account's name.
func (c checker) checkSharedKeys(owners map[string]string) {
	users := map[string]string{} // an account that uses each key
	for _, name := range sortedNames(c.f.Accounts) {
		a := c.f.Accounts[name]
		key := a.sharedKeyName()
		if key == "" {
			continue
		}

		at := entry("accounts", name) + ".oauth.secret_name"
		switch {
		case users[key] != "":
		case c.f.Accounts[key] != nil:
			users[key] = key
		case owners[key] != "":
			c.errorf(at, "the secret %s belongs to %s already: choose another name", key, owners[key])
			continue
		default:
			users[key] = name
			owners[key] = "account " + name
		}

		if other := users[key]; c.f.Accounts[other].describeApplication(nil) != a.describeApplication(nil) {
			c.errorf(at, "the secret %s belongs to the account %s, which has another application or other servers: "+
				"give both the same client_id and servers, or remove this field", key, other)
		}
	}
}
