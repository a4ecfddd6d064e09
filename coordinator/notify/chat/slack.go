package chat

import (
	"strings"

	"mailquorum/coordinator/notify"
)

type slackMessage struct {
	Text        string       `json:"text"`
	Attachments []attachment `json:"attachments,omitempty"`
}

type attachment struct {
	Color    string   `json:"color"`
	Text     string   `json:"text"`
	Fallback string   `json:"fallback"`
	Footer   string   `json:"footer"`
	Markdown []string `json:"mrkdwn_in"`
}

// maxSlackText bounds a message, in bytes: Slack cuts at 40,000 characters, Discord
// refuses more than 2,000.
const maxSlackText = 1800

// Slack is the Format of Slack's incoming webhooks. Mattermost, Rocket.Chat and Discord (with /slack appended to its
// URL) accept it too. The title and the summary are in the text, which is what a phone shows.
func Slack(e notify.Event) any {
	color := "danger"
	switch {
	case e.IsGoodNews():
		color = "good"
	case e.Severity == notify.Warning || e.Severity == notify.Info:
		color = "warning"
	}
	headline := "*" + escapeSlack(cut(e.Heading(), maxHeading)) + "*\n" + escapeSlack(cut(e.Summary, maxSummary))

	text := formatLinks(e.Links, escapeSlack)
	if room := maxSlackText - len(text) - 1; len(e.Body) > 0 && room > 10 { // the links matter more
		text = strings.TrimSpace(cut(escapeSlack(strings.Join(e.Body, "\n")), room) + "\n" + text)
	}

	a := attachment{
		Color:    color,
		Text:     cut(text, maxSlackText),
		Fallback: headline,
		Footer:   e.Status(),
		Markdown: []string{"text"},
	}
	return slackMessage{Text: headline, Attachments: []attachment{a}}
}

// escapeSlack keeps text from being read as a mention or a link
// (api.slack.com, "Formatting text for app surfaces").
var escapeSlack = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace
