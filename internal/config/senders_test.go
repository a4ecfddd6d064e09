package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhatASendersOwnerMayRead(t *testing.T) {
	const file = `accounts:
  a:     {username: canary@a.test, smtp: mail.host.test, imap: mail.host.test}
  b:     {username: canary@b.test, smtp: mail.host.test, imap: mail.host.test}
  out:   {username: canary@out.test, smtp: mail.out.test, imap: mail.out.test}
  relay: {username: relay, address: news@b.test, smtp: mail.relay.test}
domains:
  a.test:     {account: a, outside: [out, relay]}
  b.test:     {account: b}
  alias.test: {account: b, address: canary@alias.test}
`
	const all = "anything"
	for _, c := range []struct{ more, from, to, want string }{
		{"", "canary@out.test", "ops@staff.test", all},
		{"", "canary@a.test", "ops@staff.test", "a.test-inbound a.test-outbound a.test-internal"},
		{"", "canary@a.test", "ops@A.test", all},
		{"", "canary@alias.test", "ops@a.test", "alias.test-internal b.test-internal"},
		{"", "news@b.test", "ops@staff.test", "b.test-internal"}, // its bounces go there
		{"", "unknown@out.test", "ops@staff.test", ""},
		{"http: {public_by_domain: false}\n", "canary@a.test", "ops@staff.test", all},
	} {
		f, err := Parse(FileName, []byte(file+c.more))
		if err != nil {
			t.Fatal(err)
		}
		n := &Node{File: f, Accounts: map[string]*NodeAccount{}}
		for _, s := range f.Services {
			for _, r := range s.Routes {
				n.Accounts[r.From] = &NodeAccount{Account: *f.Accounts[r.From]}
				n.Routes = append(n.Routes, NodeRoute{Route: *r})
				if r.Sender == "" {
					n.Routes[len(n.Routes)-1].Sender = f.Accounts[r.From].Address
				}
			}
		}

		got := all
		if services, isLimited := n.ListSenders().Limit(c.from, c.to); isLimited {
			got = strings.Join(services, " ")
		}
		if got != c.want {
			t.Errorf("%sa mail from %s to %s may tell of %q, want %q", c.more, c.from, c.to, got, c.want)
		}
	}
}

func TestTooManyMailedCustomersGetAWarning(t *testing.T) {
	for limit, want := range map[int]bool{20: true, 1000: false} {
		file := fmt.Sprintf("accounts:\n  out: {username: canary@out.test, smtp: mail.out.test, daily_limit: %d}\n", limit)
		domains, destinations := "domains:\n", "alerts: {page: [ops]}\ndestinations:\n  ops: {type: slack}\n"
		for i := range 4 {
			file += fmt.Sprintf("  c%d: {username: canary@c%[1]d.test, smtp: mail.host.test, imap: mail.host.test}\n", i)
			domains += fmt.Sprintf("  c%d.test: {account: c%[1]d, outside: [out], alerts: {page: [desk%[1]d]}}\n", i)
			destinations += fmt.Sprintf("  desk%d: {type: mail, to: desk%[1]d@elsewhere.test}\n", i)
		}

		f, err := Parse(FileName, []byte(file+domains+destinations))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(fmt.Sprint(f.Warnings), "4 customers get their alerts by mail"); got != want {
			t.Errorf("with a daily_limit of %d, the warnings are: %v", limit, f.Warnings)
		}
	}
}
