//go:build !race && linux

package cluster

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// This file records the metrics of a cluster in virtual time, loads them into a real Prometheus, and asks that for what
// the dashboards would show. So the monitor can have its default settings, and a story can last a day.

var (
	hasPrometheus = flag.Bool("prometheus", false, "check the dashboards, which needs the programs prometheus and promtool")
	keepTSDB      = flag.String("tsdb", "", "keep the databases of Prometheus below this directory, to look at them in Grafana")
)

// recordMetrics plays a tale, and scrapes all hosts meanwhile. It calls afterScrape after each round, unless it is nil.
func recordMetrics(t *testing.T, file string, interval time.Duration, afterScrape, tale func(*bubble)) *prometheus {
	if !*hasPrometheus {
		t.Skip("it needs a real Prometheus: make prometheus runs it")
	}
	t.Parallel()

	dir := t.TempDir()
	recording, err := os.Create(filepath.Join(dir, "metrics.txt"))
	if err != nil {
		t.Fatal(err)
	}
	out := bufio.NewWriter(recording)

	synctest.Test(t, func(t *testing.T) {
		playIn(t, dir, file, func(b *bubble) {
			b.must(b.StartCluster(b.Context()))
			stop, stopped := make(chan bool), make(chan bool)
			defer func() { close(stop); <-stopped }()
			go func() {
				defer close(stopped)
				for ticks := time.Tick(interval); ; {
					select {
					case <-stop:
						return
					case <-ticks:
					}
					b.writeScrapes(out)
					if afterScrape != nil {
						afterScrape(b)
					}
				}
			}()
			tale(b)
		})
	})

	out.WriteString("# EOF\n")
	if err := errors.Join(out.Flush(), recording.Close()); err != nil {
		t.Fatal(err)
	}
	return startPrometheus(t, recording.Name(), interval)
}

// writeScrapes writes the metrics of all hosts in the format OpenMetrics. It leaves out many that no panel has.
func (b *bubble) writeScrapes(out *bufio.Writer) {
	for _, region := range b.Regions() {
		s := b.scrape(region)
		target := fmt.Sprintf(`job="mailquorum",instance=%q`, region)
		fmt.Fprintf(out, "up{%s} %d %d\n", target, min(len(s), 1), time.Now().Unix())

		for series, value := range s {
			name, labels, _ := strings.Cut(series, "{")
			if labels = strings.TrimSuffix(labels, "}"); !unshown.MatchString(name) {
				fmt.Fprintf(out, "%s{%s} %v %d\n", name, strings.TrimSuffix(target+","+labels, ","), value, time.Now().Unix())
			}
		}
	}
}

var unshown = regexp.MustCompile(`_bucket$|^mailquorum_(mailbox|canaries|foreign|unknown|greylist|stage_failures)`)

// prometheus is a server with a recording.
type prometheus struct {
	*testing.T
	url      string
	interval time.Duration // between two scrapes
}

// in returns the server for a subtest.
func (p *prometheus) in(t *testing.T) *prometheus { return &prometheus{t, p.url, p.interval} }

func startPrometheus(t *testing.T, recording string, interval time.Duration) *prometheus {
	tsdb := filepath.Join(cmp.Or(*keepTSDB, t.TempDir()), t.Name())
	load := exec.Command("promtool", "tsdb", "create-blocks-from", "openmetrics", "-q", "--max-block-duration=1000h", recording, tsdb)
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("promtool: %v\n%s", err, out)
	}

	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()

	// A recording does not mark the end of a series, so the short look-back ends it.
	server := exec.CommandContext(t.Context(), "prometheus", "--config.file", os.DevNull, "--storage.tsdb.path", tsdb,
		"--web.listen-address", free.Addr().String(), "--query.lookback-delta", fmt.Sprint(interval.Seconds(), "s"))
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })

	p := &prometheus{t, "http://" + free.Addr().String(), interval}
	for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(100 * time.Millisecond) {
		if answer, err := http.Get(p.url + "/-/ready"); err == nil {
			if answer.Body.Close(); answer.StatusCode == http.StatusOK {
				return p
			}
		}
	}
	t.Fatal("Prometheus has not started")
	return nil
}

