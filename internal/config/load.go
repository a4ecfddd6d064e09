package config

import (
	"cmp"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/probes/control"
	"mailquorum/probes/oauth"
)

// Node is the part of a file that one region runs, with its secrets.
type Node struct {
	File     *File
	Name     string
	Region   *Region
	URL      string   // of its status page from elsewhere, without a final slash; "": there is none
	LocalURL string   // of its status page on its own host
	Warnings Problems // about its secrets and certificates

	PushURL   string        // for its metrics; "": it is scraped
	PushLogin secret.Secret // USER:PASSWORD, a bearer token, or empty

	// An agent has these.
	Routes   []NodeRoute
	Accounts map[string]*NodeAccount // that its routes use
	Controls []control.Target

	// A coordinator has these. Each secret may be empty.
	Destinations []NodeDestination // sorted by name
	DeadMan      secret.Secret     // the URL
	History      secret.Secret     // the address of PostgreSQL
	Token        secret.Secret     // for writing to the API

	inputs map[string][sha256.Size]byte // digests of what the Source has given
}

// NodeAccount is an account with a region's login as Username and Address.
type NodeAccount struct {
	Account
	Name         string
	SecretName   string
	Secret       secret.Secret // the password, or the credential that OAuth.Method names
	ClientSecret secret.Secret // beside a refresh token; may be empty
	Signer       *oauth.Key    // from Secret, with the method key
	NotAfter     time.Time     // of Secret; zero: unknown
	TLS          *tls.Config   // its ServerName may be empty

	// Receiver is the region's own, if the account IsRegions. TLS then has its certificate, if there is one. Address
	// has its public name, with a local part that only the host can replace by the real one.
	Receiver Receiver

	LogsIn      bool // some route of the region logs in with it
	IsRead      bool // canaries or bounces arrive in its mailbox
	IsShared    bool // another region uses the same login
	IsElsewhere bool // a secret is only on the region's host: see ErrElsewhere
}

// NodeRoute is a route with a region's addresses as Sender and Recipient.
type NodeRoute struct {
	Route
	Bounces []string      // the accounts in whose mailboxes its bounces arrive
	DKIMKey crypto.Signer // nil without a selector
}

// FindMissingAccount returns an account of a route whose secret is not at hand, or "". See ErrElsewhere.
func (n *Node) FindMissingAccount(r NodeRoute) string {
	for _, name := range append([]string{r.From, r.To}, r.Bounces...) {
		if n.Accounts[name].IsElsewhere {
			return name
		}
	}
	return ""
}

// DropWhatLacksSecrets removes the routes and the pagers whose secrets are not at hand, so that the rest can run.
func (n *Node) DropWhatLacksSecrets() {
	n.Routes = slices.DeleteFunc(n.Routes, func(r NodeRoute) bool { return n.FindMissingAccount(r) != "" })
	n.Destinations = slices.DeleteFunc(n.Destinations, func(d NodeDestination) bool {
		return d.Type == PagerDuty && d.Secret.Empty()
	})
}

// LoginURL returns the address at which people log in to the region's status page, or "" if the file has no login.
func (n *Node) LoginURL() string {
	if n.File.HTTP.LoginListen == "" {
		return ""
	}
	return strings.TrimSuffix(cmp.Or(n.Region.URL, n.File.HTTP.URL, "http://"+n.File.HTTP.LoginListen), "/")
}

// MayBeLinkedTo reports whether the links in alerts may lead to this region's login. They do not if there are none, or
// if they name the login's port at another host. Any other address may be that of a proxy.
func (n *Node) MayBeLinkedTo() bool {
	shared, err := url.Parse(n.File.HTTP.URL)
	if n.Region.URL != "" || n.File.HTTP.URL == "" || err != nil {
		return n.Region.URL != ""
	}

	_, port := splitAddress(n.File.HTTP.LoginListen)
	return shared.Port() != strconv.Itoa(port) || strings.EqualFold(shared.Hostname(), hostOf(n.Region.Address))
}

// loader gathers what one region needs.
type loader struct {
	*document
	node   *Node
	source Source
}

// Load returns what a region runs, with the secrets that its jobs need and no others. The error is
// Problems, unless the file has no such region.
func (f *File) Load(region string, source Source) (*Node, error) {
	g := f.Region(region)
	if g == nil {
		return nil, fmt.Errorf("%s has no region %s", f.Path, region)
	}

	host, port := splitAddress(g.Listen)
	n := &Node{File: f, Name: region, Region: g, Accounts: map[string]*NodeAccount{}}
	n.URL = strings.TrimSuffix(cmp.Or(g.URL, f.HTTP.URL, g.listenURL()), "/")
	n.LocalURL = "http://" + net.JoinHostPort(cmp.Or(host, "localhost"), strconv.Itoa(port))

	d := &document{file: f.doc.file, lines: f.doc.lines, positions: f.doc.positions, failed: map[string]bool{}}
	n.inputs = map[string][sha256.Size]byte{}
	l := loader{d, n, recordingSource{source, n.inputs}}
	if g.Jobs.Includes(roster.Agent) {
		l.loadAgent()
	}
	if g.Jobs.Includes(roster.Coordinator) {
		l.loadCoordinator()
	}
	if g.Address == "" && f.PushMetrics != "" {
		n.PushURL = f.PushMetrics
		n.PushLogin = l.readSecret("push_metrics", Need{Name: pushSecret, Servers: f.PushMetrics, IsOptional: true})
	}

	if len(d.problems) > 0 {
		return nil, d.annotate(d.problems)
	}
	n.Warnings = d.annotate(d.warnings)
	return n, nil
}

