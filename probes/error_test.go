package probes

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestErrorSaysWhereAndWhat(t *testing.T) {
	for want, e := range map[string]*Error{
		"tls: unknown failure":                  {Stage: StageTLS},
		"connect: EOF":                          {Stage: StageConnect, Err: io.EOF},
		"envelope: 451 4.7.1 later":             {Stage: StageEnvelope, Reply: Reply{451, "4.7.1", "later"}},
		"auth: logging in: EOF":                 {Stage: StageAuth, Reply: Reply{Code: 535}, Err: fmt.Errorf("logging in: %w", io.EOF)},
		"none: submitting: the message is lost": {Err: errors.New("submitting: the message is lost")},
	} {
		if e.Error() != want {
			t.Errorf("got %q, want %q", e.Error(), want)
		}
	}
}

func TestAsError(t *testing.T) {
	if AsError(StageTLS, nil) != nil {
		t.Error("no error became one")
	}
	e := &Error{Stage: StageData, Outcome: Failed, Err: io.EOF}
	if AsError(StageTLS, fmt.Errorf("wrapped: %w", e)) != e {
		t.Error("an *Error in the chain is not found")
	}
	got := AsError(StageRetrieve, io.EOF)
	if got.Stage != StageRetrieve || got.Outcome != Unknown || !got.Temporary || !errors.Is(got, io.EOF) {
		t.Errorf("what cannot be classified is no evidence: %+v", got)
	}
}

func TestReplyOnOneLine(t *testing.T) {
	for want, r := range map[string]Reply{
		"": {}, "5.4.4 no host": {Enhanced: "5.4.4", Text: "no host"}, "250": {Code: 250}, "250 ok": {Code: 250, Text: "ok"}, "250 2.0.0": {Code: 250, Enhanced: "2.0.0"},
	} {
		if r.String() != want {
			t.Errorf("%+v: %q", r, r.String())
		}
	}
}

func FuzzClean(f *testing.F) {
	f.Add("plain")
	f.Add("\r\n\x00\xff é")
	f.Add(strings.Repeat("\x01", 1000))
	f.Add(strings.Repeat(" ", MaxServerText-IDChars) + strings.Repeat("o", 40))
	f.Fuzz(func(t *testing.T, s string) {
		c := Clean(s)
		if len(c) > MaxServerText {
			t.Fatalf("%d bytes", len(c))
		}
		for i := range len(c) {
			if c[i] < 0x20 || c[i] > 0x7e {
				t.Fatalf("byte %#x in %q", c[i], c)
			}
		}
		// Cutting or escaping can leave something that has the shape of a MAC, which a second call hides too.
		if hideTags(c) == c && Clean(c) != c {
			t.Fatalf("cleaning %q twice gives %q", c, Clean(c))
		}
	})
}

