//go:build integration && linux

package integration

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/pagersim"
)

// screen lists all series of each panel, by title: "NAME: VALUE; NAME: VALUE". NAME is a regular
// expression, and each {a,b} in it makes several series. VALUE is a word, a number, a range such
// as "1 to 5", "some" for more than zero, or "maybe" for a series that may be absent.
type screen map[string]string

func (s screen) with(changes screen) screen {
	s = maps.Clone(s)
	maps.Copy(s, changes)
	return s
}

const (
	tablePanel          = "Each direction, the worst first"
	quorumPanel         = "Regions that see mail fail, and how many must agree"
	quorumNowPanel      = "Regions that see mail fail now"
	viewsPanel          = "The verdict, and what each region sees"
	lossPanel           = "Loss (lags by 5 minutes or more): not arrived in time or refused, share of 30 minutes"
	regionalLossPanel   = "Loss by region (lags by 5 minutes or more): not arrived in time or refused, share of 30 minutes"
	stagesPanel         = "Stages of the submission, over all domains of this provider"
	authenticationPanel = "Authentication, over all domains of this provider"
	notificationsPanel  = "Notifications in this time range"
)

// healthyScreen only requires that the figures of the history are there. The cluster tests compare them with the page.
var healthyScreen = screen{
	"Alerts":                           "",
	"Incidents":                        "",
	"Directions that do not work":      "failing: 0",
	"Worst uptime, 30 days":            "uptime: 0 to 1",
	"Uptime, 24 hours":                 "uptime: 0 to 1",
	"Uptime, 30 days":                  "uptime: 0 to 1",
	"Not arrived, 24 hours":            "share: 0 to 1",
	"Not arrived overall, 24 hours":    "share: 0 to 1",
	"Median, 24 hours":                 "time: some",
	"95th percentile, 24 hours":        "time: some",
	"Regions that can test":            "enough: 3",
	quorumPanel:                        "no failure seen: 0; number that must agree: 2",
	quorumNowPanel:                     "no failure seen: 0",
	tablePanel:                         "{A,B,C,D,E,F,G,H,I}: -5 to 600",
	"States":                           "mail: working",
	"Suspects":                         "", // a single route has no providers
	"Since the last arrival":           "time: 0 to 8",
	"Delivery time":                    "none: 0.001 to 4",
	"Delivery time by region":          "{eu-west,us-east,ap-south}: 0.001 to 4",
	lossPanel:                          "none: 0",
	regionalLossPanel:                  "{eu-west,us-east,ap-south}: 0",
	viewsPanel:                         "{verdict,eu-west,us-east,ap-south}: working",
	"Failing stage and reply":          "",
	stagesPanel:                        "{resolve,connect,tls,auth,envelope,data}: 0 to 4",
	authenticationPanel:                "spf=pass: some",
	"Days until a certificate expires": "days: 3649",
	"Nodes":                            "{eu-west,us-east,ap-south}: answers",
	"Notifications waiting":            "waiting: 0",
	"Nodes by version":                 ".+: 3",
	"Reports":                          "{eu-west,us-east,ap-south}: heard",
	"Databases":                        "{eu-west,us-east,ap-south}: writable",
	"Controls":                         "{eu-west,us-east,ap-south} .*control{1,2,3}.*: passes",
	notificationsPanel:                 "",
	"Mesh links":                       "{eu-west,us-east,ap-south}: 2",
	"Mesh messages per minute":         "accepted: some",
	"Lag of the history":               "{eu-west,us-east,ap-south}: 0 to 30",
}

