package probes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/imap"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// Each reason for refusing a certificate is reported distinctly.
func TestHintOfTLS(t *testing.T) {
	cert := &x509.Certificate{DNSNames: []string{"smtp.example.test\x1b"}, NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1e9, 0)}
	for _, c := range []struct {
		err  error
		want string // part of the hint; empty: none
	}{
		{x509.HostnameError{Certificate: cert, Host: "mail"}, `for other names: smtp.example.test\x1b; check the host in the address, or for an account, set server_name`},
		{x509.UnknownAuthorityError{Cert: cert}, "set ca_file"},
		{x509.UnknownAuthorityError{Cert: cert}, "an intermediate may be missing"},
		{x509.CertificateInvalidError{Cert: cert, Reason: x509.Expired}, "the certificate has expired: renew it"},
		{x509.CertificateInvalidError{Cert: &x509.Certificate{NotBefore: time.Now().Add(time.Hour)}, Reason: x509.Expired}, "is valid only from"},
		{x509.CertificateInvalidError{Cert: cert, Reason: x509.IncompatibleUsage}, "not valid for a server"},
		{errors.New("odd"), "not valid for a server"},
	} {
		err := fmt.Errorf("tls: %w", &tls.CertificateVerificationError{Err: c.err})
		if got := probes.HintOfTLS(err); !strings.Contains(got, c.want) {
			t.Errorf("%v: %q, want %q", err, got, c.want)
		}
	}
	if got := probes.HintOfTLS(errors.New("EOF")); got != "" {
		t.Errorf("a hint for nothing: %q", got)
	}
}

// speakers open a TLS connection to mail.test:1, as the SMTP and the IMAP side do, and return the TLS
// error, if any.
var speakers = map[string]func(ctx context.Context, n *memnet.Network, client *tls.Config) *probes.Error{
	"SMTP": func(ctx context.Context, n *memnet.Network, client *tls.Config) *probes.Error {
		_, err := smtp.Send(ctx, smtp.Config{Address: "mail.test:1", TLS: probes.Implicit, TLSConfig: client, From: "a@b.test", To: "a@b.test", Dial: n.Dial("agent.test")},
			smtp.Message{Content: []byte("x")}, nil)
		return probes.AsError(probes.StageNone, err)
	},
	"IMAP": func(ctx context.Context, n *memnet.Network, client *tls.Config) *probes.Error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		failed := make(chan *probes.Error, 1)
		box := imap.New(reader.Config{Name: "box", Address: "mail.test:1", TLSConfig: client, Username: "u", Password: secret.New("p"), Dial: n.Dial("agent.test")},
			reader.Handler{Failed: func(err *probes.Error) { failed <- err; stop() }})
		if err := box.Run(ctx); err != nil {
			return probes.AsError(probes.StageNone, err)
		}
		return <-failed
	},
}

// SMTP and IMAP apply the same TLS rules: at least version 1.2, the configured name and CA, and a
// client certificate on request.
func TestBothSidesAreSecured(t *testing.T) {
	for side, speak := range speakers {
		for name, c := range map[string]struct {
			server func(*tls.Config, *mailsim.CA)
			client func(*tls.Config, tls.Certificate)
			fails  string // a part of the error; empty: the handshake passes
		}{
			"own CA":                  {nil, nil, ""},
			"the system's CAs":        {nil, func(c *tls.Config, _ tls.Certificate) { c.RootCAs = nil }, "unknown authority"},
			"TLS 1.2":                 {func(c *tls.Config, _ *mailsim.CA) { c.MaxVersion = tls.VersionTLS12 }, nil, ""},
			"TLS 1.1":                 {func(c *tls.Config, _ *mailsim.CA) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 }, nil, "version"},
			"another name":            {nil, func(c *tls.Config, _ tls.Certificate) { c.ServerName = "other.test" }, ""},
			"a name that it has not":  {nil, func(c *tls.Config, _ tls.Certificate) { c.ServerName = "third.test" }, "third.test"},
			"a client certificate":    {wantsCertificate, func(c *tls.Config, own tls.Certificate) { c.Certificates = []tls.Certificate{own} }, ""},
			"no client certificate":   {wantsCertificate, nil, "certificate required"},
			"verification turned off": {nil, func(c *tls.Config, _ tls.Certificate) { c.RootCAs, c.InsecureSkipVerify = nil, true }, "unknown authority"},
		} {
			t.Run(side+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := memnet.NewNetwork()
					ca, err := mailsim.NewCA()
					cert, err2 := ca.Leaf("mail.test", "other.test")
					own, err3 := ca.Leaf("agent.test")
					l, err4 := n.Listen("mail.test:1")
					if err := errors.Join(err, err2, err3, err4); err != nil {
						t.Fatal(err)
					}
					server, client := &tls.Config{Certificates: []tls.Certificate{cert}}, &tls.Config{RootCAs: ca.CertPool()}
					if c.server != nil {
						c.server(server, ca)
					}
					if c.client != nil {
						c.client(client, own)
					}
					met := make(chan tls.ConnectionState, 1)
					go func() {
						defer close(met)
						conn, err := l.Accept()
						if err != nil {
							return
						}
						defer conn.Close()
						if tc := tls.Server(conn, server); tc.Handshake() == nil {
							met <- tc.ConnectionState()
							tc.Write([]byte("goodbye\r\n")) // neither SMTP nor IMAP
						}
					}()
					e := speak(t.Context(), n, client)
					l.Close()
					state, passed := <-met
					<-met // it has ended
					if passed != (c.fails == "") || !passed && (e == nil || !strings.Contains(e.Error(), c.fails)) {
						t.Fatalf("passed %v: %v", passed, e)
					}
					if !passed && e.Hint == "" {
						t.Errorf("no word on what to do about %v", e)
					}
					if want := map[bool]string{true: "mail.test", false: client.ServerName}[client.ServerName == ""]; passed && state.ServerName != want {
						t.Errorf("it asked for %q", state.ServerName)
					}
					if passed && server.ClientAuth != 0 && state.PeerCertificates[0].Subject.CommonName != "agent.test" {
						t.Error("another certificate")
					}
				})
			})
		}
	}
}

func wantsCertificate(c *tls.Config, ca *mailsim.CA) {
	c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, ca.CertPool()
}

func TestTheExpiryIsThatOfTheVerifiedChain(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	valid := func(from, until int) *x509.Certificate {
		return &x509.Certificate{NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, until)}
	}
	leaf, root, ending := valid(-30, 60), valid(-3000, 3000), valid(-3000, 1)

	for name, c := range map[string]struct {
		verified   [][]*x509.Certificate
		end        *x509.Certificate
		isExpiring bool
	}{
		"the intermediate ends first":           {[][]*x509.Certificate{{leaf, ending, root}}, ending, true},
		"the server sends one that is not used": {[][]*x509.Certificate{{leaf, root}}, leaf, false},
		"another chain lasts longer":            {[][]*x509.Certificate{{leaf, ending, root}, {leaf, root}}, leaf, false},
	} {
		f := probes.DescribeHandshake(tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf, ending}, VerifiedChains: c.verified}, nil)
		if !f.NotAfter.Equal(c.end.NotAfter) || f.Expiring.Equal(f.NotAfter) != c.isExpiring || f.IsIssuerExpiring != c.isExpiring {
			t.Errorf("%s: %+v, want the end %v, and expiring = %t", name, f, c.end.NotAfter, c.isExpiring)
		}
	}
}
