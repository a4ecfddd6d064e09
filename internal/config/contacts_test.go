package config

import (
	"fmt"
	"testing"
)

func TestWhichServersAreTheUsersOwn(t *testing.T) {
	for _, c := range []struct {
		host, rest string
		want       bool
	}{
		{"localhost", "", true},
		{"192.168.1.5", "", true},
		{"mail.corp.test", "", true},
		{"exchange.corp.local", "", true},
		{"mail.corp.test", "providers: {corp.test: {support: +1 555 0100}}", false},
		{"mail.bigcorp.test", "", false},
		{"smtp.gmail.com", "", false},
	} {
		const file = "accounts: {inside: {username: canary@corp.test, smtp: %s, imap: %[1]s}}\n" +
			"domains: {corp.test: {account: inside}}\n%s"
		f, err := Parse(FileName, fmt.Appendf(nil, file, c.host, c.rest))
		if err != nil {
			t.Fatal(err)
		}
		if own := f.Contacts().OwnServers; (own[f.Services[0].Provider] == c.host) != c.want {
			t.Errorf("with %s %s, the own servers are %v, want it among them = %t", c.host, c.rest, own, c.want)
		}
	}
}