// Providers' real replies when they refuse our account, sender, plan or login, and when they fail
// themselves. Postmark's come from its API.
func TestRefusal(t *testing.T) {
	const (
		theirs  = Failed
		login   = AuthFailed
		limit   = Throttled
		account = Policy
	)
	for _, c := range []struct {
		at   Stage
		want Outcome
		said string // one a line
	}{
		{StageEnvelope, account, `
			550 5.1.8 Access denied, bad outbound sender
			550 5.7.708 Service unavailable. Access denied, traffic not accepted from this IP.
			550 5.7.750 Service unavailable. Client blocked from sending from unregistered domains
			550 5.2.1 The email account that you tried to reach is disabled. Learn more at https://support.google.com/mail/?p=DisabledUser
			452 4.2.2 The email account that you tried to reach is over quota
			530 5.5.1 Authentication Required. Learn more at https://support.google.com/mail/?p=WantAuthError
			550 5.7.0 Mail relay denied
			550 The from address does not match a verified Sender Identity. Mail cannot be sent until this error is resolved.
			550 Unauthenticated senders not allowed
			550 Sender verify failed
			550 Unroutable sender address
			550 We take no mail from hosts with no reverse DNS
			551 Server access forbidden by invalid RDNS record of your mail server
			554 5.6.0 This mail was scored as spam
			554 5.6.1 Message content rejected
			550 The user's mailfolder is full
			421 Domain sandbox1.mailgun.org is not allowed to send: Please activate your Mailgun account.
			554 5.1.8 Sender Address Blocked
			553 5.7.1 <a@example.com>: Sender address rejected: not owned by user b@example.com
			501 5.1.0 Emetteur invalide. Invalid Sender. OFR004_405 [405]
			550 5.5.0 Le compte du destinataire est bloque. The recipient account is blocked. LPN007_426
			550 5.1.0 <a@example.com> sender rejected. Refer to Error Codes section at https://www.cox.com/email-error-codes.html
			550 5.2.0 Message rejected due to DMARC. Please see http://postmaster.comcast.net/smtp-error-codes.php#DM000001
			550 Outgoing mail from "" has been suspended.
			422 License Expired
			550 5.2.1 This account has been closed
			550 <a@example.com>: Reject due to SPF policy. The originating IP of the message is not permitted by the domain owner
			550 <a@example.com>: Requested mail action aborted: exceeded storage allocation, Quota exceeded
			554 No SMTP service IP address is block listed.
			552 5.2.2 <a@icloud.com>: user is over quota
			552 5.1.1 Boite du destinataire pleine. Recipient overquota. OFR_417 [417]
			451 Open relay not allowed - https://community.mimecast.com/docs/DOC-1369#451 [x]`},
		{StageData, account, `
			554 5.2.0 STOREDRV.Submission.Exception:OutboundSpamException; Failed to process message due to a permanent exception with message WASCL UserAction verdict is not None. Actual verdict is Suspend
			554 5.2.252 SendAsDenied; a@example.com not allowed to send as b@example.com; STOREDRV.Submission.Exception:SendAsDeniedException.MapiExceptionSendAsDenied
			554 Message rejected: Email address is not verified. The following identities failed the check in region EU-WEST-1: a@example.com
			554 Transaction failed: Sending paused for this account.
			554 Sandbox subdomains are for test purposes only. Please add your own domain or add the address to authorized recipients in Account Settings.
			554 The 'From' address you supplied is not a Sender Signature on your account.
			502 5.7.0 Your SMTP account is not yet activated
			552 Your account has been suspended. Please contact us to reactivate
			554 Transaction failed Reject due to policy restrictions. For explanation visit https://www.ionos.com/help/index.php?id=2425
			554 5.7.9 Message not accepted for policy reasons. See https://postmaster.yahooinc.com/error-codes
			550 5.7.0 From address is not one of your addresses`},
		{StageEnvelope, limit, `
			550 5.4.5 Daily user sending limit exceeded.
			450 4.2.1 Peak SMTP relay limit exceeded for customer.
			550 5.1.90 Your message can't be sent because you've reached your daily limit for message recipients
			451 4.7.500 Server busy. Please try again later from [192.0.2.2]. (AS761)
			432 4.3.2 STOREDRV.ClientSubmit; sender thread limit exceeded
			421 4.7.0 [TSS04] Messages from 192.0.2.1 temporarily deferred due to unexpected volume or user complaints - 4.16.55.1
			421 4.7.1 Messages to a@icloud.com deferred due to excessive volume. Try again later
			421 Rate limit reached. Please try again later
			421 Reject due to policy violations
			550 5.4.6 Unusual sending activity detected.
			452 Too many recipients received this hour (throttled)
			452 4.4.5 Messages per second limit exceeded
			454 Throttling failure: Maximum sending rate exceeded
			550 Sender frequency limited. http://service.exmail.qq.com/cgi-bin/help?id=20022&no=1000723
			452 4.1.1 <a@comcast.net> too many recent messages; Try again later
			450 too frequent connects from 192.0.2.1, please try again later.
			550 Domain example.com has exceeded the max defers and failures per hour (5/5 (100%)) allowed
			451 You've exceeded your messaging limits`},
		{StageEnvelope, theirs, `
			550 mx1.spamfilter.example: internal error
			451 relay.blocked-by-policy.example: out of order
			554 a.spam@policy.example: cannot be delivered
			421 4.3.0 Temporary System Problem. Try again later
			421 4.7.0 Temporary System Problem. Try again later
			421 4.4.5 Server busy, try again later.
			451 4.3.0 Mail server temporarily rejected message.
			550 5.1.1 The email account that you tried to reach does not exist. Please try double-checking the recipient's email address
			452 4.3.1 Insufficient system resources (TSTE)
			421 4.3.2 Service not available
			421 4.3.2 The maximum number of concurrent connections per resource forest has exceeded a limit, closing transmission channel. PRX8
			451 4.4.0 Message failed to be replicated: No healthy secondary server available to accept replica at this time.
			451 4.7.0 Temporary server error. Please try again later. PRX4 NextHop:
			451 4.7.700 PFA agent busy, please try again.
			550 5.4.1 [a@example.org]: Recipient address rejected: Access denied
			554 5.4.14 Hop count exceeded - possible mail loop ATTR34
			451 example.yahoo.com Resources temporarily unavailable. Please try again later [#4.16.1].
			554 st11p00im-smtpin013.me.com ESMTP not accepting connections
			451 Requested action aborted: local error in processing
			452 4.3.1 Temporary System Error
			451 Temporary local problem - please try later
			450 4.1.8 <a@example.com>: Sender address rejected: Domain not found
			451 4.3.0 <a@example.com>: Temporary lookup failure
			451 4.3.5 Server configuration problem
			421 4.3.0 cannot connect to the database: too many clients already
			421 4.4.2 connection terminated while the user was looked up
			421 4.4.2 Connection closed while the account was looked up
			554 5.4.7 Message exceeded max time without delivery
			450 Cannot do a reverse DNS lookup now
			554 5.3.0 The spam filter and the virus scanner have crashed
			421 SMTP service is disabled for maintenance`},
		{StageAuth, login, `
			535 5.7.139 Authentication unsuccessful, user is locked by your organization's security defaults policy.
			535-5.7.8 Username and Password not accepted.
			534 5.7.14 Please log in through your web browser and then try again.
			550 User has no permission
			535 Authentication failed: account disabled
			554 5.1.8 Sender Address Blocked
			NO [AUTHENTICATIONFAILED] LOGIN Invalid credentials or IMAP is disabled
			NO [AUTHENTICATIONFAILED] Authentication failed.
			NO [ALERT] Please log in via your web browser: https://support.google.com/mail/accounts/answer/78754 (Failure)
			NO [EXPIRED] That password is not valid any more
			NO [PRIVACYREQUIRED] Connection offers no privacy
			NO [CONTACTADMIN] Please ask the help desk
			NO [AUTHORIZATIONFAILED] No such authorization-ID
			NO Basic authentication is disabled.
			NO authentication failed
			NO AUTHENTICATE failed.`},
		{StageAuth, limit, `
			451 Authentication failed: Maximum credits exceeded
			454 Throttling failure: Daily message quota exceeded
			454 4.7.0 Too many login attempts, please try again later.
			NO [ALERT] Too many simultaneous connections. (Failure)
			NO [UNAVAILABLE] Maximum number of connections from user+IP exceeded (mail_max_userip_connections=16)`},
		{StageAuth, theirs, `
			454 4.7.0 Temporary authentication failure: Connection lost to authentication server
			535 5.7.8 Error: authentication failed: Connection lost to authentication server
			454 4.7.0 Cannot authenticate due to temporary system problem. Try again later.
			421 Service not available
			NO [UNAVAILABLE] Temporary authentication failure. [mail.example.com:2020-06-11 13:56:19]
			NO [UNAVAILABLE] LOGIN Service is temporarily not available
			NO Internal error occurred. Refer to server log for more information.`},
		{StageRetrieve, login, `
			BAD User is authenticated but not connected.
			NO SELECT Unsafe Login. Please contact kefu@188.com for help
			NO [NOPERM] Access denied
			NO [CONTACTADMIN] Mailbox is closed for you`},
		{StageRetrieve, account, `
			NO [OVERQUOTA] Sorry
			BYE Your account has been suspended`},
		{StageRetrieve, limit, `
			BAD Request is throttled. Suggested Backoff Time: 299961 milliseconds
			NO [OVERQUOTA] Account exceeded command or bandwidth limits.
			NO [INUSE] Mailbox in use
			NO [LIMIT] UID FETCH Rate limit hit.`},
		{StageRetrieve, theirs, `
			NO [UNAVAILABLE] UID FETCH Service is temporarily not available
			NO [SERVERBUG] This should not happen
			NO Server Unavailable. 15
			BYE Connection closed due to inactivity
			BYE Server shutting down`},
		{StageRetrieve, Unknown, `
			BAD Command Error. 12
			NO [EXPUNGEISSUED] Some of the requested messages no longer exist
			NO [CANNOT] Not in this mailbox`},
	} {
		for said := range strings.Lines(strings.TrimSpace(c.said)) {
			said = strings.TrimSpace(said)
			if got, hint := ClassifyRefusal(c.at, said); got != c.want {
				t.Errorf("%v %s: %v (%s), want %v", c.at, said, got, hint, c.want)
			}
		}
	}
}

