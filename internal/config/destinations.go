package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// Destination receives notifications. A new destination is notified of the incidents that are already open. If you
// remove a destination from alerts only, its open alerts are still resolved. That also holds if you delete or
// replace a pagerduty, alertmanager or webhook. `mailquorum status` lists any alert that can no longer be resolved.
// A destination that the top-level alerts do not list hears only of the domains and routes whose alerts do.
type Destination struct {
	// Type is one of these. pagerduty: its secret is the integration key of the Events API v2; the optional
	// NAME.webhook verifies acknowledgements that PagerDuty posts to /hooks/NAME. slack (also Mattermost, Rocket.Chat,
	// Discord), teams and google-chat: its secret is the URL of the incoming webhook. webhook: the same, for JSON in
	// Alertmanager's format; the optional NAME.key signs each request. alertmanager: needs no secret. These two may have
	// NAME.token, a bearer token, or NAME.basic-auth with USER:PASSWORD. A secret URL may hold USER:PASSWORD@. command:
	// runs the program commands/NAME, which root has put into each coordinator's configuration directory. mail: no
	// secret; a host with both jobs sends it through any account that can still send, so it suits tickets.
	// docs/works-with.md has the details. Required.
	Type DestinationType `yaml:"type"`

	// To is the mail address. Choose one outside the monitored domains. Required for mail.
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

	// MergesByKey says that the tool behind a webhook merges all messages with the same groupKey or fingerprint into one
	// alert, as on-call tools do. It is then treated like PagerDuty: an open alert is repeated at each alerts.repeat, so
	// that it returns if the tool has closed it. Default: false, because other tools would show each repetition.
	MergesByKey bool `yaml:"merges_by_key,omitempty"`

	// Fallback names the destination that gets an alert if this one rejects it permanently, or
	// accepts nothing for 60s. It then hears of the same domains as this one. Default: none.
	Fallback string `yaml:"fallback,omitempty"`
}

// DestinationType is the protocol of a destination.
type DestinationType string

// The types of destination.
const (
	PagerDuty    DestinationType = "pagerduty"
	Slack        DestinationType = "slack"
	Teams        DestinationType = "teams"
	GoogleChat   DestinationType = "google-chat"
	Webhook      DestinationType = "webhook"
	Alertmanager DestinationType = "alertmanager"
	Command      DestinationType = "command"
	Mail         DestinationType = "mail"
)

// ChatRoomTypes lists the types of chat room. The checks of the file and the questions of `init` follow from it.
var ChatRoomTypes = []DestinationType{Slack, Teams, GoogleChat}

var destinationTypes = slices.Concat(
	[]DestinationType{PagerDuty}, ChatRoomTypes, []DestinationType{Webhook, Alertmanager, Command, Mail})

// hasSecretURL reports whether the secret of such a destination is the URL to which it posts.
func (t DestinationType) hasSecretURL() bool {
	return t == Webhook || slices.Contains(ChatRoomTypes, t)
}

// MayBePager reports whether people may be able to acknowledge an alert at a destination of this type.
func (t DestinationType) MayBePager() bool {
	return t == PagerDuty || t == Alertmanager || t == Webhook
}

// The further secrets of a destination have its name and one of these.
const (
	webhookSuffix   = ".webhook"
	tokenSuffix     = ".token"
	basicAuthSuffix = ".basic-auth"
	keySuffix       = ".key"
)

// destinationSuffixes are those of all its secrets. No account or route may use these names.
var destinationSuffixes = []string{"", webhookSuffix, tokenSuffix, basicAuthSuffix, keySuffix}

func (c checker) checkDestinations() {
	for name, d := range c.f.Destinations {
		at := entry("destinations", name)
		c.checkName(at, name)
		if d.Type == "" {
			c.errorf(at+".type", "type is missing: add it, with %s", listChoices(destinationTypes))
		}
		checkChoice(c.document, at+".type", &d.Type, "", destinationTypes...)
		c.checkAllowList(at+".allow", d.Allow)

		if d.Fallback == name {
			c.errorf(at+".fallback", "expected another destination")
		} else if d.Fallback != "" {
			findNamed(c.document, at+".fallback", "destination", d.Fallback, c.f.Destinations)
		}

		switch {
		case d.Type == PagerDuty:
			c.checkPagerDuty(at, d)
		case d.Type == Alertmanager:
			c.checkAlertmanager(at, name, d)
		case d.Type.hasSecretURL():
			reason := fmt.Sprintf("is a secret, because anyone who knows it can post there: put it into %s/%s, "+
				"or export it as %s", SecretsDir, name, SecretVariable(name))
			c.forbid(at, reason, "url", "urls")
		case d.Type == Command:
			c.forbid(at, "does not apply to a command: remove it", "url", "urls", "allow")
		case d.Type == Mail:
			c.checkMail(at, d)
		}

		if d.Type != Mail {
			c.forbid(at, "applies only to the type mail: remove it", "to")
		}
		if d.Type != Webhook {
			c.forbid(at, "applies only to the type webhook: remove it", "merges_by_key")
		}
		if d.Type != PagerDuty && d.Type != Alertmanager {
			c.hidden = append(c.hidden, c.positions[at+".url"]) // a webhook's URL is its secret
		}
	}
}

func (c checker) checkMail(at string, d *Destination) {
	c.forbid(at, "does not apply to mail: remove it", "url", "urls", "allow")
	if c.require(at+".to", d.To != "") && !probes.ValidAddress(d.To) {
		c.errorf(at+".to", "%s: expected one mail address, such as ops@example.net", quote(d.To))
	}
}

