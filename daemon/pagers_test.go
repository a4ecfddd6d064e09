package daemon

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/setup"
)

// Each configuration is a list of NAME=PAGER. A chat room has no PAGER.
func TestWhichPagersHaveLeft(t *testing.T) {
	for edits, want := range map[string]string{
		"a=x, a=x":           "",
		"a=x, a=x b=y":       "",
		"a=x b=y, b=y":       "a=x",
		"a=x, b=x":           "a=x",
		"a=x, b=y, a=x":      "b=y",
		"a=x, a=y":           "a.former=x",
		"a=x, a=y, a=y":      "a.former=x",
		"a=x, a":             "a.former=x",
		"a=x, b, a=y":        "a.former=x",
		"a=x, a=y, a=x":      "a.former=x a.former-2=y",
		"a=x, a=y a.former":  "a.former-2=x",
		"a=x b=y, a=y b=x":   "a.former=x b.former=y",
		"a=x, a=y, b=z, b=z": "a.former=x a=y",
	} {
		var known []setup.Pager
		for file := range strings.SplitSeq(edits, ",") {
			var pagers []setup.Pager
			var destinations []config.NodeDestination
			for _, entry := range strings.Fields(file) {
				name, digest, isPager := strings.Cut(entry, "=")
				d := config.NodeDestination{Name: name}
				if destinations = append(destinations, d); isPager {
					pagers = append(pagers, setup.Pager{NodeDestination: d, Digest: digest})
				}
			}
			known = mergePagers(time.Now(), known, pagers, destinations)
		}

		var got []string
		for _, p := range known {
			if !p.Until.IsZero() {
				got = append(got, p.NameInReceipts()+"="+p.Digest)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("after %q, the former pagers are %q, want %q", edits, got, want)
		}
	}
}

func TestTheAliasOfALongNameIsValid(t *testing.T) {
	if alias := formatAlias(strings.Repeat("a", roster.MaxName), 12); !roster.ValidName(alias) {
		t.Errorf("%q is no valid name", alias)
	}
}
