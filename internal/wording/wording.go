// Package wording holds the sentences that people read about their mail: alerts, tickets, the status page and
// reports. It is pure, so all coordinators write the same text from the same facts.
//
// Each file is for one reader or one subject. All use the words of mail administrators:
//
//	test message   what the code calls a canary
//	alert          what wakes somebody, and never "page"; a ticket can wait until the morning
//	status page    what a browser shows
//	provider       a company on the path of the mail
//	uptime, affected, SLA target, history, timeline, fix, MX server
//
// vocabulary.go has the words for what happens to mail. A text gives the effect first, then the cause, and then what to
// do, in whole sentences.
package wording

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize/english"
)

// And joins items as in a sentence: "a", "a and b", "a, b and c".
func And(items []string) string { return join(items, " and ") }

// Or joins items as in a sentence: "a", "a or b", "a, b or c".
func Or(items []string) string { return join(items, " or ") }

func join(items []string, conjunction string) string {
	if last := len(items) - 1; last > 0 {
		return strings.Join(items[:last], ", ") + conjunction + items[last]
	}
	return strings.Join(items, "")
}

// Count returns a number with its noun, whose plural must be regular: "1 minute", "2 mailboxes".
func Count(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(n, noun, ""))
}

// Capitalize makes a text begin a sentence. It leaves a host name or an address at the start as it is.
func Capitalize(text string) string {
	word, _, _ := strings.Cut(text, " ")
	if text == "" || strings.ContainsAny(strings.TrimSuffix(word, "."), ".@") {
		return text
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}
