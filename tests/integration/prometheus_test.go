//go:build integration && linux

package integration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const dashboardsDir = "../../dashboards/"

func TestPromtool(t *testing.T) {
	mustRun(t, exec.Command("promtool", "check", "config", "--lint-fatal", dashboardsDir+"scrape.yml"))
	mustRun(t, exec.Command("promtool", "test", "rules", dashboardsDir+"testdata/alerts.yml"))
}

// prometheus is a Prometheus server at the center of a lab.
type prometheus struct{ api client }

const prometheusAddress = "127.0.0.1:9090"

// startPrometheus scrapes a cluster with the shipped configuration and rules, on a faster clock.
func startPrometheus(t *testing.T, c *cluster) prometheus {
	t.Helper()
	putFile(t, c.path("scrape.yml"), "global: {evaluation_interval: 1s}\n"+scrapeConfig(t, c))
	putFile(t, c.path("alerts.yml"), regexp.MustCompile(`for: \w+`).ReplaceAllString(readShipped(t, "alerts.yml"), "for: 1s"))
	c.startDaemon("prometheus", c.command(center, "prometheus", "--config.file", c.path("scrape.yml"), "--storage.tsdb.path", c.path("tsdb"), "--web.listen-address", prometheusAddress))
	return prometheus{c.client(center)}
}

// scrapeConfig returns scrape.yml for a cluster's coordinators. The targets get labels that collide
// with ours, as they do from service discovery.
func scrapeConfig(t *testing.T, c *cluster) string {
	t.Helper()
	var targets []string
	for _, name := range c.coordinators() {
		targets = append(targets, fmt.Sprintf("- {targets: [%q], labels: {instance: %s, service: discovered, region: discovered, node: discovered}}", addressOf(name)+":9310", name))
	}
	config := regexp.MustCompile(`- targets: .*`).ReplaceAllString(readShipped(t, "scrape.yml"), strings.Join(targets, "\n      "))
	return strings.ReplaceAll(config, "15s", "1s")
}

func readShipped(t *testing.T, name string) string {
	t.Helper()
	return getFile(t, dashboardsDir+name)
}

// panel is the part of a Grafana panel that decides which names and values it shows.
type panel struct {
	Title       string
	Targets     []target
	FieldConfig struct {
		Defaults struct {
			Mappings [1]struct {
				Options map[string]struct{ Text string }
			}
		}
	}
}

type target struct{ RefID, LegendFormat, Expr string }

func newPanel(title, legend, query string) panel {
	return panel{Title: title, Targets: []target{{"A", legend, query}}}
}

// readPanels returns the panels and annotations of all dashboards.
func readPanels(t *testing.T) (all []panel) {
	t.Helper()
	for _, name := range []string{"overview.json", "service.json", "monitor.json"} {
		var d struct {
			Panels      []panel
			Annotations struct {
				List []struct{ Name, TextFormat, Expr string }
			}
		}
		if err := json.Unmarshal([]byte(readShipped(t, name)), &d); err != nil {
			t.Fatal(err)
		}
		all = append(all, slices.DeleteFunc(d.Panels, func(p panel) bool { return p.Targets == nil })...)
		for _, a := range d.Annotations.List {
			all = append(all, newPanel(a.Name, a.TextFormat, a.Expr))
		}
	}
	return all
}

var legendLabel = regexp.MustCompile(`\{\{\w+\}\}`)

// evaluate returns the value or word of each series of a panel, by its name in the legend, or in a table by
// its query. It selects the service "mail", and takes rates over the window.
func (p prometheus) evaluate(pn panel, at time.Time, window string) (map[string]string, error) {
	variables := strings.NewReplacer("$job", "mailquorum", "$instance", ".+", "$service", "mail", "$domain", "mail",
		"$__interval", "1s", "$__rate_interval", window, "$__range", window,
		"[5m]", "["+window+"]", "[15m]", "["+window+"]", "[30m]", "["+window+"]") // the lab sends a hundred times as often as a real monitor
	shown := map[string]string{}
	for _, tg := range pn.Targets {
		body, err := p.api.get(prometheusAddress, "/api/v1/query?"+url.Values{"query": {variables.Replace(tg.Expr)}, "time": {at.Format(time.RFC3339Nano)}}.Encode())
		var answer struct {
			Data struct {
				Result []struct {
					Metric map[string]string
					Value  [2]any
				}
			}
		}
		if err := cmp.Or(err, json.Unmarshal([]byte(body), &answer)); err != nil {
			return nil, err
		}
		for _, s := range answer.Data.Result {
			name := legendLabel.ReplaceAllStringFunc(cmp.Or(tg.LegendFormat, tg.RefID), func(l string) string { return s.Metric[strings.Trim(l, "{}")] })
			name, value := strings.Join(strings.Fields(name), " "), fmt.Sprint(s.Value[1])
			if shown[name] != "" {
				return nil, fmt.Errorf("two series are named %q", name)
			}
			shown[name] = cmp.Or(pn.FieldConfig.Defaults.Mappings[0].Options[value].Text, value)
		}
	}
	return shown, nil
}

// watchedFile probes the service "mail" with the accounts agent1 to agent3, and "other" with agent4.
const watchedFile = `accounts:
  inside:
    username: agent1@customer.test
    smtp: mail.tenant.test
    imap: mail.tenant.test
    daily_limit: 0
    logins: {us-east: {username: agent2@customer.test}, ap-south: {username: agent3@customer.test}}
  other: {daily_limit: 0, username: agent4@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test}
routes:
  mail: {from: inside, to: inside, provider: mail}
  other: {from: other, to: other, provider: other}
http: {listen: "0.0.0.0:9310"}
interval: 1333ms
deadline: 40s
` + threeRegions + onePager + controls + quickAlerts
