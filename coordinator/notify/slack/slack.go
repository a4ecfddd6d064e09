// Package slack posts notifications to a chat room through a Slack incoming webhook.
// Mattermost, Rocket.Chat and Discord (with /slack appended to its URL) accept the same
// format.
package slack

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
)

// Config is a chat room.
type Config struct {
	Name string // default: slack
	Post post.Config
}

// Destination is a notify.Destination. A chat room does not deduplicate: if its answer is
// lost, people may see the message twice.
type Destination struct {
	name string
	post *post.Client
}

// New returns a destination, or an error if the configuration is invalid.
func New(cfg Config) (*Destination, error) {
	c, err := post.New(cfg.Post)
	if err != nil {
		return nil, fmt.Errorf("slack: %w", err)
	}
	return &Destination{cmp.Or(cfg.Name, "slack"), c}, nil
}

// Name returns the configured name.
func (d *Destination) Name() string { return d.name }

// IsInbox implements notify.Inbox.
func (d *Destination) IsInbox() bool { return true }

type message struct {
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

// maxText bounds a message, in bytes: Slack cuts at 40,000 characters, Discord
// refuses more than 2,000.
const maxText = 1800

// Send posts the event. Any 2xx answer accepts it.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	_, err := d.post.PostJSON(ctx, buildMessage(e))
	return err
}

// buildMessage puts the title and the summary into the text, which is what a phone shows.
func buildMessage(e notify.Event) message {
	color := "danger"
	switch {
	case e.Action == store.Resolve:
		color = "good"
	case e.Severity == notify.Warning || e.Severity == notify.Info:
		color = "warning"
	}
	headline := "*" + escape(cut(e.Heading(), 200)) + "*\n" + escape(cut(e.Summary, 400))

	var links []string
	for _, l := range e.Links {
		href := strings.NewReplacer("|", "%7C", ">", "%3E").Replace(l.Href)
		links = append(links, fmt.Sprintf("<%s|%s>", escape(href), escape(l.Text)))
	}
	text := strings.Join(links, "\n")

	if room := maxText - len(text) - 1; len(e.Body) > 0 && room > 10 { // the links matter more
		text = strings.TrimSpace(cut(escape(strings.Join(e.Body, "\n")), room) + "\n" + text)
	}

	a := attachment{
		Color:    color,
		Text:     cut(text, maxText),
		Fallback: headline,
		Footer:   e.Status(),
		Markdown: []string{"text"},
	}
	return message{Text: headline, Attachments: []attachment{a}}
}

// escape keeps text from being read as a mention or a link
// (api.slack.com, "Formatting text for app surfaces").
var escape = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace

func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n-3], "") + "…"
}
