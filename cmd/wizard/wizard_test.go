package wizard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"mailquorum/internal/config"
	"mailquorum/setup"
	"mailquorum/tests/fake/graphtest"
)

// After a failed canary, init asks again and suggests the last answers. Without a terminal, the suggestion
// stands in for what a person types.
func TestAnswersIncludeTheClientID(t *testing.T) {
	t.Setenv("SECRET", graphtest.ClientSecret)
	cmd := &Console{Command: &cobra.Command{}}
	cmd.SetContext(t.Context())
	cmd.SetIn(strings.NewReader(""))
	flags := AccountFlags{user: graphtest.User, provider: "microsoft", oauth: oauthFlags{clientSecret: "env:SECRET"}}
	typed := AccountFlags{oauth: oauthFlags{clientID: graphtest.ClientID}}

	answers, err := askAccount(cmd, setup.NewSketch(setup.Host{}), "inside", flags, typed)
	if err != nil || answers.oauth.clientID != graphtest.ClientID {
		t.Errorf("got the client ID %q and the error %v, want %q", answers.oauth.clientID, err, graphtest.ClientID)
	}
}

func TestNewAccountNamesDoNotClash(t *testing.T) {
	const long = "a-very-long-name-of-a-customer.co"
	f := &config.File{Accounts: map[string]*config.Account{}}
	for _, ending := range []string{".uk", ".za", ".nz"} {
		name := newAccountName(f, long+ending)
		if f.Accounts[name] != nil || config.NameFrom(name) != name {
			t.Errorf("%s gets the name %s", long+ending, name)
		}
		f.Accounts[name] = &config.Account{}
	}
}

func TestDomainAddFollowsTheFirstDomainOfTheFile(t *testing.T) {
	f, err := config.Parse("mailquorum.yaml", []byte(`
accounts:
  own: {username: canary@own.test, smtp: mail.own.test, imap: mail.own.test}
  customer: {username: ann@customer.test, smtp: mail.customer.test, imap: mail.customer.test}
domains:
  own.test: {account: own}
  customer.test: {account: customer}
`))
	if err != nil {
		t.Fatal(err)
	}
	if mailbox, account := suggestMailbox(f, "new.test"), f.AccountNames()[0]; mailbox != "canary@new.test" || account != "own" {
		t.Errorf("the mailbox is %s, and the first account is %s", mailbox, account)
	}
}

func TestTheHostsZoneIsFound(t *testing.T) {
	link := filepath.Join(t.TempDir(), "localtime")
	if err := os.Symlink("../usr/share/zoneinfo/Australia/Sydney", link); err != nil {
		t.Fatal(err)
	}

	for tz, want := range map[string]string{
		"unset":                                 "Australia/Sydney",
		":" + link:                              "Australia/Sydney",
		"America/New_York":                      "America/New_York",
		":/usr/share/zoneinfo/posix/Asia/Tokyo": "Asia/Tokyo",
		"":                                      "",
		"Etc/UTC":                               "",
		"Local":                                 "",
		"CET-1CEST,M3.5.0,M10.5.0/3":            "",
	} {
		t.Setenv("TZ", tz)
		if tz == "unset" {
			os.Unsetenv("TZ")
		}
		if got := findHostZone(link); got != want {
			t.Errorf("zone with TZ=%s is %q, want %q", tz, got, want)
		}
	}
}

func TestDomainAddFindsTheAccountWithTheSameServers(t *testing.T) {
	f, err := config.Parse("mailquorum.yaml", []byte(`
accounts:
  hosted: {username: canary@hosted.test, provider: fastmail}
  own: {username: canary@own.test, smtp: "smtp.own.test:587", imap: imap.own.test}
domains:
  hosted.test: {account: hosted}
  own.test: {account: own}
`))
	if err != nil {
		t.Fatal(err)
	}

	w := accountWizard{former: &setup.Draft{File: f}}
	for servers, want := range map[[2]string]*config.Account{
		{"SMTP.own.test", ""}:                  f.Accounts["own"],
		{"smtp.own.test:587", "imap.own.test"}: f.Accounts["own"],
		{"smtp.own.test:465", ""}:              nil,
		{"smtp.own.test", "imap.other.test"}:   nil,
		{"smtp.other.test", "imap.own.test"}:   nil,
		{f.Accounts["hosted"].SMTP, ""}:        nil,
	} {
		w.flags.smtp, w.flags.imap = servers[0], servers[1]
		if got := w.findSameServers(); got != want {
			t.Errorf("the account of %q is %+v, want %+v", servers, got, want)
		}
	}

	for server, want := range map[string]config.TLSMode{
		"smtp.own.test:587": config.StartTLS, "imap.own.test:993": config.Implicit, "smtp.own.test:465": "",
	} {
		if got := w.findExistingTLSMode(server); got != want {
			t.Errorf("the TLS mode of %s is %q, want %q", server, got, want)
		}
	}
}

func TestInitRefusesALoginThatCouldNotBeUsed(t *testing.T) {
	cmd := &Console{Command: &cobra.Command{}}
	cmd.SetIn(strings.NewReader(""))
	for _, c := range []struct{ user, password, want string }{
		{"", "12345678", "--login-user: an answer is needed"},
		{"a:b", "12345678", "without a colon"},
		{"a\nb", "12345678", "without a colon"},
		{strings.Repeat("a", 65), "12345678", "at most 64 characters"},
		{strings.Repeat("a", 64), "1234567", "8 to 72 characters"},
		{"ann", strings.Repeat("x", 73), "8 to 72 characters"},
		{"ann", "12345678", "--login-cert: an answer is needed"},
	} {
		t.Setenv("PASSWORD", c.password)
		_, err := loginFlags{user: c.user, password: "env:PASSWORD", host: "status.test"}.ask(cmd, "")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q with the password %q: got the error %v, want %q", c.user, c.password, err, c.want)
		}
	}
}
