package chat

import (
	"fmt"

	"mailquorum/coordinator/notify"
)

// Teams is the Format of a workflow in Microsoft Teams with the trigger "When a Teams webhook request is received". The
// message is an Adaptive Card (https://learn.microsoft.com/en-us/connectors/teams/#microsoft-teams-webhook).
func Teams(e notify.Event) any {
	return object{"type": "message", "attachments": []object{
		{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": buildCard(e)},
	}}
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
	case e.Class == notify.KeepAlive:
		color = "Default"
	case e.IsGoodNews():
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
