package wording

import (
	"regexp"
	"slices"
	"strings"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// This file takes out of a notification what is no use to a service provider's customer.

// staffAdvice matches a sentence that takes the monitor's commands, its files, its login or its accounts.
var staffAdvice = regexp.MustCompile("`mailquorum |`content: |secrets/|runbook|your team|^The status page (has|still)|" +
	"the monitor's own hosts( first)?\\.$|replace the account|^Allow the sender|about its reply\\.$")

// endOfSentence is not the dot within a name.
var endOfSentence = regexp.MustCompile(`[.?!] +[^a-z]`)

func splitSentences(text string) (sentences []string) {
	for {
		end := endOfSentence.FindStringIndex(text)
		if end == nil {
			return append(sentences, text)
		}
		sentences, text = append(sentences, text[:end[0]+1]), strings.TrimSpace(text[end[0]+1:])
	}
}

// WithoutStaffAdvice ends each paragraph before its first sentence for the operator's staff. What follows that in a
// paragraph only explains it. The summary keeps its other sentences, and always its first.
func (n Notification) WithoutStaffAdvice() Notification {
	summary := splitSentences(n.Summary)
	own := Notification{Title: n.Title}
	own.Summary = paragraphOf(slices.Concat(summary[:1], slices.DeleteFunc(summary[1:], staffAdvice.MatchString))...)

	for _, paragraph := range n.Details {
		sentences := splitSentences(paragraph)
		if i := slices.IndexFunc(sentences, staffAdvice.MatchString); i >= 0 {
			paragraph = paragraphOf(sentences[:i]...)
		}
		own = own.withDetails(paragraph)
	}
	return own
}

// WithoutMonitorsAffairs cuts an open alert or ticket down to its first sentence if its kind is about the monitor's own
// hosts and accounts. The rest is all about repairing those.
func (n Notification) WithoutMonitorsAffairs(kind api.SubjectKind) Notification {
	const theirs = "This is about how the mail is tested, and those who run the monitor have to look into it. "
	short := Notification{Title: n.Title, Summary: splitSentences(n.Summary)[0]}
	switch kind {
	case api.SubjectBlind:
		return short.withDetails(theirs + "Until then, an outage would go unnoticed. " +
			"To find out whether mail works, send a message by hand.")
	case api.SubjectAccount, api.SubjectRegional, api.SubjectSetup:
		return short.withDetails(theirs + "It does not show that your users' mail fails.")
	}
	return n
}

// NameRole stands for a provider of that kind whose name must not be told. The kind may be unknown.
func NameRole(kind roster.ProviderKind) string {
	switch kind {
	case roster.Outside:
		return "the outside provider"
	case roster.Gateway:
		return "the gateway"
	case roster.Mailbox:
		return "the mailbox provider"
	}
	return "the provider"
}
