package config

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"mailquorum/internal/secret"
)

var update = flag.Bool("update", false, "write what is generated or said now over the files that the tests compare with")

// directory is a configuration directory in memory, by path. It is a Source. Each secret in these
// tests contains the word "marker".
type directory map[string]string

func (d directory) Secret(need Need) (secret.Secret, error) {
	value, found := d[SecretsDir+"/"+need.Name]
	if !found {
		return secret.Secret{}, fs.ErrNotExist
	}
	if need.CheckShared != nil {
		return secret.New(value), need.CheckShared(strings.TrimSpace(value))
	}
	return secret.New(value), nil
}

func (d directory) Certificates(path string) ([]byte, error) {
	content, found := d[path]
	if !found {
		return nil, fs.ErrNotExist
	}
	return []byte(content), nil
}

func (d directory) Program(name string) (string, error) {
	return "/commands/" + name, nil
}

func readArchive(t testing.TB, file string) (*txtar.Archive, directory) {
	t.Helper()
	a, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}

	d := directory{}
	for _, f := range a.Files {
		d[f.Name] = string(f.Data)
	}
	return a, d
}

var topLevelField = regexp.MustCompile(`(?m)^(\w+:).*\n(?: .*\n)*`)

// goodWith returns the directory of testdata/good.txtar. Its file begins with part, and goes on
// with the top-level fields that part lacks. A part with its own destinations gets no alerts.
func goodWith(t testing.TB, part string) directory {
	t.Helper()
	_, d := readArchive(t, "testdata/good.txtar")

	has := func(field string) bool { return strings.Contains("\n"+part, "\n"+field) }
	text := part + "\n"
	for _, field := range topLevelField.FindAllStringSubmatch(d[FileName], -1) {
		isUnfit := field[1] == "alerts:" && has("destinations:")
		if !has(field[1]) && !isUnfit {
			text += field[0]
		}
	}
	d[FileName] = text
	return d
}

// problems parses the file and loads each region. It returns the errors, or else the warnings.
func (d directory) problems() Problems {
	f, err := Parse(FileName, []byte(d[FileName]))
	if err != nil {
		return err.(Problems)
	}

	var failures Problems
	warnings := f.Warnings
	for _, region := range f.RegionNames("local") {
		n, err := f.Load(region, d)
		if err != nil {
			failures = appendNew(failures, err.(Problems))
		} else {
			warnings = appendNew(warnings, n.Warnings)
		}
	}

	if len(failures) > 0 {
		return failures
	}
	return warnings
}

func appendNew(list, more Problems) Problems {
	return append(list, slices.DeleteFunc(more, func(p Problem) bool { return slices.Contains(list, p) })...)
}

