//go:build !race

package cluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

// scrape is the values of a host's metrics, by their name and labels.
type scrape map[string]float64

// scrape returns nothing if the host does not run.
func (b *bubble) scrape(region string) scrape {
	n := b.Hosts[region].Parts().Node
	if n == nil {
		return nil
	}

	var text strings.Builder
	n.Metrics.WritePrometheus(&text)
	s := scrape{}
	for line := range strings.Lines(text.String()) {
		if i := strings.LastIndexByte(line, ' '); strings.HasPrefix(line, "mailquorum_") {
			s[line[:i]], _ = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
		}
	}
	return s
}

// sum adds up the series of a metric that have all the given labels, and reports whether there is one.
func (s scrape) sum(metric string, labels ...string) (sum float64, exists bool) {
	for series, value := range s {
		lacks := func(label string) bool { return !strings.Contains(series, label) }
		if strings.HasPrefix(series, "mailquorum_"+metric+"{") && !slices.ContainsFunc(labels, lacks) {
			sum, exists = sum+value, true
		}
	}
	return sum, exists
}

// wantFiguresOfPage compares the metrics with the page of the last day, and returns them. Nobody must have asked for
// either in the last 15 minutes, so that both are read now.
func (b *bubble) wantFiguresOfPage() scrape {
	b.Helper()
	if _, exists := b.scrape(measured).sum("uptime_ratio"); exists {
		b.Error("a scrape has figures that are too old, or has waited for the history")
	}
	page := b.readText("/?domain=" + Domain + "&period=1d")
	month, _ := b.coordinator(measured).Traffic([]string{Inbound, Outbound, Internal}, 30*24*time.Hour, time.Time{})
	time.Sleep(2 * time.Second)
	s := b.scrape(measured)

	for _, direction := range api.Directions {
		get := func(metric string, labels ...string) float64 {
			value, _ := s.sum(metric, append(labels, `domain="`+Domain+`"`, fmt.Sprintf("direction=%q", direction))...)
			return value
		}
		latency := func(percentile string) string {
			seconds := get("last_day_latency_seconds", `percentile="`+percentile+`"`)
			return duration.Format(time.Duration(math.Round(seconds*1e9)), duration.Precise)
		}

		name := wording.MailName(direction)
		for _, pattern := range []string{
			fmt.Sprintf(`%s %s [^%%]*?uptime %s [^%%]*?not arrived %v of %v `, name, wording.SeverityLabels[wording.Severity(get("service_severity"))],
				wording.Percentage(100*get("uptime_ratio", `"24h"`)), get("last_day_canaries", `"not_arrived"`), get("last_day_canaries")),
			fmt.Sprintf(`95th percentile.*%s ?%s ?%s`, name, latency("50"), latency("95")),
		} {
			if !regexp.MustCompile(pattern).MatchString(page) {
				b.Errorf("the metrics say %q, but the page says:\n%s", pattern, page)
			}
		}
		if want, _ := month.Directions[Domain+"-"+string(direction)].Uptime.Percent(); get("uptime_ratio", `"30d"`) != want/100 {
			b.Errorf("uptime of %s mail in 30 days = %v, want %v %%", direction, get("uptime_ratio", `"30d"`), want)
		}
	}
	return s
}

// The gateway holds outbound mail for 20 minutes, and then delivers all of it. Somebody acknowledges the alert, and
// notes that the provider has confirmed it. Programs must read the same words and figures for that as people do.
func TestProgramsReadWhatPeopleRead(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		time.Sleep(15 * time.Minute)
		b.wantFiguresOfPage()

		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		b.within(20*time.Minute, "alert", func() bool { return len(b.Pager.Incidents()) > 0 })
		c := b.coordinator("us-east")
		c.AcknowledgeNotification("on-call", "m1", func(api.AlertID) bool { return true }, "", "ann", time.Now())
		id := c.Incidents()[0].ID
		_, err := c.AddRemark(api.Remark{Kind: api.ProviderConfirmed, Incident: id, Author: "bob"})
		b.must(err)
		time.Sleep(16 * time.Minute)
		if n, _ := b.wantFiguresOfPage().sum("last_day_canaries", `"not_arrived"`); n == 0 {
			b.Error("mail is held, but the metrics say that all has arrived")
		}

		b.Gateway.Release(mailsim.Out)
		time.Sleep(20 * time.Minute)
		if n, _ := b.wantFiguresOfPage().sum("last_day_canaries", `"not_arrived"`); n > 0 {
			b.Errorf("the backlog has drained, but the metrics say that %v messages have not arrived", n)
		}

		outcomes := map[string]float64{}
		for _, region := range b.Regions() {
			for _, outcome := range []string{"overdue", "lost", "refused", "not_counted"} {
				n, _ := b.scrape(region).sum("canary_outcomes_total", `outcome="`+outcome+`"`)
				outcomes[outcome] += n
			}
		}
		if outcomes["overdue"] == 0 || outcomes["lost"]+outcomes["refused"]+outcomes["not_counted"] > 0 {
			b.Errorf("outcomes = %v, want some overdue, and none of the others", outcomes)
		}

		var fields map[string]any
		text := b.requestPage("/api/v1/incidents/"+id, "identity").Bytes()
		b.must(json.Unmarshal(text, &fields))
		hasOldName := regexp.MustCompile(`"(answered|acknowledged|awaited)`).Match(text)
		if fields["alert_acknowledged"] == nil || fields["provider_confirmed"] == nil || hasOldName {
			b.Errorf("the incident has the fields %v, want alert_acknowledged and provider_confirmed, and no stored name:\n%s",
				slices.Sorted(maps.Keys(fields)), text)
		}
	})
}