// listenURL returns the URL at which other hosts reach the region's listen address. It returns "" if they
// cannot, or if the host's name is unknown.
func (g *Region) listenURL() string {
	host, port := splitAddress(g.Listen)
	if isUnspecifiedHost(host) {
		host, _ = splitAddress(g.Address)
	}
	if host == "" || isLoopbackHost(host) {
		return ""
	}
	return "http://" + net.JoinHostPort(host, strconv.Itoa(port))
}

func (l loader) loadAgent() {
	n := l.node
	for _, s := range n.File.Services {
		if len(s.Regions) > 0 && !slices.Contains(s.Regions, n.Name) {
			continue
		}
		for _, r := range slices.Concat(s.Routes, s.Variants) {
			hasOwnMailbox := n.File.account(r.To).Logins[n.Name] != nil
			if r.IsWitness && hasOwnMailbox {
				r = r.withLocalPart(n.File.Accounts[r.To].loginOf(n.Name).Address)
			}
			n.Routes = append(n.Routes, l.loadRoute(r))
		}
	}

	for _, name := range sortedNames(n.Accounts) {
		if a := n.Accounts[name]; a.Owner == "" {
			l.loadAccount(a)
		}
	}
	for _, a := range n.Accounts {
		if a.Owner != "" {
			a.borrowCredential(n.Accounts[a.Owner])
		}
	}

	for _, s := range n.File.controlsOf(n.Name) {
		n.Controls = append(n.Controls, controlTarget(s))
	}
}

// withLocalPart returns a copy of the route whose recipient has the local part of another address.
func (r Route) withLocalPart(address string) *Route {
	local, _, _ := strings.Cut(address, "@")
	r.Recipient = local + "@" + domainOf(r.Recipient)
	return &r
}

// useAccount adds an account to the node, once.
func (l loader) useAccount(name string) *NodeAccount {
	n := l.node
	if a := n.Accounts[name]; a != nil {
		return a
	}

	account := n.File.account(name)
	login := account.loginOf(n.Name)
	a := &NodeAccount{Account: *account, Name: name, SecretName: accountSecret(name, account, n.Name)}
	a.Username = login.Username
	a.Address = login.Address
	if account.IsRegions {
		a.Address = "canary@" + n.Region.Receiver.Name
	}
	a.IsShared = !n.File.IsAlone() && slices.ContainsFunc(n.File.Voters(&Service{}), func(other string) bool {
		return other != n.Name && account.loginOf(other).Username == login.Username
	})

	n.Accounts[name] = a
	return a
}

func (l loader) loadRoute(route *Route) NodeRoute {
	from := l.useAccount(route.From)
	if route.MX == "" && from.Username != "" {
		from.LogsIn = true
	}

	r := NodeRoute{Route: *route}
	r.Sender = cmp.Or(r.Sender, from.Address)
	r.Recipient = cmp.Or(r.Recipient, l.useAccount(r.To).Address)
	r.avoidAllowRules(from)
	r.Bounces = l.node.File.bounceAccounts(&r.Route, l.node.Name)
	for _, name := range append([]string{r.To}, r.Bounces...) {
		a := l.useAccount(name)
		a.IsRead = true
		a.LogsIn = !a.IsRegions
	}

	if r.DKIMSelector != "" {
		r.DKIMKey = l.loadDKIMKey(r)
	}
	return r
}

// bounceAccounts returns the accounts in whose mailboxes a route's bounces arrive in a region.
func (f *File) bounceAccounts(r *Route, region string) []string {
	from := f.Accounts[r.From]
	if p, _ := providers.Find(from.Provider); p.KeepsBounces && r.MX == "" {
		return nil
	}
	if r.ReturnPath == "" && from.ReadServer() != "" {
		return []string{r.From}
	}

	address := untaggedAddress(cmp.Or(r.ReturnPath, r.Sender, from.loginOf(region).Address))
	return slices.DeleteFunc(sortedNames(f.Accounts), func(name string) bool {
		a := f.Accounts[name]
		return a.ReadServer() == "" || untaggedAddress(a.loginOf(region).Address) != address
	})
}

