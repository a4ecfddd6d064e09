//go:build !race

package demo

import (
	"testing"
	"time"
)

// SmallFile is smallFile for the tests that import the commands.
var SmallFile = smallFile

// CountSent returns how many scheduled canaries the agents have journaled since a time.
func (w *World) CountSent(t *testing.T, since time.Time) (n int) {
	for _, h := range w.Hosts {
		c, err := h.Parts().Journal.Count(Internal, since)
		if err != nil {
			t.Fatal(err)
		}
		n += int(c.Sent)
	}
	return n
}
