package smtp

import (
	"errors"
	"strings"
	"testing"

	"mailquorum/internal/secret"
	"mailquorum/probes"
)

func TestQueueIDs(t *testing.T) {
	for text, want := range map[string]string{
		"Ok: queued as 4TfQ3b1Bx2z9sWp":                                                "4TfQ3b1Bx2z9sWp",
		"Ok: queued as 8E2C11F5AB":                                                     "8E2C11F5AB",
		"OK id=1rPgUM-000C7s-2X":                                                       "1rPgUM-000C7s-2X",
		"OK id=1rPgUM-00000000C7s-2XYZ":                                                "1rPgUM-00000000C7s-2XYZ",
		"40GA05rT012345 Message accepted for delivery":                                 "40GA05rT012345",
		"3vkqsh1abc-1 Message accepted for delivery":                                   "3vkqsh1abc-1",
		"OK  1705399204 x12-20020a17090a1f8c00b0028c1.12 - gsmtp":                      "x12-20020a17090a1f8c00b0028c1.12",
		"OK DMARC:Quarantine 1705399204 x12-2002.12 - gsmtp":                           "x12-2002.12",
		"Ok 0100018d1234abcd-1234abcd-12ab-34cd-56ef-123456abcdef-000000":              "0100018d1234abcd-1234abcd-12ab-34cd-56ef-123456abcdef-000000",
		"OK 8tq1v0f4o3n7a2b9c6d5e4f3g2h1i0j9k8l7m6n5":                                  "8tq1v0f4o3n7a2b9c6d5e4f3g2h1i0j9k8l7m6n5",
		"SmtpThread-81242-1705399204@uk-mta-1.uk.mimecast.lan Received OK [M4fW.uk27]": "M4fW.uk27",
		"ok 1705399204 qp 12345":                                                       "12345",
		"Message Queued (C9E2A1F0-1234-4B5C-9D8E-001122334455.1)":                      "C9E2A1F0-1234-4B5C-9D8E-001122334455.1",
		"Message queued with id 1a2b3c4d5e.":                                           "1a2b3c4d5e",
		"<a@b> [InternalId=12345678901234, Hostname=AM0PR05MB1234.eurprd05.prod.outlook.com] 9 bytes in 0.1, 2 KB/sec Queued mail for delivery": "12345678901234",
		"OK":                 "",
		"Message received":   "",
		"id=":                "",
		"queued as \x00\x01": "",
	} {
		if got := queueID(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestReplyIsTakenApart(t *testing.T) {
	for _, c := range []struct {
		msg            string
		enhanced, text string
	}{
		{"2.0.0 Ok: queued", "2.0.0", "Ok: queued"},
		{"5.7.9 one\n5.7.9 two", "5.7.9", "one two"},
		{"one\ntwo", "", "one two"},
		{"4.7.500 busy", "4.7.500", "busy"},
		{"2.0.0", "2.0.0", ""},
		{"6.0.0 no such class", "", "6.0.0 no such class"},
		{"10.0.0.1 said no", "", "10.0.0.1 said no"},
		{"2.1.0.5 no code", "", "2.1.0.5 no code"},
		{"5.1.1 one\n5.2.2 two", "5.1.1", "one 5.2.2 two"},
		{"", "", ""},
		{"a\x00b\x7f\xffc", "", `a\x00b\x7f\xffc`},
		{strings.Repeat("x", 1000), "", strings.Repeat("x", probes.MaxServerText)},
	} {
		r := parseReply(250, c.msg)
		if r.Enhanced != c.enhanced || r.Text != c.text || r.Code != 250 {
			t.Errorf("%q: %+v", c.msg, r)
		}
	}
}

// The rules of classify, as a page; the dialogues show them at work.
func TestClassify(t *testing.T) {
	const e, a = probes.StageEnvelope, probes.StageAuth
	for _, c := range []struct {
		stage probes.Stage
		reply string
		want  probes.Outcome
	}{
		{e, "450 4.3.2 system not accepting messages", probes.Failed},
		{e, "451 4.4.1 no answer from host", probes.Failed},
		{e, "450 4.2.0 mailbox locked", probes.Failed},
		{e, "451 local error", probes.Failed},
		{e, "421 service not available", probes.Failed},
		{e, "451 4.7.1 try again", probes.Throttled},
		{e, "421 too many connections", probes.Throttled},
		{e, "451 4.7.650 The mail server has been temporarily rate limited", probes.Throttled},
		{e, "421 4.7.28 unusual rate of mail", probes.Throttled},
		{e, "450 greylisted", probes.Throttled},
		{e, "452 4.5.3 too many recipients", probes.Throttled},
		{e, "450 4.2.1 The user you are trying to contact is receiving email at a rate that prevents additional messages from being delivered", probes.Throttled},
		{e, "550 5.4.5 Daily user sending limit exceeded", probes.Throttled},
		{e, "550 5.1.90 Your message can't be sent because you've reached your daily limit for message recipients", probes.Throttled},
		{e, "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; Failed to process message", probes.Throttled},
		{e, "432 4.3.2 STOREDRV.ClientSubmit; sender thread limit exceeded", probes.Throttled},
		{a, "432 4.3.2 Concurrent connections limit exceeded", probes.Throttled},
		{a, "432 4.3.2 concurrent connection limit exceeded", probes.Throttled},
		{e, "550 5.4.5 Daily SMTP relay limit exceeded for user", probes.Throttled},
		{e, "450 4.2.1 Peak SMTP relay limit exceeded for customer", probes.Throttled},
		{e, "450 4.3.2 Too many mails (mail bomb), try again in 1 hour(s)", probes.Throttled},
		{e, "421 4.3.2 too many connections from your address", probes.Throttled},
		{e, "421 4.3.2 too many connections", probes.Failed},
		{e, "421 4.3.0 cannot connect to database: too many clients already", probes.Failed},
		{e, "451 4.3.0 Temporary lookup failure: too many open files", probes.Failed},
		{e, "554 5.4.0 Error: too many hops", probes.Failed},
		{e, "554 too many hops, this message is looping (#5.4.6)", probes.Failed},
		{e, `550 Too many "Received" headers - suspected mail loop`, probes.Failed},
		{e, "451 4.7.1 Service unavailable - try again later", probes.Failed}, // Postfix without its milter
		{e, "451 4.7.0 Temporary server error. Please try again later. PRX4", probes.Failed},
		{e, "450 4.7.1 Service unavailable; client [192.0.2.1] blocked using zen.example", probes.Throttled},
		{e, "450 4.7.1 <a@b.test>: Recipient address rejected: Service unavailable", probes.Throttled},
		{e, "554 5.7.1 Service unavailable; Client host [192.0.2.1] blocked using zen.example", probes.Policy},
		{e, "452 4.2.2 full", probes.Policy},
		{e, "552 5.2.2 full", probes.Policy},
		{e, "552 mailbox full", probes.Policy},
		{e, "550 5.7.1 no", probes.Policy},
		{e, "550 5.7.26 unauthenticated mail", probes.Policy},
		{e, "554 blocked, see zen.example", probes.Policy},
		{e, "550 Administrative prohibition", probes.Policy},
		{e, "554 Email rejected due to security policies", probes.Policy},
		{e, "550 relay not permitted", probes.Policy},
		{e, "550 5.1.1 user blocked by spam policy", probes.Failed}, // the code overrides the text
		{e, "550 5.1.1 does not exist", probes.Failed},
		{e, "550 5.0.0 something", probes.Failed},
		{e, "554 transaction failed", probes.Failed},
		{e, "503 bad sequence", probes.Failed},
		{e, "552 5.3.4 message too big", probes.Failed},
		{e, "451 4.5.7 something", probes.Failed}, // the subject is 5
		{probes.StageTLS, "454 4.7.0 TLS not available due to local problem", probes.Failed},
		{probes.StageTLS, "421 4.7.0 too many connections", probes.Throttled},
		{a, "535 5.7.8 no", probes.AuthFailed},
		{a, "535 no", probes.AuthFailed},
		{a, "534 5.7.9 too weak", probes.AuthFailed},
		{a, "454 4.7.0 Temporary authentication failure: Connection lost to authentication server", probes.Failed},
		{a, "454 temporary", probes.Failed},
		{a, "538 5.7.11 encryption required", probes.AuthFailed},
		{a, "504 5.5.4 unrecognized type", probes.AuthFailed},
		{a, "550 5.7.1 blocked", probes.AuthFailed},
		{a, "421 4.7.0 later", probes.Throttled},
		{a, "454 4.7.0 too many login attempts", probes.Throttled},
		{a, "421 4.3.0 internal", probes.Failed},
		{a, "554 5.3.0 internal", probes.Failed},
		{a, "451 local error", probes.Failed},
		{e, "354 go on", probes.Unknown},
		{e, "250 ok", probes.Unknown},
		{e, "999 what", probes.Unknown},
	} {
		code := int(c.reply[0]-'0')*100 + int(c.reply[1]-'0')*10 + int(c.reply[2]-'0')
		got, temporary := classify(c.stage, parseReply(code, c.reply[4:]))
		if got != c.want {
			t.Errorf("%v %s: got %v, want %v", c.stage, c.reply, got, c.want)
		}
		if code/100 == 4 && !temporary {
			t.Errorf("%v %s: not temporary", c.stage, c.reply)
		}
	}
}

func TestSecretsAreStruckOutInEveryForm(t *testing.T) {
	s := newSession(Config{Username: "u", Password: secret.New("p w")}, secret.Secret{}, nil)
	for in, want := range map[string]string{
		"is p w right?": "is <secret> right?",
		"AHUAcCB3 no":   "<secret> no",
		"cCB3 no":       "<secret> no",
		"nothing":       "nothing",
	} {
		if got := s.tap.Redact(in); got != want {
			t.Errorf("%q: %q", in, got)
		}
	}
	long := strings.Repeat("x", probes.MaxServerText-2) + "p w"
	if got := s.newReply(550, long).Text; strings.Contains(got, "p") {
		t.Errorf("a secret at the cut: %q", got)
	}
}

// Servers spell their extensions freely, so a strict client cannot use them.
func TestExtensionsInOtherSpellings(t *testing.T) {
	for said, want := range map[string]string{
		"AUTH=PLAIN LOGIN":                          "AUTH PLAIN LOGIN",
		"auth login plain|starttls ":                "STARTTLS|AUTH LOGIN PLAIN",
		"AUTH=LOGIN|SIZE 5|AUTH PLAIN XOAUTH2":      "SIZE 5|AUTH LOGIN PLAIN XOAUTH2",
		"AUTH\tPLAIN  LOGIN| Pipelining|PIPELINING": "PIPELINING|PIPELINING|AUTH PLAIN LOGIN",
		"AUTH= LOGIN":                               "AUTH LOGIN",
		"AUTH|":                                     "",
	} {
		if got := strings.Join(parseExtensions(strings.Split(said, "|")), "|"); got != want {
			t.Errorf("%q: %q, want %q", said, got, want)
		}
	}
}

func TestGreylisted(t *testing.T) {
	at := func(stage probes.Stage, code int, enhanced, text string) error {
		r := probes.Reply{Code: code, Enhanced: enhanced, Text: text}
		o, _ := classify(stage, r)
		return &probes.Error{Stage: stage, Outcome: o, Reply: r}
	}
	for _, c := range []struct {
		err          error
		says, putOff bool // that it greylists; as one that greylists
	}{
		{at(probes.StageEnvelope, 450, "4.2.0", "Recipient address rejected: Greylisted, see http://postgrey"), true, true},
		{at(probes.StageEnvelope, 451, "4.7.1", "Please try again later"), true, true},
		{at(probes.StageEnvelope, 451, "", "Graylisted, try again in 300 seconds"), true, true},
		{at(probes.StageEnvelope, 451, "4.7.1", "Service unavailable - try again later"), false, true}, // Postfix without its milter
		{at(probes.StageEnvelope, 451, "4.7.500", "Server busy. Please try again later"), false, false},
		{at(probes.StageEnvelope, 450, "4.7.1", "too many messages from your address"), false, false},
		{at(probes.StageEnvelope, 452, "4.3.1", "insufficient system storage"), false, false},
		{at(probes.StageData, 451, "4.7.1", "Try again later"), true, true}, // Rspamd
		{at(probes.StageData, 451, "4.3.0", "queue file write error"), false, true},
		{at(probes.StageData, 451, "", "Temporary failure, please try again later."), false, true},           // OpenBSD's spamd
		{at(probes.StageEnvelope, 450, "4.3.2", "Service currently unavailable"), false, true},               // Postfix's postscreen
		{at(probes.StageEnvelope, 451, "", "Authentication failed: Maximum credits exceeded"), false, false}, // SendGrid
		{at(probes.StageConnect, 450, "4.7.1", "try again later"), false, false},
		{at(probes.StageEnvelope, 550, "5.7.1", "greylist"), false, false},
		{errors.New("greylisted"), false, false},
		{nil, false, false},
	} {
		if says, putOff := probes.IsGreylisted(c.err), probes.IsDeferred(c.err); says != c.says || putOff != c.putOff {
			t.Errorf("%v: %v, %v", c.err, says, putOff)
		}
	}
}
