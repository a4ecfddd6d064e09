package config

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"mailquorum/internal/secret"
	"mailquorum/internal/typed"
	"mailquorum/probes/oauth"
)

// Source provides what a file names but does not contain. Each method may return ErrElsewhere.
type Source interface {
	// Secret returns a secret as it is stored, or fs.ErrNotExist. Errors never contain it.
	Secret(Need) (secret.Secret, error)
	// Certificates returns the content of a ca_file.
	Certificates(path string) ([]byte, error)
	// Program returns the absolute path of a destination's command.
	Program(name string) (string, error)
}

// ErrElsewhere means that only the region's host can know. Load leaves the value empty, so its result
// can be checked and shown, but not run.
var ErrElsewhere = errors.New("it is on the region's host")

// NoSecrets is a Source that has nothing.
type NoSecrets struct{}

// Secret returns ErrElsewhere.
func (NoSecrets) Secret(Need) (secret.Secret, error) { return secret.Secret{}, ErrElsewhere }

// Certificates returns ErrElsewhere.
func (NoSecrets) Certificates(string) ([]byte, error) { return nil, ErrElsewhere }

// Program returns ErrElsewhere.
func (NoSecrets) Program(string) (string, error) { return "", ErrElsewhere }

// Need is a region's need for a secret.
type Need struct {
	Name    string // a valid file name
	Content string // what it is, for messages
	Servers string // where it is sent, in words; a host's own secret is bound to that

	IsOptional  bool
	IsMultiline bool
	IsPerHost   bool // each host is expected to have its own
	IsLogin     bool // `mailquorum login` writes it

	// CheckShared, unless nil, must accept a value that is not the host's own.
	CheckShared func(value string) error
}

// DeadManSecret is the name of the secret that holds the URL of the dead-man switch.
const DeadManSecret = "dead-man"

// The other secrets that belong to no account or destination.
const (
	tokenSecret   = "api-token"
	historySecret = "history"
	pushSecret    = "push-metrics"
)

// The further secrets of an account or route have its name and one of these.
const (
	ClientSecretSuffix = ".client-secret"
	clientCertSuffix   = ".client-cert"
	dkimSuffix         = ".dkim"
)

// RouteSecretSuffixes are those that decide, beside the passwords, whether a route works.
var RouteSecretSuffixes = []string{ClientSecretSuffix, clientCertSuffix, dkimSuffix}

// SecretVariable returns the environment variable that can hold a host's own secret of this name.
func SecretVariable(name string) string {
	return "MAILQUORUM_SECRET_" + strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
}

// accountSecret returns the name of the secret with which a region logs in.
func accountSecret(name string, a *Account, region string) string {
	if key := a.sharedKeyName(); key != "" {
		return key
	}
	if a.Logins[region] != nil {
		return name + "." + region
	}
	return name
}

// AccountSecrets returns the names of the secrets that an account may have, whether or not they exist.
func (f *File) AccountSecrets(name string) []string {
	a := f.Accounts[name]
	names := []string{accountSecret(name, a, ""), name + ClientSecretSuffix, name + clientCertSuffix}
	for _, region := range sortedNames(a.Logins) {
		names = append(names, accountSecret(name, a, region))
	}
	return names
}

