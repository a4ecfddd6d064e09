package setup

import (
	"fmt"
	"strings"
	"testing"
)

var newDomain = entry{"b.test", Fields{"account: b", "outside: [relay]"}}

// In each file, « and » enclose what must be inserted.
func TestAddEntryOnlyInserts(t *testing.T) {
	const line = "b.test: {account: b, outside: [relay]}"
	for name, marked := range map[string]string{
		"one line each": "# head\ndomains:  # ours\n  a.test:   {account: a}  # first\n«  " + line + "\n»\n# about the name\nname: x\n",
		"blocks": "domains:\n    a.test:\n        account: a\n# gateway: x\n\n        outside:\n        - c\n        # bypass: d\n" +
			"«    b.test:\n        account: b\n        outside: [relay]\n»\n# end\n",
		"no final newline":   "domains:\n  a.test: {account: a}«\n  " + line + "\n»",
		"entry of two lines": "domains:\n  a.test: {\n    account: a\n  }\n«  " + line + "\n»name: x\n",
		"flow":               "domains: {a.test: {account: a, title: \"Ä } # '\"}«, " + line + "»}  # a { comment\n",
		"flow with a comma":  "domains: { a.test: {title: Bob's},« " + line + "» }\n",
		"empty":              "domains: {«" + line + "»}\n",
		"flow on many lines": "domains: {\n  a.test: {account: a}«,»  # it's }\n  # more\n«  " + line + "\n»}\n",
		"JSON":               `{"accounts": {"a": {}}, "domains": {"a.test": {"account":"a"}«, ` + line + "»}}",
		"no section":         "---\nroutes: {r: {from: a}}\n«domains: {" + line + "}\n»# end\n...\n",
		"no section, blocks": "routes:\n  r: {from: a}\n«domains:\n  " + line + "\n»",
		"Windows":            "\ufeffdomains:\r\n  a.test: {account: a}\r\n«  " + line + "\r\n»name: x\r\n",
	} {
		var before string
		for i, part := range strings.Split(strings.ReplaceAll(marked, "»", "«"), "«") {
			if i%2 == 0 {
				before += part
			}
		}

		want := strings.NewReplacer("«", "", "»", "").Replace(marked)
		if got, err := addEntry(before, "domains", newDomain); got != want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", name, err, got, want)
		}
	}
}

// A file may not have lines of more than 4096 bytes.
func TestAFlowMappingWraps(t *testing.T) {
	text := "domains: {a.test: {account: a}}\n"
	for i := range 100 {
		text = must(addEntry(text, "domains", entry{fmt.Sprintf("customer-%d.test", i), newDomain.fields}))
	}

	for line := range strings.Lines(text) {
		if len(line) > wrapColumn+10 {
			t.Fatalf("a line has %d bytes", len(line))
		}
	}
}

func TestAddEntryRefusesToChangeTheMeaning(t *testing.T) {
	for _, text := range []string{"domains:\n  b.test: {account: a}\n", "domains: [a]\n", "- a\n"} {
		if got, err := addEntry(text, "domains", newDomain); err == nil {
			t.Errorf("%q became %q", text, got)
		}
	}
}

// In each file, « and » enclose what must be deleted.
func TestRemoveEntryOnlyDeletes(t *testing.T) {
	const a, b, c = "a.test: {account: a}", "b.test: {account: b, outside: [x, y], title: '}, #'}", "c.test: {account: c}"
	for name, marked := range map[string]string{
		"one line each":     "domains:  # ours\n  " + a + "\n  # a note\n«  " + b + "  # its own\n»\n  # the next\n  " + c + "\n",
		"blocks":            "domains:\n«  \"b.test\":\n    account: b\n\n    outside:\n    - c\n    # bypass: d\n»  " + c + "\n",
		"the last block":    "domains:\n  " + a + "\n«  b.test:\n    account: b\n»\n# about the name\nname: x\n",
		"the only one":      "«domains:\n  " + b + "\n»routes: {r: {from: a}}\n",
		"no final newline":  "domains:\n  " + a + "\n«  " + b + "»",
		"first in a flow":   "domains: {«" + b + ", »" + c + "}  # a { comment\n",
		"amid a flow":       "domains: {" + a + ", «" + b + ",\n  »" + c + "}\n",
		"last in a flow":    "domains: {" + a + "«,\n  " + b + "»}\n",
		"alone in a flow":   "domains: {«" + b + "»}\n",
		"after a comment":   "domains: {\n  " + a + "«,»  # it's }\n  «" + b + "»\n}\n",
		"with a last comma": "domains: {\n  " + a + ",«\n  " + b + ",»\n}\n",
		"JSON":              `{"accounts": {"b.test": {}}, "domains": {"a.test": {"account":"a"}«, "b.test": {"account":"b"}»}}`,
		"Windows":           "\ufeffdomains:\r\n  " + a + "\r\n«  " + b + "\r\n»name: x\r\n",
	} {
		var want string
		for i, part := range strings.Split(strings.ReplaceAll(marked, "»", "«"), "«") {
			if i%2 == 0 {
				want += part
			}
		}

		before := strings.NewReplacer("«", "", "»", "").Replace(marked)
		if got, err := removeEntry(before, "domains", "b.test"); got != want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", name, err, got, want)
		}
	}

	if got, err := removeEntry("domains:\n  b.test: &b {account: a}\n  c.test: *b\n", "domains", "b.test"); err == nil {
		t.Errorf("an entry on which another depends was removed:\n%s", got)
	}
}
