package tests

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// developerPaths are read only by developers, who have a glossary in docs/design/map.md.
var developerPaths = []string{
	"docs/dependencies.md", "docs/design", "internal/testing/", "tests/",
}

// privateWords are the project's own words, each with the one that mail administrators use.
var privateWords = []struct {
	pattern *regexp.Regexp
	instead string
}{
	{wholeWords(`the books`), "history"},
	{wholeWords(`hits?`), "affected"},
	{wholeWords(`mend(s|ed|ing)?`), "fix"},
	{wholeWords(`awaited`), "pending"},
	{wholeWords(`promised|(its|their|provider's) promises?`), "SLA target"}, // promises are what mailquorum makes
	{wholeWords(`part(y|ies)`), "provider"},
	{wholeWords(`exchangers?`), "MX server"},
	{wholeWords(`time lines?`), "timeline"},
	{wholeWords(`test mails?|canary|canaries`), "test message"},
	{wholeWords(`drills?`), "test alert"},
	{wholeWords(`blind`), "the monitor cannot test"},
	{wholeWords(`availability`), "uptime"},
	{wholeWords(`Received fields?`), "Received header"},
	{wholeWords(`paged|paging`), "alerted"},

	// Only its neighbours tell the page that wakes somebody from the one that a browser shows.
	{wholeWords(`(to|can|cannot|would|will|not|never) page|pages? (you|nobody|somebody|after|once|again)`), "alert"},
	{wholeWords(`(outage|incident|coordinator|it) pages|(false|test|real|unconfirmed) pages?`), "alert"},
	{wholeWords(`(acknowledges?|resolves?|sends?|sent) (the|a|one|no) page|and pages`), "alert"},
}

func wholeWords(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)\b(` + strings.ReplaceAll(pattern, " ", `\s+`) + `)\b`)
}

// identifier matches what is a name and not prose, however it is spelt.
var identifier = regexp.MustCompile(strings.Join([]string{
	"`[^`\\s]+`",                     // one word of code, such as a key of the file
	`(?s:\{\{.*?\}\})`,               // an action of a template
	`\]\([^)]*\)`,                    // the target of a link
	`[\w.+{}-]+@`,                    // the local part of an address
	`\w+(?:[_/.#]\w+)+`,              // a metric, a path, a URL or a host
	`-Name "?[\w ]+`,                 // a name that an example gives to something
	`useradd .*`,                     // the same
	`(?:class|id|name)="[^"]*"`,      // an attribute in HTML
	`"?expr"?: (>-\n.*\n)?.*`,        // a query of a dashboard or an alert rule
	`"[\w-]+"`,                       // a key or a constant in JSON
	`(?m:^\| .mailquorum_.*\| )`,     // the labels of a metric
	`X-Mailquorum-\w+|(?m:^Canary:)`, // where a test message carries its tag
	`^Canary mail$`,                  // a subject, by which test messages are recognized
}, "|"))

var sqlStatement = regexp.MustCompile(`\b(SELECT|INSERT INTO|CREATE TABLE|FROM|WHERE)\b`)

// findPrivateWords returns a complaint for each private word in a text.
func findPrivateWords(text string) (complaints []string) {
	prose := identifier.ReplaceAllString(text, " _ ")

	for _, word := range privateWords {
		for _, at := range word.pattern.FindAllStringIndex(prose, -1) {
			context := prose[max(0, at[0]-30):min(len(prose), at[1]+30)]
			complaints = append(complaints, fmt.Sprintf("write %q instead of %q in %q", word.instead, prose[at[0]:at[1]], context))
		}
	}
	return complaints
}

// extractTexts returns what users may read of a file. In Go, those are the strings with a space, except for SQL and the
// labels from which keys are derived.
func extractTexts(name string, content []byte) (texts []string, err error) {
	if path.Ext(name) != ".go" {
		return []string{string(content)}, nil
	}

	file, err := parser.ParseFile(token.NewFileSet(), name, content, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	for node := range ast.Preorder(file) {
		literal, ok := node.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}

		text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
		isKeyLabel := strings.HasPrefix(text, "mailquorum ") && strings.HasSuffix(text, " v1")
		if strings.Contains(text, " ") && !sqlStatement.MatchString(text) && !isKeyLabel {
			texts = append(texts, text)
		}
	}
	return texts, nil
}

func isReadByUsers(name string) bool {
	isBelow := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	isTest := strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/")
	if isTest || slices.ContainsFunc(developerPaths, isBelow) {
		return false
	}

	return slices.Contains([]string{".go", ".json", ".md", ".service", ".tmpl", ".yaml", ".yml"}, path.Ext(name))
}

// fieldsWords matches where the README opens in the words of the field, and then says what users will read instead.
var fieldsWords = wholeWords(`send canary emails|call the canaries \*test`)

func TestUsersReadNoPrivateWords(t *testing.T) {
	root := os.DirFS("..")
	checked := 0

	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // a folder that cannot be read is not ours
		}
		if d.IsDir() && name != "." && (d.Name()[0] == '.' || d.Name() == "dist" || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		if d.IsDir() || !isReadByUsers(name) {
			return nil
		}
		checked++

		content, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}

		if name == "README.md" {
			content = fieldsWords.ReplaceAll(content, nil)
		}
		texts, err := extractTexts(name, content)
		for _, text := range texts {
			for _, complaint := range findPrivateWords(text) {
				t.Errorf("%s: %s", name, complaint)
			}
		}
		return err
	})
	if err != nil || checked < 100 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}

func TestPrivateWordsAreToldFromNames(t *testing.T) {
	for _, c := range []struct {
		name, content string
		want          int
	}{
		{"a.md", "A shorter one is in the\nbooks, so mend it.", 2},
		{"a.md", "It pages you once. Nobody is paged twice.", 3},
		{"a.md", "Hold a drill, and acknowledge the page that says [that it is blind](#blind).", 3},
		{"a.md", "Each canary's party is hit.", 3},
		{"a.md", "The status page lists the test mailbox canary@example.com, `promise` and mailquorum_canaries_pending.", 0},
		{"a.tmpl", `<td class="hit">{{.Party}} is still awaited</td>`, 1},
		{"a.json", `{"party": "Test mails"}`, 1},
		{"a.go", `package a; const b, c = "canary", "a\ncanary failed" // the promise`, 1},
		{"a.go", `package a; const b = "SELECT id FROM canary"`, 0},
	} {
		texts, err := extractTexts(c.name, []byte(c.content))
		if got := findPrivateWords(strings.Join(texts, "\n")); err != nil || len(got) != c.want {
			t.Errorf("%s: got %q and %v, want %d complaints", c.content, got, err, c.want)
		}
	}
}
