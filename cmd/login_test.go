package cmd

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/daemon"
	"mailquorum/probes/oauth"
	"mailquorum/setup"
	"mailquorum/tests/fake/graphtest"
)

// desk is a working directory, a tenant on loopback, and a person who opens each sign-in address on the screen.
type desk struct {
	*testing.T
	*graphtest.Tenant
	url      string
	overSSH  bool
	keyboard *os.File
	screen   strings.Builder
}

func newDesk(t *testing.T) *desk {
	t.Chdir(t.TempDir())
	t.Setenv("MAILQUORUM_CONFIG", "mailquorum.yaml")
	t.Setenv("SECRET", graphtest.ClientSecret)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &desk{T: t, Tenant: graphtest.NewTenant(), url: "https://" + l.Addr().String()}
	t.Cleanup(d.Serve(l, "127.0.0.1"))
	d.writeFile("ca.pem", string(d.CA.CertPEM()))
	return d
}

func (d *desk) writeFile(name, content string) {
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		d.Fatal(err)
	}
}

func (d *desk) Write(p []byte) (int, error) {
	if address := regexp.MustCompile(`https://\S+/authorize\?\S+`).Find(p); address != nil {
		browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: d.CA.CertPool()}, DisableKeepAlives: true},
			CheckRedirect: func(r *http.Request, _ []*http.Request) error {
				if !d.overSSH {
					r.URL.Host = "127.0.0.1:" + r.URL.Port() // another test may have this port on ::1
					return nil
				}
				fmt.Fprintf(d.keyboard, "a slip\n%s\n", r.URL)
				return http.ErrUseLastResponse
			}}
		resp, err := browser.Get(string(address))
		if err != nil {
			d.Fatal(err)
		}
		resp.Body.Close()
	}
	return d.screen.Write(p)
}

// run runs a command line, and checks its result and that it shows each text but no secret.
func (d *desk) run(ok bool, line string, want ...string) {
	d.Helper()
	in, keyboard, err := os.Pipe()
	if err != nil {
		d.Fatal(err)
	}
	defer in.Close()
	defer keyboard.Close()
	d.keyboard = keyboard
	d.screen.Reset()
	cmd := New()
	cmd.SetArgs(strings.Fields(line))
	cmd.SetIn(in)
	cmd.SetOut(d)
	cmd.SetErr(d)
	err = cmd.ExecuteContext(d.Context())
	shown := fmt.Sprintln(d.screen.String(), err)
	for _, text := range want {
		if (err == nil) != ok || !strings.Contains(shown, text) || regexp.MustCompile(`token-[A-Z2-7]|PRIVATE KEY|eyJ|canary.{1,3}s.password`).MatchString(shown) {
			d.Fatalf("%s: want success %v and %q:\n%s", line, ok, text, shown)
		}
	}
}

func (d *desk) account() string {
	return fmt.Sprintf(" --provider microsoft --user %s --client-id %s --graph %s --tenant %[3]s/t.test --ca-file ca.pem ", graphtest.User, graphtest.ClientID, d.url)
}

const quietInit = "init --no-controls --listen 127.0.0.1:0"

func TestInitWithACertificate(t *testing.T) {
	d := newDesk(t)
	key := graphtest.NewKey(time.Now().Add(20 * 24 * time.Hour))
	d.writeFile("microsoft.pem", key.PEM())
	d.run(false, quietInit+d.account()+"--key file:microsoft.pem", "AADSTS700027", "upload a valid one", "nothing was written")
	d.Authority.Register(key.Certificate)
	d.run(true, quietInit+d.account()+"--key file:microsoft.pem", "delivered", "New-ManagementScope")
	d.run(true, "config check mailquorum.yaml", "the certificate expires on")
	d.run(false, "login inside", "oauth method is not browser")
	d.run(true, "check", "delivered", "spf=pass", "store.provider.test")
}

func TestLogin(t *testing.T) {
	d := newDesk(t)
	d.run(false, "login microsoft", "1 key", "3 browser", "mailquorum init")
	d.run(true, quietInit+d.account()+"--method browser --no-check", "sign in as "+graphtest.User)
	if scope := d.Authority.LastScope(); scope != d.url+"/Mail.Send "+d.url+"/Mail.ReadWrite offline_access" {
		t.Error(scope)
	}
	d.Authority.RevokeTokens()
	d.run(false, "check", "invalid_grant", "mailquorum login")
	d.overSSH = true
	d.run(true, "login inside", "Try again", "Wrote host-secrets/inside")
	if d.run(true, "check", "delivered"); strings.Contains(d.screen.String(), "cannot save") {
		t.Errorf("before the first start:\n%s", &d.screen)
	}
	if info, err := os.Stat("host-secrets/inside"); err != nil || info.Mode().Perm() != 0o600 {
		t.Error(info, err)
	}
}

// The check of init, and each one before the daemon's first start, uses up a token.
func TestSingleUseRefreshTokens(t *testing.T) {
	d := newDesk(t)
	d.Authority.SingleUse.Store(true)
	d.run(true, quietInit+d.account()+"--method browser", "delivered", "prompt=select_account")
	d.run(true, "check", "delivered")
	d.run(true, "check", "delivered")
}

func TestLoginRefusesSomebodyElse(t *testing.T) {
	d := newDesk(t)
	d.run(true, quietInit+d.account()+"--method browser --no-check", "Wrote")
	d.Authority.Stranger.Store(true)
	d.run(false, "login inside", "nothing was written", "does not open the mailbox of "+graphtest.User)

	d.Authority.Stranger.Store(false)
	d.Authority.RevokeTokens()
	d.Refuse("", http.StatusServiceUnavailable, "")
	d.run(true, "login inside", "cannot show who", "Wrote") // an outage must not keep anybody from signing in
}

func TestInitWithAServiceAccount(t *testing.T) {
	d := newDesk(t)
	key := graphtest.NewKey(time.Now().Add(time.Hour))
	d.Authority.Register(key.Certificate)
	d.writeFile("google.json", key.JSON(d.url+"/token"))
	line := fmt.Sprintf("%s --provider google --user %s --smtp %s --imap %[3]s --ca-file ca.pem --no-check ", quietInit, graphtest.User, strings.TrimPrefix(d.url, "https://"))
	d.run(false, line+"--client-id 1.apps.googleusercontent.com --dry-run", "--client-secret: a secret is needed")
	d.run(true, quietInit+d.account()+"--client-secret env:SECRET --expires 2028-03-31 --dry-run", "method: secret", `expires: "2028-03-31"`)
	d.run(true, line+"--key file:google.json", "Wrote")

	draft, err := setup.NewHost("mailquorum.yaml").ReadDraft("eu", nil)
	if err != nil {
		t.Fatal(err)
	}
	source, err := oauth.New(daemon.Prober{}.OAuthConfig(draft.Nodes["eu"].Accounts["inside"]))
	if err != nil {
		t.Fatal(err)
	}
	if token, err := source.Token(t.Context()); !d.Authority.IsValid(token.RevealValue()) {
		t.Error(err)
	}
}
