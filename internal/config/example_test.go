package config

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestExampleHasNoWarnings(t *testing.T) {
	if f := (directory{FileName: Example}).parse(t); len(f.Warnings) > 0 {
		t.Error(f.Warnings)
	}
}

var yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")

// documentedFiles returns the YAML examples of all documents, by page and number. testdata/good.txtar
// completes an example without accounts.
func documentedFiles(t *testing.T) map[string]directory {
	t.Helper()
	pages := []string{"../../README.md", "../../deploy/RUNBOOK.md"}
	for _, pattern := range []string{"../../docs/*.md", "../../docs/providers/*.md"} {
		pages = append(pages, must(filepath.Glob(pattern))...)
	}

	files := map[string]directory{}
	for _, page := range pages {
		for i, block := range yamlBlock.FindAllStringSubmatch(readFile(t, page), -1) {
			name := fmt.Sprintf("%s/%d", strings.TrimPrefix(page, "../../"), i+1)
			switch text := block[1]; {
			case strings.HasPrefix(text, "# alertmanager.yml"):
			case strings.Contains(text, "accounts:"):
				files[name] = directory{FileName: text}
			default:
				files[name] = goodWith(t, text)
			}
		}
	}

	if len(files) < 12 {
		t.Fatalf("only %d examples", len(files))
	}
	return files
}

// In one hour, a login can send its scheduled canaries of that hour, and each region's whole reserve.
func TestTheManualGivesTheMostInAnHour(t *testing.T) {
	most := map[string]int{}
	for _, l := range documentedFiles(t)["README.md/1"].parse(t).limits {
		most[l.name()] = l.reserve() * len(l.regions)
		for _, s := range l.streams {
			most[l.name()] += int(math.Ceil(l.shares[s] * s.perDay / 24))
		}
	}

	want := fmt.Sprintf("at most %d messages from the domain's mailbox, and %d from the outside one",
		most["inside sends"], most["outside-1 sends"])
	manual := strings.Join(strings.Fields(readFile(t, "../../docs/providers/README.md")), " ")
	if !strings.Contains(manual, want) {
		t.Errorf("docs/providers/README.md does not say %q", want)
	}
}

// TestProviderPages checks that the pages share one format, and are in the index.
func TestProviderPages(t *testing.T) {
	const dir = "../../docs/providers/"
	pagesWithoutMailbox := []string{"regions.md", "relays.md", "service-providers.md"}

	index := readFile(t, dir+"README.md")
	for _, page := range must(filepath.Glob(dir + "[a-z]*.md")) {
		if !strings.Contains(index, "("+filepath.Base(page)+")") {
			t.Errorf("%s is not in the index", page)
		}

		parts := []string{"```yaml\naccounts:"}
		if !slices.Contains(pagesWithoutMailbox, filepath.Base(page)) {
			parts = append(parts, "\n## Spam filter\n")
		}
		for _, part := range parts {
			if !strings.Contains(readFile(t, page), part) {
				t.Errorf("%s lacks %q", page, part)
			}
		}
	}
}
