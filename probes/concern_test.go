package probes

import "testing"

func TestIsUnknownRecipient(t *testing.T) {
	for reply, want := range map[Reply]bool{
		{Code: 550, Enhanced: "5.1.1", Text: "Recipient address rejected: User unknown"}:       true,
		{Code: 550, Enhanced: "5.1.10", Text: "RESOLVER.ADR.RecipientNotFound"}:                true,
		{Code: 550, Enhanced: "5.4.1", Text: "Recipient address rejected: Access denied"}:      true,
		{Code: 550, Enhanced: "5.7.1", Text: "No such user here"}:                              true,
		{Code: 550, Text: "Invalid Recipient"}:                                                 true,
		{Code: 550, Text: "Unrouteable address"}:                                               true,
		{Code: 550, Text: "User <canary+content@example.com> does not exist"}:                  true,
		{Code: 550, Text: "Requested action not taken: mailbox unavailable"}:                   true,
		{Text: "Sorry, no mailbox here by that name."}:                                         true,
		{Code: 450, Enhanced: "4.1.1", Text: "Recipient address rejected: User unknown"}:       false,
		{Code: 550, Enhanced: "5.1.0", Text: "Sender address rejected: User unknown"}:          false,
		{Code: 550, Enhanced: "5.4.1", Text: "No answer from host"}:                            false,
		{Code: 550, Enhanced: "5.7.1", Text: "Recipient address rejected: attachment blocked"}: false,
		{Code: 554, Enhanced: "5.7.0", Text: "Message rejected: unknown file type"}:            false,
		{Code: 552, Enhanced: "5.2.2", Text: "Mailbox full"}:                                   false,
		{}: false,
	} {
		if got := IsUnknownRecipient(reply); got != want {
			t.Errorf("%q: got %t, want %t", reply, got, want)
		}
	}
}
