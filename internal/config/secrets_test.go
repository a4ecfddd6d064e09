package config

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/secret"
)

func TestCleanSecret(t *testing.T) {
	for _, c := range []struct{ stored, want, err string }{
		{"marker", "marker", ""},
		{"marker\n", "marker", ""},
		{"marker\r\n", "marker", ""},
		{" marker \n", " marker ", ""},
		{"\xff\xfem\x00a\x00\r\x00\n\x00", "ma", ""},
		{"\ufeffmarker\r\n\r\n", "marker", ""},
		{"\xfe\xff\x00m\x00a\x00\n", "ma", ""},
		{"marker\r", "marker", ""},
		{"marker\n  \n", "marker", ""},
		{"m\x00a\x00\r\x00\n\x00", "", "UTF-16"},
		{"\n", "", "empty"},
		{"marker\nmarker\n", "", "more than one line"},
	} {
		s, err := CleanSecret(secret.New(c.stored), false)
		if s.RevealValue() != c.want || (err == nil) != (c.err == "") {
			t.Errorf("%q: got %q, %v", c.stored, s.RevealValue(), err)
		} else if err != nil && (!strings.Contains(err.Error(), c.err) || strings.Contains(err.Error(), "marker")) {
			t.Errorf("%q: got %v, want %q", c.stored, err, c.err)
		}
	}
}

