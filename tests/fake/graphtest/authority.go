package graphtest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
)

// The one application and account that the servers know.
const (
	ClientID     = "11111111-2222-3333-4444-555555555555"
	ClientSecret = "a canary's password"
	User         = "canary@provider.test"

	ExpiredSecret = "has expired"
)

// Authority is an authorization server that answers as Entra and Google do, at paths that end in
// /authorize and /token. The zero value is ready, and safe for concurrent use.
type Authority struct {
	// SingleUse makes a refresh token valid once. A second use revokes all tokens (RFC 9700 section 4.14.2).
	SingleUse atomic.Bool
	// Stranger lets somebody else sign in, whose tokens do not open the mailbox.
	Stranger atomic.Bool
	// Roles, if set, makes access tokens JWTs with these application permissions, as Entra's are.
	Roles atomic.Pointer[[]string]

	mu      sync.Mutex
	keys    sync.Map // *x509.Certificate by thumbprint
	issued  sync.Map // the expiry of access and refresh tokens
	signIns sync.Map // the authorization request, by code
	seenIDs sync.Map // of assertions
	scope   string
}

// Key is an RSA key with its certificate.
type Key struct {
	Certificate *x509.Certificate
	private     *rsa.PrivateKey
}

// NewKey returns a key that is valid until notAfter. It is short, because long ones are slow to make.
func NewKey(notAfter time.Time) Key {
	private := must(rsa.GenerateKey(rand.Reader, 1024))
	template := &x509.Certificate{NotAfter: notAfter}
	return Key{
		must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template,
			template, &private.PublicKey, private)))), private,
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func thumbprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func (k Key) privatePEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(k.private))}))
}

// PEM returns the key and its certificate, for an Entra application.
func (k Key) PEM() string {
	return k.privatePEM() + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: k.Certificate.Raw}))
}

const serviceAccount = "mailquorum@project.iam.gserviceaccount.com"

// JSON returns the key as Google's console gives it.
func (k Key) JSON(endpoint string) string {
	return string(must(json.MarshalIndent(map[string]string{"type": "service_account",
		"client_email": serviceAccount, "client_id": "1234",
		"private_key_id": thumbprint(k.Certificate), "private_key": k.privatePEM(), "token_uri": endpoint}, "", "  ")))
}

// Register makes the server trust a certificate, for the application and for the service account.
func (a *Authority) Register(c *x509.Certificate) { a.keys.Store(thumbprint(c), c) }

// RevokeKeys removes all registered certificates.
func (a *Authority) RevokeKeys() { a.keys.Clear() }

// RevokeTokens makes all issued tokens invalid.
func (a *Authority) RevokeTokens() { a.issued.Clear() }

// IsValid reports whether the server issued a token that has neither expired nor been revoked.
func (a *Authority) IsValid(token string) bool {
	expiry, ok := a.issued.Load(token)
	return ok && time.Now().Before(expiry.(time.Time))
}

// LastScope returns the scope of the last request that named one.
func (a *Authority) LastScope() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.scope
}

// ServeHTTP signs the user in at once, or answers a token request.
func (a *Authority) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if scope := r.FormValue("scope"); scope != "" {
		a.scope = scope
	}
	if strings.HasSuffix(r.URL.Path, "/authorize") {
		code := rand.Text()
		a.signIns.Store(code, r.Form)
		http.Redirect(w, r, r.FormValue("redirect_uri")+"/?"+url.Values{"code": {code}, "state": r.Form["state"]}.Encode(),
			http.StatusFound)
		return
	}
	if code, number := a.checkGrant(r); code != "" {
		// Echo the request, so that tests notice a secret in an error.
		writeJSON(w, http.StatusBadRequest, map[string]any{
			"error":             code,
			"error_codes":       []int{number},
			"error_description": fmt.Sprintf("AADSTS%d: %s", number, r.Form.Encode()),
		})
		return
	}
	issue := func(lifetime time.Duration) string {
		token := "token-" + rand.Text()
		if roles := a.Roles.Load(); roles != nil {
			encode := base64.RawURLEncoding.EncodeToString
			token = encode([]byte(`{"typ":"JWT","alg":"RS256"}`)) + "." +
				encode(must(json.Marshal(map[string]any{"roles": *roles}))) + "." + token
		}
		a.issued.Store(token, time.Now().Add(lifetime))
		return token
	}
	answer := map[string]any{"token_type": "Bearer", "expires_in": 3599, "access_token": issue(time.Hour)}
	if r.Form.Has("code") || r.Form.Has("refresh_token") {
		answer["refresh_token"] = issue(90 * 24 * time.Hour)
	}
	if a.Stranger.Load() {
		answer["access_token"] = "token-" + rand.Text()
	}
	if a.SingleUse.Load() {
		a.issued.Delete(r.FormValue("refresh_token"))
	}
	writeJSON(w, http.StatusOK, answer)
}

