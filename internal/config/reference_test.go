package config

import (
	_ "embed"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/providers"
)

// referenceHead is the part of docs/configuration.md that is written by hand.
//
//go:embed testdata/reference-head.md
var referenceHead string

// field is a key that a user can write.
type field struct {
	reflect.StructField
	path    string       // such as accounts.NAME.oauth.method
	owner   reflect.Type // the struct that has it
	section reflect.Type // the struct in it, or nil
}

func (f field) key() string { return f.path[strings.LastIndex(f.path, ".")+1:] }

// sectionPath returns the path of the fields in f.
func (f field) sectionPath() string {
	switch f.Type.Kind() {
	case reflect.Map:
		return f.path + ".NAME"
	case reflect.Slice:
		return f.path + "[]"
	}
	return f.path
}

// ownFields returns the fields of a struct at a path.
func ownFields(t reflect.Type, path string) (out []field) {
	fields, names := fieldsOf(t)
	for i, f := range fields {
		inner := f.Type
		for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice || inner.Kind() == reflect.Map {
			inner = inner.Elem()
		}
		if inner.Kind() != reflect.Struct {
			inner = nil
		}
		out = append(out, field{f, join(path, names[i]), t, inner})
	}
	return out
}

// allFields returns the fields of a struct and of its sections. A section appears at each of its paths.
func allFields(t reflect.Type, path string) (out []field) {
	for _, f := range ownFields(t, path) {
		out = append(out, f)
		if f.section != nil {
			out = append(out, allFields(f.section, f.sectionPath())...)
		}
	}
	return out
}

var fileType = reflect.TypeFor[File]()

// TestCommentsSayDefault keeps the manual complete.
func TestCommentsSayDefault(t *testing.T) {
	c := readComments(t)
	for _, f := range allFields(fileType, "") {
		if text := c.of(f.owner, f.Name); !strings.Contains(text, "Required") && !strings.Contains(text, "Default: ") {
			t.Errorf("%s: the comment says neither Required nor Default: %q", f.path, text)
		}
	}
}

func TestReference(t *testing.T) {
	r := reference{comments: readComments(t), paths: map[reflect.Type]string{}}
	r.WriteString("<!-- go test ./internal/config -update writes this from testdata/reference-head.md and the comments of the structs. -->\n\n")
	r.WriteString(referenceHead)
	r.writeSection(fileType, "")
	expectGenerated(t, "../../docs/configuration.md", r.String())
}

// expectGenerated compares a file with what the structs say. With -update it writes it first.
func expectGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *update {
		writeFile(t, path, want)
	}
	if diff := cmp.Diff(want, readFile(t, path)); diff != "" {
		t.Errorf("%s is out of date: go test ./internal/config -update\n%s", path, diff)
	}
}

// reference writes the manual. It describes each struct once.
type reference struct {
	strings.Builder
	comments comments
	paths    map[reflect.Type]string // under which each struct is described
}

// writeSection writes the fields of a struct, and then the sections that it is the first to have.
func (r *reference) writeSection(t reflect.Type, path string) {
	if path == "" {
		r.WriteString("\n## Fields\n\n")
	} else {
		fmt.Fprintf(r, "\n### %s\n\n%s\n\n", path, wrap(r.comments.of(t, ""), ""))
	}

	var sections []field
	for _, f := range ownFields(t, path) {
		kind := describeType(f.Type)
		if f.section != nil {
			if r.paths[f.section] == "" {
				r.paths[f.section] = f.sectionPath()
				sections = append(sections, f)
			}
			anchor := strings.NewReplacer(".", "", "[]", "").Replace(strings.ToLower(r.paths[f.section]))
			kind = fmt.Sprintf("[%s](#%s)", kind, anchor)
		}

		text := r.comments.describe(t, f.Name)
		r.WriteString(wrap(fmt.Sprintf("- **`%s`** (%s): %s", f.key(), kind, text), "  ") + "\n")
	}

	for _, f := range sections {
		r.writeSection(f.section, f.sectionPath())
	}
}

func describeType(t reflect.Type) string {
	if t == reflect.TypeFor[time.Duration]() {
		return "duration"
	}

	switch t.Kind() {
	case reflect.Pointer:
		return describeType(t.Elem())
	case reflect.Struct:
		return "fields"
	case reflect.Map:
		return "names with fields"
	case reflect.Slice:
		return "list of " + describeType(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.Uint64, reflect.Float64:
		return "number"
	}
	return "text"
}

// wrap breaks a paragraph at 100 columns.
func wrap(s, indent string) string {
	words := strings.Fields(s)
	lines := []string{words[0]}
	for _, word := range words[1:] {
		if last := &lines[len(lines)-1]; len(*last)+1+len(word) <= 100 {
			*last += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n")
}

// comments are the doc comments of types ("Account") and fields ("Account.SMTP"), each on one line.
type comments map[string]string

func readComments(t *testing.T) comments {
	t.Helper()
	c := comments{}
	for _, file := range must(filepath.Glob("*.go")) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}

		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range f.Decls {
			if g, ok := decl.(*ast.GenDecl); ok && g.Tok == token.TYPE {
				c.add(g.Specs[0].(*ast.TypeSpec), g.Doc)
			}
		}
	}
	return c
}

func (c comments) add(t *ast.TypeSpec, doc *ast.CommentGroup) {
	c[t.Name.Name] = oneLine(doc)
	if s, ok := t.Type.(*ast.StructType); ok {
		for _, f := range s.Fields.List {
			for _, name := range f.Names {
				c[t.Name.Name+"."+name.Name] = oneLine(f.Doc)
			}
		}
	}
}

// oneLine returns the text of a comment, with the list of providers in place of a link to it.
func oneLine(doc *ast.CommentGroup) string {
	text := strings.Join(strings.Fields(doc.Text()), " ")
	return strings.ReplaceAll(text, "[providers.Names]", providers.Names())
}

// describe returns the comment of a type, or that of its field without the field's name in Go, which users do not know.
func (c comments) describe(t reflect.Type, field string) string {
	text := strings.TrimPrefix(c.of(t, field), field+" ")
	return strings.TrimPrefix(strings.TrimPrefix(text, "is "), "are ")
}

// of returns the comment of a type's field, or of the type if field is "".
func (c comments) of(t reflect.Type, field string) string {
	if field == "" {
		return c[t.Name()]
	}
	if f, _ := t.FieldByName(field); len(f.Index) > 1 {
		t = t.Field(f.Index[0]).Type // an inlined struct
	}
	return c[t.Name()+"."+field]
}
