package health

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"mailquorum/internal/api"
)

// This test names what a new kind of ticket about the monitor still lacks. CONTRIBUTING.md has the steps.
func TestEveryKindIsComplete(t *testing.T) {
	source, err := os.ReadFile("causes.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`(\w+) +api\.SubjectKind = "(.+?)"`).FindAllStringSubmatch(string(source), -1)
	if len(constants) < len(Kinds()) {
		t.Errorf("causes.go declares %d kinds, want a constant for each of the %d in %q",
			len(constants), len(Kinds()), Kinds())
	}

	for _, c := range constants {
		kind := api.SubjectKind(c[2])
		if !IsKind(kind) {
			t.Errorf("%s is not listed, want it in Kinds, in coordinator/health/causes.go", c[1])
		}
		if isOnlyNamed(kind, "eu") {
			t.Errorf("the kind %q has no ending, want one in monitorEndings, in internal/wording/ticket_monitor.go", kind)
		}
	}
}

// isOnlyNamed reports whether a ticket ends with the text for an unknown kind.
func isOnlyNamed(kind api.SubjectKind, name string) bool {
	return strings.Contains(describeEnding(api.NewSubject(kind, name)).Summary, `the kind "`+string(kind)+`"`)
}

func TestAnUnknownKindBorrowsNoEnding(t *testing.T) {
	for _, name := range []string{"eu", "eu" + damageSuffix, "eu" + loginSuffix} {
		t.Run(name, func(t *testing.T) {
			if !isOnlyNamed("example", name) {
				t.Errorf("ending of a ticket of an unknown kind = %q, want the general text, which names the kind \"example\"",
					describeEnding(api.NewSubject("example", name)).Summary)
			}
		})
	}
}
