package web

import (
	"testing"
	"time"

	"mailquorum/internal/api"
)

func TestAFormerCustomerStaysHidden(t *testing.T) {
	since := time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)
	a := audience{domain: "own.test", pastDomains: []string{"gone.test", "own.test"}, knownSince: since}

	for made, want := range map[time.Time]string{
		since:                 "own.test, another domain, help.example, 10.30",
		since.Add(-time.Hour): "own.test, another domain, another domain, 10.30",
	} {
		if got := a.hideOtherDomains(api.Remark{Made: made, Text: "own.test, mx.Gone.test, help.example, 10.30"}); got != want {
			t.Errorf("a text of %v = %q, want %q", made, got, want)
		}
	}
}
