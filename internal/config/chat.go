package config

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"mailquorum/internal/secret"
)

// ChatRoom is what the URL of an incoming webhook reveals about a chat room.
type ChatRoom struct {
	Service string          // Slack, Microsoft Teams, Google Chat or Discord; empty if the URL is none of theirs
	Type    DestinationType // one of ChatRoomTypes; empty if Service is
	URL     secret.Secret   // to which messages of that type go
	Warning string          // why the URL may stop working, as a clause; usually empty
}

var (
	discordHost    = regexp.MustCompile(`^((ptb|canary)\.)?discord(app)?\.com$`)
	discordWebhook = regexp.MustCompile(`^/api(/v\d+)?/webhooks/[^/]+/[^/]+`)

	// serviceHost matches the hosts at which the four services have their rooms and their webhooks.
	serviceHost = regexp.MustCompile(`(^|\.)(slack|discord|discordapp|teams\.microsoft|chat\.google)\.com$`)
)

// RecognizeChatRoom finds the service behind the URL of an incoming webhook, without a request. It returns an error for
// a URL that cannot work. No error shows the URL.
func RecognizeChatRoom(webhook secret.Secret) (ChatRoom, error) {
	address := strings.TrimSpace(webhook.RevealValue())
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" {
		return ChatRoom{}, errors.New("expected the URL of an incoming webhook, which begins with https://")
	}

	host := strings.ToLower(u.Hostname())
	firstFolder, _, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	room := ChatRoom{URL: secret.New(address)}
	switch {
	case host == "chat.googleapis.com":
		room.Service, room.Type = "Google Chat", GoogleChat
	case host == "hooks.slack.com" && (firstFolder == "triggers" || firstFolder == "workflows"):
		return ChatRoom{}, errors.New("this URL starts a Slack workflow, which may accept a message and post nothing: " +
			"create an incoming webhook, whose URL begins with https://hooks.slack.com/services/")
	case host == "hooks.slack.com" && firstFolder == "services":
		room.Service, room.Type = "Slack", Slack
	case discordHost.MatchString(host) && discordWebhook.MatchString(u.Path):
		u.Path = discordWebhook.FindString(u.Path) + "/slack"
		room = ChatRoom{Service: "Discord", Type: Slack, URL: secret.New(u.String())}
	case strings.HasSuffix(host, ".api.powerplatform.com"):
		room.Service, room.Type = "Microsoft Teams", Teams
	case strings.HasSuffix(host, ".logic.azure.com"):
		room.Service, room.Type = "Microsoft Teams", Teams
		room.Warning = "Microsoft announced that workflows' URLs at logic.azure.com would end in November 2025, " +
			"so copy the new URL from the workflow"
	case strings.HasSuffix(host, ".webhook.office.com"):
		return ChatRoom{}, errors.New("this is a connector of Teams, which Microsoft has retired: " +
			`create a workflow that starts with "When a Teams webhook request is received", and use its URL`)
	case serviceHost.MatchString(host):
		return ChatRoom{}, errors.New("this is not the URL of an incoming webhook: create one in the room's settings")
	}

	if room.Service != "" && u.Scheme != "https" {
		return ChatRoom{}, errors.New("expected https:// for " + room.Service)
	}
	return room, nil
}
