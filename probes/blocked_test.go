package probes

import (
	"strconv"
	"strings"
	"testing"
)

func TestABlockedAccountGetsItsCause(t *testing.T) {
	for reply, cause := range map[string]string{
		"550 5.1.8 Access denied, bad outbound sender AS(42004)":                                       "outbound spam policy",
		"554 5.2.0 STOREDRV.Submission.Exception:OutboundSpamException; Failed to process message":     "Restricted entities",
		"550 5.1.90 Your message can't be sent because you've reached your daily limit for recipients": "outbound spam policy",
		"550 5.7.233 Your message can't be sent because your tenant exceeded its daily limit":          "whole tenant",
		"550 5.7.232 Your message can't be sent because your trial tenant has exceeded its limit":      "trial tenant",
		"550 5.7.705 Service unavailable. Access denied, tenant has exceeded threshold":                "compromised",
		"550 5.7.708 Service unavailable. Access denied, traffic not accepted from this IP.":           "new and trial",
		"554 5.5.0 Relay Access denied":                "Proofpoint Essentials",
		"550 5.4.5 Daily user sending limit exceeded.": "Google's daily",

		"550 5.0.0 Message rejected.  See https://support.google.com/mail/answer/69585 for more information.":  "own filter",
		"550 5.7.1 Message rejected. For more information, go to https://support.google.com/mail/answer/69585": "own filter",

		"554 Message rejected: Email address is not verified. The following identities failed the check":  "sandbox",
		"454 Throttling failure: Daily message quota exceeded":                                            "200 in the sandbox",
		"554 Message rejected: Sending paused for this account.":                                          "bounced",
		"554 Message rejected: Sending suspended for this account.":                                       "bounced",
		"554 Access denied: User `arn:aws:iam::1:user/a' is not authorized to perform `ses:SendRawEmail'": "IAM",

		"554 Your account is on probation and domains are limited to 100 messages / hour.":                "Mailgun limits",
		"421 Domain example.org is not allowed to send: recipient limit exceeded, try again after Sunday": "Mailgun limits",
		"421 Domain sandbox1.mailgun.org is not allowed to send: Please activate your Mailgun account.":   "not activated",
		"554 Sandbox subdomains are for test purposes only.":                                              "authorized recipients",
		"451 Authentication failed: Maximum credits exceeded":                                             "SendGrid plan",
		"550 The from address does not match a verified Sender Identity.":                                 "Sender Authentication",
		"403 You are not authorized to send from that email address":                                      "Sender Authentication",
		"554 The 'From' address you supplied is not a Sender Signature on your account.":                  "Postmark",
		"554 While your account is pending approval, all recipient addresses must share the same domain":  "request approval",
	} {
		for _, stage := range []Stage{StageConnect, StageEnvelope, StageData} {
			if o, hint := ClassifyRefusal(stage, reply); o.Weight() != WeightAccount || !strings.Contains(hint, cause) {
				t.Errorf("%s at %v: %v, %q; want %q", reply, stage, o, hint, cause)
			}
		}
		if hint := ExplainBlock(reply); !strings.Contains(hint, cause) {
			t.Errorf("%s is explained as %q, want %q", reply, hint, cause)
		}

		code, _ := strconv.Atoi(reply[:3])
		if concern := ConcernOf(Reply{Code: code, Text: reply[4:]}); concern != ConcernsSender {
			t.Errorf("a bounce with %s has the concern %d, and could count as an outage", reply, concern)
		}
	}
}

// A report has only the codes of a bounce.
func TestABlockIsExplainedByItsCodes(t *testing.T) {
	for codes, cause := range map[string]string{"554 5.5.0": "Proofpoint", "550 5.4.5": "Google", "5.7.233": "whole tenant"} {
		if hint := ExplainBlock(codes); !strings.Contains(hint, cause) {
			t.Errorf("%s is explained as %q, want %q", codes, hint, cause)
		}
	}
}

func TestSimilarRepliesAreNoBlocks(t *testing.T) {
	for _, reply := range []string{
		"554 5.7.1 <a@example.com>: Relay access denied",
		"553 5.1.8 Domain of sender address a@example.com does not exist",
		"554 5.5.0 Error: transaction failed",
		"421 4.4.5 Server busy, try again later.",
		"535 5.7.8",
		"553 5.1.8",
		"",
	} {
		if hint := ExplainBlock(reply); hint != "" {
			t.Errorf("%s is explained as %q", reply, hint)
		}
	}
}
