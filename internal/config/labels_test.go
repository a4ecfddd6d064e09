package config

import (
	"strings"
	"testing"

	"mailquorum/internal/secret"
)

// password is a source whose secrets all have one value.
type password struct {
	NoSecrets
	value string
}

func (p password) Secret(need Need) (secret.Secret, error) {
	if need.IsOptional {
		return p.NoSecrets.Secret(need)
	}
	return secret.New(p.value), nil
}

func TestOnlyLabelsAndCommentsNeedNoRestart(t *testing.T) {
	const file = `accounts:
  inside: {username: a@example.test, smtp: mail.example.test, imap: mail.example.test}
  other: {username: b@other.test, smtp: mail.other.test, imap: mail.other.test}
domains:
  example.test: {account: inside, title: Old}
routes:
  relay: {from: other, to: inside}
`
	load := func(text, value string) *Node {
		f, err := Parse(FileName, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		n, err := f.Load("eu", password{value: value})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	before := load(file, "secret")
	for _, c := range []struct {
		old, new, secret string
		want             bool
	}{
		{"Old", "New, users: Everyone", "secret", true},
		{", title: Old", "", "secret", true},
		{"to: inside", "to: inside, title: Relay, users: Sales", "secret", true},
		{"routes:", "# a note\nhttp: {public_help: Call 4711.}\nroutes:", "secret", true},
		{"Old", "New", "another", false},
		{"Old", "New, gateway: acme", "secret", false},
		{"imap: mail.other.test", "imap: imap.other.test", "secret", false},
		{"routes:", "zone: Europe/London\nroutes:", "secret", false},
		{"routes:", "http: {public_listen: \":9312\"}\nroutes:", "secret", false},
	} {
		if got := load(strings.Replace(file, c.old, c.new, 1), c.secret).DiffersOnlyInLabels(before); got != c.want {
			t.Errorf("with %q for %q and the password %q: DiffersOnlyInLabels() = %v, want %v", c.new, c.old, c.secret, got, c.want)
		}
	}
}
