package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// typicalFile is the file that the format was designed for, word for word.
const typicalFile = `accounts:
  inside:    {username: canary@example.com, smtp: mail.example.com, imap: mail.example.com}
  outside-1: {username: canary@fastmail.com}          # servers and daily limit from the table of providers
  outside-2: {username: canary@mailbox.org}
domains:
  example.com: {account: inside, outside: [outside-1, outside-2], gateway: mimecast}
destinations:
  on-call: {type: pagerduty}                          # url: for the EU, or a test
  room:    {type: slack}
alerts: {page: [on-call, room], ticket: [room]}       # a domain may have its own
regions:                                              # without it: this host alone
  eu-west:  {address: mon1.example.net}
  us-east:  {address: mon2.example.net}
  ap-south: {address: mon3.example.net}
  sa-east:  {}                                        # only calls out
`

// expectLines compares lines with those of a text, whose indentation does not count.
func expectLines(t *testing.T, got []string, text string) {
	t.Helper()
	var want []string
	for line := range strings.Lines(strings.TrimSpace(text)) {
		want = append(want, strings.TrimSpace(line))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func describeRoutes(n *Node) (lines []string) {
	for _, r := range n.Routes {
		lines = append(lines, fmt.Sprintf("%s: %s -> %s, read in %s, bounces in %v", r.Name, r.Sender, r.Recipient, r.To, r.Bounces))
	}
	return lines
}

func TestTypicalFile(t *testing.T) {
	f := directory{FileName: typicalFile}.parse(t)
	n, err := f.Load("sa-east", NoSecrets{})
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, s := range f.Services {
		got = append(got, fmt.Sprintf("%s: %q at %s, %d routes, every %v, %v", s.Name, s.Title, s.Provider, len(s.Routes), s.Interval, s.Alerts))
	}
	for _, name := range sortedNames(f.Accounts) {
		a := f.Accounts[name]
		got = append(got, fmt.Sprintf("%s: %s, %s, %s", name, a.Provider, a.SMTP, a.IMAP))
	}
	for _, name := range f.RegionNames("") {
		got = append(got, fmt.Sprintf("%s: %s %q", name, f.Regions[name].Jobs, f.Regions[name].Address))
	}
	expectLines(t, append(got, describeRoutes(n)...), `
		example.com-inbound: "Mail to example.com" at mimecast, 2 routes, every 2m20s, {[on-call room] [room] 2m0s 1m0s 1h0m0s}
		example.com-outbound: "Mail from example.com" at mimecast, 2 routes, every 4m0s, {[on-call room] [room] 2m0s 1m0s 1h0m0s}
		example.com-internal: "Mail within example.com" at mimecast, 1 routes, every 16m0s, {[on-call room] [room] 2m0s 1m0s 1h0m0s}
		inside: example.com, mail.example.com:465, mail.example.com:993
		outside-1: fastmail, smtp.fastmail.com:465, imap.fastmail.com:993
		outside-2: mailbox.org, smtp.mailbox.org:465, imap.mailbox.org:993
		ap-south: both "mon3.example.net:7946"
		eu-west: both "mon1.example.net:7946"
		sa-east: agent ""
		us-east: both "mon2.example.net:7946"
		example.com-from-outside-1: canary@fastmail.com -> canary@example.com, read in inside, bounces in [outside-1]
		example.com-from-outside-2: canary@mailbox.org -> canary@example.com, read in inside, bounces in [outside-2]
		example.com-content-from-outside-1: canary@fastmail.com -> canary+content@example.com, read in inside, bounces in [outside-1]
		example.com-content-from-outside-2: canary@mailbox.org -> canary+content@example.com, read in inside, bounces in [outside-2]
		example.com-to-outside-1: canary@example.com -> canary@fastmail.com, read in outside-1, bounces in [inside]
		example.com-to-outside-2: canary@example.com -> canary@mailbox.org, read in outside-2, bounces in [inside]
		example.com-internal: canary@example.com -> canary@example.com, read in inside, bounces in [inside]`)
}

// TestProviderOfServices: services share their incidents exactly if they share a provider.
func TestProviderOfServices(t *testing.T) {
	f := goodWith(t, `
accounts:
  a: {username: canary@a.example, smtp: out.host.co.uk, imap: in.host.co.uk}
  b: {username: canary@b.example, smtp: "smtp.host.co.uk:587", imap: in.host.co.uk}
  c: {username: canary@c.example, provider: google}
  d: {username: canary@d.example, smtp: smtp.gmail.com, imap: imap.gmail.com}
  e: {username: canary@e.example, provider: google}
  f: {username: canary@f.example, smtp: 192.0.2.7, imap: 192.0.2.7}
  out: {username: canary@posteo.de}
  ses: {username: AKIA, address: canary@a.example, smtp: email-smtp.eu-west-1.amazonaws.com, provider: ses}
domains:
  a.example: {account: a}
  b.example: {account: b}
  c.example: {account: c}
  d.example: {account: d}
  e.example: {account: e, gateway: mimecast}
  f.example: {account: f}
routes:
  inward: {from: out, to: e}
  named: {from: out, to: e, provider: other}
  no-domain: {from: out, to: out}
  outward: {from: e, to: out}
  relay: {from: ses, to: e}`).parse(t)

	var got []string
	for _, s := range f.Services {
		got = append(got, s.Name+" "+s.Provider)
	}
	expectLines(t, got, `
		a.example-internal host.co.uk
		b.example-internal host.co.uk
		c.example-internal google
		d.example-internal google
		e.example-internal mimecast
		f.example-internal f.example
		inward mimecast
		named other
		no-domain posteo
		outward mimecast
		relay ses`)
}

func TestLongDomainsGetDistinctNames(t *testing.T) {
	prefix := strings.Repeat("a", 60) + "."
	outside := strings.Repeat("o", maxName)
	f := goodWith(t, fmt.Sprintf(`
accounts:
  inside: {username: canary@example.com, provider: fastmail}
  %[2]s: {username: canary@mailbox.org}
domains:
  %[1]sone.example: {account: inside, outside: [%[2]s], address: canary@%[1]sone.example}
  %[1]stwo.example: {account: inside, outside: [%[2]s], address: canary@%[1]stwo.example}`, prefix, outside)).parse(t)

	checkNames(t, f)
	// The name is part of the history, so it must never change.
	if got, want := f.Services[0].Name, strings.Repeat("a", 49)+"-e91221-inbound"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAliasOfADomain(t *testing.T) {
	n := goodWith(t, `
domains:
  example.net: {account: inside, outside: [outside], address: "probe+{tag}@example.net"}`).load(t, "eu")

	expectLines(t, describeRoutes(n), `
		example.net-from-outside: canary@example.org -> probe+{tag}@example.net, read in inside, bounces in [outside]
		example.net-content-from-outside: canary@example.org -> probe+{tag}@example.net, read in inside, bounces in [outside]
		example.net-to-outside: probe@example.net -> canary@example.org, read in outside, bounces in [inside]
		example.net-internal: probe@example.net -> probe+{tag}@example.net, read in inside, bounces in [inside]`)
}

func TestAudienceOfServices(t *testing.T) {
	f := goodWith(t, `
destinations: {on-call: {type: pagerduty}, team: {type: pagerduty}, room: {type: slack}}
alerts: {page: [on-call], ticket: [room], slow: 5m}
domains:
  example.com:
    account: inside
    title: London
    alerts: {page: [team], for: 0s}
    maintenance: [{from: "2027-03-06 22:00", until: "2027-03-07 02:00"}]
routes:
  large: {from: outside, to: inside, alerts: {ticket: []}}
  other: {from: outside, to: outside}
providers:
  example.com:
    maintenance: [{from: "2027-04-01T12:00:00+02:00", until: "2027-04-01 11:00"}]`).parse(t)

	var got []string
	for _, s := range f.Services {
		line := fmt.Sprintf("%s %q %v", s.Name, s.Title, s.Alerts)
		for _, w := range s.Maintenance {
			line += fmt.Sprintf(", %s for %v", w.Start.Format("Jan 2 15:04"), w.End.Sub(w.Start))
		}
		got = append(got, line)
	}
	expectLines(t, got, `
		example.com-internal "Mail within London" {[team] [room] 0s 5m0s 1h0m0s}, Mar 6 22:00 for 4h0m0s, Apr 1 10:00 for 1h0m0s
		large "" {[on-call] [] 2m0s 5m0s 1h0m0s}, Apr 1 10:00 for 1h0m0s
		other "" {[on-call] [room] 2m0s 5m0s 1h0m0s}`)
}

// withLogins returns a file with one route, whose two accounts have these logins.
func withLogins(t *testing.T, inside, outside, route string) directory {
	return goodWith(t, fmt.Sprintf(`
accounts:
  inside: {username: canary@example.com, provider: migadu, logins: {%s}}
  outside: {username: canary@mailbox.org, logins: {%s}}
domains: {}
routes:
  in: {from: outside, to: inside, %s}`, inside, outside, route))
}

func TestRegionHasItsOwnLogin(t *testing.T) {
	d := withLogins(t, "us: {username: u7, address: us@example.com}", "", "")
	d["secrets/inside.us"] = "marker-us"

	var got []string
	for _, region := range []string{"eu", "us"} {
		n := d.load(t, region)
		a := n.Accounts["inside"]
		got = append(got, fmt.Sprintf("%s with %s, shared: %v", a.Username, a.Secret.RevealValue(), a.IsShared))
		got = append(got, describeRoutes(n)...)
	}
	expectLines(t, got, `
		canary@example.com with marker-inside, shared: true
		in: canary@mailbox.org -> canary@example.com, read in inside, bounces in [outside]
		u7 with marker-us, shared: false
		in: canary@mailbox.org -> us@example.com, read in inside, bounces in [outside]`)
}

// TestCredentialDomains: two regions are in one domain if one expired password can stop both.
func TestCredentialDomains(t *testing.T) {
	const us = "us: {username: us@example.com}"
	const ap = "ap: {username: ap@example.com}"
	for _, c := range []struct{ name, inside, outside, route, want string }{
		{"all shared", "", "", "", "map[]"},
		{"the sender is shared", us, "", "", "map[]"},
		{"one region is apart", us, us, "", "map[ap:ap eu:ap us:us]"},
		{"all are apart", us + ", " + ap, us + ", " + ap, "", "map[ap:ap eu:eu us:us]"},
		{"joined through a third", us, ap, "", "map[]"},
		{"the sender does not log in", us, "", "mx: example.com", "map[ap:ap eu:ap us:us]"},
		{"only its voters count", us, us, "regions: [eu, ap]", "map[]"},
	} {
		f := withLogins(t, c.inside, c.outside, c.route).parse(t)
		if got := fmt.Sprint(f.RosterService(f.Services[0]).Credentials); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// TestDigestFollowsThePath: a host that runs an old version keeps its vote unless the mail's path has changed.
func TestDigestFollowsThePath(t *testing.T) {
	text := withLogins(t, "", "", "title: Mail").parse(t).Text
	digestAfter := func(old, edited string) string {
		if !strings.Contains(string(text), old) {
			t.Fatalf("the file has no %q", old)
		}
		f := directory{FileName: strings.Replace(string(text), old, edited, 1)}.parse(t)
		return f.RosterService(f.Services[0]).Digest
	}

	before := digestAfter("", "")
	for _, c := range []struct {
		old, edited string
		changes     bool
	}{
		{"title: Mail", "title: Mail, mx: example.com", true},
		{"title: Mail", "title: Mail, recipient: alias@example.com", true},
		{"provider: migadu", "provider: posteo", true},
		{"canary@mailbox.org", "other@mailbox.org", true},
		{"title: Mail", "title: Inbound", false},
		{"provider: migadu", "provider: migadu, keep: 1h", false},
		{"logins: {}", "logins: {us: {username: us@example.com}}", false},
		{"mon1.example.net", "new.example.net", false},
	} {
		if changes := digestAfter(c.old, c.edited) != before; changes != c.changes {
			t.Errorf("%s: the digest changes: %v", c.edited, changes)
		}
	}
}

// TestALimitSlowsOnlyItsAccountsRoutes has three regions.
func TestALimitSlowsOnlyItsAccountsRoutes(t *testing.T) {
	const ownLogins = ", logins: {us: {username: us@example.com}, ap: {username: ap@example.com}}"
	for _, c := range []struct {
		account, more string
		interval      time.Duration
		reserve       int
	}{
		{"username: c@example.com, provider: migadu", "", 190 * time.Second, 77},
		{"username: c@example.com, provider: migadu", "interval: 30s", 190 * time.Second, 77},
		{"username: c@example.com, provider: migadu", "interval: 1h", time.Hour, 220},
		{"username: c@example.com, provider: migadu, daily_limit: 100", "", 23 * time.Minute, 11},
		{"username: c@example.com, provider: migadu, daily_limit: 5000", "interval: 30s", 30 * time.Second, 673},
		{"username: c@gmail.com", "", 270 * time.Second, 56},
		{"username: c@gmail.com, daily_limit: 0", "", 2 * time.Minute, freeReserve},
		{"username: c@example.com, provider: google" + ownLogins, "", 2 * time.Minute, 446},
	} {
		const text = "accounts: {a: {%s}, b: {username: b@example.org, smtp: example.org}}\ndomains: {}\nroutes: {r: {from: a, to: a}, s: {from: b, to: a}}\n%s"
		f := goodWith(t, fmt.Sprintf(text, c.account, c.more)).parse(t)
		s := f.RosterService(f.Services[0])
		if s.Interval != c.interval || s.Routes[0].Reserves[0].Size != c.reserve {
			t.Errorf("%s, %s: every %v with the reserves %v, want %v and %d", c.account, c.more, s.Interval, s.Routes[0].Reserves, c.interval, c.reserve)
		}
		if relayed := f.Services[1].Interval; c.more == "" && relayed != 140*time.Second {
			t.Errorf("%s: the relay sends every %v", c.account, relayed)
		}
	}
}

func TestContentCanariesNeverSlowDownThePlainOnes(t *testing.T) {
	parse := func(content string) *File {
		f, err := Parse(FileName, []byte(`accounts:
  inside: {username: canary@example.com, provider: migadu}
  relay: {username: key, address: canary@example.net, provider: postmark}
domains:
  example.com: {account: inside, outside: [relay]}
content: `+content))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}

	without := parse("{enabled: false}").Services[0]
	for _, content := range []string{"{}", "{interval: 1s}"} {
		s := parse(content).Services[0]
		if s.Interval != without.Interval || s.ContentInterval != 29*time.Minute || without.Variants != nil {
			t.Errorf("content: %s gives plain canaries every %v, and content every %v", content, s.Interval, s.ContentInterval)
		}
	}

	n, err := parse("{}").Load("", NoSecrets{})
	if err != nil {
		t.Fatal(err)
	}
	if r := n.Routes[1]; r.Sender != "canary-content@example.net" || r.Recipient != "canary@example.com" {
		t.Errorf("a relay sends content from %s to %s", r.Sender, r.Recipient)
	}
}

// A filter that ignores plus suffixes must still tell the content canaries from the plain ones.
func TestARelaySendsContentFromAnotherLocalPart(t *testing.T) {
	f, err := Parse(FileName, []byte(`accounts:
  inside: {username: canary@example.com, provider: migadu}
  relay: {username: key, address: ops+canary@example.net, smtp: smtp.example.net}
  bounces: {username: ops+canary@example.net, imap: imap.example.net}
domains:
  example.com: {account: inside, outside: [relay]}
`))
	if err != nil {
		t.Fatal(err)
	}
	n, err := f.Load("", NoSecrets{})
	if err != nil {
		t.Fatal(err)
	}

	plain, content := n.Routes[0], n.Routes[1]
	if content.Sender != "ops-content@example.net" || len(content.Bounces) > 0 || len(plain.Bounces) != 1 {
		t.Errorf("content comes from %s, with bounces in %v; those of plain mail are in %v", content.Sender, content.Bounces, plain.Bounces)
	}
}

func TestWhereAlertsGo(t *testing.T) {
	const (
		file = `accounts:
  inside: {username: canary@example.com, smtp: mail.example.com, imap: mail.example.com}
  second: {username: canary@example.org, smtp: mail.example.com, imap: mail.example.com}
  relay: {username: canary@example.net, smtp: smtp.example.net}
domains:
  example.com: {account: inside}
  example.org: {account: second%s}
destinations: {ops: %s}
%s`
		mail = "{type: mail, to: ops@example.net}"
		chat = "{type: slack}"

		asTickets = "alerts go to ops (with a ticket's severity"
	)

	for name, c := range map[string]struct {
		otherDomain, destination, alerts string
		want                             string // about example.com
		needsMailbox                     bool
	}{
		"no page":                    {"", chat, "alerts: {ticket: [ops]}", asTickets, false},
		"an empty page":              {"", mail, "alerts: {page: [], ticket: [ops]}", "alerts go to nobody", false},
		"another domain's page":      {", alerts: {page: [ops]}", chat, "alerts: {ticket: [ops]}", "alerts go to nobody", false},
		"another domain's empty one": {", alerts: {page: []}", chat, "alerts: {ticket: [ops]}", "alerts go to nobody", false},
		"another domain's ticket":    {", alerts: {ticket: [ops]}", chat, "", asTickets, false},
		"a single pager":             {"", "{type: pagerduty}", "", "alerts go to ops,", false},
		"mail without a relay":       {"", mail, "", asTickets, true},
		"mail with a relay":          {", outside: [relay]", mail, "", asTickets, false},
		"mail under page":            {"", mail, "alerts: {page: [ops]}", "alerts go to ops,", true},
	} {
		f, err := Parse(FileName, fmt.Appendf(nil, file, c.otherDomain, c.destination, c.alerts))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := f.Describe()[0]; !strings.Contains(got, c.want) {
			t.Errorf("%s: no %q in %q", name, c.want, got)
		}
		if strings.Contains(f.Warnings.Error(), MonitoredMailboxWarning) != c.needsMailbox {
			t.Errorf("%s: the warnings are:\n%v", name, f.Warnings)
		}
	}
}
