package message

import (
	"regexp"
	"strconv"
	"strings"

	"mailquorum/probes"
)

// findReason sets Reply and Status. It takes the most specific reply anywhere in the DSN, or else the
// text about the recipient. Unless that has a detailed code or is about us, a sentence that names a
// fault of our account replaces it. Beside a detailed code such a sentence is only general advice.
func (r *dsnParser) findReason() {
	text := continued.ReplaceAllString(string(r.prose), " $1")
	r.findQuotedReason(text)

	if outcome, _ := probes.ClassifyBounce(r.Reply); outcome != probes.Bounced || codeSpecificity(r.Status) == 2 {
		return
	}
	for _, sentence := range sentenceEnd.Split(text, maxSentences) {
		reason := probes.Reply{Enhanced: r.Status, Text: probes.Clean(collapseSpaces(sentence))}
		if probes.ConcernOf(reason) != probes.ConcernsMail {
			r.Reply = reason
			return
		}
	}
}

// findQuotedReason sets Reply and Status from the most specific reply in a text, or else from what it says about the
// recipient.
func (r *dsnParser) findQuotedReason(text string) {
	for line := range strings.Lines(text) {
		r.keepBestReply(findReply(strings.TrimSpace(line)))
	}

	if codeSpecificity(r.Reply.Enhanced) > codeSpecificity(r.Status) || r.Status == "" {
		r.Status = r.Reply.Enhanced
	}
	if codeSpecificity(r.Status) > codeSpecificity(r.Reply.Enhanced) || r.Reply.Code == 0 {
		r.Reply.Enhanced = r.Status
	}
	if r.Reply.Code == 0 && r.Reply.Text == "" {
		r.Reply.Text = probes.Clean(r.recipientText(text))
	}

	// The author of a bounce writes a routing failure of its own like a reply (RFC 3463 section 3.5).
	if r.Remote == "" && strings.Contains(r.Status, ".4.") {
		r.Reply.Code = 0
	}
}

// maxSentences limits the sentences that pass the table of refusals, which is slow.
const maxSentences = 40

// sentenceEnd matches the end of a sentence or a paragraph.
var sentenceEnd = regexp.MustCompile(`[.!]\s+|\n\s*\n`)

// continued matches a line break before an indented line.
var continued = regexp.MustCompile(`\r?\n[ \t]+(\S)`)

// keepBestReply stores r if it is the first reply with a code, or more specific than the stored one.
func (d *DSN) keepBestReply(r probes.Reply) {
	isBetter := !hasCode(d.Reply) || codeSpecificity(r.Enhanced) > codeSpecificity(d.Reply.Enhanced)
	if hasCode(r) && isBetter {
		d.Reply = r
	}
}

func hasCode(r probes.Reply) bool { return r.Code != 0 || r.Enhanced != "" }

// recipientText returns the text from the line that names the recipient to the returned mail.
// It skips a quoted To field, unless only that names the recipient.
func (r *dsnParser) recipientText(text string) string {
	lowered := lowerASCII(text)
	for _, to := range append(r.to, r.Recipient) {
		if at := findRecipient(lowered, lowerASCII(to)); at >= 0 {
			text, _, _ = strings.Cut(text[strings.LastIndexByte(text[:at], '\n')+1:], "\n--")
			return collapseSpaces(text)
		}
	}
	return ""
}

// findRecipient returns where text names an address outside of a To field, or -1. It tries the first
// 8 mentions, and takes a To field if that is the only one.
func findRecipient(text, address string) int {
	pieces := strings.SplitN(text, address, 8+1)
	if address == "" || len(pieces) == 1 {
		return -1
	}

	at := 0
	for _, before := range pieces[:len(pieces)-1] {
		at += len(before)
		if len(pieces) == 2 || !toField.MatchString(before[max(0, len(before)-32):]) {
			return at
		}
		at += len(address)
	}
	return -1
}

// toField matches the text before the address in a To field.
var toField = regexp.MustCompile(`\bto: *<?$`)

// lowerASCII is like strings.ToLower, but moves no byte.
func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// replyPatterns find a negative reply in a sentence, the surest pattern first:
//   - a basic code with an enhanced code
//   - a basic code where it cannot be a count, as it is in "after 500 attempts"
//   - an enhanced code alone: "no mailbox here by that name (#5.1.1)"
var replyPatterns = [...]*regexp.Regexp{
	regexp.MustCompile(`(?:^|[^\w.])([45]\d\d[ :#'-]+[245]\.\d{1,3}\.\d{1,3}(?:[^.\d].*)?)$`),
	regexp.MustCompile(`(?i)(?:^|[:;(<>="'\]] *|\b(?:said|error|code|reply|response|returned) +)([45]\d\d(?:[ :-].*)?)$`),
	regexp.MustCompile(`^(.*(?:^|[#(])([45]\.\d{1,3}\.\d{1,3})(?:[^.\d].*)?)$`),
}

// findReply returns the reply quoted in a sentence such as "host x said: 550 5.1.1 no such
// user". If the sentence has only an enhanced code, the whole sentence is the reply's text.
func findReply(sentence string) probes.Reply {
	for _, pattern := range replyPatterns[:2] {
		if m := pattern.FindStringSubmatch(sentence); m != nil {
			return parseDiagnostic(m[1])
		}
	}
	if m := replyPatterns[2].FindStringSubmatch(sentence); m != nil {
		return probes.Reply{Enhanced: m[2], Text: probes.Clean(strings.TrimSpace(strings.TrimPrefix(m[1], m[2])))}
	}
	return probes.Reply{}
}

// parseDiagnostic parses a quoted reply, or returns the zero Reply. Its codes may be written
// as "550-5.1.1", "550: 5.1.1" or "550 #5.1.1".
func parseDiagnostic(s string) probes.Reply {
	if !basicCodePattern.MatchString(s) {
		return probes.Reply{}
	}

	code, _ := strconv.Atoi(s[:3])
	rest := strings.TrimSpace(strings.TrimLeft(s[3:], " -:#'"))
	enhanced := parseEnhancedCode(rest)
	return probes.Reply{Code: code, Enhanced: enhanced, Text: probes.Clean(strings.TrimSpace(rest[len(enhanced):]))}
}

var (
	basicCodePattern = regexp.MustCompile(`^[2-5]\d\d(?:$|[ :#'-])`)
	enhancedPattern  = regexp.MustCompile(`^([245]\.\d{1,3}\.\d{1,3})(?:$|[^.\d])`)
)

// parseEnhancedCode returns the enhanced status code (RFC 3463) at the start of s, or "".
func parseEnhancedCode(s string) string {
	if m := enhancedPattern.FindStringSubmatch(s); m != nil {
		return m[1]
	}
	return ""
}

// codeSpecificity ranks enhanced codes (RFC 3463 section 3): 0 for x.0.0, 1 for a subject
// alone such as x.3.0, and 2 for a subject with a detail.
func codeSpecificity(enhanced string) int {
	_, code, _ := strings.Cut(enhanced, ".")
	subject, detail, _ := strings.Cut(code, ".")
	switch {
	case subject == "", subject == "0":
		return 0
	case detail == "0":
		return 1
	}
	return 2
}
