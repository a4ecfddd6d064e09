//go:build !race

// Nothing here is concurrent, and the race detector makes it thirty times slower.

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mailquorum/internal/testing/scenario"

	"github.com/google/go-cmp/cmp"
)

// TestExamplesAreWhatTheCommandWrites checks docs/examples against the code that reports incidents.
func TestExamplesAreWhatTheCommandWrites(t *testing.T) {
	all, err := examples()
	if err != nil {
		t.Fatal(err)
	}
	dir, known := "../../../../docs/examples", map[string]bool{"README.md": true}
	for _, x := range all {
		known[x.name+".md"] = true
		want, err := os.ReadFile(filepath.Join(dir, x.name+".md"))
		if err != nil {
			t.Error(err)
			continue
		}
		var got bytes.Buffer
		if err := x.Markdown(&got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got.String()); diff != "" {
			t.Errorf("%s is out of date: make examples\n%s", x.name, diff)
		}
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !known[f.Name()] {
			t.Errorf("%s is no example any more", f.Name())
		}
	}
}

// TestAHealthyMonthHasNoUnknownMinute plays a whole February at the default pace and limits, and evaluates its SLA.
func TestAHealthyMonthHasNoUnknownMinute(t *testing.T) {
	if testing.Short() {
		t.Skip("make cluster runs it")
	}
	s, err := scenario.Parse("february", "regions eu us ap\ndomain example.com mimecast google\nday 2027-01-31\nbegin 23:00\nuntil +674h\n")
	if err != nil {
		t.Fatal(err)
	}
	s.Keep = true
	r := s.Run()

	s.Begin = s.Begin.Add(time.Hour)
	accounts, err := evaluateMonth(s, r, tale{}.buildStore(s, r))
	if err != nil || len(accounts) != 3 {
		t.Fatalf("%d directions, %v", len(accounts), err)
	}
	for _, a := range accounts {
		if a.Minutes != 28*24*60 || a.Unknown > 0 || a.Down > 0 {
			t.Errorf("%s: of %d minutes, %d are unknown and %d down", a.Service, a.Minutes, a.Unknown, a.Down)
		}
	}
}