// checkSecretNames checks that no two things share a secret, and that host_secrets names only secrets.
func (c checker) checkSecretNames() {
	owners := map[string]string{tokenSecret: "the API", DeadManSecret: "dead_man", historySecret: "the history"}
	if c.f.PushMetrics != "" {
		owners[pushSecret] = "push_metrics"
	}
	for region := range c.f.Regions {
		owners[DeadManSecret+"."+region] = "dead_man"
	}
	if c.f.UsesRegions() {
		owners[receiverSecret] = "the hosts' mail server"
		for region := range c.f.Regions {
			owners[receiverSecret+"."+region] = "the mail server of " + region
		}
	}

	claim := func(section, kind, name string, suffixes ...string) {
		for _, suffix := range suffixes {
			if other := owners[name+suffix]; other != "" {
				c.errorf(entry(section, name), "the secret %s belongs to %s already: choose another name", name+suffix, other)
			}
			owners[name+suffix] = kind + " " + name
		}
	}

	for _, name := range sortedNames(c.f.Accounts) {
		claim("accounts", "account", name, "", ClientSecretSuffix, clientCertSuffix)
		for region := range c.f.Accounts[name].Logins {
			claim("accounts", "account", name, "."+region)
		}
	}
	for _, name := range sortedNames(c.f.Routes) {
		claim("routes", "route", name, dkimSuffix)
	}
	for _, name := range sortedNames(c.f.Destinations) {
		claim("destinations", "destination", name, destinationSuffixes...)
	}
	c.checkSharedKeys(owners)

	for i, name := range c.f.HostSecrets {
		if owners[name] == "" {
			c.errorf(index("host_secrets", i), "nothing uses a secret %s: expected the name of an account or destination",
				quote(name))
		}
	}
}

// readSecret reads a secret, and trims one final newline. It returns an empty one after an error,
// for an optional one that is missing, and for one that is elsewhere.
func (l loader) readSecret(at string, need Need) secret.Secret {
	need.IsPerHost = need.IsLogin || slices.Contains(l.node.File.HostSecrets, need.Name)
	s, err := l.source.Secret(need)
	if err == nil {
		s, err = CleanSecret(s, need.IsMultiline)
	}

	switch isMissing := errors.Is(err, fs.ErrNotExist); {
	case err == nil:
		if flaw := DescribePasteError(s); flaw != "" && !need.IsMultiline {
			l.warnf(at, "the secret %s %s", need.Name, flaw)
		}
		return s
	case errors.Is(err, ErrElsewhere), isMissing && need.IsOptional:
	case isMissing && need.IsLogin:
		account, _ := strings.CutSuffix(need.Name, "."+l.node.Name)
		l.errorf(at, "nobody has signed in on this host: run `mailquorum login %s` here", account)
	case isMissing && need.IsPerHost:
		l.errorf(at, "this host lacks its own secret %s, which is listed under host_secrets: "+
			"give it %s in host-secrets/%[1]s or in $%[3]s", need.Name, need.Content, SecretVariable(need.Name))
	case isMissing && l.node.File.IsAlone():
		l.errorf(at, "the secret %s is missing: write %s into %s/%[1]s, or export it as %[4]s",
			need.Name, need.Content, SecretsDir, SecretVariable(need.Name))
	case isMissing:
		l.errorf(at, "the secret %s is missing: write %s into %s/%[1]s. "+
			"If each host has it in $%[4]s instead, list it in the file, as in `host_secrets: [%[1]s]`",
			need.Name, need.Content, SecretsDir, SecretVariable(need.Name))
	default:
		l.errorf(at, "the secret %s: %s", need.Name, err)
	}
	return secret.Secret{}
}

var blankLastLines = regexp.MustCompile(`[\r\n]\s*$`)

// CleanSecret trims the final line end, and any empty lines after a secret of one line. It rejects what cannot be a
// secret. Its error never shows it.
func CleanSecret(s secret.Secret, multiline bool) (secret.Secret, error) {
	value := string(typed.Text([]byte(s.RevealValue())))
	trimmed := blankLastLines.ReplaceAllString(value, "")
	if multiline {
		trimmed = strings.TrimSuffix(strings.TrimSuffix(value, "\n"), "\r")
	}

	switch value = trimmed; {
	case value == "":
		return secret.Secret{}, errors.New("it is empty: write the secret into it")
	case typed.IsUnmarkedUTF16(value):
		return secret.Secret{}, errors.New("it looks like UTF-16 without a byte order mark: save it as UTF-8")
	case strings.Contains(value, "\x00"), !multiline && strings.ContainsAny(value, "\r\n"):
		return secret.Secret{}, errors.New("it has more than one line: keep only the secret")
	}
	return secret.New(value), nil
}

