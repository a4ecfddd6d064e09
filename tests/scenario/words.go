package scenario

import (
	"regexp"
	"unicode/utf8"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

var (
	// whomToCall matches the sentence of a summary that says whom to call, up to its full stop.
	whomToCall = regexp.MustCompile(`\b([Cc]all|[Cc]heck) .+?\.( |$)`)

	// privateWords are those of the code, which people must not read.
	privateWords = regexp.MustCompile(
		`(?i)\b(canar(y|ies)\b[^@]|paged|party|parties|blind|quorum|roster|drill|awaited|exchanger|test mails?\b|hit\b)|%!`)
)

// checkWords returns what is wrong with the texts of a transition, or "". last is the one before it in its timeline.
func checkWords(s, last Said) string {
	summary := s.Message.Summary
	needsCall := s.Subject.Kind() == api.SubjectDelivery && s.State == api.IncidentOpen
	call := whomToCall.FindStringIndex(summary)

	// A second waking is news, and so is an update that gives the alert another title.
	isNews := s.IsAlert || s.Kind == incident.TransitionNamed && s.Message.Title != last.Message.Title

	switch {
	case s.Message.Title == "" || summary == "" || s.Text == "" && s.Kind != incident.TransitionLasting:
		return "a text is empty"
	case utf8.RuneCountInString(summary) > wording.MaxSummary:
		return "the summary is too long"
	case needsCall && (call == nil || utf8.RuneCountInString(summary[:call[1]-1]) > wording.MaxLead):
		return "the start of the summary does not say whom to call"
	case privateWords.MatchString(s.Words()):
		return "it has the word " + privateWords.FindString(s.Words())
	case s.Text != "" && s.Text == last.Text && s.Kind != incident.TransitionOpened && !isNews:
		return "the timeline repeats its last line"
	}
	return ""
}