// series is a query's result. Its values are by Unix time.
type series struct {
	labels map[string]string
	values map[int64]float64
}

// query evaluates an expression at each multiple of step from one time to another, or once if those are equal.
func (p *prometheus) query(expr string, from, to time.Time, step time.Duration) (all []series) {
	p.Helper()
	answer, err := http.PostForm(p.url+"/api/v1/query_range", url.Values{
		"query": {expr},
		"start": {fmt.Sprint(from.Truncate(step).Unix())},
		"end":   {fmt.Sprint(to.Unix())},
		"step":  {fmt.Sprint(step.Seconds())},
	})
	if err != nil {
		p.Fatal(err)
	}
	defer answer.Body.Close()

	var body struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Values [][2]any
			}
		}
	}
	if err := json.NewDecoder(answer.Body).Decode(&body); err != nil || body.Error != "" {
		p.Fatalf("%s: %v %s", expr, err, body.Error)
	}
	for _, r := range body.Data.Result {
		s := series{r.Metric, map[int64]float64{}}
		for _, v := range r.Values {
			s.values[int64(v[0].(float64))], _ = strconv.ParseFloat(v[1].(string), 64)
		}
		all = append(all, s)
	}
	return all
}

// shownPanel is the part of a panel or an annotation that decides what it shows.
type shownPanel struct {
	Title           string
	Targets         []shownQuery
	Transformations []struct {
		Options struct{ RenameByName map[string]string }
	}
}

type shownQuery struct{ RefID, LegendFormat, Expr string }

func (p *prometheus) findPanel(title string) shownPanel {
	p.Helper()
	for _, file := range []string{"service.json", "overview.json"} {
		var d struct {
			Panels      []shownPanel
			Annotations struct {
				List []struct{ Name, TextFormat, Expr string }
			}
		}
		text, err := os.ReadFile("../../dashboards/" + file)
		if err := cmp.Or(err, json.Unmarshal(text, &d)); err != nil {
			p.Fatal(err)
		}

		for _, a := range d.Annotations.List {
			d.Panels = append(d.Panels, shownPanel{Title: a.Name, Targets: []shownQuery{{"A", a.TextFormat, a.Expr}}})
		}
		if i := slices.IndexFunc(d.Panels, func(panel shownPanel) bool { return panel.Title == title }); i >= 0 {
			return d.Panels[i]
		}
	}
	p.Fatalf("no panel has the title %q", title)
	return shownPanel{}
}

// view is the time range of a dashboard, and the service that is selected. All domains are.
type view struct {
	service  string
	from, to time.Time
}

// step is about what Grafana chooses for a panel of 700 pixels.
func (p *prometheus) step(v view) time.Duration {
	return max(p.interval, (v.to.Sub(v.from) / 700).Round(p.interval))
}

func (p *prometheus) interpolate(expr string, v view) string {
	seconds := func(d time.Duration) string { return fmt.Sprintf("%ds", d/time.Second) }
	return strings.NewReplacer("$job", "mailquorum", "$domain", ".+", "$service", v.service,
		"$__interval", seconds(p.step(v)),
		"$__rate_interval", seconds(max(p.step(v)+p.interval, 4*p.interval)),
		"$__range", seconds(max(v.to.Sub(v.from), time.Second)),
	).Replace(expr)
}

// graph is what a panel draws in a view.
type graph struct {
	*prometheus
	view
	title string
	lines map[string]map[int64]float64 // by their name in the legend
}

var legendLabel = regexp.MustCompile(`\{\{\w+\}\}`)

