package chat

import (
	"strings"

	"mailquorum/coordinator/notify"
)

// maxGoogleBody keeps a message far below the 32,000 bytes that Google Chat accepts, also in JSON.
const maxGoogleBody = 4000

// GoogleChat is the Format of a space's incoming webhook. That refuses any field that it does not know, so the message
// is only text (https://developers.google.com/workspace/chat/quickstart/webhooks). It starts no thread, because
// a reply would notify fewer people.
func GoogleChat(e notify.Event) any {
	lines := []string{
		"*" + cut(escapeGoogle(e.Heading()), maxHeading) + "*",
		cut(escapeGoogle(e.Summary), maxSummary),
		"",
	}
	if len(e.Body) > 0 {
		lines = append(lines, cut(escapeGoogle(strings.Join(e.Body, "\n")), maxGoogleBody))
	}
	lines = append(lines, formatLinks(e.Links, escapeGoogle))
	return map[string]string{"text": strings.TrimSpace(strings.Join(lines, "\n"))}
}

// escapeGoogle replaces the angle brackets of links and of mentions such as <users/all>. Google Chat has no way to
// escape them (https://developers.google.com/workspace/chat/format-messages).
var escapeGoogle = strings.NewReplacer("<", "‹", ">", "›").Replace
