package check

import (
	"fmt"
	"io"

	"mailquorum/internal/duration"
)

// WriteBrief writes a line for each canary that was delivered, with its warning. Of each other it writes what went
// wrong, and what to do. summarize returns a sentence that precedes a failure, or "". The exit code is that of Table.
func WriteBrief(w io.Writer, results []Result, summarize func(Result) string) int {
	for _, r := range results {
		switch summary := summarize(r); {
		case r.OK:
			fmt.Fprintf(w, "  ✓ %s: delivered in %s\n", r.Route, duration.Format(r.Latency, duration.Precise))
		case summary != "":
			fmt.Fprintf(w, "  ✗ %s\n    %s failed at %s\n", summary, r.Route, r.Error)
		default:
			fmt.Fprintf(w, "  ✗ %s failed at %s\n", r.Route, r.Error)
		}

		for _, clue := range r.Clues {
			fmt.Fprintf(w, "    %s\n", clue)
		}
		if r.Hint != "" {
			fmt.Fprintf(w, "    what to do: %s\n", r.Hint)
		}
		if r.Warning != "" {
			fmt.Fprintf(w, "Warning: %s\n", r.Warning)
		}
	}
	return exitCode(results, nil)
}
