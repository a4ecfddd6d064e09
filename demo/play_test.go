package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
)

// emptySource is a coordinator that monitors nothing.
type emptySource struct{ web.Source }

func (emptySource) Overview() api.Status { return api.Status{} }

func TestTheFormsWorkWithThePrintedLogin(t *testing.T) {
	var authors []string
	record := func(r api.Remark) (api.Remark, error) {
		authors = append(authors, r.Author)
		return r, nil
	}
	page := withLogin(web.Handler(emptySource{}, web.Options{Write: web.Write{Remark: record}}))

	for _, c := range []struct {
		method, path, password string
		want                   int
	}{
		{"GET", "/runbook", "", http.StatusOK},
		{"GET", "/act/", "", http.StatusUnauthorized},
		{"POST", "/act/", "wrong", http.StatusUnauthorized},
		{"POST", "/api/v1/remarks", "", http.StatusForbidden},
		{"POST", "/act/", loginPassword, http.StatusSeeOther},
	} {
		r := httptest.NewRequest(c.method, c.path, strings.NewReader("kind=silence&for=1h"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.SetBasicAuth(loginName, c.password)
		w := httptest.NewRecorder()
		if page.ServeHTTP(w, r); w.Code != c.want {
			t.Errorf("%s %s with the password %q: got status %d, want %d", c.method, c.path, c.password, w.Code, c.want)
		}
	}

	if len(authors) != 1 || authors[0] != loginName {
		t.Errorf("the silences are by %q, want one by %s", authors, loginName)
	}
}

func TestTheDemoNamesNoURLThatEndsWithIt(t *testing.T) {
	const url = "http://127.0.0.1:4711"
	for once, nextStep := range map[bool]string{true: "go run ./demo", false: "status --url " + url} {
		opt := options{once: once}
		text := opt.introduction(url) + opt.nextSteps(url)
		if strings.Contains(text, url) == once || !strings.Contains(opt.nextSteps(url), nextStep) {
			t.Errorf("with once = %v, the demo says:\n%s", once, text)
		}
	}
}
