package daemon

import (
	"maps"
	"slices"
	"testing"

	"mailquorum/internal/config"
)

func TestEachTypeOfRoomHasAFormat(t *testing.T) {
	got, want := slices.Sorted(maps.Keys(chatFormats)), slices.Sorted(slices.Values(config.ChatRoomTypes))
	if !slices.Equal(got, want) {
		t.Errorf("chatFormats has %q, but config.ChatRoomTypes has %q", got, want)
	}
}
