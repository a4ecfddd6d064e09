package setup

import (
	"slices"
	"strings"
	"testing"
)

// A canary's Received fields show a typo in the gateway's name.
func TestAnotherGatewayChangesTheRoutesThatCrossIt(t *testing.T) {
	const file = `accounts:
  inside:  {username: canary@example.test, smtp: mail.tenant.test, imap: mail.tenant.test}
  outside: {username: canary@outside.test, smtp: mail.outside.test, imap: mail.outside.test}
domains:
  example.test: {account: inside, outside: [outside], gateway: mimecast}
`
	secrets := map[string]string{"inside": "first-password", "outside": "second-password"}
	before := readDraft(t, file, secrets)
	after := readDraft(t, strings.Replace(file, "mimecast", "mimecats", 1), secrets)

	var changed []string
	region := before.Regions()[0]
	for i, r := range after.Nodes[region].Routes {
		was := before.Nodes[region]
		if fingerprint(was, was.Routes[i], before.Secrets, nil) != fingerprint(after.Nodes[region], r, after.Secrets, nil) {
			changed = append(changed, r.Name)
		}
	}
	if want := []string{"example.test-from-outside", "example.test-to-outside"}; !slices.Equal(changed, want) {
		t.Errorf("got %v, want %v", changed, want)
	}
}
