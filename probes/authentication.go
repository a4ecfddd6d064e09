package probes

import (
	"regexp"
	"strings"
)

// The patterns of FailsAuthentication. TestFailsAuthentication has the providers' replies.
var (
	// repeatedCodes matches the codes that begin each further line of a long reply, in the middle of its sentences.
	repeatedCodes = regexp.MustCompile(`\s+5\d\d[ -](5\.\d+\.\d+)?\s*`)

	// asides give no reason for a refusal: checks that have not failed, the name of a header, Gmail's motive, and an IP
	// address, whose dots would seem to end a sentence.
	asides = regexp.MustCompile(
		`\b((spf|dkim|dmarc)\W+(and |checks? )?)+(pass(ed)?|ok|none|neutral)\b|dkim-signature|users from spam|(\d+\.){3}\d+`)

	otherReasons = regexp.MustCompile(
		`\b(spam\w*|unsolicited|virus|malware|score|rate|quota)\b|ratelimit|throttl|too many (e?mails|messages)`)

	// authenticationCodes are those of RFC 7372 section 3 without that for reverse DNS, and Microsoft's two.
	authenticationCodes = regexp.MustCompile(`^5\.7\.(2[0-46]|509|515)$`)

	authenticationWords = regexp.MustCompile(
		`(spf|dkim|dmarc)\W+(policy|reject)|(due to|because of|by|per) (spf|dkim|dmarc)\b|unauthenticated e?mail from|` +
			wordPairPattern(`spf|dkim|dmarc|sender policy framework`,
				`(soft|hard)?fail\w*|invalid|bad|missing|violat\w+|permerror|unauth\w+|require[sd]|must|`+
					`no (valid|passing)|(not|\w+n['’]t) (pass|have|aligned|allow\w*|authori[sz]ed?|permit\w*)`))
)

// FailsAuthentication reports whether a reply refuses mail for good because its sender's domain fails SPF, DKIM or
// DMARC. A spam filter, a blocklist or a rate limit does not count, even if it mentions those.
func FailsAuthentication(r Reply) bool {
	if r == (Reply{}) || r.Code != 0 && r.Code < 500 || strings.HasPrefix(r.Enhanced, "4") {
		return false
	}

	text := strings.ToLower(namePattern.ReplaceAllString(r.Text, ""))
	text = asides.ReplaceAllString(repeatedCodes.ReplaceAllString(text, " "), "")
	if otherReasons.MatchString(text) {
		return false
	}
	return authenticationCodes.MatchString(r.Enhanced) || authenticationWords.MatchString(text) && !CitesBlocklist(text)
}