// TestDashboardsAndAlerts breaks the service "mail" in several ways, beside one that stays healthy.
// Each time, there must come a moment at which every panel and every alert shows just that.
func TestDashboardsAndAlerts(t *testing.T) {
	t.Parallel()
	c := startCluster(startLab(t, "tenant"), watchedFile, nil)
	w := &watcher{cluster: c, prometheus: startPrometheus(t, c), panels: append(readPanels(t),
		newPanel("Alerts", "{{alertname}} {{service}} {{region}} {{node}} {{instance}}", `ALERTS{alertstate="firing"}`))}
	w.await("health", healthyScreen)
	counters := w.listCounters()

	w.awaitRefusal("one region is refused", "554 5.3.0 system failure", []string{"agent3"}, healthyScreen.with(screen{
		"Alerts":                  "MailquorumRegional mail: 1",
		quorumPanel:               "too few for a quorum: 1; number that must agree: 2",
		quorumNowPanel:            "too few for a quorum: 1",
		"States":                  "mail: working: not from all regions",
		viewsPanel:                "verdict: working: not from all regions; {eu-west,us-east}: working; ap-south: refused",
		"Failing stage and reply": "ap-south mail: envelope 554 5.3.0: failing",
		"Delivery time by region": "{eu-west,us-east}: 0.001 to 4",
		lossPanel:                 "none: 0.1 to 0.6",
		regionalLossPanel:         "{eu-west,us-east}: 0; ap-south: 1",
	}))

	c.pager.SetFault(pagersim.Fault{Status: http.StatusServiceUnavailable})
	c.set("tenant", "normal")
	c.set("tenant", "hold", "agent1")
	c.set("tenant", "drop", "agent2")
	w.await("an outage in two regions, and the pager is down", healthyScreen.with(screen{
		"Alerts":                      "MailquorumOutage mail: 1; MailquorumNotificationWaits: 1",
		"Incidents":                   "(mail|none): 1",
		"Directions that do not work": "failing: 1",
		quorumPanel:                   "enough for a quorum: 2; number that must agree: 2",
		quorumNowPanel:                "enough for a quorum: 2",
		"States":                      "mail: stuck",
		viewsPanel:                    "{verdict,eu-west,us-east}: stuck; ap-south: working",
		"Failing stage and reply":     "{eu-west,us-east} mail: transit: failing",
		"Delivery time by region":     "ap-south: 0.001 to 4",
		lossPanel:                     "none: 0.4 to 0.9",
		regionalLossPanel:             "{eu-west,us-east}: 1; ap-south: 0",
		"Notifications waiting":       "waiting: some",
		notificationsPanel:            "on-call trigger failed: maybe", // between two retries
	}))
	c.pager.SetFault(pagersim.Fault{})
	w.awaitTotal(notificationsPanel, "on-call trigger {failed,sent}: some; on-call resolve .*: maybe")

	c.set("tenant", "release")
	w.await("recovery", healthyScreen)
	w.awaitTotal(notificationsPanel, "on-call {trigger,resolve} sent: some; .* failed: maybe")

	w.awaitRefusal("our own account is refused", "550 5.7.1 blocked", []string{"agent1", "agent2", "agent3"}, healthyScreen.with(screen{
		"Alerts":                      "MailquorumBlind mail: 1; MailquorumAccount mail {eu-west,us-east,ap-south}: 1",
		"Directions that do not work": "failing: 0; unknown: 1",
		"Regions that can test":       "too few: 0",
		"States":                      "mail: unknown: cannot test",
		"Since the last arrival":      "time: 8 to 600",
		viewsPanel:                    "{verdict,eu-west,us-east,ap-south}: unknown: cannot test",
		"Failing stage and reply":     "{eu-west,us-east,ap-south} mail: envelope 550 5.7.1: failing",
		"Delivery time":               "",
		"Delivery time by region":     "",
		lossPanel:                     "",
		regionalLossPanel:             "",
		stagesPanel:                   "{resolve,connect,tls,auth}: 0 to 4",
		authenticationPanel:           "",
		notificationsPanel:            "on-call trigger sent: maybe",
	}))
	for _, series := range w.listCounters() {
		if !slices.Contains(counters, series) {
			t.Errorf("%s did not start at zero, so its first event is invisible", series)
		}
	}

	c.set("tenant", "normal")
	c.nodes["ap-south"].kill()
	two, none := screen{}, screen{}
	for title, series := range healthyScreen {
		two[title], none[title] = strings.ReplaceAll(series, ",ap-south}", "}"), ""
	}
	w.await("one node is dead", two.with(screen{
		"Alerts":                "MailquorumNode{Down,Silent} ap-south: 1",
		"Regions that can test": "enough: 2",
		viewsPanel:              "{verdict,eu-west,us-east}: working; ap-south: unknown: not reporting",
		"Nodes":                 "{eu-west,us-east}: answers; ap-south: NO ANSWER",
		"Nodes by version":      ".+: 2",
		"Reports":               "{eu-west,us-east}: heard; ap-south: silent",
		"Mesh links":            "{eu-west,us-east}: 1",
		"Lag of the history":    "{eu-west,us-east}: 0 to 30; ap-south: 5 to 600",
		notificationsPanel:      "on-call resolve sent: maybe",
	}))

	c.nodes["eu-west"].kill()
	c.nodes["us-east"].kill()
	w.await("all nodes are dead", none.with(screen{
		"Alerts": "MailquorumAbsent: 1; MailquorumNodeDown {eu-west,us-east,ap-south}: 1",
		"Nodes":  "{eu-west,us-east,ap-south}: NO ANSWER",
	}))
}

