// Package teams posts notifications to Microsoft Teams as Adaptive Cards, through a workflow with
// the trigger "When a Teams webhook request is received"
// (https://learn.microsoft.com/en-us/connectors/teams/#microsoft-teams-webhook).
package teams

import (
	"cmp"
	"context"
	"fmt"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
)

// Config is a workflow.
type Config struct {
	Name string // default: teams
	Post post.Config
}

// Destination is a notify.Destination. Teams does not deduplicate: if its answer is lost, people
// may see the card twice.
type Destination struct {
	name string
	post *post.Client
}

// New returns a destination, or an error if the configuration is invalid.
func New(cfg Config) (*Destination, error) {
	c, err := post.New(cfg.Post)
	if err != nil {
		return nil, fmt.Errorf("teams: %w", err)
	}
	return &Destination{cmp.Or(cfg.Name, "teams"), c}, nil
}

// Name returns the configured name.
func (d *Destination) Name() string { return d.name }

// IsInbox implements notify.Inbox.
func (d *Destination) IsInbox() bool { return true }

// Send posts the event. Any 2xx answer accepts it, although the workflow may still fail later.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	_, err := d.post.PostJSON(ctx, object{"type": "message", "attachments": []object{
		{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": buildCard(e)},
	}})
	return err
}

type object = map[string]any

// These limits keep a message below the 28 kB that Teams accepts.
const (
	maxLine       = 200
	maxBody       = 3000
	maxParagraphs = 20
)

func buildCard(e notify.Event) object {
	color := "Attention"
	switch {
	case e.Action == store.Resolve:
		color = "Good"
	case !e.Severity.IsAbove(notify.Warning):
		color = "Warning"
	}

	body := []object{
		plainText("None", object{
			"text":   fmt.Sprintf("%.*s", maxLine, e.Heading()),
			"color":  color,
			"weight": "Bolder",
			"size":   "Medium",
		}),
		plainText("Default", object{"text": fmt.Sprintf("%.*s", maxLine, e.Summary), "weight": "Bolder"}),
	}
	room := maxBody
	for _, paragraph := range e.Body[:min(len(e.Body), maxParagraphs)] {
		if room > 0 {
			body = append(body, plainText("Default", object{"text": fmt.Sprintf("%.*s", room, paragraph)}))
		}
		room -= len(paragraph)
	}

	actions := []object{}
	for _, l := range e.Links {
		actions = append(actions, object{"type": "Action.OpenUrl", "title": l.Text, "url": l.Href})
	}

	return object{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"body":    body,
		"actions": actions,
		"msteams": object{"width": "Full"},
	}
}

// plainText wraps a TextRun. Unlike a TextBlock it has no Markdown, so no text can plant a link.
func plainText(spacing string, run object) object {
	run["type"] = "TextRun"
	return object{"type": "RichTextBlock", "spacing": spacing, "inlines": []object{run}}
}