// DescribePasteError says what a secret of one line may have picked up when it was copied, and what to do, as the rest
// of a sentence that begins with "the secret". It returns "" if nothing looks odd, and never shows the secret.
func DescribePasteError(s secret.Secret) string {
	const advice = ", and is used as it is. If that came from copying it, remove it"
	switch value := s.RevealValue(); {
	case strings.TrimSpace(value) != value:
		return "has a blank at its start or end" + advice
	case !utf8.ValidString(value):
		return "is not in UTF-8, and is used as it is. If the login fails, save it as UTF-8"
	case strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }):
		return "has an invisible character, such as a no-break space" + advice
	}
	return ""
}

func (l loader) loadClientCert(at string, a *NodeAccount, servers string) {
	name := a.Name + clientCertSuffix
	need := Need{Name: name, Content: "the certificate and its key, as PEM,", Servers: servers, IsMultiline: true}
	s := l.readSecret(at, need)
	if s.Empty() {
		a.IsElsewhere = true
		return
	}

	cert, err := tls.X509KeyPair([]byte(s.RevealValue()), []byte(s.RevealValue()))
	if err != nil {
		l.errorf(at, "the secret %s must hold a certificate and its key: %s", name, err)
		return
	}
	if time.Now().After(cert.Leaf.NotAfter) {
		l.warnf(at, "the certificate expired on %s", cert.Leaf.NotAfter.UTC().Format(time.DateOnly))
	}
	a.TLS.Certificates = []tls.Certificate{cert}
}

func (l loader) loadOAuth(at string, a *NodeAccount, servers string) {
	need := Need{Name: a.SecretName, Servers: servers}
	switch a.OAuth.Method {
	case WithKey:
		need.Content = "the key, as PEM or JSON,"
		need.IsMultiline = true
	case WithSecret:
		need.Content = "the client secret"
	case WithBrowser:
		need.IsLogin = true
		a.ClientSecret = l.readSecret(at, Need{Name: a.Name + ClientSecretSuffix, Servers: servers, IsOptional: true})
	}
	a.Secret = l.readSecret(at, need)

	a.NotAfter, _ = typed.Date(a.OAuth.Expires) // zero without one
	if a.OAuth.Method == WithKey && !a.Secret.Empty() {
		l.loadSigner(at, a)
	}
	if text := a.ExpiryWarning(); text != "" {
		l.warnf(at+".oauth", "%s", text)
	}
}

func (l loader) loadSigner(at string, a *NodeAccount) {
	var err error
	a.Signer, err = oauth.ParseKey(a.Secret)
	switch {
	case err != nil:
		l.errorf(at, "the secret %s: %s", a.SecretName, err)
	case a.Signer.Certificate == nil && a.OAuth.Tenant != "":
		l.errorf(at+".oauth", "the secret %s is the key of a Google service account, but a tenant needs a certificate",
			a.SecretName)
	case a.Signer.Certificate != nil && a.OAuth.isServiceAccount():
		l.errorf(at+".oauth", "the secret %s is a certificate, which needs tenant and client_id", a.SecretName)
	case a.OAuth.Endpoint == "" && !isTokenURL(a.Signer.Endpoint):
		l.errorf(at+".oauth", "the secret %s has no https:// token_uri: download the key again, or set endpoint",
			a.SecretName)
	case a.Signer.Certificate != nil:
		l.forbid(at+".oauth", "cannot be combined with a certificate, which has its own date: remove it", "expires")
		a.NotAfter = a.Signer.Certificate.NotAfter
	}
}

func isTokenURL(s string) bool {
	check := newDocument("", nil)
	check.checkURL("", s, "https")
	return len(check.problems) == 0
}

