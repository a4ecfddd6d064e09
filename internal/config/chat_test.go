package config

import (
	"fmt"
	"strings"
	"testing"

	"mailquorum/internal/secret"
)

func TestRepeatHasAMinimum(t *testing.T) {
	const file = "accounts: {a: {username: a@a.test, smtp: mail.a.test, imap: mail.a.test}}\ndomains: {a.test: {account: a}}\n"
	for value, isValid := range map[string]bool{"0s": true, "5m": true, "24h": true, "4m": false, "-1h": false} {
		if _, err := Parse(FileName, []byte(file+"alerts: {repeat: "+value+"}")); (err == nil) != isValid {
			t.Errorf("repeat: %s gives %v", value, err)
		}
	}
}

func TestRecognizeChatRoom(t *testing.T) {
	for address, want := range map[string]string{
		"https://chat.googleapis.com/v1/spaces/A/messages?key=planted&token=t": "Google Chat google-chat",
		"https://hooks.slack.com:443/services/T/B/planted ":                    "Slack slack",
		"https://discord.com/api/webhooks/1/planted":                           "Discord slack https://discord.com/api/webhooks/1/planted/slack",
		"https://canary.discordapp.com/api/webhooks/1/planted/slack/?thread_id=7": "Discord slack " +
			"https://canary.discordapp.com/api/webhooks/1/planted/slack?thread_id=7",
		"https://a.b.environment.api.powerplatform.com:443/powerautomate/x?sig=planted": "Microsoft Teams teams",
		"https://prod-1.westus.logic.azure.com/workflows/planted":                       "November 2025",
		"https://hooks.slack.com/triggers/T/1/planted":                                  "Slack workflow",
		"https://hooks.slack.com/workflows/T/1/planted":                                 "Slack workflow",
		"https://corp.webhook.office.com/webhookb2/planted":                             "create a workflow",
		"https://hooks.slack.com.example.net/services/planted":                          "[  https://hooks",
		"hooks.slack.com/services/planted":                                              "begins with https://",
		"https://acme.slack.com/archives/planted":                                       "not the URL of an incoming webhook",
		"https://discord.com/channels/1/planted":                                        "not the URL of an incoming webhook",
		"https://discord.com/api/v10/webhooks/1/planted/github":                         "/planted/slack ",
		"http://hooks.slack.com/services/planted":                                       "expected https:// for Slack",
		"https://[planted": "begins with https://",
	} {
		room, err := RecognizeChatRoom(secret.New(address))
		got := fmt.Sprint([]any{room.Service, room.Type, room.URL.RevealValue(), room.Warning, err})
		if !strings.Contains(got, want) || strings.Contains(fmt.Sprint(err), "planted") {
			t.Errorf("%s: got %s, want %q", address, got, want)
		}
	}
}