func (c checker) checkPagerDuty(at string, d *Destination) {
	c.forbid(at, "does not apply to pagerduty: remove it", "urls", "allow")
	d.URL = cmp.Or(d.URL, "https://events.pagerduty.com")

	switch u := c.checkURL(at+".url", d.URL, "https", "http"); {
	case u.Path != "" || u.RawQuery != "":
		c.errorf(at+".url", "expected only scheme and host: the coordinator adds /v2/enqueue")
	case u.Scheme == "http" && !isLoopbackHost(u.Hostname()):
		c.errorf(at+".url", "http:// to another host would send the integration key unencrypted: use https://")
	}
}

func (c checker) checkAlertmanager(at, name string, d *Destination) {
	c.forbid(at, "does not apply to alertmanager: list its members as urls", "url")
	c.require(at+".urls", len(d.URLs)+len(d.URL) > 0)

	for i, s := range d.URLs {
		at := index(at+".urls", i)
		if u, err := url.Parse(s); err == nil && u.User != nil {
			c.errorf(at, "expected a URL without user or password: write USER:PASSWORD into %s/%s",
				SecretsDir, name+basicAuthSuffix)
			continue
		}
		if u := c.checkPostURL(at, s, d.Allow); strings.Contains(u.Path, "/api/") || u.RawQuery != "" {
			c.errorf(at, "expected Alertmanager's base URL: the coordinator adds /api/v2/alerts")
		}
	}
}

// checkPostURL checks a URL that may be a secret. Its errors never show the URL.
func (d *document) checkPostURL(at, s string, allow []string) *url.URL {
	u := d.checkURL(at, s, "https", "http")
	if u.Scheme == "http" && len(allow) == 0 {
		d.errorf(at, "an http:// URL needs its IP address in allow, without the port: "+
			"add that, as in `allow: [127.0.0.1]`, or use https://")
	}
	return u
}

func (c checker) checkAllowList(path string, allow []string) {
	for i, s := range allow {
		if _, err := parsePrefix(s); err != nil {
			c.errorf(index(path, i), "%s: expected an IP address without a port, or a network, such as 127.0.0.1 or 10.0.0.0/8",
				quote(s))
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

// NodeDestination is a destination with its secrets. Type says which it has.
type NodeDestination struct {
	Destination
	Name      string
	Secret    secret.Secret // the integration key, or the URL
	Token     secret.Secret // a bearer token
	BasicAuth secret.Secret // USER:PASSWORD
	Key       secret.Secret // signs a webhook's requests, or verifies PagerDuty's
	Program   string        // absolute path
}

func (l loader) loadDestination(name string, destination *Destination) NodeDestination {
	at := entry("destinations", name)
	d := NodeDestination{Destination: *destination, Name: name}

	switch {
	case d.Type == PagerDuty:
		d.Secret = l.readSecret(at, Need{Name: name, Content: "the integration key", Servers: d.URL})
		if !d.Secret.Empty() && len(d.Secret.RevealValue()) != 32 {
			l.errorf(at, "the secret %s is not an integration key of the Events API v2: expected 32 characters", name)
		}
		d.Key = l.readSecret(at, Need{Name: name + webhookSuffix, Servers: "PagerDuty's webhook", IsOptional: true})
	case d.Type.hasSecretURL():
		d.Secret = l.readURL(at, Need{Name: name, Content: "the URL of the webhook"}, d.Allow)
		if room, _ := RecognizeChatRoom(d.Secret); room.Type != "" && room.Type != d.Type {
			l.warnf(at+".type", "the secret %s is a URL of %s, which does not take messages of this type: use %s",
				name, room.Service, room.Type)
		}
	case d.Type == Command:
		var err error
		d.Program, err = l.source.Program(name)
		if err != nil && !errors.Is(err, ErrElsewhere) {
			l.errorf(at, "%s", err)
		}
	}

	switch d.Type {
	case Webhook:
		servers := "the webhook " + bindingDigest(d.Secret.RevealValue())
		d.Key = l.readSecret(at, Need{Name: name + keySuffix, Servers: servers, IsOptional: true})
		l.loadAuthorization(at, &d, servers)
	case Alertmanager:
		l.loadAuthorization(at, &d, strings.Join(d.URLs, ", "))
	}
	return d
}

// loadAuthorization reads the optional secrets that become the header Authorization.
func (l loader) loadAuthorization(at string, d *NodeDestination, servers string) {
	d.Token = l.readSecret(at, Need{Name: d.Name + tokenSuffix, Servers: servers, IsOptional: true})
	d.BasicAuth = l.readSecret(at, Need{Name: d.Name + basicAuthSuffix, Servers: servers, IsOptional: true})

	switch {
	case strings.ContainsFunc(d.Token.RevealValue(), func(r rune) bool { return r <= ' ' || r > '~' }):
		l.errorf(at, `the secret %s must hold only the token: one word, without "Bearer"`, d.Name+tokenSuffix)
	case d.BasicAuth.Empty():
	case !d.Token.Empty():
		l.errorf(at, "the secret %s cannot be combined with %s: remove one", d.Name+basicAuthSuffix, d.Name+tokenSuffix)
	case !strings.Contains(d.BasicAuth.RevealValue(), ":"):
		l.errorf(at, "the secret %s must hold USER:PASSWORD", d.Name+basicAuthSuffix)
	}
}
