package dashboards

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"mailquorum/internal/telemetry"
)

var update = flag.Bool("update", false, "write the JSON files anew")

func TestTheJSONFilesAreCurrent(t *testing.T) {
	all, err := Build()
	if err != nil {
		t.Fatal(err)
	}

	for file, d := range all {
		var want bytes.Buffer
		encoder := json.NewEncoder(&want)
		encoder.SetIndent("", " ")
		if err := errors.Join(d.Validate(), encoder.Encode(d)); err != nil {
			t.Fatal(err)
		}

		// The SDK escapes these for HTML, which makes the queries hard to read.
		text := strings.NewReplacer(`\u003e`, ">", `\u003c`, "<", `\u0026`, "&").Replace(want.String())
		if *update {
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != text {
			t.Errorf("%s is not what the Go code says (%v): run go test ./dashboards -update", file, err)
		}
	}
}

type shownPanel struct {
	Type, Title, Description string
	Targets                  []struct{ Expr string }
	GridPos                  struct{ X, Y, W, H int }
	FieldConfig              struct{ Defaults struct{ Unit string } }
}

func readDashboard(t *testing.T, file string) (panels []shownPanel, all string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Panels      []shownPanel
		Annotations struct{ List []struct{ Expr string } }
	}
	if err := json.Unmarshal(b, &d); err != nil {
		t.Fatal(err)
	}
	for _, a := range d.Annotations.List {
		d.Panels = append(d.Panels, shownPanel{Title: "annotation", Targets: []struct{ Expr string }{{a.Expr}}})
	}
	return slices.DeleteFunc(d.Panels, func(p shownPanel) bool { return p.Type == "row" }), string(b)
}

// families maps every series name of the exposition to the labels it carries.
func families() map[string][]string {
	out := map[string][]string{"up": {"instance", "job"}}
	for _, f := range telemetry.Families {
		ls := append([]string{"instance", "job"}, f.Labels...)
		if f.Type != telemetry.Histogram {
			out[f.Name] = ls
			continue
		}
		out[f.Name+"_bucket"] = append(slices.Clone(ls), "le")
		out[f.Name+"_sum"], out[f.Name+"_count"] = ls, ls
	}
	return out
}

var (
	quoted     = regexp.MustCompile(`"[^"]*"`)
	seriesName = regexp.MustCompile(`\b(mailquorum_\w+|up)\b(\{[^}]*\})?`)
	grouping   = regexp.MustCompile(`\b(?:by|without) ?\(([^)]*)\)`)
	label      = regexp.MustCompile(`\w+`)
)

// check checks the names in every selector and grouping of a query against the code.
func check(t *testing.T, where, query string) {
	t.Helper()
	query = quoted.ReplaceAllString(query, `""`)

	var seen []string
	for _, m := range seriesName.FindAllStringSubmatch(query, -1) {
		labels, exists := families()[m[1]]
		if !exists {
			t.Errorf("%s: no metric is named %s", where, m[1])
		}
		for _, l := range label.FindAllString(m[2], -1) {
			if exists && !slices.Contains(labels, l) {
				t.Errorf("%s: %s has no label %s", where, m[1], l)
			}
		}
		seen = append(seen, labels...)
	}
	if seen == nil {
		t.Errorf("%s asks for none of our metrics", where)
	}

	for _, m := range grouping.FindAllStringSubmatch(query, -1) {
		for _, l := range label.FindAllString(m[1], -1) {
			if !slices.Contains(seen, l) {
				t.Errorf("%s: grouped by %s, which no metric of the query has", where, l)
			}
		}
	}
}

func TestEveryQueryOfTheDashboardsIsTrue(t *testing.T) {
	for _, file := range []string{"overview.json", "service.json", "monitor.json"} {
		t.Run(file, func(t *testing.T) { checkDashboard(t, file) })
	}
}

func checkDashboard(t *testing.T, file string) {
	panels, all := readDashboard(t, file)
	for _, p := range panels {
		if len(p.Targets) == 0 {
			t.Errorf("panel %q asks nothing", p.Title)
		}
		if (p.Description == "" || p.FieldConfig.Defaults.Unit == "") && p.Title != "annotation" {
			t.Errorf("panel %q lacks a description or a unit", p.Title)
		}
		if p.GridPos.X+p.GridPos.W > 24 {
			t.Errorf("panel %q reaches beyond the grid", p.Title)
		}
		for _, tg := range p.Targets {
			check(t, p.Title, tg.Expr)
			if strings.Count(tg.Expr, `{job=~"$job"`) < strings.Count(tg.Expr, "mailquorum_") {
				t.Errorf("panel %q ignores $job", p.Title)
			}
		}
	}
	for _, m := range regexp.MustCompile(`label_values\((\w+)\S*, (\w+)\)`).FindAllStringSubmatch(all, -1) {
		if !slices.Contains(families()[m[1]], m[2]) {
			t.Errorf("variable: %s has no label %s", m[1], m[2])
		}
	}
}

func TestEveryAlertIsTrueAndHasItsRunbook(t *testing.T) {
	b, err := os.ReadFile("alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Labels      map[string]string
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}
	runbook, err := os.ReadFile("../deploy/RUNBOOK.md")
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile("testdata/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	anchors := map[string]bool{}
	for _, h := range regexp.MustCompile(`(?m)^#+ (.+)$`).FindAllStringSubmatch(string(runbook), -1) {
		anchors[strings.ReplaceAll(strings.ToLower(strings.TrimSpace(h[1])), " ", "-")] = true
	}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			check(t, r.Alert, r.Expr)
			if strings.Count(r.Expr, " by (") != strings.Count(r.Expr, " by (job") {
				t.Errorf("%s mixes monitors: it must keep the label job", r.Alert)
			}
			if !strings.Contains(string(tests), "alertname: "+r.Alert+"\n") {
				t.Errorf("%s: testdata/alerts.yml has no test in which it fires", r.Alert)
			}
			_, anchor, ok := strings.Cut(r.Annotations["runbook_url"], "RUNBOOK.md#")
			if !ok || !anchors[anchor] {
				t.Errorf("%s: the runbook has no section %q", r.Alert, anchor)
			}
			if r.Annotations["summary"] == "" || r.Annotations["description"] == "" || r.Labels["severity"] == "" {
				t.Errorf("%s: summary, description or severity is missing", r.Alert)
			}
		}
	}
}

// The provisioning file must name the folder in which the package installs the dashboards.
func TestProvisioningFindsTheDashboards(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("docs.sh needs GNU's tools")
	}
	share := t.TempDir()
	if out, err := exec.Command("../deploy/package/docs.sh", share).CombinedOutput(); err != nil {
		t.Fatalf("docs.sh: %v: %s", err, out)
	}

	text, err := os.ReadFile(filepath.Join(share, "mailquorum", "provisioning.yml"))
	var file struct {
		Providers []struct{ Options struct{ Path string } }
	}
	if err := errors.Join(err, yaml.Unmarshal(text, &file)); err != nil || len(file.Providers) != 1 {
		t.Fatalf("reading the provisioning file: %v, %+v", err, file)
	}

	// Grafana takes each JSON file in that folder for a dashboard.
	folder := strings.Replace(file.Providers[0].Options.Path, "/usr/share", share, 1)
	found, _ := fs.Glob(os.DirFS(folder), "*.json")
	if want := []string{"monitor.json", "overview.json", "service.json"}; !slices.Equal(found, want) {
		t.Errorf("Grafana would load %q, want %q", found, want)
	}
}
