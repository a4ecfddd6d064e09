package receiver

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"sync"
	"time"
)

// certificates chooses the certificate for each sender. It is safe for concurrent use.
type certificates struct {
	preferred []tls.Certificate

	// rsa returns a self-signed certificate for senders that can use none of the preferred ones. It is made when the
	// first of them comes, because that takes a tenth of a second.
	rsa func() (*tls.Certificate, error)
}

// newTLSConfig returns the configuration for STARTTLS, with the certificates of base, which may be nil. Without
// any it makes a self-signed one, which mail servers accept unless they are told to verify (RFC 7435).
func newTLSConfig(base *tls.Config, host string) (*tls.Config, error) {
	var certs certificates
	certs.rsa = sync.OnceValues(func() (*tls.Certificate, error) {
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			return nil, err
		}
		return selfSign(host, key, x509.KeyUsageDigitalSignature|x509.KeyUsageKeyEncipherment)
	})

	if base != nil {
		certs.preferred = base.Certificates
	}
	if len(certs.preferred) == 0 {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, err
		}
		cert, err := selfSign(host, key, x509.KeyUsageDigitalSignature)
		if err != nil {
			return nil, err
		}
		certs.preferred = []tls.Certificate{*cert}
	}

	return &tls.Config{
		MinVersion:             tls.VersionTLS12,
		SessionTicketsDisabled: true,
		CipherSuites:           cipherSuites(),
		GetCertificate:         certs.choose,
		GetConfigForClient:     certs.watchHandshake,
	}, nil
}

// cipherSuites returns Go's secure suites, and AES with the RSA key exchange. That has no forward secrecy, but this
// port accepts clear text too. Go chooses it only if the sender offers nothing better.
func cipherSuites() []uint16 {
	ids := []uint16{
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA,
	}
	for _, suite := range tls.CipherSuites() {
		ids = append(ids, suite.ID)
	}
	return ids
}

func selfSign(host string, key crypto.Signer, usage x509.KeyUsage) (*tls.Certificate, error) {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: host},
		DNSNames:    []string{host},
		NotBefore:   time.Now().AddDate(0, 0, -1),
		NotAfter:    time.Now().AddDate(10, 0, 0),
		KeyUsage:    usage,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

func (c certificates) choose(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	for _, cert := range c.preferred {
		if canUse(*hello, &cert) {
			return &cert, nil
		}
	}
	return c.rsa()
}

// canUse reports whether a sender's algorithms fit a certificate, whatever name the sender has asked for.
func canUse(hello tls.ClientHelloInfo, cert *tls.Certificate) bool {
	hello.ServerName = ""
	return hello.SupportsCertificate(cert) == nil
}

// HandshakeFailure is a sender's attempt at STARTTLS that has failed. It shows that the port can be reached. But
// anybody can cause one, so it may only be used as advice, and never to excuse missing mail. The zero value is none.
type HandshakeFailure struct {
	At     time.Time // when the handshake began
	Reason string    // a clause with the sender's IP address, and no text that the sender has chosen
	Hint   string    // what to do about it
}

// watchHandshake tells the connection what to report if no SMTP session follows the handshake. It goes by what the
// sender offers, because go-smtp discards the handshake's error. It never changes the configuration.
func (c certificates) watchHandshake(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	cert, err := c.choose(hello)
	if err != nil {
		return nil, err
	}

	reason := "the sender gave up after it got this host's certificate"
	hint := "give this host a certificate that it trusts, in secrets/receiver, or stop it from verifying this host's"
	switch {
	case !slices.Contains(hello.SupportedVersions, tls.VersionTLS12) &&
		!slices.Contains(hello.SupportedVersions, tls.VersionTLS13):
		reason = "the sender offers only versions before TLS 1.2"
		hint = "enable TLS 1.2 or later there"
	case !canUse(*hello, cert):
		reason = "the sender and this host have no cipher suite in common"
		hint = "enable a cipher suite with ECDHE and AES-GCM there"
	}

	sender := hello.Conn.(*conn)
	sender.setHandshake(HandshakeFailure{
		At:     time.Now(),
		Reason: fmt.Sprintf("%s reached port 25, but the TLS handshake failed: %s", sender.address, reason),
		Hint:   fmt.Sprintf("if %s is your provider's server, %s", sender.address, hint),
	})
	return nil, nil
}

// HandshakeWatcher is implemented by both readers of this package.
type HandshakeWatcher interface {
	// LastHandshakeFailure returns the newest failure, or the zero value. It is safe for concurrent use.
	LastHandshakeFailure() HandshakeFailure
}
