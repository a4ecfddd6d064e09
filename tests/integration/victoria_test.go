//go:build integration && linux

package integration

import (
	"strings"
	"testing"
)

// TestPushToVictoriaMetrics adds a region that only calls out, and that nobody scrapes. Each panel must show it.
func TestPushToVictoriaMetrics(t *testing.T) {
	t.Parallel()
	file := strings.Replace(watchedFile, threeRegions, threeRegions+"  sa-east: {}\n", 1)
	file += "push_metrics: http://metrics.service.test:9090/api/v1/import/prometheus\n"
	c := startCluster(startLab(t, "tenant"), file, nil)

	putFile(t, c.path("scrape.yml"), strings.Replace(scrapeConfig(t, c), "rule_files: [alerts.yml]", "", 1))
	c.startDaemon("victoria-metrics", c.command(center, "victoria-metrics", "-httpListenAddr", ":9090", "-storageDataPath", c.path("tsdb"),
		"-promscrape.config", c.path("scrape.yml"), "-search.latencyOffset", "3s"))

	want := screen{}
	for title, series := range healthyScreen {
		want[title] = strings.ReplaceAll(series, ",ap-south}", ",ap-south,sa-east}")
	}
	w := &watcher{cluster: c, prometheus: prometheus{c.client(center)}, panels: readPanels(t)}
	w.await("health", want.with(screen{
		"Nodes by version":      ".+: 4",
		"Regions that can test": "enough: 4",
		quorumPanel:             "no failure seen: 0; number that must agree: 3",
		"Mesh links":            "{eu-west,us-east,ap-south,sa-east}: 3",
	}))
}
