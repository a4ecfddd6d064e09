package smtp

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"io"
	"net"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

func TestAMisconfiguredRouteIsNeverEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"password in clear": {func(c *Config) { c.TLS = probes.Plain }, "tls: plain would send the password in clear text"},
		"no TLS mode":       {func(c *Config) { c.TLS = "" }, `tls: "": expected implicit, starttls or plain`},
		"no port":           {func(c *Config) { c.Address = host }, "expected host:port"},
		"odd host":          {func(c *Config) { c.Address = "a b:25" }, `"a b" is not a host name`},
		"mechanism":         {func(c *Config) { c.Mechanism = "cram-md5" }, `mechanism: "cram-md5"`},
		"no password":       {func(c *Config) { c.Password = secret.New("") }, "password: missing"},
		"zero in password":  {func(c *Config) { c.Password = secret.New("a\x00b") }, "zero byte"},
		"from":              {func(c *Config) { c.From = "a@b\r\nRCPT TO:<x@y>" }, "from:"},
		"to":                {func(c *Config) { c.To = "" }, "to:"},
		"hello":             {func(c *Config) { c.Hello = "a\r\nMAIL" }, "hello:"},
		"timeout":           {func(c *Config) { c.Timeout = -1 }, "timeout:"},
	} {
		inBubble(t, func(t *testing.T) {
			s := newSite(t)
			c.change(&s.cfg)
			s.cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
				t.Error(name, "was dialled")
				return nil, io.EOF
			}
			_, err := send(t, t.Context(), s.cfg)
			if err == nil || err.Outcome != probes.Unknown || err.Temporary || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: want unknown with %q, got %v", name, c.want, err)
			}
		})
	}
	if _, err := Send(t.Context(), Config{}, Message{}, nil); err == nil || !strings.Contains(err.Error(), "message is empty") {
		t.Errorf("an empty message: %v", err)
	}
}

// Running out of descriptors is this machine's fault.
func TestOurOwnShortageIsUnknown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSite(t)
		s.cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("socket", syscall.EMFILE)}
		}
		if _, err := send(t, t.Context(), s.cfg); err == nil || err.Outcome != probes.Unknown {
			t.Error(err)
		}
	})
}

// No setting of TLSConfig but the few that are named is used.
func TestTheVerificationCannotBeTurnedOff(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSite(t)
		off := &tls.Config{}
		reflect.ValueOf(off).Elem().FieldByName("Insecure" + "SkipVerify").SetBool(true)
		off.MinVersion, off.MaxVersion = tls.VersionTLS10, tls.VersionTLS10
		s.cfg.TLSConfig = off
		if _, err := send(t, t.Context(), s.cfg); err == nil || err.Stage != probes.StageTLS {
			t.Errorf("want a failure of the handshake, got %v", err)
		}
	})
}

// A server's name may be valid in DNS but not in mail.
func TestOddNamesOfServers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for _, name := range []string{"smtp_out.provider.test", "mail.provider.test."} {
			s := newSite(t)
			s.cfg.Address = name + ":587"
			dialled := ""
			s.cfg.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
				dialled = address
				return nil, io.EOF
			}
			if _, err := send(t, t.Context(), s.cfg); dialled == "" {
				t.Errorf("%s was not dialled: %v", name, err)
			}
		}
	})
}

// A signature verifies against the published key, even after gateways change white space. It fails if
// a word changes.
func TestSignatures(t *testing.T) {
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rs, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(rs.Public())
	if err != nil {
		t.Fatal(err)
	}
	id := probes.ID{1}
	letter := message.Message{Canary: probes.Canary{ID: id, Sent: time.Now()}, Tag: probes.NewKey(nil).Tag(id), From: "a@example.org", To: "b@example.com",
		Cluster: "c", Region: "r"}
	for record, key := range map[string]crypto.Signer{
		"v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(ed.Public().(ed25519.PublicKey)): ed,
		"v=DKIM1; k=rsa; p=" + base64.StdEncoding.EncodeToString(spki):                                rs,
	} {
		s := &DKIM{"example.org", "canary", key}
		cfg := Config{Address: "mail.test:25", TLS: probes.Plain, DKIM: s, From: letter.From, To: letter.To}
		_, m, err := prepare(cfg, Message{Content: letter.Bytes()})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			old, new string
			good     bool
		}{{"", "", true}, {"Subject: ", "Subject:   ", true}, {"\r\n\r\n", "\r\nX-Scanned: yes\r\n\r\n", true}, {"Monitor: ", "Monitored: ", false}, {"Subject: ", "Subject: [EXT] ", false}} {
			mail := bytes.Replace(m.Content, []byte(c.old), []byte(c.new), 1)
			got, err := dkim.VerifyWithOptions(bytes.NewReader(mail), &dkim.VerifyOptions{LookupTXT: func(name string) ([]string, error) {
				if name != "canary._domainkey.example.org" {
					t.Errorf("asked for %s", name)
				}
				return []string{record}, nil
			}})
			if err != nil || len(got) != 1 || (got[0].Err == nil) != c.good || got[0].Domain != "example.org" {
				t.Errorf("%.20s, %q for %q: %v, %+v", record, c.new, c.old, err, got)
			}
		}
	}
	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Address: "mail.test:25", TLS: probes.Plain, DKIM: &DKIM{"example.org", "canary", other}, From: letter.From, To: letter.To}
	if _, err := Send(t.Context(), cfg, Message{Content: letter.Bytes()}, nil); err == nil || !strings.Contains(err.Error(), "signing the message") {
		t.Errorf("an ecdsa key: %v", err)
	}
}
