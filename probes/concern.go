package probes

import (
	"regexp"
	"slices"
	"strings"
)

// Concern is what a refusal is about, by its words. Who refused, and whom else, may overrule that.
type Concern uint8

// The concerns.
const (
	ConcernsMail    Concern = iota // any mail on this path: a policy, a blocklist, a failure
	ConcernsSender                 // the sender's login, quota or address
	ConcernsMailbox                // the recipient's mailbox is full
)

// ConcernOf returns what a reply to an envelope, or the reply in a bounce, is about.
func ConcernOf(r Reply) Concern {
	switch _, hint := ClassifyBounce(r); hint {
	case "", hintRelay:
		return ConcernsMail
	case HintOfFullMailbox:
		return ConcernsMailbox
	}
	return ConcernsSender
}

var (
	dnsPattern       = regexp.MustCompile(`(?i)\b(spf|dkim|dmarc)\b|\b5\.7\.2[0-7]\b|\b5\.1\.8\b|domain not found`)
	blocklistPattern = regexp.MustCompile(
		`(?i)(block|black|deny|ban).?list|blocked using|\blisted\b|\b(rbl|dnsbl|spamhaus|reputation)\b`)
)

// CitesDNS reports whether a reply gives a reason that the sender's DNS records decide (RFC 7372).
func CitesDNS(reply string) bool { return dnsPattern.MatchString(reply) }

// CitesBlocklist reports whether a reply says that the sending server is on a blocklist.
func CitesBlocklist(reply string) bool { return blocklistPattern.MatchString(reply) }

// unknownRecipientPattern has the words of the servers that give no enhanced code for that, or an unspecific one.
var unknownRecipientPattern = regexp.MustCompile(`(?i)` +
	`(unknown|invalid|no such|unrout[ea]*ble|non-?existent) (local )?(user|recipient|mailbox|address|account)|` +
	`\b(user|recipient|mailbox|address|account)( \S+)? (is |was )?(unknown|not found|does ?n[o']t exist)|` +
	`no mailbox|mailbox unavailable|not a valid (user|recipient|mailbox)`)

// IsUnknownRecipient reports whether a reply to an envelope, or the reply in a bounce, refuses a mail for good because
// its recipient does not exist (RFC 3463 section 3.2).
func IsUnknownRecipient(r Reply) bool {
	text := strings.ToLower(r.Text)
	switch {
	case r.Code > 0 && r.Code < 500, strings.HasPrefix(r.Enhanced, "4."):
		return false
	case slices.Contains([]string{"5.1.1", "5.1.3", "5.1.6", "5.1.10"}, r.Enhanced):
		return true
	case r.Enhanced == "5.4.1": // of Exchange Online's directory-based edge blocking
		return strings.Contains(text, "recipient address rejected")
	}
	return unknownRecipientPattern.MatchString(text) && !strings.Contains(text, "sender")
}

// sesDeliverer matches the hosts from which Amazon SES delivers mail. A bounce for an address on its suppression list
// comes from amazonses.com itself.
var sesDeliverer = regexp.MustCompile(`(?i)\.smtp-out\.([\w-]+\.)?amazonses\.com\.?$`)

// RefusingHost returns the host whose reply a bounce quotes, given its Reporting-MTA and Remote-MTA (RFC 3464 sections
// 2.2.2 and 2.3.5), or "" if the bounce does not name that host. isRemote says that it is the next server.
//
// Without a Remote-MTA, the reply counts as the reporter's own. That is a cautious guess, which no text may repeat.
// Amazon SES is known to quote the next server without naming it (lhost-amazonses-05 to -21 in
// github.com/sisimai/set-of-emails).
func RefusingHost(reporter, remote string) (host string, isRemote bool) {
	if remote != "" || sesDeliverer.MatchString(reporter) {
		return remote, true
	}
	return reporter, false
}
