package wire

import (
	"testing"

	"mailquorum/internal/decision/vote"
)

// TestPublic: a server that repeated a password in its reply had it on the status page.
func TestPublic(t *testing.T) {
	for said, want := range map[string]string{
		"535 5.7.8 bad: hunter2":                          "mailbox inbox cannot be read: 535 5.7.8",
		"login: NO [AUTHENTICATIONFAILED] hunter2 is bad": "mailbox inbox cannot be read: login: NO [AUTHENTICATIONFAILED]",
		"hunter2": "mailbox inbox cannot be read",
	} {
		if got := (vote.Fault{Part: vote.PartMailbox, Name: "inbox", Reason: said}).Public(); got != want {
			t.Errorf("%q: %q, want %q", said, got, want)
		}
	}
}
