package tests

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

var (
	localLink   = regexp.MustCompile(`\]\(([\w./-]*)(?:#([\w-]+))?\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.+)`)
	punctuation = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// listAnchors returns the anchors that GitHub gives to a document's headings.
func listAnchors(text []byte) (anchors []string) {
	for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return anchors
}

// checkLinks checks that each link in the matching documents leads to a file below root, and to a heading if it names one.
func checkLinks(t *testing.T, root fs.FS, patterns ...string) {
	for _, pattern := range patterns {
		pages, err := fs.Glob(root, pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("nothing matches %s: %v", pattern, err)
		}

		for _, page := range pages {
			text, err := fs.ReadFile(root, page)
			if err != nil {
				t.Fatal(err)
			}

			for _, m := range localLink.FindAllStringSubmatch(string(text), -1) {
				target := page
				if m[1] != "" {
					target = path.Join(path.Dir(page), m[1])
				}
				if !leadsSomewhere(root, target, m[2]) {
					t.Errorf("%s: the link [%s leads nowhere", page, m[0])
				}
			}
		}
	}
}

func leadsSomewhere(root fs.FS, target, anchor string) bool {
	if anchor == "" {
		_, err := fs.Stat(root, target)
		return err == nil
	}

	text, err := fs.ReadFile(root, target)
	return err == nil && slices.Contains(listAnchors(text), anchor)
}

func TestLinksWorkInTheSource(t *testing.T) {
	checkLinks(t, os.DirFS(".."), "*.md", "deploy/*.md", "docs/*.md", "docs/*/*.md")
}

// installManual returns what the package has in /usr/share, apart from the manual pages.
func installManual(t *testing.T) fs.FS {
	if runtime.GOOS != "linux" {
		t.Skip("the packages are built with GNU's tools")
	}

	share := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "../deploy/package/docs.sh", share).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return os.DirFS(share)
}

func TestLinksWorkInThePackage(t *testing.T) {
	checkLinks(t, installManual(t), "doc/mailquorum/*.md", "doc/mailquorum/*/*.md")
}

func TestPagesForUsersNameNoTestAndNoFunction(t *testing.T) {
	comment := regexp.MustCompile(`(?s)<!--.*?-->`)
	forDevelopers := regexp.MustCompile("\\b(Test|Benchmark|Fuzz)[A-Z]\\w+|go test |\\w\\.go\\b|`[a-z]+\\.[A-Z][a-z][\\w.]*`")

	share := installManual(t)
	pages, _ := fs.Glob(share, "doc/mailquorum/*.md")
	below, _ := fs.Glob(share, "doc/mailquorum/*/*.md")
	for _, page := range append(pages, below...) {
		text, err := fs.ReadFile(share, page)
		if found := forDevelopers.FindAll(comment.ReplaceAll(text, nil), -1); err != nil || found != nil {
			t.Errorf("%s names %q (%v)", page, found, err)
		}
	}
}
