package oauth

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"mailquorum/internal/secret"
)

// Key signs the assertions that replace a client secret (RFC 7523). It is the certificate of an
// Entra application, or the key of a Google service account. Printing it shows no secret.
type Key struct {
	Certificate    *x509.Certificate // nil for a service account
	ServiceAccount string            // its mail address
	Endpoint       string            // the token endpoint that the service account's file names

	id   string // of the service account's key
	sign func(*jwt.Token) (string, error)
}

// ParseKey parses the JSON key file of a Google service account, or a certificate and its
// unencrypted RSA key in PEM. An error quotes nothing of the file.
func ParseKey(file secret.Secret) (*Key, error) {
	text := []byte(file.RevealValue())
	if json.Valid(text) {
		return parseServiceAccount(text)
	}

	pair, err := tls.X509KeyPair(text, text)
	private, isRSA := pair.PrivateKey.(*rsa.PrivateKey)
	if err != nil || !isRSA {
		return nil, errors.New("expected a service account's JSON key, or one PEM file with a certificate and its " +
			"unencrypted RSA key. To convert a PFX file: openssl pkcs12 -nodes -in FILE.pfx -out FILE.pem")
	}

	return &Key{Certificate: pair.Leaf, sign: signWith(private)}, nil
}

// signWith holds a key in a function, where printing does not reach it.
func signWith(private *rsa.PrivateKey) func(*jwt.Token) (string, error) {
	return func(t *jwt.Token) (string, error) { return t.SignedString(private) }
}

func parseServiceAccount(text []byte) (*Key, error) {
	var file struct {
		Type     string `json:"type"`
		Email    string `json:"client_email"`
		KeyID    string `json:"private_key_id"`
		Key      string `json:"private_key"`
		Endpoint string `json:"token_uri"`
	}
	invalid := errors.New("the JSON is not a service account's key: " +
		"create one in the Google Cloud console under IAM, Service accounts, Keys")

	err := json.Unmarshal(text, &file)
	block, _ := pem.Decode([]byte(file.Key))
	isServiceAccount := file.Type == "service_account" && file.Email != ""
	if err != nil || !isServiceAccount || block == nil {
		return nil, invalid
	}

	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	private, isRSA := parsed.(*rsa.PrivateKey)
	if err != nil || !isRSA {
		return nil, invalid
	}

	return &Key{ServiceAccount: file.Email, Endpoint: file.Endpoint, id: file.KeyID, sign: signWith(private)}, nil
}

// assertionLifetime is the most that Microsoft advises. It begins a minute early, for a fast clock.
const assertionLifetime = 10 * time.Minute

// assertionForm returns the form of a token request with a new assertion. The sources are
// learn.microsoft.com/entra/identity-platform/certificate-credentials and
// developers.google.com/identity/protocols/oauth2/service-account.
//
// x/oauth2/jwt cannot make Microsoft's form. It also ignores the context, and drops the error code.
func (c Config) assertionForm(now time.Time) (url.Values, error) {
	k := c.Key
	from := now.Add(-time.Minute)
	scope := strings.Join(c.Scopes, " ")
	claims := jwt.MapClaims{"aud": c.Endpoint, "iat": from.Unix(), "exp": from.Add(assertionLifetime).Unix()}

	if k.Certificate == nil { // the assertion is the grant: RFC 7523 section 2.1
		claims["iss"] = k.ServiceAccount
		claims["sub"] = c.Subject
		claims["scope"] = scope
		token := jwt.NewWithClaims(jwt.SigningMethodRS256, claims)
		token.Header["kid"] = k.id
		signed, err := k.sign(token)
		return url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {signed}}, err
	}

	// It authenticates the client: section 2.2.
	claims["iss"] = c.ClientID
	claims["sub"] = c.ClientID
	claims["jti"] = rand.Text()
	claims["nbf"] = from.Unix()

	digest := sha256.Sum256(k.Certificate.Raw)
	token := jwt.NewWithClaims(jwt.SigningMethodPS256, claims)
	token.Header["x5t#S256"] = base64.RawURLEncoding.EncodeToString(digest[:])
	signed, err := k.sign(token)
	return url.Values{
		"client_id":             {c.ClientID},
		"scope":                 {scope},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
		"client_assertion":      {signed},
	}, err
}
