package wording

import (
	"cmp"
	"fmt"
	"strings"

	"mailquorum/internal/api"
)

// kindWords are the sentences about a kind of incident other than delivery. The ticket itself is a method of TicketFacts.
type kindWords struct {
	title   func(titleFacts) string // follows "example.com: " in lists and reports
	warning string                  // a sentence beside the domain on the status page; only tickets have one
	over    string                  // follows "example.com: " when it is resolved, and ends with a full stop

	isTitledBySummary bool // while it lasts, the incident's summary replaces the title
}

// titleFacts are the parts from which a title is made.
type titleFacts struct {
	mail     string // "inbound mail"
	suspects string // "Mimecast or Microsoft"; may be empty
	span     string // " for 8 minutes"; empty until the incident has closed
	lasts    bool
}

func (f titleFacts) tense(present, past string) string {
	if f.lasts {
		return present
	}
	return past
}

// wordsByKind has an entry for each row of the table in coordinator/incident/kinds.go.
var wordsByKind = map[api.SubjectKind]kindWords{
	api.SubjectRegional: {
		title: func(f titleFacts) string {
			return "test messages " + f.tense("are failing", "failed") + " from some regions" + f.span
		},
		warning: "Test messages fail from some regions.",
		over:    "test messages are arriving again in all regions that can test.",
	},
	api.SubjectBlind: {
		title: cannotTestTitle,
		over:  "the monitor can test the mail again.",
	},
	api.SubjectUnconfirmed: {
		title: cannotTestTitle,
		over:  "the unconfirmed trouble is over, or enough regions are back to judge it.",
	},
	api.SubjectAccount: {
		title: func(f titleFacts) string {
			return cmp.Or(strings.ReplaceAll(f.suspects, " or ", " and "), "a provider") +
				f.tense(" refuses", " refused") + " the monitor's account" + f.span
		},
		warning: "An account of the monitor is refused, which can hide an outage.",
		over:    "the monitor can use its accounts again.",

		isTitledBySummary: true,
	},
	api.SubjectRoute: {
		title: func(f titleFacts) string {
			return f.mail + f.tense(" has", " had") + " trouble on a route" + f.span +
				onlyIf(f.suspects != "", " at "+f.suspects)
		},
		warning: "A ticket about one of its routes is still open.",
		over:    "mail is arriving normally on all routes again.",

		isTitledBySummary: true,
	},
	api.SubjectChange: {
		title: func(f titleFacts) string {
			return "the path of the mail " + f.tense("has changed", "changed")
		},
		warning: "Its MX records, authentication results or TLS have changed.",
		over:    "nothing more has changed on the path of the mail.",
	},
	api.SubjectContent: {
		title: func(f titleFacts) string {
			return "test messages with links or attachments " + f.tense("are not arriving", "did not arrive") +
				" intact" + f.span
		},
		warning: "Test messages with links or attachments are not arriving.",
		over:    "mail with links or attachments is arriving again, or is no longer tested.",

		isTitledBySummary: true,
	},
	api.SubjectMailbox: {
		title: func(f titleFacts) string {
			return "mail to a test mailbox " + f.tense("is failing", "failed") + f.span
		},
		warning: "A test mailbox is not getting its mail.",
		over:    "mail is reaching all test mailboxes again.",
	},
	api.SubjectSetup: {
		title: func(f titleFacts) string {
			return f.mail +
				f.tense(" is being set up, and does not work yet", " did not work while it was being set up") + f.span
		},
		warning: "Some of its mail is being set up, and has not worked yet. No alert is sent for that mail.",
		over:    "the setup is over, so an outage now raises an alert.",
	},
}

func cannotTestTitle(f titleFacts) string {
	return "the monitor " + f.tense("cannot", "could not") + " test " + f.mail + f.span
}

// wordsOf returns the sentences of a kind. Any that is missing, as in a history from another release, only names the
// kind.
func wordsOf(kind api.SubjectKind) kindWords {
	ticket := fmt.Sprintf("ticket of the kind %q", kind)

	words := wordsByKind[kind]
	words.warning = cmp.Or(words.warning, "A "+ticket+" is open.")
	words.over = cmp.Or(words.over, "the "+ticket+" is resolved.")
	if words.title == nil {
		words.title = func(f titleFacts) string { return "a " + ticket + f.tense(" is open", " was open") + f.span }
	}
	return words
}

// TroubleOver words the end of a ticket about mail, or of the alert that the monitor cannot test.
func TroubleOver(kind api.SubjectKind, mail MailFlows) Notification {
	return newNotification("Resolved: "+mail.label(), TicketFacts{Mail: mail}.about(wordsOf(kind).over))
}