// watcher looks at a cluster's dashboards.
type watcher struct {
	*cluster
	prometheus
	panels []panel
}

// await waits until all panels show the screen at the same moment.
func (w *watcher) await(what string, want screen) {
	w.Helper()
	within(w.T, patience, what, func() string { return w.compareScreen(want) })
}

// awaitRefusal is await while the provider refuses the mail of some users. A stalled machine may
// open a real incident, which cannot close during the refusal. So the refusal pauses until it has.
func (w *watcher) awaitRefusal(what, reply string, users []string, want screen) {
	w.Helper()
	refusing := false
	within(w.T, patience, what, func() string {
		open, err := w.metric("eu-west", "mailquorum_incident_open", `service="mail"`)
		switch {
		case open > 0 && refusing:
			w.Log("an incident has opened: pausing the refusal")
			w.set("tenant", "normal")
			refusing = false
		case open == 0 && err == nil && !refusing:
			for _, user := range users {
				w.set("tenant", "answer", reply, user)
			}
			refusing = true
		}
		return w.compareScreen(want)
	})
}

// compareScreen returns the first difference after the next scrape, or "".
func (w *watcher) compareScreen(want screen) string {
	time.Sleep(time.Second)
	now := time.Now()
	for _, p := range w.panels {
		series, ok := want[p.Title]
		if !ok {
			w.Fatalf("add the panel %q to healthyScreen", p.Title)
		}
		if wrong := w.compare(p, now, "10s", series); wrong != "" {
			return wrong
		}
	}
	return ""
}

// awaitTotal waits until a panel shows these series when its rates cover the whole test.
func (w *watcher) awaitTotal(title, series string) {
	w.Helper()
	p := w.panels[slices.IndexFunc(w.panels, func(p panel) bool { return p.Title == title })]
	within(w.T, patience, series, func() string { return w.compare(p, time.Now(), "1h", series) })
}

// listCounters returns the names and labels of the counters of all nodes.
func (w *watcher) listCounters() (all []string) {
	for _, node := range w.coordinators() {
		within(w.T, patience, "the metrics of "+node, func() string {
			body, err := w.get(node, "/metrics")
			if err != nil {
				return err.Error()
			}
			all = append(all, regexp.MustCompile(`(?m)^mailquorum_\w+_total(\{.*\})?`).FindAllString(body, -1)...)
			return ""
		})
	}
	return all
}

// compare returns "" if a panel shows these series and no others, and else the difference.
func (w *watcher) compare(p panel, at time.Time, window, want string) string {
	shown, err := w.evaluate(p, at, window)
	ok, rest := err == nil, maps.Clone(shown)
	for _, series := range expandSeries(want) {
		before := len(rest)
		maps.DeleteFunc(rest, func(name, value string) bool { return matchSeries(name, value, series) })
		ok = ok && (len(rest) < before || strings.HasSuffix(series, ": maybe"))
	}
	if ok && len(rest) == 0 {
		return ""
	}
	return fmt.Sprintf("%q shows %q (%v), want %q", p.Title, shown, err, want)
}

func expandSeries(list string) (all []string) {
	for series := range strings.SplitSeq(list, "; ") {
		if before, rest, found := strings.Cut(series, "{"); found {
			choices, after, _ := strings.Cut(rest, "}")
			for choice := range strings.SplitSeq(choices, ",") {
				all = append(all, expandSeries(before+choice+after)...)
			}
		} else if series != "" {
			all = append(all, series)
		}
	}
	return all
}

// matchSeries compares a series with "NAME: VALUE". Either part may have a colon of its own.
func matchSeries(name, value, want string) bool {
	parts := strings.Split(want, ": ")
	for i := 1; i < len(parts); i++ {
		pattern := regexp.MustCompile("^" + strings.Join(parts[:i], ": ") + "$")
		if pattern.MatchString(name) && matchValue(value, strings.Join(parts[i:], ": ")) {
			return true
		}
	}
	return false
}

func matchValue(got, want string) bool {
	var low, high float64
	number, err := strconv.ParseFloat(got, 64)
	if n, _ := fmt.Sscanf(want, "%g to %g", &low, &high); n == 2 {
		return err == nil && low <= number && number <= high
	}
	return got == want || want == "maybe" || want == "some" && number > 0
}
