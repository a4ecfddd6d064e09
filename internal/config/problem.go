package config

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hbollon/go-edlib"

	"mailquorum/internal/plaintext"
	"mailquorum/internal/secret"
	"mailquorum/internal/typed"
)

// Problem is an error or a warning at a position in a file.
type Problem struct {
	File    string
	Line    int // from 1; 0: the file as a whole
	Column  int // from 1, in characters
	Text    string
	Warning bool

	excerpt string // the source line, without secrets
	caret   int    // the column in excerpt, from 1
}

// Error returns the position and text, the source line, and a caret.
func (p Problem) Error() string {
	var b strings.Builder
	b.WriteString(p.File)
	if p.Line > 0 {
		fmt.Fprintf(&b, ":%d:%d", p.Line, p.Column)
	}
	b.WriteString(": ")

	if p.Warning {
		b.WriteString("warning: ")
	}
	b.WriteString(p.Text)

	if p.Line > 0 {
		fmt.Fprintf(&b, "\n%6d | %s\n       | %s^", p.Line, p.excerpt, strings.Repeat(" ", max(0, p.caret-1)))
	}
	return b.String()
}

// Problems is a list of problems in file order.
type Problems []Problem

// maxShown bounds the problems in one error text.
const maxShown = 50

// Error returns the first 50 problems.
func (ps Problems) Error() string {
	var parts []string
	for i, p := range ps {
		if i == maxShown {
			parts = append(parts, fmt.Sprintf("and %d more", len(ps)-i))
			break
		}
		parts = append(parts, p.Error())
	}
	return strings.Join(parts, "\n")
}

// document is one YAML file and its problems. Checks name a value by its path, such as
// "alerts.page[0]".
type document struct {
	file      string
	lines     []string
	positions map[string]position // of each path in the file
	failed    map[string]bool     // paths with an error
	hidden    []position          // excerpts end here, because a secret may follow
	unquoted  []string            // paths that need text, but have a boolean or a number

	problems Problems
	warnings Problems
}

// position is a line and a column, both from 1. The zero value means the whole file.
type position struct{ line, column int }

func newDocument(file string, content []byte) *document {
	text := strings.ReplaceAll(string(typed.Text(content)), "\r\n", "\n")
	return &document{
		file:      file,
		lines:     strings.Split(text, "\n"),
		positions: map[string]position{},
		failed:    map[string]bool{},
	}
}

func join(path, key string) string    { return strings.TrimPrefix(path+"."+key, ".") }
func index(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

// entry returns the path of a named section. Dots and brackets in the name must not look like steps.
func entry(path, name string) string { return path + "[" + hex.EncodeToString([]byte(name)) + "]" }

// parent removes the last step of a path: "a[0].b" becomes "a[0]", then "a".
func parent(path string) string { return path[:max(0, strings.LastIndexAny(path, ".["))] }

// has reports whether the file contains path.
func (d *document) has(path string) bool { return d.positions[path] != position{} }

// find returns the position of path, or of its nearest ancestor in the file.
func (d *document) find(path string) position {
	for path != "" && !d.has(path) {
		path = parent(path)
	}
	return d.positions[path]
}

// hasFailed reports whether path or one of its ancestors has an error.
func (d *document) hasFailed(path string) bool {
	if d.failed[path] {
		return true
	}
	return path != "" && d.hasFailed(parent(path))
}

// reject records an error at a position. It always returns false.
func (d *document) reject(at position, format string, args ...any) bool {
	d.problems = append(d.problems, Problem{Line: at.line, Column: at.column, Text: fmt.Sprintf(format, args...)})
	return false
}

// errorf records an error at path, unless it merely follows from an earlier one.
func (d *document) errorf(path, format string, args ...any) {
	if !d.hasFailed(path) {
		d.failed[path] = true
		d.reject(d.find(path), format, args...)
	}
}

// warnf records a warning at path.
func (d *document) warnf(path, format string, args ...any) {
	at := d.find(path)
	text := fmt.Sprintf(format, args...)
	d.warnings = append(d.warnings, Problem{Line: at.line, Column: at.column, Text: text, Warning: true})
}

// annotate sorts problems by position and adds the file name and excerpts.
func (d *document) annotate(ps Problems) Problems {
	slices.SortStableFunc(ps, func(a, b Problem) int { return cmp.Or(a.Line-b.Line, a.Column-b.Column) })

	seen := map[Problem]bool{} // the routes of a domain report the same mistakes
	ps = slices.DeleteFunc(ps, func(p Problem) bool {
		isRepeated := seen[p]
		seen[p] = true
		return isRepeated
	})

	for i := range ps {
		p := &ps[i]
		p.File = d.file
		p.Line = min(p.Line, len(d.lines))
		p.Text = plaintext.Printable(p.Text)
		if p.Line > 0 && i < maxShown {
			p.excerpt, p.caret = d.excerpt(position{p.Line, p.Column})
		}
	}
	return ps
}

// maxExcerpt is the width of an excerpt, in characters.
const maxExcerpt = 160

// excerpt returns the source around a position, without secrets, and the caret's column in it.
// go-yaml's own excerpts would show secrets, also from the neighbouring lines.
func (d *document) excerpt(at position) (string, int) {
	line := []rune(clip(d.lines[at.line-1], maxLine))
	for _, h := range d.hidden {
		if h.line == at.line && h.column <= len(line) {
			line = append(line[:max(0, h.column-1)], []rune("<hidden>")...)
		}
	}
	line = []rune(hideSecrets(string(line)))

	caret := min(at.column, len(line)+1)
	if skip := caret - maxExcerpt/2; skip > 0 && len(line) > maxExcerpt {
		return "..." + clip(string(line[skip:]), maxExcerpt), caret - skip + 3
	}
	return clip(string(line), maxExcerpt), caret
}

// secretField matches a field name that suggests a secret, and the rest of the line.
var secretField = regexp.MustCompile(
	`(?i)(?:\bpass(?:word|wd|phrase)?|pwd|secret|token|key)\b["']?[ \t]*[:= ][ \t]*["']?(\S.*)$`)

// urlPath matches a URL's path and query, which are the secret of a webhook.
var urlPath = regexp.MustCompile(`://[^\s/?]+[/?]([^\s"',}\]]+)`)

// hideSecrets masks URL paths, and cuts the line off at a value that may be a secret.
func hideSecrets(line string) string {
	line = plaintext.Printable(strings.ReplaceAll(secret.RedactText(line), "\t", " "))
	for _, m := range urlPath.FindAllStringSubmatchIndex(line, -1) {
		line = line[:m[2]] + strings.Repeat("*", m[3]-m[2]) + line[m[3]:]
	}

	if m := secretField.FindStringSubmatchIndex(line); m != nil {
		return line[:m[2]] + "<hidden>"
	}
	return strings.TrimRight(line, " ")
}

// clip shortens a text of the file to about n characters.
func clip(s string, n int) string { return plaintext.Shorten(s, n+3, "...") }

// quote formats a value from the file for a message.
func quote(s string) string { return fmt.Sprintf("%q", clip(secret.RedactText(s), 80)) }

// closestMatch returns the candidate of which s is probably a misspelling, or "".
func closestMatch(s string, candidates []string) string {
	best := 1 + min(2, len(s)/3)
	var found string
	for _, c := range candidates {
		if d := edlib.OSADamerauLevenshteinDistance(clip(s, 64), clip(c, 64)); d < best {
			best = d
			found = c
		}
	}
	return found
}
