package web

import (
	"html/template"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"

	"mailquorum/deploy"
	"mailquorum/docs"
)

// fileLink matches a Markdown link to another file of the repository, which is not served.
var fileLink = regexp.MustCompile(`\[([^\]]+)\]\((?:\.\./)?([^#):][^):]*)\)`)

// joinPages turns the links between the runbook and the page on operations into links within one page.
var joinPages = strings.NewReplacer("(../docs/operations.md#", "(#", "(../deploy/RUNBOOK.md#", "(#")

// renderRunbook appends the page on operations, to which many tickets lead. Headings get the same anchors as at GitHub.
var renderRunbook = sync.OnceValues(func() (template.HTML, error) {
	markdown := goldmark.New(
		goldmark.WithExtensions(extension.Table),
		goldmark.WithParserOptions(parser.WithAutoHeadingID()),
	)
	var b strings.Builder
	text := joinPages.Replace(deploy.Runbook + "\n" + docs.Operations)
	err := markdown.Convert([]byte(fileLink.ReplaceAllString(text, "$1 (`$2`)")), &b)
	return template.HTML(b.String()), err
})

type runbookPage struct {
	frame
	Text template.HTML
}

func (s *server) showRunbook(w http.ResponseWriter, r *http.Request) error {
	text, err := renderRunbook()
	if err != nil {
		return err
	}

	p := runbookPage{frame: s.newFrame(r, s.source.Overview()), Text: text}
	p.Title = "Runbook"
	p.Tone = "none"
	return renderTemplate(w, http.StatusOK, "runbook.tmpl", p)
}
