package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestManual(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "0")
	one, two := filepath.Join(t.TempDir(), "share"), t.TempDir()
	for _, dir := range []string{one, two} {
		if err := write(dir); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"mailquorum", "mailquorum-run", "mailquorum-apply", "mailquorum-config-check", "mailquorum-region-add"} {
		a, err := os.ReadFile(filepath.Join(one, "man/man1", name+".1"))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(a, []byte(".SH SYNOPSIS")) {
			t.Errorf("%s: no manual page:\n%s", name, a)
		}
		b, err := os.ReadFile(filepath.Join(two, "man/man1", name+".1"))
		if err != nil || !bytes.Equal(a, b) {
			t.Errorf("%s: two builds differ, %v", name, err)
		}
	}
}
