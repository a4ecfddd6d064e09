package tests

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// otherNames finds the names that a fault has had beside those of internal/wording/vocabulary.go.
var otherNames = regexp.MustCompile(`(?i)\b(healthy|pending|overdue|missing|held|disrupted|rejected|bouncing|bounced|flowing|recovering|` +
	`not confirmed|set aside|getting through|get through|not delivered|stops at|comes and goes|no need to resend|external e?mail|` +
	`\d+ delayed|delayed test messages?|messages (are|were) delayed)\b`)

var (
	publicNames   = regexp.MustCompile(`(?i)\b(incoming|outgoing) e?mail`)
	operatorNames = regexp.MustCompile(`(?i)\b(inbound|outbound)\b`)

	// notForPeople finds what the golden files have for programs, such as a story's script or a query, what a server has said, and
	// the few sentences that use those words for something other than mail.
	notForPeople = regexp.MustCompile(`(?m)^# (?:\d|[a-z]+ ).*$|^\d/\S+ \w+, \w+:|^\s*"expr": .*$|^\s*"\w+":|(?s)<style>.*?</style>|\d\.\d\.\d+ [^.|]*|` +
		`(?m)^== .*$|not held against|(secret \w+|web\.yml) is missing|Alerts are not getting through`)
)

// TestOneFaultHasOneName holds the golden texts, the examples and the dashboards to the vocabulary.
func TestOneFaultHasOneName(t *testing.T) {
	const forOperators, forThePublic = false, true
	for pattern, isPublic := range map[string]bool{
		"cmd/testdata/status.golden":                forOperators,
		"internal/wording/testdata/*.txt":           forOperators,
		"coordinator/report/testdata/incident*":     forOperators,
		"coordinator/report/testdata/sla-domain*":   forOperators,
		"coordinator/report/testdata/support*":      forOperators,
		"tests/scenario/testdata/*.txt":             forOperators,
		"docs/examples/[a-z]*.md":                   forOperators,
		"dashboards/[os]*.json":                     forOperators,
		"coordinator/web/testdata/customer.golden":  forThePublic,
		"coordinator/report/testdata/sla-public.md": forThePublic,
	} {
		paths, _ := filepath.Glob(filepath.Join("..", pattern))
		if len(paths) == 0 {
			t.Errorf("no file matches %s", pattern)
		}

		otherReaders := publicNames
		if isPublic {
			otherReaders = operatorNames
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(notForPeople.ReplaceAllString(string(text), "")) {
				if word := otherNames.FindString(line) + otherReaders.FindString(line); word != "" {
					t.Errorf("%s says %q, want a word of the vocabulary: %s", path, word, strings.TrimSpace(line))
				}
			}
		}
	}
}
