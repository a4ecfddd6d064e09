// Package chat posts notifications to a chat room through its incoming webhook. Each service's format has a file of
// its own, and defang.go keeps a mail server's words from becoming links or mentions in any of them.
package chat

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/internal/plaintext"
)

// Format returns the body of the request for an event, which is sent as JSON.
type Format func(notify.Event) any

// Config is a chat room. Only OwnNames and FallsAsleep are optional.
type Config struct {
	Name   string
	Format Format
	Post   post.Config

	// OwnNames are the host names and URLs that the administrator has written, as in the configuration file. They
	// appear in messages as they are. All others are defanged, as in "mx[.]example[.]com".
	OwnNames Names

	FallsAsleep bool // its provider switches the URL off after some months without a message
}

// Room is a notify.Destination. A chat room does not deduplicate: if its answer is lost, people may see the message
// twice.
type Room struct {
	name     string
	format   Format
	post     *post.Client
	ownNames Names

	fallsAsleep bool
}

// New returns a room, or an error if it has no format or its URL is invalid.
func New(cfg Config) (*Room, error) {
	if cfg.Format == nil {
		return nil, errors.New("chat room: the format of its messages is missing")
	}

	cfg.Post.RefusesWith503 = true
	c, err := post.New(cfg.Post)
	if err != nil {
		return nil, fmt.Errorf("chat room: %w", err)
	}
	return &Room{cfg.Name, cfg.Format, c, cfg.OwnNames, cfg.FallsAsleep}, nil
}

// Name returns the configured name.
func (r *Room) Name() string { return r.name }

// IsInbox implements notify.Inbox.
func (r *Room) IsInbox() bool { return true }

// IsChatRoom implements notify.ChatRoom.
func (r *Room) IsChatRoom() bool { return true }

// FallsAsleep implements notify.Dormant.
func (r *Room) FallsAsleep() bool { return r.fallsAsleep }

// Send posts the event. A workflow of Teams may still fail after it has accepted it.
func (r *Room) Send(ctx context.Context, e notify.Event) error {
	_, err := r.post.PostJSON(ctx, r.format(r.ownNames.defangEvent(e)))
	return err
}

// The limits of a message's heading and summary, in bytes.
const (
	maxHeading = 200
	maxSummary = 400
)

// formatLinks returns the links in the markup that Slack and Google Chat share, one on each line.
func formatLinks(links []notify.Link, escape func(string) string) string {
	var lines []string
	for _, l := range links {
		href := strings.NewReplacer("|", "%7C", "<", "%3C", ">", "%3E").Replace(l.Href)
		lines = append(lines, fmt.Sprintf("<%s|%s>", escape(href), escape(l.Text)))
	}
	return strings.Join(lines, "\n")
}

// cut shortens a text to at most n bytes.
func cut(s string, n int) string { return plaintext.ShortenBytes(s, n, "…") }
