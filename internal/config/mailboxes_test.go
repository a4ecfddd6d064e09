package config

import (
	"strings"
	"testing"

	"mailquorum/internal/roster"
)

func TestAPlainAddressUsesTheDomainsApplication(t *testing.T) {
	long := strings.Repeat("x", maxName)
	for fields, sharesToken := range map[string]bool{
		"provider: microsoft, oauth: {method: secret, client_id: app}": true,
		"provider: google, oauth: {method: key}":                       false,
	} {
		f, err := Parse(FileName, []byte(`accounts:
  inside: {username: canary@example.com, `+fields+`}
  `+long+`: {username: canary@example.net, smtp: mail.example.net}
domains:
  example.com:
    account: inside
    outside: [`+long+`]
    mailboxes: [a.b_c@example.com, a.b-c@example.com, `+long+`1@example.com, `+long+`2@example.com]
`))
		if err != nil {
			t.Fatal(err)
		}
		n, err := f.Load("eu", NoSecrets{})
		if err != nil {
			t.Fatal(err)
		}

		users := map[string]bool{}
		for _, r := range n.Routes {
			if r.Variant.Mailbox == 0 {
				continue
			}

			a := n.Accounts[r.To]
			users[a.Username] = true
			if a.Username != r.Recipient || a.SecretName != "inside" || sharesToken != (a.TokenAccount() == "inside") {
				t.Errorf("%s is read as %s, with the secret %s and the token of %s", r.Recipient, a.Username, a.SecretName, a.TokenAccount())
			}
			if !roster.ValidName(r.Name) || !roster.ValidName(a.Name) {
				t.Errorf("a report cannot carry the name %s or %s", r.Name, a.Name)
			}
		}
		if len(users) != 4 {
			t.Errorf("the mailboxes are %v", users)
		}
	}
}
