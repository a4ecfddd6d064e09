package api

import (
	"fmt"
	"strings"
)

// MaxListed is how many items a sentence lists at most.
const MaxListed = 6

// Shorten returns at most MaxListed items of a list. If it has more, the last item is their number in
// the format more, such as "%d more".
func Shorten(list []string, more string) []string {
	if len(list) <= MaxListed {
		return list
	}
	const kept = MaxListed - 1
	return append(list[:kept:kept], fmt.Sprintf(more, len(list)-kept))
}

// Names joins a list as people do: "a", "a and b", "a, b and c".
func Names(list []string) string {
	list = Shorten(list, "%d more")
	if len(list) < 2 {
		return strings.Join(list, "")
	}
	return strings.Join(list[:len(list)-1], ", ") + " and " + list[len(list)-1]
}
