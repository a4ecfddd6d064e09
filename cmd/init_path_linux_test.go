package cmd

import (
	"strings"
	"testing"

	"mailquorum/internal/demo"
)

// A terminal needs real time.
func TestInitAsksForThePath(t *testing.T) {
	h, _ := newHostOnInternet(t)
	person := h.runAtTerminal(h.initInside())
	person.answer("Name of the gateway, or none [gateway.test]", "")

	answerAccount := func(domain, password string) {
		person.answer("Address of an outside account", "canary@"+domain)
		person.answer("SMTP server", "mail."+domain+":465")
		person.answer("IMAP server", "mail."+domain+":993")
		person.answer("Password of canary@"+domain, password)
	}
	answerAccount("outside-1.test", "a typo")
	person.answer("Correct your answers?", "")
	answerAccount("outside-1.test", demo.Password)
	person.expect("With a second one")
	answerAccount("outside-2.test", demo.Password)

	person.answer("past the gateway (Enter for none)", "canary@tenant.test")
	person.answer("PagerDuty integration key", "")
	person.answer("Mail address for tickets", "")
	person.answer("URL of a dead-man switch", "")
	h.must(<-person.done)
	if !strings.Contains(h.read(h.file), wholePath) {
		t.Errorf("the file is:\n%s", h.read(h.file))
	}
}

func TestInitAsksForTheProviderBehindAGateway(t *testing.T) {
	h, n := newHostOnInternet(t)
	n.DNS.SetMX(demo.Domain, "us-smtp-inbound-1.mimecast.com")
	person := h.runAtTerminal("init --dry-run --no-controls --region eu --user canary@example.test --password env:PASSWORD --listen " + h.listen + firstOutside)

	person.answer("Provider of the mailbox behind the gateway", "google")
	person.expect("the gateway is Mimecast")
	person.answer("Address of an outside account", "")
	person.answer("such as canary@example.test.test-google-a.com", "")
	person.answer("PagerDuty integration key", "")
	person.answer("Mail address for tickets", "")
	person.answer("URL of a dead-man switch", "")
	person.expect("inside: {username: canary@example.test, provider: google}")
	h.must(<-person.done)
}