func (l loader) loadAccount(a *NodeAccount) {
	if a.IsRegions {
		l.loadReceiver(a)
		return
	}

	at := entry("accounts", a.Name)
	a.TLS = &tls.Config{ServerName: a.ServerName, MinVersion: tls.VersionTLS12}
	certificates := l.loadCertificates(at+".ca_file", a)
	servers := a.describeServers(certificates)
	if a.ClientCert {
		l.loadClientCert(at+".client_cert", a, servers)
	}

	if a.Logins[l.node.Name] != nil {
		at = entry(at+".logins", l.node.Name)
	}

	switch {
	case !a.LogsIn:
	case a.OAuth == nil:
		a.Secret = l.readSecret(at, Need{Name: a.SecretName, Content: "the password of " + a.Username, Servers: servers})
	case l.node.File.sharesKey(a.SecretName):
		l.loadOAuth(at, a, a.describeApplication(certificates))
	default:
		l.loadOAuth(at, a, servers)
	}

	if a.LogsIn && a.Secret.Empty() {
		a.IsElsewhere = true
	}
}

// bindingDigest stands for a value in Need.Servers. It has 128 bits, because a hostile signer could search
// for another value with the same digest.
func bindingDigest(value string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(value))) }

// loadCertificates sets the account's roots, and returns their PEM. Without a file it returns nil.
func (l loader) loadCertificates(at string, a *NodeAccount) []byte {
	if a.CAFile == "" {
		return nil
	}

	content, err := l.source.Certificates(a.CAFile)
	a.TLS.RootCAs = x509.NewCertPool()
	switch {
	case errors.Is(err, ErrElsewhere):
	case err != nil:
		l.errorf(at, "reading certificates: %s", err)
	case !a.TLS.RootCAs.AppendCertsFromPEM(content):
		l.errorf(at, "%s contains no PEM certificate: expected a file with BEGIN CERTIFICATE", quote(a.CAFile))
	}
	return content
}

func (l loader) loadCoordinator() {
	n := l.node
	for _, name := range sortedNames(n.File.Destinations) {
		n.Destinations = append(n.Destinations, l.loadDestination(name, n.File.Destinations[name]))
	}

	n.Token = l.readSecret("http", Need{Name: tokenSecret, Servers: "this host's API", IsOptional: true})
	if !n.Token.Empty() && len(n.Token.RevealValue()) < 16 {
		l.errorf("http", "the secret %s is too short: expected at least 16 characters, as from `openssl rand -hex 16`",
			tokenSecret)
	}

	if deadMan := n.File.DeadMan; deadMan != nil {
		n.DeadMan = l.readURL("dead_man", Need{Name: DeadManSecret + "." + n.Name, IsOptional: true}, deadMan.Allow)
		if n.DeadMan.Empty() {
			shared := Need{Name: DeadManSecret, Content: "the URL of the dead-man switch"}
			n.DeadMan = l.readURL("dead_man", shared, deadMan.Allow)
		}
	}

	if n.File.History.Postgres {
		l.loadHistoryAddress("history.postgres")
	}
}

// readURL reads a secret that is the URL of a webhook.
func (l loader) readURL(at string, need Need, allow []string) secret.Secret {
	need.Servers = "the URL in it"
	s := l.readSecret(at, need)
	if s.Empty() {
		return s
	}

	address := s.RevealValue()
	if u, err := url.Parse(address); err == nil {
		u.User = nil // a secret may hold a password
		address = u.String()
	}

	check := newDocument("", nil)
	check.checkPostURL("", address, allow)
	for _, p := range check.problems {
		l.errorf(at, "the secret %s: %s", need.Name, p.Text)
	}
	return s
}

// harmlessParameters are those of a PostgreSQL address that cannot name a file.
var harmlessParameters = []string{
	"sslmode", "host", "port", "connect_timeout", "application_name", "search_path", "target_session_attrs",
}

// namesNoFile returns an error if a PostgreSQL address could make a host read a file.
func namesNoFile(address string) error {
	hasScheme := strings.HasPrefix(address, "postgres://") || strings.HasPrefix(address, "postgresql://")
	u, err := url.Parse(address)
	if err != nil || !hasScheme {
		return errors.New("expected postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full")
	}

	for _, name := range slices.Sorted(maps.Keys(u.Query())) {
		if !slices.Contains(harmlessParameters, name) {
			return fmt.Errorf("only a host's own secret may have other parameters than %s", listNames(harmlessParameters))
		}
	}
	return nil
}

func (l loader) loadHistoryAddress(at string) {
	l.node.History = l.readSecret(at, Need{
		Name:        historySecret,
		Content:     "the address of the database",
		Servers:     "the database in it",
		CheckShared: namesNoFile,
	})
	if l.node.History.Empty() {
		return
	}

	db, err := pgconn.ParseConfig(l.node.History.RevealValue())
	if err != nil { // its text would show the user name
		l.errorf(at,
			"the secret %s is not a PostgreSQL address: expected postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full",
			historySecret)
		return
	}

	for _, s := range append(db.Fallbacks, &pgconn.FallbackConfig{Host: db.Host, TLSConfig: db.TLSConfig}) {
		isLocal := strings.HasPrefix(s.Host, "/") || isLoopbackHost(s.Host)
		isVerified := s.TLSConfig != nil && (!s.TLSConfig.InsecureSkipVerify || s.TLSConfig.VerifyPeerCertificate != nil)
		if !isLocal && !isVerified {
			l.warnf(at, "the address in the secret %s does not verify the database's certificate: add sslmode=verify-full",
				historySecret)
			return
		}
	}
}
