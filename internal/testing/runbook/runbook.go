// Package runbook gives tests the manual's own commands, so that they run what people will paste.
package runbook

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// BackupAndRestore returns the two blocks of commands of that section in the page at a path. It ends the test if they are
// missing.
func BackupAndRestore(t testing.TB, path string) (backup, restore string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(text), "\n## Backup and restore\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := shellBlock.FindAllStringSubmatch(section, -1)
	if len(blocks) != 2 {
		t.Fatalf("%s has %d scripts for backup and restore, want 2", path, len(blocks))
	}
	return blocks[0][1], blocks[1][1]
}
