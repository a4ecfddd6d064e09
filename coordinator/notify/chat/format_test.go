package chat

import (
	"testing"

	"mailquorum/coordinator/notify/post"
	"mailquorum/internal/secret"
)

// Such a room would start, and then end the process at its first alert.
func TestARoomWithoutAFormatIsRefused(t *testing.T) {
	if _, err := New(Config{Name: "room", Post: post.Config{URL: secret.New("https://chat.example.net/hook")}}); err == nil {
		t.Error("New has accepted a room without a format")
	}
}
