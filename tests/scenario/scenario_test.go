//go:build !race

// Nothing here is concurrent, and the race detector makes it thirty times slower.

package scenario

import (
	"runtime/debug"
	"testing"
)

// The stories allocate much and keep little, so collect garbage less often.
func init() { debug.SetGCPercent(800) }

// TestStories runs every story that comes with the program.
func TestStories(t *testing.T) {
	stories, err := LoadStories("stories")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range stories {
		t.Run(s.Name, func(t *testing.T) {
			if testing.Short() && len(s.Roster.Services) > 30 {
				t.Skip("make stories runs it")
			}
			t.Parallel()
			r := s.Run()
			if err := r.Err(); err != nil {
				t.Errorf("%v\n%s", err, r)
			} else if testing.Verbose() {
				t.Logf("\n%s", r)
			}
		})
	}
}
