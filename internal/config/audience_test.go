package config

import (
	"slices"
	"strings"
	"testing"
)

func TestWhichAccountsMayMailACustomer(t *testing.T) {
	f, err := Parse(FileName, []byte(`accounts:
  a:     {username: canary@a.test, smtp: mail.host.test, imap: mail.host.test}
  b:     {username: canary@b.test, smtp: mail.host.test, imap: mail.host.test}
  out-1: {username: canary@out-1.test, smtp: mail.out-1.test, imap: mail.out-1.test}
  out-2: {username: canary@out-2.test, smtp: mail.out-2.test, imap: mail.out-2.test}
domains:
  a.test:     {account: a, outside: [out-1]}
  b.test:     {account: b, outside: [out-2]}
  alias.test: {account: b, address: canary@alias.test, outside: [out-2]}
`))
	if err != nil {
		t.Fatal(err)
	}

	for domains, want := range map[string]string{
		"a.test":            "a out-1 out-2",
		"alias.test":        "out-1 out-2", // its mailbox is also another domain's
		"alias.test b.test": "b out-1 out-2",
		"":                  "out-1 out-2",
	} {
		isOwn := func(service string) bool {
			return slices.ContainsFunc(strings.Fields(domains), func(d string) bool { return strings.HasPrefix(service, d+"-") })
		}

		var senders []string
		routes := f.ListMailRoutes(isOwn)
		for _, s := range f.Services {
			for _, r := range s.Routes {
				if routes[r.Name] {
					senders = append(senders, r.From)
				}
			}
		}
		if got := strings.Join(slices.Compact(slices.Sorted(slices.Values(senders))), " "); got != want {
			t.Errorf("the senders for %q are %q, want %q", domains, got, want)
		}
	}
}
