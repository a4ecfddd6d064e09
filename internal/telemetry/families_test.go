package telemetry

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/wording"
)

var update = flag.Bool("update", false, "write docs/metrics.md anew")

// intro is the page up to its table, with ´ for each backtick. TestGrafanaEveryTwoMinutes runs its queries.
const intro = "# Metrics\n" + `
Each node serves its metrics at ´/metrics´; see [dashboards](dashboards.md).

<!-- go test ./internal/telemetry -update writes this page. -->

## The usual questions

Each coordinator exports its own view of everything, so take the worst of them, and never add them up. To select mail,
add labels such as ´{domain="example.com", direction="inbound"}´, and ´job´ if you have several monitors.

´´´promql
# The state, as one of the numbers below
max by (domain, direction) (mailquorum_service_severity)

# The uptime in the last 30 days, from 0 to 1
min by (domain, direction) (mailquorum_uptime_ratio{window="30d"})

# The share of the last day's test messages that has not arrived. For refused ones, write fate="refused"
max by (domain, direction) (mailquorum_last_day_canaries{fate="not_arrived"}
  / ignoring (fate) sum without (fate) (mailquorum_last_day_canaries))

# The delivery time that 95 % of them did not exceed
max by (domain, direction) (mailquorum_last_day_latency_seconds{percentile="95"})

# How many regions see it fail
max by (domain, direction) (mailquorum_failing_regions)
´´´

The severities are SEVERITIES.

The uptime, the counts and the percentiles are the status page's. They may be 15 minutes old, and come with the second
scrape after a start. Scrape at least once a minute. A gauge is absent while its value is not known.

´mailquorum_canary_outcomes_total´ lags behind the alerts, because it counts only scheduled messages, and a stuck one
only after its ´deadline´. Each failure then waits half a minute, while the region checks that the trouble is not its
own. So by default, stuck mail shows five and a half minutes after the next scheduled message. With one domain and three
regions, stuck inbound mail shows after about 7 minutes, and in every region after about 12. With many domains, a
domain's next message may be hours away. An ´overdue´ message is not counted again if it arrives.

To see trouble when the alerts do, compare ´mailquorum_failing_regions´ with ´mailquorum_quorum_regions´.

## All metrics

In these names, ´canary´ stands for a test message. A single route has its own name as its ´domain´, and the ´direction´ ´none´. Messages with an
attachment have the direction ´inbound_content´, and those that bypass a gateway ´inbound_bypass´. These two have
only the metrics of a route, and no state. ´provider´ is the one after which incidents are named, which is the gateway if a
domain has one. It says nothing about who is at fault.

Counters start at zero, and histograms have ´le´ buckets in seconds. The usual ´go_´ and ´process_´ metrics follow.

| metric | type | labels | meaning |
|---|---|---|---|
`

func listSeverities() string {
	var all []string
	for _, severity := range slices.Sorted(maps.Keys(wording.SeverityLabels)) {
		all = append(all, fmt.Sprintf("%d (%s)", severity, wording.SeverityLabels[severity]))
	}
	return strings.Join(all, ", ")
}

// TestMetricsPage keeps docs/metrics.md true to the table.
func TestMetricsPage(t *testing.T) {
	const path = "../../docs/metrics.md"
	var b strings.Builder
	b.WriteString(strings.NewReplacer("´", "`", "SEVERITIES", listSeverities()).Replace(intro))
	for _, f := range Families {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", f.Name, f.Type, strings.Join(f.Labels, ", "), f.Help)
	}
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != b.String() {
		t.Error("docs/metrics.md is not what the table says: go test ./internal/telemetry -update")
	}
}