// checkGrant returns the error code and Entra's number for it, or "".
func (a *Authority) checkGrant(r *http.Request) (code string, number int) {
	field := r.PostForm.Get
	switch grant := field("grant_type"); {
	case grant == "urn:ietf:params:oauth:grant-type:jwt-bearer":
		if c, ok := a.verifyJWT(r, field("assertion"), "RS256", "kid"); !ok || c.Iss != serviceAccount || c.Sub != User {
			return "invalid_grant", 0
		} else if c.Scope != "https://mail.google.com/" {
			return "unauthorized_client", 0
		}
	case field("client_id") != ClientID:
		return "unauthorized_client", 700016
	case grant == "authorization_code":
		stored, _ := a.signIns.LoadAndDelete(field("code"))
		asked, _ := stored.(url.Values)
		if asked.Get("code_challenge_method") != "S256" ||
			asked.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(field("code_verifier")) ||
			asked.Get("redirect_uri") != field("redirect_uri") {
			return "invalid_grant", 501481
		}
	case grant == "refresh_token":
		if !a.IsValid(field("refresh_token")) {
			if a.SingleUse.Load() {
				a.RevokeTokens()
			}
			return "invalid_grant", 50173
		}
	case grant != "client_credentials" || !strings.HasSuffix(field("scope"), "/.default"):
		return "invalid_scope", 1002012
	case field("client_assertion_type") == "urn:ietf:params:oauth:client-assertion-type:jwt-bearer":
		c, ok := a.verifyJWT(r, field("client_assertion"), "PS256", "x5t#S256")
		if _, replayed := a.seenIDs.LoadOrStore(c.Jti, true); !ok || replayed || c.Iss != ClientID || c.Sub != ClientID {
			return "invalid_client", 700027
		}
	case field("client_secret") == ExpiredSecret:
		return "invalid_client", 7000222
	case field("client_secret") != ClientSecret:
		return "invalid_client", 7000215
	}
	return "", 0
}

type claims struct {
	Aud, Iss, Sub, Jti, Scope string
	Iat, Nbf, Exp             int64
}

// verifyJWT checks algorithm, key, signature, audience and times.
func (a *Authority) verifyJWT(r *http.Request, jwt, algorithm, keyField string) (c claims, ok bool) {
	var parts [][]byte
	for part := range strings.SplitSeq(jwt, ".") {
		parts = append(parts, must(base64.RawURLEncoding.DecodeString(part)))
	}
	var header map[string]string
	if len(parts) != 3 || json.Unmarshal(parts[0], &header) != nil ||
		json.Unmarshal(parts[1], &c) != nil || header["alg"] != algorithm {
		return c, false
	}
	stored, ok := a.keys.Load(header[keyField])
	if !ok {
		return c, false
	}
	cert, now := stored.(*x509.Certificate), time.Now().Unix()
	public, digest := cert.PublicKey.(*rsa.PublicKey), sha256.Sum256([]byte(jwt[:strings.LastIndex(jwt, ".")]))
	err := rsa.VerifyPKCS1v15(public, crypto.SHA256, digest[:], parts[2])
	if algorithm == "PS256" {
		err = rsa.VerifyPSS(public, crypto.SHA256, digest[:], parts[2], &rsa.PSSOptions{SaltLength: sha256.Size})
	}
	return c, err == nil && now < cert.NotAfter.Unix() && c.Aud == "https://"+r.Host+r.URL.Path &&
		max(c.Iat, c.Nbf) <= now && now < c.Exp && c.Exp-c.Iat <= 600
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(must(json.Marshal(v)))
}
