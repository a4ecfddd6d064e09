// Package report writes incident reports and SLA reports as Markdown and printable HTML, and
// canaries as CSV. It escapes all text that comes from mail servers.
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
)

// Document is an incident report or an SLA report, independent of its format.
type Document struct {
	Title    string
	About    string // one line below the title
	Sections []Section
}

// Section is a heading with its content, which appears in the order of the fields.
type Section struct {
	Title        string
	Text         []string // paragraphs
	Preformatted string
	Table        Table
	List         []string
}

// Table has a head and rows of the same length.
type Table struct {
	Head []string
	Rows [][]string
}

func newTableSection(title string, head ...string) Section {
	return Section{Title: title, Table: Table{Head: head}}
}

// addRow appends a row to the section's table. It shows empty cells as a dash.
func (s *Section) addRow(cells ...any) {
	var row []string
	for _, cell := range cells {
		row = append(row, cmp.Or(fmt.Sprint(cell), "-"))
	}
	s.Table.Rows = append(s.Table.Rows, row)
}

//go:embed paper.css
var style string

// StyleSheet returns the CSS for Document.HTML.
func StyleSheet() string { return style }

// htmlTemplate is parsed on first use, so that agents do not pay for it.
var htmlTemplate = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Parse(`<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{{.D.Title}}</title>
{{if .Sheet}}<link rel="stylesheet" href="{{.Sheet}}">{{else}}<style>{{.Style}}</style>{{end}}
</head>
<body>
<h1>{{.D.Title}}</h1>
<p class="about">{{.D.About}}</p>
{{range .D.Sections}}<section>
<h2>{{.Title}}</h2>
{{range .Text}}<p>{{.}}</p>
{{end}}{{if .Preformatted}}<pre>{{.Preformatted}}</pre>
{{end}}{{if .Table.Rows}}<table>
<thead><tr>{{range .Table.Head}}<th>{{.}}</th>{{end}}</tr></thead>
<tbody>{{range .Table.Rows}}<tr>{{range .}}<td>{{.}}</td>{{end}}</tr>
{{end}}</tbody>
</table>
{{end}}{{if .List}}<ul>{{range .List}}<li>{{.}}</li>
{{end}}</ul>
{{end}}</section>
{{end}}</body>
</html>
`))
})

// HTML writes the document as HTML. It links to the style sheet at the URL sheet, or embeds
// it if sheet is empty.
func (d Document) HTML(w io.Writer, sheet string) error {
	var b bytes.Buffer
	data := map[string]any{"D": d, "Sheet": sheet, "Style": template.CSS(style)}
	if err := htmlTemplate().Execute(&b, data); err != nil {
		return err
	}
	_, err := w.Write(b.Bytes())
	return err
}

// Markdown writes the document as CommonMark with tables.
func (d Document) Markdown(w io.Writer) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# %s\n\n%s\n", escapeMarkdown(d.Title), escapeMarkdown(d.About))

	for _, s := range d.Sections {
		fmt.Fprintf(&b, "\n## %s\n", escapeMarkdown(s.Title))
		for _, t := range s.Text {
			fmt.Fprintf(&b, "\n%s\n", escapeMarkdown(t))
		}
		if s.Preformatted != "" {
			fmt.Fprintf(&b, "\n```\n%s\n```\n", strings.TrimRight(strings.ReplaceAll(s.Preformatted, "```", "'''"), "\n"))
		}

		if len(s.Table.Rows) > 0 {
			b.WriteString("\n")
			writeTableRow(&b, s.Table.Head)
			b.WriteString("|" + strings.Repeat("---|", len(s.Table.Head)) + "\n")
			for _, r := range s.Table.Rows {
				writeTableRow(&b, r)
			}
		}

		if len(s.List) > 0 {
			b.WriteString("\n")
		}
		for _, l := range s.List {
			fmt.Fprintf(&b, "- %s\n", escapeMarkdown(l))
		}
	}

	_, err := w.Write(b.Bytes())
	return err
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
	for _, r := range s {
		switch {
		case r == '\n' || r == '\t':
			b.WriteByte(' ')
		case !unicode.IsPrint(r):
			b.WriteByte('?')
		case strings.ContainsRune("\\`*_[]<>|#", r):
			b.WriteByte('\\')
			b.WriteRune(r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// joinNames returns "a", "a and b" or "a, b and c".
func joinNames(list []string) string {
	if len(list) < 2 {
		return strings.Join(list, "")
	}
	return strings.Join(list[:len(list)-1], ", ") + " and " + list[len(list)-1]
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}

func formatCount(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
