package mailsim

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"time"
)

const year = 365 * 24 * time.Hour

// CA is a certificate authority whose key exists only in memory.
type CA struct {
	cert *x509.Certificate
	key  any
}

// NewCA returns a certificate authority with a new key, valid for ten years.
func NewCA() (*CA, error) {
	root, err := issue(nil, &x509.Certificate{
		Subject:               pkix.Name{CommonName: "mailquorum mailsim CA"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(10 * year),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	})
	return &CA{cert: root.Leaf, key: root.PrivateKey}, err
}

// CertPool returns the CA's certificate, for tls.Config.RootCAs.
func (ca *CA) CertPool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.cert)
	return pool
}

// CertPEM returns the CA's certificate in PEM.
func (ca *CA) CertPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})
}

// Leaf issues a server or client certificate for host names and IP addresses, valid for a year.
func (ca *CA) Leaf(names ...string) (tls.Certificate, error) {
	return ca.issueLeaf(time.Now().Add(-time.Hour), time.Now().Add(year), names)
}

// LeafUntil is Leaf with an end of the caller's choice.
func (ca *CA) LeafUntil(notAfter time.Time, names ...string) (tls.Certificate, error) {
	return ca.issueLeaf(time.Now().Add(-time.Hour), notAfter, names)
}

// Expiring issues a certificate that is a year old, and has that much time left.
func (ca *CA) Expiring(left time.Duration, names ...string) (tls.Certificate, error) {
	return ca.issueLeaf(time.Now().Add(-year), time.Now().Add(left), names)
}

// Expired issues a certificate that expired an hour ago.
func (ca *CA) Expired(names ...string) (tls.Certificate, error) {
	return ca.Expiring(-time.Hour, names...)
}

func (ca *CA) issueLeaf(notBefore, notAfter time.Time, names []string) (tls.Certificate, error) {
	template := &x509.Certificate{
		NotBefore:   notBefore,
		NotAfter:    notAfter,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}

	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	if len(names) > 0 {
		template.Subject.CommonName = names[0]
	}

	cert, err := issue(ca, template)
	cert.Certificate = append(cert.Certificate, ca.cert.Raw)
	return cert, err
}

// issue creates a certificate with a new key. It is self-signed if ca is nil.
func issue(ca *CA, template *x509.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}

	ca = cmp.Or(ca, &CA{cert: template, key: key})
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		return tls.Certificate{}, err
	}

	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}