// expiryWarning is how long before its end a credential is warned of, as in dashboards/alerts.yml.
const expiryWarning = 30 * 24 * time.Hour

// CertificateWarning is the same for the certificates of our own servers. ACME clients renew one when 30 days are left,
// and get two days to do so.
const CertificateWarning = 28 * 24 * time.Hour

// ExpiringSecrets returns the end of each of the account's secrets that is near enough for a warning, by name.
func (a *NodeAccount) ExpiringSecrets(now time.Time) map[string]time.Time {
	if a.IsRegions {
		if certs := a.TLS.Certificates; len(certs) > 0 && certs[0].Leaf.NotAfter.Sub(now) < CertificateWarning {
			return map[string]time.Time{a.SecretName: certs[0].Leaf.NotAfter}
		}
		return nil
	}

	ends := map[string]time.Time{a.SecretName: a.NotAfter}
	for _, cert := range a.TLS.Certificates {
		ends[a.Name+clientCertSuffix] = cert.Leaf.NotAfter
	}

	maps.DeleteFunc(ends, func(_ string, end time.Time) bool { return end.IsZero() || end.Sub(now) >= expiryWarning })
	return ends
}

// ExpiryWarning says when the account's credential expires and what to do. It returns "" if that day
// is unknown or at least 30 days away.
func (a *NodeAccount) ExpiryWarning() string {
	left := time.Until(a.NotAfter)
	if a.NotAfter.IsZero() || left >= expiryWarning {
		return ""
	}

	when := "expires on " + a.NotAfter.UTC().Format(time.DateOnly)
	if left <= 0 {
		when = "expired on " + a.NotAfter.UTC().Format(time.DateOnly)
	}

	if a.Signer != nil && a.Signer.Certificate != nil {
		return fmt.Sprintf("the certificate %s: upload a new one to the application, then replace the secret %s",
			when, a.SecretName)
	}
	return fmt.Sprintf("the secret %s %s: create a new one, and change expires", a.SecretName, when)
}

func (l loader) loadDKIMKey(r NodeRoute) crypto.Signer {
	at := r.path + ".dkim_selector"
	name := r.Name + dkimSuffix
	servers := "signatures for " + r.DKIMSelector + "._domainkey." + domainOf(r.Sender)
	s := l.readSecret(at, Need{Name: name, Content: "the private key, as PEM,", Servers: servers, IsMultiline: true})
	if s.Empty() {
		return nil
	}

	key := parseDKIMKey([]byte(s.RevealValue()))
	if key == nil {
		l.errorf(at, "the secret %s: expected an unencrypted RSA or Ed25519 private key in PEM. "+
			"RSA needs at least 2048 bits (RFC 8301)", name)
	}
	return key
}

// parseDKIMKey returns nil unless text is a suitable private key.
func parseDKIMKey(text []byte) crypto.Signer {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}

	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	}

	if key, ok := key.(*rsa.PrivateKey); ok && err == nil && key.N.BitLen() >= 2048 {
		return key
	}
	if key, ok := key.(ed25519.PrivateKey); ok {
		return key
	}
	return nil
}

// DKIMRecord returns the public half of DKIMKey as a zone file line (RFC 6376 section 3.6.1, RFC 8463).
func (r NodeRoute) DKIMRecord() string {
	kind := "ed25519"
	public, ok := r.DKIMKey.Public().(ed25519.PublicKey)
	if !ok {
		kind = "rsa"
		public, _ = x509.MarshalPKIXPublicKey(r.DKIMKey.Public()) // cannot fail for RSA
	}

	text := []byte("v=DKIM1; k=" + kind + "; p=" + base64.StdEncoding.EncodeToString(public))
	record := r.DKIMSelector + "._domainkey." + domainOf(r.Sender) + ". TXT"
	for part := range slices.Chunk(text, 255) { // the longest string in a TXT record
		record += fmt.Sprintf(" %q", part)
	}
	return record
}
