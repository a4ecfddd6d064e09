package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/secret"
)

func TestLinksWorkFromElsewhere(t *testing.T) {
	for _, c := range []struct{ region, http, want string }{
		{"", "", ""},
		{"", "listen: 'localhost:9310'", ""},
		{"", "listen: '[::1]:9310'", ""},
		{"", "listen: '192.0.2.7:9310'", "http://192.0.2.7:9310"},
		{"", "listen: ':9310'", "http://eu.example.net:9310"},
		{"", "url: 'https://ops.example.net/mail/'", "https://ops.example.net/mail"},
		{", url: 'https://eu.example.net'", "url: 'https://ops.example.net'", "https://eu.example.net"},
	} {
		text := fmt.Sprintf("regions: {eu: {address: eu.example.net%s}}\nhttp: {%s}\n", c.region, c.http)
		if got := goodWith(t, text).load(t, "eu").URL; got != c.want {
			t.Errorf("%s: %q, want %q", text, got, c.want)
		}
	}
}

func TestDefaults(t *testing.T) {
	n := goodWith(t, "destinations: {on-call: {type: pagerduty}}").load(t, "eu")
	f := n.File
	a := n.Accounts["inside"]

	expectLines(t, []string{
		fmt.Sprint(f.Log, f.Alerts, f.Timing.Interval, f.Timing.Deadline),
		fmt.Sprintf("%s %s %s", n.Region.Listen, n.Region.MeshListen, n.LocalURL),
		fmt.Sprintf("%s %s %s %v", a.Address, a.SMTPTLS, a.IMAPTLS, a.Folders),
		n.Destinations[0].URL,
		fmt.Sprint(n.Controls[0].Address, " ", n.Controls[1].Address, " ", n.Controls[2].Address),
	}, `
		{info auto} {[on-call] [] 2m0s 1m0s 1h0m0s} 2m0s 5m0s
		127.0.0.1:9310 :7946 http://127.0.0.1:9310
		canary@example.com implicit implicit [INBOX]
		https://events.pagerduty.com
		192.0.2.1:53 www.example.net:443 https://example.net/`)
}

