package probes

import "testing"

// The named replies are shortened from public bug reports and from Sisimai's lists.
func TestFailsAuthentication(t *testing.T) {
	for _, reply := range []Reply{
		// Gmail.
		{550, "5.7.26", "Your email has been blocked because the sender is unauthenticated."},
		{550, "5.7.26", "It fails to pass SPF checks. To best protect our users from 550-5.7.26 spam, it is blocked"},
		{550, "5.7.1", "Unauthenticated email from example.com is not accepted due to domain's 550-5.7.1 DMARC policy."},
		{550, "5.7.30", "This mail has been blocked because DKIM does not pass."},
		{550, "5.7.30", "Your email has been blocked because DKIM authentication didn’t pass for this message."},
		// GoDaddy.
		{550, "5.7.1", "SPF unauthorized mail is prohibited."},
		// Microsoft.
		{550, "5.7.509", "Access denied, sending domain example.com does not pass DMARC verification"},
		{550, "5.7.515", "Access denied, sending domain EXAMPLE.JP doesn't meet the required authentication level."},
		// Yahoo, iCloud, GMX and Mimecast.
		{550, "5.7.9", "Yahoo requires all senders to authenticate with either SPF or DKIM."},
		{554, "5.7.1", "[HME1] This message was blocked for failing both SPF and DKIM authentication checks"},
		{550, "", "Reject due to SPF policy. The originating IP of the message is not permitted by the domain owner"},
		{550, "", "DKIM Sender Invalid - envelope rejected"},
		// policyd-spf, OpenDMARC and RFC 7372.
		{550, "5.7.23", "<a@example.com>: Recipient address rejected: Message rejected due to: SPF fail - not authorized."},
		{550, "5.7.1", "rejected by DMARC policy for example.com"},
		{550, "5.7.20", "No passing DKIM signature found"},
		{550, "5.7.24", "SPF validation error"},
		// Others.
		{550, "5.1.0", "192.0.2.222 is not allowed to send from <example.net> per it's SPF Record"},
		{550, "5.5.0", "SPF: 192.0.2.1 is not allowed to send mail."},
		{550, "5.7.1", "Refused (spf=pass dkim=fail dmarc=fail)"},
		{0, "5.7.26", ""},
		{0, "", "SPF check failed"},
	} {
		if !FailsAuthentication(reply) {
			t.Errorf("%q is not recognised", reply)
		}
	}
}

func TestOtherRefusalsDoNotFailAuthentication(t *testing.T) {
	for _, reply := range []Reply{
		{},
		{550, "5.7.1", "Message rejected as spam (spf=pass dkim=pass)"},
		{550, "5.7.1", "Message rejected as spam (spf=softfail dkim=fail)"},
		{550, "5.7.1", "Attachments are not allowed, although SPF and DKIM passed"},
		{550, "5.7.1", "Policy violation (spf=pass dkim=none)"},
		{554, "5.7.1", "Client host blocked using zen.spamhaus.org (spf=fail)"},
		{421, "4.7.28", "Gmail has detected an unusual rate of mail originating from your DKIM domain"},
		{550, "5.4.300", "Message expired -> 421 4.7.27 rate limited because SPF authentication didn't pass"},
		{451, "4.7.24", "SPF validation failed"},
		{0, "4.7.26", "must pass either SPF or DKIM validation"},
		{550, "5.7.25", "Reverse DNS validation failed"},
		{550, "5.7.27", "Sender address has null MX"},
		{550, "5.1.8", "Access denied, bad outbound sender"},
		{554, "", "Transaction failed: Duplicate header 'DKIM-Signature'."},
		{550, "", "Delivery failed at spf.example.com"},
		{550, "", "Unauthenticated senders not allowed"},
		{550, "5.7.1", "Unauthenticated mail relay not allowed"},
		{550, "5.7.1", "Blocked by SpamAssassin: DKIM invalid"},
		{535, "5.7.8", "Authentication failed"},
	} {
		if FailsAuthentication(reply) {
			t.Errorf("%q is taken for a failure of SPF, DKIM or DMARC", reply)
		}
	}
}