func TestMicrosoftTraps(t *testing.T) {
	for reply, want := range map[string]string{
		"550 5.7.236 Your message can't be sent because your tenant has exceeded its daily limit":                      "100 outside recipients",
		"550 5.7.68 TenantInboundAttribution; Direct Send not allowed for this organization from unauthorized sources": "another domain",
		"550 5.7.520 Access denied, Your organization does not allow external forwarding.":                             "mail flow rule",
		"451 4.7.500 Server busy. Please try again later from [192.0.2.2].":                                            "connector",
	} {
		if o, hint := ClassifyRefusal(StageEnvelope, reply); o.Weight() != WeightAccount || !strings.Contains(hint, want) {
			t.Errorf("%s: %v, %q", reply, o, hint)
		}
	}
}

func TestOnlyASendingLimitAdvisesTheDailyLimit(t *testing.T) {
	for _, c := range []struct {
		at      Stage
		outcome Outcome
		hint    string
		replies string
	}{
		{StageEnvelope, Throttled, HintOfSendingLimit, `
			450 Requested mail action not taken: mailbox unavailable Mail send limit exceeded.
			550 Outgoing mail quota exceeded
			550 5.7.1 Email limit reached
			550 You have reached your limit of 50 emails
			450 4.7.1 <DATA>: Data command rejected: Sending limit exceeded
			451 4.7.1 Rate limit exceeded`},
		{StageEnvelope, Throttled, HintOfLimit, `
			421 4.7.0 Too many connections from your address
			550 Domain example.com has exceeded the max emails per hour (100/100) allowed
			421 4.7.27 Your email has been rate limited because SPF authentication didn't pass
			450 4.2.1 This user is receiving mail at a rate that prevents further deliveries`},
		{StageAuth, Throttled, HintOfLimit, `454 4.7.0 Too many login attempts, please try again later.`},
		{StageRetrieve, Throttled, HintOfLimit, `NO [LIMIT] UID FETCH Rate limit hit.`},
		{StageEnvelope, Policy, HintOfFullMailbox, `552 Mail quota exceeded`},
		{StageEnvelope, Failed, "", `
			452 4.3.1 Mail queue limit exceeded
			452 4.3.1 Outgoing mail limit of the queue exceeded
			421 4.3.2 Mail server at max capacity
			450 Organization send limit exceeded
			552 5.3.4 Message size exceeds the send limit`},
	} {
		for reply := range strings.Lines(strings.TrimSpace(c.replies)) {
			reply = strings.TrimSpace(reply)
			if outcome, hint := ClassifyRefusal(c.at, reply); outcome != c.outcome || hint != c.hint {
				t.Errorf("%s: got %v and %q, want %v and %q", reply, outcome, hint, c.outcome, c.hint)
			}
		}
	}
}