func TestServersOfAccounts(t *testing.T) {
	for fields, want := range map[string]string{
		`smtp: "a.example:587", imap: "a.example:143"`:                "a.example:587 starttls a.example:143 starttls",
		`smtp: "2001:db8::1", imap: "[2001:db8::1]"`:                  "[2001:db8::1]:465 implicit [2001:db8::1]:993 implicit",
		`provider: google`:                                            "smtp.gmail.com:465 implicit imap.gmail.com:993 implicit",
		`smtp: smtp.mail.me.com, imap: imap.mail.me.com`:              "smtp.mail.me.com:587 starttls imap.mail.me.com:993 implicit",
		`provider: microsoft, oauth: {method: secret, client_id: id}`: "https://graph.microsoft.com https://graph.microsoft.com",
	} {
		d := directory{FileName: "accounts: {a: {username: c@example.com, " + fields + "}}\ndomains: {example.com: {account: a}}"}
		a := d.parse(t).Accounts["a"]
		got := strings.Fields(fmt.Sprintln(a.SendServer(), a.SMTPTLS, a.ReadServer(), a.IMAPTLS))
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

func TestEndpointsOfOAuth(t *testing.T) {
	const microsoft = "https://login.microsoftonline.com/example.com/oauth2/v2.0/token"
	for fields, want := range map[string]string{
		"provider: microsoft, oauth: {method: key, client_id: id}": microsoft + " [https://graph.microsoft.com/.default]",
		"provider: microsoft, oauth: {method: browser, client_id: id}": microsoft +
			" [https://graph.microsoft.com/Mail.Send https://graph.microsoft.com/Mail.ReadWrite offline_access]",
		"smtp: smtp.office365.com, imap: outlook.office365.com, oauth: {method: secret, client_id: id}": microsoft +
			" [https://outlook.office365.com/.default]",
		"graph: 'https://graph.microsoft.us', oauth: {method: key, client_id: id, tenant: 'https://login.microsoftonline.us/t'}": "" +
			"https://login.microsoftonline.us/t/oauth2/v2.0/token [https://graph.microsoft.us/.default]",
		"provider: google, oauth: {method: browser, client_id: id}": "https://oauth2.googleapis.com/token [https://mail.google.com/]",
		"provider: google, oauth: {method: key}":                    " [https://mail.google.com/]",
	} {
		d := directory{FileName: "accounts: {a: {username: c@example.com, " + fields + "}}\ndomains: {example.com: {account: a}}"}
		o := d.parse(t).Accounts["a"].OAuth
		if got := fmt.Sprint(o.Endpoint, " ", o.Scopes); got != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

// needRecorder is a Source that records the secrets for which it is asked.
type needRecorder struct {
	NoSecrets
	needs map[string]Need
}

func (r needRecorder) Secret(need Need) (secret.Secret, error) {
	r.needs[need.Name] = need
	return secret.Secret{}, ErrElsewhere
}

func (d directory) needsOf(t *testing.T, region string) map[string]Need {
	t.Helper()
	r := needRecorder{needs: map[string]Need{}}
	if _, err := d.parse(t).Load(region, r); err != nil {
		t.Fatal(err)
	}
	return r.needs
}

// TestRegionNeedsOnlyTheSecretsOfItsJobs: these needs decide to whom a secret is sealed.
func TestRegionNeedsOnlyTheSecretsOfItsJobs(t *testing.T) {
	d := goodWith(t, `
accounts:
  inside: {username: canary@example.com, provider: migadu, logins: {us: {username: us@example.com}}}
  outside: {username: canary@mailbox.org}
domains:
  example.com: {account: inside}
routes:
  direct: {from: outside, to: inside, mx: example.com, dkim_selector: s, regions: [ap]}
dead_man: {}
regions:
  eu: {address: mon1.example.net, jobs: coordinator}
  us: {}
  ap: {}`)

	var got []string
	for _, region := range []string{"eu", "us", "ap"} {
		got = append(got, fmt.Sprint(region, " ", sortedNames(d.needsOf(t, region))))
	}
	expectLines(t, got, `
		eu [api-token dead-man dead-man.eu on-call on-call.webhook]
		us [inside.us]
		ap [direct.dkim inside outside]`)
}

// TestNeedNamesAllServers: an edit that could send a secret to somebody else changes what it is bound to.
func TestNeedNamesAllServers(t *testing.T) {
	const servers = "smtp: a.example, imap: a.example"
	const oauth = "oauth: {method: secret, client_id: id, "
	var seen []string
	for _, fields := range []string{
		servers,
		"smtp: b.example, imap: a.example",
		"smtp: a.example, imap: b.example",
		"smtp: 'a.example:466', imap: a.example",
		servers + ", server_name: b.example",
		servers + ", " + oauth + "endpoint: 'https://a.example/token'}",
		servers + ", " + oauth + "endpoint: 'https://b.example/token'}",
		"graph: 'https://a.example', " + oauth + "tenant: t}",
		"graph: 'https://b.example', " + oauth + "tenant: t}",
	} {
		d := directory{FileName: "accounts: {a: {username: c@example.com, " + fields + "}}\ndomains: {example.com: {account: a}}"}
		bound := d.needsOf(t, "local")["a"].Servers
		if slices.Contains(seen, bound) {
			t.Errorf("%s: bound to %q, like an account with other servers", fields, bound)
		}
		seen = append(seen, bound)
	}
}

func TestLoadRefusesAnUnknownRegion(t *testing.T) {
	if _, err := goodWith(t, "").parse(t).Load("mars", NoSecrets{}); err == nil {
		t.Error("no error")
	}
}

func TestNodePrintsNoSecrets(t *testing.T) {
	n := goodWith(t, "").load(t, "eu")
	if n.Accounts["inside"].Secret.RevealValue() != "marker-inside" || n.Destinations[0].Secret.Empty() {
		t.Fatal("the secrets were not loaded")
	}

	var out bytes.Buffer
	for _, v := range []any{n, *n, *n.Accounts["inside"], n.Destinations} {
		fmt.Fprintf(&out, "%v %+v %#v %s\n", v, v, v, v)
		slog.New(slog.NewTextHandler(&out, nil)).Info("configuration", "value", v)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("configuration", "value", v)
		_ = json.NewEncoder(&out).Encode(v) // some cannot be encoded
	}
	if strings.Contains(out.String(), "marker") {
		t.Errorf("a secret is printed:\n%s", &out)
	}
}

// Mail that bounces at such a relay must not be called lost, although the sender's mailbox is read.
func TestOnlySomeRelaysReturnBounces(t *testing.T) {
	for server, want := range map[string]int{"email-smtp.eu-west-1.amazonaws.com": 1, "smtp.postmarkapp.com": 0} {
		f, err := Parse(FileName, []byte(`accounts:
  inside: {username: canary@example.com, provider: migadu}
  relay: {username: key, address: canary@example.net, smtp: `+server+`}
  bounces: {username: canary@example.net, imap: mail.example.net}
domains:
  example.com: {account: inside, outside: [relay]}
`))
		if err != nil {
			t.Fatal(err)
		}
		if got := f.bounceAccounts(f.Services[0].Routes[0], ""); len(got) != want || !strings.HasSuffix(f.Accounts["relay"].SMTP, ":587") {
			t.Errorf("%s: bounces go to %v, want %d accounts, and port 587", f.Accounts["relay"].SMTP, got, want)
		}
	}
}
