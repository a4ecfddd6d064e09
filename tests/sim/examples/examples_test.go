//go:build !race

// Nothing here is concurrent, and the race detector makes it thirty times slower.

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/tests/scenario"
)

// TestExamplesAreWhatTheCommandWrites checks docs/examples against the code that reports incidents.
func TestExamplesAreWhatTheCommandWrites(t *testing.T) {
	all, err := examples()
	if err != nil {
		t.Fatal(err)
	}
	dir, known := "../../../docs/examples", map[string]bool{"README.md": true}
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

// TestTheGatewayOwesACredit checks who is charged in each example's month, with and without what people have recorded.
func TestTheGatewayOwesACredit(t *testing.T) {
	mimecast, reflexion := tales[0], tales[1]
	undecided := mimecast
	undecided.remarks = nil
	unconfirmed := reflexion
	unconfirmed.remarks = nil

	for _, test := range []struct {
		tale
		want []string // the providers that are charged, for each service
	}{
		{reflexion, []string{"reflexion", "reflexion"}},
		{mimecast, []string{"mimecast", "mimecast"}},
		{undecided, nil},
		{unconfirmed, nil},
	} {
		s, r, err := test.play()
		if err != nil {
			t.Fatal(err)
		}
		accounts, err := evaluateMonth(s, r, test.buildStore(s, r))
		if err != nil {
			t.Fatal(err)
		}

		var charged []string
		for _, a := range accounts {
			for _, charge := range a.Charges {
				if charge.Down > 0 {
					charged = append(charged, charge.Provider)
				}
				if charge.Down > 0 && (charge.Down != a.Down || charge.Due == "") {
					t.Errorf("%s: %s answers for %d of %d minutes, and owes %q", test.name, charge.Provider, charge.Down, a.Down, charge.Due)
				}
			}
		}
		if !cmp.Equal(charged, test.want) {
			t.Errorf("%s charges %v, want %v", test.name, charged, test.want)
		}
	}
}

// TestAHealthyMonthHasNoUnknownMinute plays a whole February at the default pace and limits, and evaluates its SLA.
func TestAHealthyMonthHasNoUnknownMinute(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make cluster runs it")
	}
	s, err := scenario.Parse("february", "regions eu us ap\noutside 2\ndomain example.com mimecast google\nday 2027-01-31\nbegin 23:00\nuntil +674h\n")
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
