package cmd

import (
	"archive/zip"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mailquorum/tests/fake/mailsim"
)

func TestABugReportFromInit(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile(fastTiming)
	h.start()
	h.await("status", "eu")

	h.want(exitUsage, "report bug --since 0s", "a duration above 0")
	h.want(exitOK, "report bug --since 2h", "Read this before you publish it")
	names, _ := filepath.Glob("mailquorum-bug-*.zip")
	if len(names) != 1 {
		t.Fatalf("want one archive, got %v", names)
	}

	archive, err := zip.OpenReader(names[0])
	h.must(err)
	defer archive.Close()

	var text string
	for _, f := range archive.File {
		content, err := fs.ReadFile(archive, f.Name)
		h.must(err)
		text += string(content)
	}
	h.wantPresent(text, "interval: 2s", "domain-1-internal")
	h.wantAbsent(text, "planted", "provider.test", "127.0.0.1", "ca.pem")
}

func TestABugReportPrintsEachReplyOnce(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile(fastTiming)
	h.provider.Set(mailsim.Reject)
	h.start()
	h.await("status", "refus")

	out := h.want(exitOK, "report bug", "these replies and errors are free text")
	_, list, _ := strings.Cut(out, "was not recognized.\n\n")
	lines := slices.Collect(strings.Lines(list))
	if len(lines) == 0 || len(lines) > 3 {
		t.Errorf("after several refusals for one reason, the command lists %q, want that reply and little else", lines)
	}
}