func (d directory) parse(t *testing.T) *File {
	t.Helper()
	f, err := Parse(FileName, []byte(d[FileName]))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (d directory) load(t *testing.T, region string) *Node {
	t.Helper()
	n, err := d.parse(t).Load(region, d)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// readCase returns an archive of testdata/said with its directory. The archive has either a whole
// file, or a part.yaml that goodWith completes.
func readCase(t testing.TB, file string) (*txtar.Archive, directory) {
	t.Helper()
	a, own := readArchive(t, file)
	d := goodWith(t, own["part.yaml"])
	maps.Copy(d, own)
	return a, d
}

func listCases(t testing.TB) []string {
	t.Helper()
	files, err := filepath.Glob("testdata/said/*.txtar")
	if err != nil || len(files) < 50 {
		t.Fatalf("%d archives, %v", len(files), err)
	}
	return files
}

// TestSaid compares the problems of each archive in testdata/said with its file "said".
func TestSaid(t *testing.T) {
	for _, file := range listCases(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			a, d := readCase(t, file)
			problems := d.problems()
			got := problems.Error() + "\n"
			if len(problems) == 0 || strings.Contains(got, "marker") {
				t.Errorf("want a problem, and no secret:\n%s", got)
			}

			if !*update {
				if diff := cmp.Diff(d["said"], got); diff != "" {
					t.Errorf("said something else (-want +got):\n%s", diff)
				}
				return
			}

			a.Files = slices.DeleteFunc(a.Files, func(f txtar.File) bool { return f.Name == "said" })
			a.Files = append(a.Files, txtar.File{Name: "said", Data: []byte(got)})
			if err := os.WriteFile(file, txtar.Format(a), 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestGoodFileHasNoProblems(t *testing.T) {
	if problems := goodWith(t, "").problems(); len(problems) > 0 {
		t.Error(problems)
	}
}

// TestLimits has the cases that are too large for testdata/said.
func TestLimits(t *testing.T) {
	repeat := func(n int, format string) (text string) {
		for i := range n {
			text += fmt.Sprintf(format, i)
		}
		return text
	}

	for _, c := range []struct{ part, want string }{
		{"name: " + strings.Repeat("a", maxLine), "at most 20000 lines of 4096 bytes"},
		{strings.Repeat("\n", maxLines), "at most 20000 lines of 4096 bytes"},
		{strings.Repeat(" ", 130) + "a: b", "nested too deeply"},
		{"host_secrets:\n" + repeat(1001, "- s%d\n"), "1001 entries: expected at most 1000"},
		{"routes:\n" + repeat(1001, "  r%d: {}\n"), "1001 entries: expected at most 1000"},
		{"regions:\n" + repeat(22, "  r%d: {}\n"), "22 entries: expected at most 21"},
		{"alerts: {page: [d0]}\ndestinations:\n" + repeat(1001, "  d%d: {type: slack}\n"), "1001 entries: expected at most 1000"},
	} {
		problems := goodWith(t, c.part).problems()
		if len(problems) != 1 || problems[0].Warning || !strings.Contains(problems[0].Text, c.want) {
			t.Errorf("want only %q, got:\n%v", c.want, problems)
		}
	}
}

func TestReadFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, FileName)
	if _, err := ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if _, err := ReadFile(dir); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("a directory: %v", err)
	}

	writeFile(t, path, "\ufeffa")
	if content, err := ReadFile(path); string(content) != "a" {
		t.Errorf("with a byte order mark: %q, %v", content, err)
	}

	writeFile(t, path, strings.Repeat("a", MaxSize+1))
	if _, err := ReadFile(path); err == nil || !strings.Contains(err.Error(), "larger than 1 MiB") {
		t.Errorf("a large file: %v", err)
	}
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestExcerptsHideSecrets(t *testing.T) {
	for _, part := range []string{
		"dead_man: {url: https://hc.example.net/marker}",
		"dead_man: {every: x, url: marker}",
		"dead_man: https://hc.example.net/marker",
		"dead_man: {url: https://hc.example.net/marker",
		"destinations: marker",
		"destinations: {on-call: marker}",
		"destinations: {on-call: {type: pagerduty}, on-call: marker}",
		"destinations: {room: {type: slack, url: marker}}",
		"destinations: {room: {type: slak, url: marker}}",
		"destinations: {room: {type: slack, webhook: marker}}",
		"destinations: {on-call: {type: pagerduty, routing_key marker}}",
		"destinations:\n  on-call:\n    routing_key:\n      marker",
		"accounts: {a: {oauth: {client_secret: marker}, keep: x}}",
		"accounts: [{name: a, password: marker}]",
		"history: {postgres: 'postgres://user:marker@db.example.net/name'}",
		"key: *marker", "key: !marker", "key: \"marker", "key: [marker]", "key: |marker", "key: @marker",
	} {
		if problems := goodWith(t, part).problems(); len(problems) == 0 || strings.Contains(problems.Error(), "marker") {
			t.Errorf("%s:\n%s", part, problems)
		}
	}
}

func TestClosestMatch(t *testing.T) {
	names := []string{"address", "username", "password", "tls", "to"}
	for given, want := range map[string]string{
		"adress": "address", "usrname": "username", "pasword": "password", "tlss": "tls", "tsl": "tls",
		"user": "", "tl": "", "x": "", "": "", strings.Repeat("password", 9): "",
	} {
		if got := closestMatch(given, names); got != want {
			t.Errorf("the closest to %q is %q, want %q", given, got, want)
		}
	}
}
