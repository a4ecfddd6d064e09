package config

import (
	"bytes"
	"strings"
	"testing"
	"unicode"

	"mailquorum/internal/roster"
)

// FuzzParse feeds any bytes to Parse and Load. Nothing panics, each problem has a place in the file and
// is printable, and a file that passes gives names that a roster may hold.
func FuzzParse(f *testing.F) {
	for _, file := range listCases(f) {
		_, d := readCase(f, file)
		f.Add(d[FileName])
	}
	for _, b := range bombs(1000) {
		f.Add(string(b))
	}
	f.Add(Example)
	f.Add(typicalFile)

	d := goodWith(f, "")
	f.Fuzz(func(t *testing.T, text string) {
		d[FileName] = text
		lines := strings.Count(text, "\n") + 1
		for _, p := range d.problems() {
			if p.Line < 0 || p.Line > lines || p.Line > 0 && p.Column < 1 {
				t.Errorf("a place outside of the file: %+v", p)
			}
			if strings.ContainsFunc(p.Error(), func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
				t.Errorf("not printable: %q", p.Error())
			}
		}

		if file, err := Parse(FileName, []byte(text)); err == nil {
			file.Describe()
			checkNames(t, file)
		}
	})
}

// checkNames checks that the names of a file are valid, and those of its routes distinct.
func checkNames(t *testing.T, f *File) {
	t.Helper()
	var names []string
	routes := map[string]bool{}
	for _, s := range f.Services {
		names = append(names, f.RosterService(s).Name, s.Provider)
		for _, r := range s.Routes {
			if routes[r.Name] {
				t.Errorf("two routes are named %s", r.Name)
			}
			routes[r.Name] = true
			names = append(names, r.Name)
		}
	}

	for _, name := range names {
		if !roster.ValidName(name) {
			t.Errorf("invalid name %q", name)
		}
	}
}

// bombs returns files of about n bytes that are expensive to parse.
func bombs(n int) map[string][]byte {
	fill := func(unit string) []byte { return bytes.Repeat([]byte(unit), n/len(unit)+1)[:n] }
	deep := func() []byte {
		var b bytes.Buffer
		for i := 0; b.Len() < n; i++ {
			b.WriteString(strings.Repeat(" ", i) + "a:\n")
		}
		return b.Bytes()[:n]
	}
	return map[string][]byte{
		"brackets": fill("["), "braces": fill("{a: "), "dashes": fill("- "), "questions": fill("? "), "colons": fill("a: "),
		"lines": fill("a: b\n"), "items": fill("- a\n"), "nested items": fill("- - - - a\n"), "deep": deep(),
		"quotes": fill("'"), "double quotes": fill(`"`), "escapes": append([]byte(`a: "`), fill(`\u0041`)...),
		"one line": fill("x"), "spaces": fill(" "), "comments": fill("# c\n"), "tabs": fill("\t"), "newlines": fill("\n"),
		"literal": append([]byte("a: |\n"), fill("  x\n")...), "folded": append([]byte("a: >\n"), fill("  x\n")...),
		"anchors": fill("&a "), "aliases": fill("*a "), "tags": fill("!a "), "documents": fill("---\n"), "merge": fill("<<: "),
		"flow list": append([]byte("controls: ["), fill("{}, ")...), "long lines": fill(strings.Repeat("a", 4000) + ": b\n"),
		"plain": fill("a\n"), "plain flow": fill("a: [b, c]\n"), "numbers": fill("a: 1e9\n"), "regions": append([]byte("regions:\n"), fill("  r: {}\n")...),
		"broken routes": append([]byte("routes:\n"), fill("  r: {frm: b}\n")...), "carriage": fill("\r\n"), "returns": fill("a: b\r"),
		"voters":  append([]byte("routes:\n"), fill("  r: {regions: ["+strings.Repeat("a,", 900)+"]}\n")...),
		"strings": fill("a: 'b'\n"), "indent": fill("  a\n"), "unicode": fill("é: ü\n"), "percent": fill("%a\n"), "pipes": fill("|\n"),
	}
}

// TestBombs checks that each bomb is rejected with a message of bounded length.
func TestBombs(t *testing.T) {
	for name, b := range bombs(MaxSize / 4) {
		_, err := Parse(FileName, b)
		if err == nil {
			t.Errorf("%s: nothing wrong with it", name)
		} else if n := len(err.Error()); n > 64<<10 {
			t.Errorf("%s: a message of %d bytes", name, n)
		}
	}
}