func TestASecretInAnotherEncodingGetsAWarning(t *testing.T) {
	if flaw := DescribePasteError(secret.New("p\xe4ssword")); !strings.Contains(flaw, "not in UTF-8") {
		t.Errorf("a secret in Windows-1252 gets the warning %q", flaw)
	}
	if flaw := DescribePasteError(secret.New("pässword")); flaw != "" {
		t.Errorf("a secret in UTF-8 gets the warning %q", flaw)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func encodePEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func keyPEM(key crypto.Signer) string {
	return encodePEM("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
}

func certificatePEM(key crypto.Signer, days time.Duration) string {
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(days * 24 * time.Hour)}
	return encodePEM("CERTIFICATE", must(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)))
}

// withKeys returns a file whose account inside and route signed have further fields.
func withKeys(t *testing.T, account, route string) directory {
	return goodWith(t, `
accounts:
  inside: {username: canary@example.com, smtp: mail.example.com, imap: mail.example.com, `+account+`}
  outside: {username: canary@example.org, provider: migadu, daily_limit: 0}
routes:
  signed: {from: outside, to: inside, mx: example.com, `+route+`}`)
}

func TestKeysAndCertificates(t *testing.T) {
	large := must(rsa.GenerateKey(rand.Reader, 2048))
	small := must(rsa.GenerateKey(rand.Reader, 1024))
	curve := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	edwards := ed25519.NewKeyFromSeed(make([]byte, 32))
	pair := func(days time.Duration) string { return certificatePEM(large, days) + keyPEM(large) }

	const clientCert = "client_cert: true"
	const dkim = "dkim_selector: canary"
	const application = "oauth: {method: key, tenant: example.com, client_id: app"
	for _, c := range []struct{ account, route, secret, content, want string }{
		{clientCert, "", "inside.client-cert", pair(99), ""},
		{clientCert, "", "other", "", "the secret inside.client-cert is missing"},
		{clientCert, "", "inside.client-cert", certificatePEM(large, 99), "must hold a certificate and its key"},
		{clientCert, "", "inside.client-cert", certificatePEM(large, 99) + keyPEM(small), "does not match"},
		{clientCert, "", "inside.client-cert", pair(-1), "warning: the certificate expired on"},
		{"", dkim, "signed.dkim", keyPEM(edwards), ""},
		{"", dkim, "signed.dkim", keyPEM(large), ""},
		{"", dkim, "signed.dkim", encodePEM("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(large)), ""},
		{"", dkim, "other", "", "the secret signed.dkim is missing"},
		{"", dkim, "signed.dkim", keyPEM(small), "2048 bits"},
		{"", dkim, "signed.dkim", keyPEM(curve), "RSA or Ed25519"},
		{"", dkim, "signed.dkim", "marker", "in PEM"},
		{application + "}", "", "inside", pair(31), ""},
		{application + "}", "", "inside", pair(29), "warning: the certificate expires on"},
		{application + ", expires: '2099-01-01'}", "", "inside", pair(99), "its own date"},
		{"oauth: {method: key}", "", "inside", pair(99), "needs tenant and client_id"},
	} {
		d := withKeys(t, c.account, c.route)
		d["secrets/"+c.secret] = c.content

		got := d.problems().Error()
		if (c.want == "") != (got == "") || !strings.Contains(got, c.want) || strings.Contains(got, "marker") {
			t.Errorf("%s%s: want %q, got %s", c.account, c.route, c.want, got)
		}
	}
}

func TestCertificatesAreLoaded(t *testing.T) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	d := withKeys(t, "client_cert: true, ca_file: ca.pem, server_name: mx.example.com", "")
	d["ca.pem"] = certificatePEM(key, 99)
	d["secrets/inside.client-cert"] = d["ca.pem"] + keyPEM(key)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(d["ca.pem"]))

	n := d.load(t, "eu")
	if c := n.Accounts["inside"].TLS; len(c.Certificates) != 1 || !c.RootCAs.Equal(roots) || c.ServerName != "mx.example.com" {
		t.Errorf("inside has %+v", c)
	}
	if c := n.Accounts["outside"].TLS; len(c.Certificates) != 0 || c.RootCAs != nil {
		t.Errorf("outside has %+v", c)
	}
}

func TestDKIMRecord(t *testing.T) {
	recordOf := func(key crypto.Signer) string {
		d := withKeys(t, "", "dkim_selector: s")
		d["secrets/signed.dkim"] = keyPEM(key)
		routes := d.load(t, "eu").Routes
		return routes[len(routes)-1].DKIMRecord()
	}

	got := recordOf(ed25519.NewKeyFromSeed(make([]byte, 32)))
	if got != `s._domainkey.example.org. TXT "v=DKIM1; k=ed25519; p=O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik="` {
		t.Error(got)
	}

	key := must(rsa.GenerateKey(rand.Reader, 2048))
	text := "v=DKIM1; k=rsa; p=" + base64.StdEncoding.EncodeToString(must(x509.MarshalPKIXPublicKey(key.Public())))
	if got := recordOf(key); got != `s._domainkey.example.org. TXT "`+text[:255]+`" "`+text[255:]+`"` {
		t.Error(got)
	}
}

// serverRecorder has one value for all secrets, and records to which servers each would be bound.
type serverRecorder struct {
	NoSecrets
	value   string
	servers map[string][]string
}

func (r serverRecorder) Secret(need Need) (secret.Secret, error) {
	if need.IsOptional {
		return secret.Secret{}, ErrElsewhere
	}
	r.servers[need.Name] = slices.Compact(append(r.servers[need.Name], need.Servers))
	return secret.New(r.value), nil
}

// A host binds its own secret to one description of servers, so that must be the same for all tenants.
func TestTenantsShareOneKey(t *testing.T) {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	const file = `
accounts:
  first: {username: canary@example.com, provider: microsoft, oauth: {method: key, client_id: app%s}}
  second: {username: canary@example.org, provider: microsoft, oauth: {method: key, client_id: app, secret_name: %s}}
domains: {example.com: {account: first}, example.org: {account: second}}
host_secrets: [%[2]s]
`
	for name, fields := range map[string]string{"first": "", "microsoft": ", secret_name: microsoft"} {
		source := serverRecorder{value: certificatePEM(key, 99) + keyPEM(key), servers: map[string][]string{}}
		n := must(must(Parse(FileName, fmt.Appendf(nil, file, fields, name))).Load("eu", source))

		want := "map[" + name + ":[graph https://graph.microsoft.com, tokens from login.microsoftonline.com for the key of app]]"
		if got := fmt.Sprint(source.servers); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if second := n.Accounts["second"]; second.Signer == nil || !strings.Contains(second.OAuth.Endpoint, "/example.org/") {
			t.Errorf("the second tenant has %+v", second.OAuth)
		}
	}
}
