// Package report writes incident reports and SLA reports as Markdown and printable HTML, the text for a
// provider's support, and canaries as CSV. It escapes all text that comes from mail servers.
package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"strings"
	"sync"
	"time"
	"unicode"

	"mailquorum/internal/plaintext"
)

// Document is an incident report or an SLA report, independent of its format.
type Document struct {
	Title   string
	About   string // one line below the title
	Figures []Figure

	// Summary is for a manager. That of an incident or of one domain is bounded, so that it fits on the first
	// printed page. Details begin on the next.
	Summary []Section
	Details []Section

	// These appear only in a browser, and not in print.
	Links   []Link
	Chooser *Chooser
}

// Figure is a number at the top of a document, with a short note below it.
type Figure struct{ Label, Value, Note string }

// Link leads to a path below the root of the status page, such as "sla/2026-11".
type Link struct{ Text, Path string }

// Chooser is a form that leads to the SLA report of another period. It adds ?period= to the same URL.
type Chooser struct {
	Periods []Choice
	Domain  string // that it keeps; "": all
}

// Choice is an entry of a Chooser.
type Choice struct {
	Text, Value string
	IsChosen    bool
}

// Section is a heading with its content, which appears in the order of the fields.
type Section struct {
	Title        string
	Text         []string // paragraphs
	Chart        *Chart   // Markdown leaves out a section that has one
	Preformatted string
	Table        Table
	List         []string
	Notes        []string // paragraphs in small print
}

// Table has a head and rows of the same length.
type Table struct {
	Head  []string
	Rows  [][]string
	Paths map[int]string // by row: where its first cell leads, as in Link
}

// StacksOnPhone reports whether the table is too wide for a narrow screen, where each cell then gets a line of its own.
func (t Table) StacksOnPhone() bool { return len(t.Head) > 3 }

// emptyCell is what a table shows for a cell without a text.
const emptyCell = "-"

func newTableSection(title string, head ...string) Section {
	return Section{Title: title, Table: Table{Head: head}}
}

// addRow appends a row to the section's table. It shows empty cells as a dash.
func (s *Section) addRow(cells ...any) {
	var row []string
	for _, cell := range cells {
		row = append(row, cmp.Or(fmt.Sprint(cell), emptyCell))
	}
	s.Table.Rows = append(s.Table.Rows, row)
}

// linkRow makes the first cell of the last row a link.
func (s *Section) linkRow(path string) {
	if s.Table.Paths == nil {
		s.Table.Paths = map[int]string{}
	}
	s.Table.Paths[len(s.Table.Rows)-1] = path
}

var (
	//go:embed paper.css
	style string
	//go:embed paper.tmpl
	layout string
)

// StyleSheet returns the CSS for Document.HTML.
func StyleSheet() string { return style }

// sectionView is a section with the root of its links.
type sectionView struct {
	Section
	Root string
}

// htmlTemplate is parsed on first use, so that agents do not pay for it.
var htmlTemplate = sync.OnceValue(func() *template.Template {
	funcs := template.FuncMap{"view": func(s Section, root string) sectionView { return sectionView{s, root} }}
	return template.Must(template.New("").Funcs(funcs).Parse(layout))
})

// HTML writes the document as HTML without scripts. root is the URL below which paper.css and the targets of its
// links are served, and ends with a slash. If it is empty, the file stands alone: it embeds the style, and has no
// links.
func (d Document) HTML(w io.Writer, root string) error {
	var b bytes.Buffer
	data := map[string]any{"D": d, "Root": root, "Style": template.CSS(style)}
	if err := htmlTemplate().Execute(&b, data); err != nil {
		return err
	}

	// The page may be written to a terminal, and a note may have escape codes.
	withoutControls := func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) && r != '\n' && r != '\t' {
			return ' '
		}
		return r
	}
	_, err := w.Write(bytes.Map(withoutControls, b.Bytes()))
	return err
}

// Markdown writes the document as CommonMark with tables.
func (d Document) Markdown(w io.Writer) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# %s\n\n%s\n", escapeMarkdown(d.Title), escapeMarkdown(d.About))

	if len(d.Figures) > 0 {
		b.WriteString("\n")
	}
	for _, f := range d.Figures {
		fmt.Fprintf(&b, "- %s: **%s**", escapeMarkdown(f.Label), escapeMarkdown(f.Value))
		if f.Note != "" {
			fmt.Fprintf(&b, " (%s)", escapeMarkdown(f.Note))
		}
		b.WriteString("\n")
	}

	for _, s := range d.Summary {
		writeSection(&b, s)
	}
	if len(d.Details) > 0 {
		b.WriteString("\n---\n")
	}
	for _, s := range d.Details {
		writeSection(&b, s)
	}

	_, err := w.Write(b.Bytes())
	return err
}

func writeSection(b *bytes.Buffer, s Section) {
	if s.Chart != nil {
		return
	}

	fmt.Fprintf(b, "\n## %s\n", escapeMarkdown(s.Title))
	for _, t := range s.Text {
		fmt.Fprintf(b, "\n%s\n", escapeMarkdown(t))
	}
	if s.Preformatted != "" {
		fmt.Fprintf(b, "\n```\n%s\n```\n", strings.TrimRight(strings.ReplaceAll(s.Preformatted, "```", "'''"), "\n"))
	}

	if len(s.Table.Rows) > 0 {
		b.WriteString("\n")
		writeTableRow(b, s.Table.Head)
		b.WriteString("|" + strings.Repeat("---|", len(s.Table.Head)) + "\n")
		for _, r := range s.Table.Rows {
			writeTableRow(b, r)
		}
	}

	if len(s.List) > 0 {
		b.WriteString("\n")
	}
	for _, l := range s.List {
		fmt.Fprintf(b, "- %s\n", escapeMarkdown(l))
	}
	for _, n := range s.Notes {
		fmt.Fprintf(b, "\n%s\n", escapeMarkdown(n))
	}
}

func writeTableRow(b *bytes.Buffer, cells []string) {
	for _, c := range cells {
		fmt.Fprintf(b, "| %s ", escapeMarkdown(c))
	}
	b.WriteString("|\n")
}

// escapeMarkdown keeps text from being read as markup, and on one line.
func escapeMarkdown(s string) string {
	var b strings.Builder
	for _, r := range plaintext.Printable(s, '\n', '\t') {
		switch {
		case r == '\n' || r == '\t':
			b.WriteByte(' ')
		case strings.ContainsRune("\\`*_[]<>|#", r):
			b.WriteByte('\\')
			b.WriteRune(r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}