func (p *prometheus) draw(title string, v view) graph {
	p.Helper()
	g := graph{p, v, title, map[string]map[int64]float64{}}
	for _, q := range p.findPanel(title).Targets {
		for _, s := range p.query(p.interpolate(q.Expr, v), v.from, v.to, p.step(v)) {
			name := legendLabel.ReplaceAllStringFunc(q.LegendFormat, func(l string) string { return s.labels[strings.Trim(l, "{}")] })
			if g.lines[name] != nil {
				p.Errorf("%s has two lines named %q", title, name)
			}
			g.lines[name] = s.values
		}
	}
	return g
}

// read returns the values of a line at the steps from one time to another, and at how many of them it has none.
func (g graph) read(line string, from, to time.Time) (values []float64, gaps int) {
	for at := g.from.Truncate(g.step(g.view)); !at.After(to) && !at.After(g.to); at = at.Add(g.step(g.view)) {
		switch value, exists := g.lines[line][at.Unix()]; {
		case at.Before(from):
		case exists:
			values = append(values, value)
		default:
			gaps++
		}
	}

	if len(values)+gaps == 0 {
		g.Fatalf("%s has no step from %v to %v", g.title, from, to)
	}
	return values, gaps
}

func (g graph) fail(line string, from, to time.Time, want string) {
	g.Helper()
	values, gaps := g.read(line, from, to)
	g.Errorf("%s, over %v: from %s to %s, %q has %d gaps and the values %.3g, want %s. The lines are %q", g.title, g.to.Sub(g.from),
		from.UTC().Format(time.Stamp), to.UTC().Format(time.Stamp), line, gaps, slices.Compact(values), want, slices.Sorted(maps.Keys(g.lines)))
}

// wantConnected fails the test unless a line has a value from low to high at each step between two times.
func (g graph) wantConnected(line string, from, to time.Time, low, high float64) {
	g.Helper()
	if values, gaps := g.read(line, from, to); gaps > 0 || slices.Min(values) < low || slices.Max(values) > high {
		g.fail(line, from, to, fmt.Sprintf("no gaps, and values from %v to %v", low, high))
	}
}

// wantPeak fails the test unless the highest value of a line between two times lies from low to high. Without any
// value, that is 0.
func (g graph) wantPeak(line string, from, to time.Time, low, high float64) {
	g.Helper()
	values, _ := g.read(line, from, to)
	if peak := slices.Max(append(values, 0)); peak < low || peak > high {
		g.fail(line, from, to, fmt.Sprintf("a peak from %v to %v", low, high))
	}
}

func (g graph) wantBroken(line string, from, to time.Time) {
	g.Helper()
	if values, _ := g.read(line, from, to); values != nil {
		g.fail(line, from, to, "no line")
	}
}

// wantFigure fails the test unless a panel of present values shows just this one at some time.
func (p *prometheus) wantFigure(title string, at time.Time, name string, value float64) {
	p.Helper()
	shown := map[string]float64{}
	for _, q := range p.findPanel(title).Targets {
		for _, s := range p.query(p.interpolate(q.Expr, view{}), at, at, time.Second) {
			shown[q.LegendFormat] = s.values[at.Unix()]
		}
	}

	if want := map[string]float64{name: value}; !maps.Equal(shown, want) {
		p.Errorf("at %s, %q shows %v, want %v", at.UTC().Format(time.Stamp), title, shown, want)
	}
}

// readTable returns the overview's table at some time: the value in each column, by service.
func (p *prometheus) readTable(at time.Time) map[string]map[string]float64 {
	p.Helper()
	panel := p.findPanel("Each direction, the worst first")
	rows := map[string]map[string]float64{}
	for _, q := range panel.Targets {
		for _, s := range p.query(p.interpolate(q.Expr, view{}), at, at, time.Second) {
			service := s.labels["service"]
			if rows[service] == nil {
				rows[service] = map[string]float64{}
			}
			rows[service][panel.Transformations[1].Options.RenameByName["Value #"+q.RefID]] = s.values[at.Unix()]
		}
	}
	return rows
}
