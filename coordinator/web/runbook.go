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
)

// fileLink matches a Markdown link to another file of the repository, which is not served.
var fileLink = regexp.MustCompile(`\[([^\]]+)\]\((?:\.\./)?([^#):][^):]*)\)`)

// renderRunbook gives the headings the same anchors as GitHub does.
var renderRunbook = sync.OnceValues(func() (template.HTML, error) {
	markdown := goldmark.New(
		goldmark.WithExtensions(extension.Table),
		goldmark.WithParserOptions(parser.WithAutoHeadingID()),
	)
	var b strings.Builder
	err := markdown.Convert([]byte(fileLink.ReplaceAllString(deploy.Runbook, "$1 (`$2`)")), &b)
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
