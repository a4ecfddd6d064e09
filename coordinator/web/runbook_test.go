package web

import (
	"strings"
	"testing"
)

func TestRunbookHasOnlyLinksThatWork(t *testing.T) {
	_, body, _ := get(t, Handler(outage(), Options{}), "/runbook")
	_, text, _ := strings.Cut(body, "<main>")

	links := strings.Split(text, `href="`)[1:]
	for _, rest := range links {
		href, _, _ := strings.Cut(rest, `"`)
		if !strings.HasPrefix(href, "https://") && !strings.Contains(text, ` id="`+strings.TrimPrefix(href, "#")+`"`) {
			t.Errorf("the runbook links to %s, want an https URL or an anchor of the page", href)
		}
	}
	if len(links) == 0 {
		t.Errorf("the runbook has no links, want some:\n%.500s", text)
	}
	wantTexts(t, "runbook", text, []string{"<table>"})
}
