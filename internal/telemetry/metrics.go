// Package telemetry provides a node's Prometheus metrics, all declared in one table, and its
// OpenTelemetry traces.
package telemetry

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
)

// latencyBuckets covers a few milliseconds to a day: mail can be that late.
var latencyBuckets = []float64{
	.005, .01, .025, .05, .1, .25, .5,
	1, 2, 4, 8, 15, 30,
	60, 120, 300, 900, 3600, 14400, 86400,
}

// Metrics is one node's set of metrics. It is safe for concurrent use.
type Metrics struct {
	set    *metrics.Set
	byName map[string]Family

	scrapes atomic.Int32 // that are being answered

	mu      sync.Mutex
	text    []byte // of those scrapes; it is replaced, and never changed
	written time.Time
}

// NewMetrics returns a set that holds build information only.
func NewMetrics(version string) *Metrics {
	m := &Metrics{set: metrics.NewSet(), byName: map[string]Family{}}
	for _, f := range Families {
		m.byName[f.Name] = f
	}
	m.Gauge("mailquorum_build_info", version, runtime.Version()).Set(1)
	return m
}

// seriesName formats the name of a series. The values are in the order of the family's labels. It
// panics if Families has no such metric.
func (m *Metrics) seriesName(name string, typ Type, values []string) string {
	f, ok := m.byName[name]
	if !ok || f.Type != typ || len(f.Labels) != len(values) {
		panic(fmt.Sprintf("telemetry: %s %s with %d labels is not in the table", typ, name, len(values)))
	}
	if len(values) == 0 {
		return name
	}

	pairs := make([]string, len(values))
	for i, v := range values {
		pairs[i] = f.Labels[i] + "=" + strconv.Quote(v)
	}
	return name + "{" + strings.Join(pairs, ",") + "}"
}

// Counter returns the counter of these label values, at zero if it is new.
func (m *Metrics) Counter(name string, values ...string) *metrics.Counter {
	return m.set.GetOrCreateCounter(m.seriesName(name, Counter, values))
}

// Histogram returns the histogram of these label values; it observes seconds.
func (m *Metrics) Histogram(name string, values ...string) *metrics.PrometheusHistogram {
	return m.set.GetOrCreatePrometheusHistogramExt(m.seriesName(name, Histogram, values), latencyBuckets)
}

// Gauge registers a gauge of these label values, at zero. Call it once for each.
func (m *Metrics) Gauge(name string, values ...string) *metrics.Gauge {
	return m.set.NewGauge(m.seriesName(name, Gauge, values), nil)
}

// GaugeFunc registers a gauge whose value f returns at each scrape. Call it once per series.
func (m *Metrics) GaugeFunc(name string, f func() float64, values ...string) {
	m.set.NewGauge(m.seriesName(name, Gauge, values), f)
}

// BoolFunc is GaugeFunc for a gauge that is 1 while f returns true, and 0 otherwise.
func (m *Metrics) BoolFunc(name string, f func() bool, values ...string) {
	m.GaugeFunc(name, func() float64 {
		if f() {
			return 1
		}
		return 0
	}, values...)
}

// SetGauge adds one gauge to a scrape.
type SetGauge func(name string, value float64, values ...string)

// Bool adds a gauge that is 1 for true and 0 for false.
func (set SetGauge) Bool(name string, is bool, values ...string) {
	if is {
		set(name, 1, values...)
	} else {
		set(name, 0, values...)
	}
}

// With returns a SetGauge that puts some label values before the others.
func (set SetGauge) With(first ...string) SetGauge {
	return func(name string, value float64, values ...string) { set(name, value, slices.Concat(first, values)...) }
}

// AddCollector calls collect at each scrape, possibly concurrently. Use it for gauges that come
// and go, or that must describe the same moment.
func (m *Metrics) AddCollector(collect func(SetGauge)) {
	m.set.RegisterMetricsWriter(func(w io.Writer) {
		collect(func(name string, value float64, values ...string) {
			fmt.Fprintln(w, m.seriesName(name, Gauge, values), strconv.FormatFloat(value, 'f', -1, 64))
		})
	})
}

// WritePrometheus writes all metrics in the text exposition format, with HELP
// and TYPE lines, and the Go runtime's own metrics after them.
func (m *Metrics) WritePrometheus(w io.Writer) {
	var raw bytes.Buffer
	m.set.WritePrometheus(&raw)

	byFamily := map[string][]string{}
	for line := range strings.Lines(raw.String()) {
		name := m.family(line)
		byFamily[name] = append(byFamily[name], line)
	}

	for _, f := range Families {
		if lines := byFamily[f.Name]; len(lines) > 0 {
			fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n%s", f.Name, f.Help, f.Name, f.Type, strings.Join(lines, ""))
		}
	}
	metrics.WriteProcessMetrics(w)
}

// family returns the family that a line of the exposition belongs to.
func (m *Metrics) family(line string) string {
	series, _, _ := strings.Cut(line, " ")
	name, _, _ := strings.Cut(series, "{")
	if _, ok := m.byName[name]; ok {
		return name
	}
	return name[:max(0, strings.LastIndexByte(name, '_'))] // a histogram's _bucket, _sum or _count
}

// maxSharedAge is for how long scrapes that overlap share one text, which bounds their memory.
const maxSharedAge = time.Second

// ServeHTTP answers a scrape.
func (m *Metrics) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	m.scrapes.Add(1)
	defer m.endScrape()

	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	w.Write(m.shareText())
}

func (m *Metrics) shareText() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.text == nil || time.Since(m.written) >= maxSharedAge {
		var text bytes.Buffer
		m.WritePrometheus(&text)
		m.text, m.written = text.Bytes(), time.Now()
	}
	return m.text
}

func (m *Metrics) endScrape() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scrapes.Add(-1) == 0 {
		m.text = nil
	}
}

// CounterFunc registers a counter whose value f returns at each scrape. The library has callbacks
// only for gauges, but the TYPE line comes from Families.
func (m *Metrics) CounterFunc(name string, f func() float64, values ...string) {
	m.set.NewGauge(m.seriesName(name, Counter, values), f)
}
