package dashboards

//lint:file-ignore SA1019 The newer format of dashboards needs a newer Grafana than many users have.

import (
	"fmt"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/statetimeline"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// nodes selects the series of the selected hosts.
const nodes = wholeMonitor + `,instance=~"$instance"`

func newMonitor() *dashboard.DashboardBuilder {
	return newDashboard("mailquorum-monitor", "Monitor", "Does mailquorum itself work?").
		WithVariable(selectAll(newVariable("instance", "Instance", wholeMonitor.of("up")))).
		Annotation(newIncidentAnnotation(wholeMonitor, "direction")).
		WithPanel(newFigures(panel{
			title:       "Nodes",
			description: "Whether Prometheus can scrape each node.",
			unit:        count, width: 12, height: 4,
			queries: []query{{"{{instance}}", "max by (instance) (" + nodes.of("up") + ")"}},
		}).Mappings(mappings(map[int]word{0: {"NO ANSWER", red}, 1: {"answers", green}}))).
		WithPanel(newFigure(panel{
			title:       "Notifications waiting",
			description: "Those that are due, and that their destination has not accepted yet. It shows the longest queue.",
			unit:        count, width: 5, height: 4,
			queries: []query{{"waiting", "max(" + nodes.of("mailquorum_notifications_waiting") + ")"}},
		}).Thresholds(thresholds(step{0, green}, step{1, red}))).
		WithPanel(newFigures(panel{
			title:       "Nodes by version",
			description: "More than one version is normal only during an upgrade.",
			unit:        count, width: 7, height: 4,
			queries: []query{{"{{version}}", "count by (version) (" + nodes.of("mailquorum_build_info") + ")"}},
		})).
		WithPanel(newReports()).
		WithPanel(newDatabases()).
		WithPanel(newTimeline(panel{
			title:       "Controls",
			description: "Probes of targets other than the provider. They show whether the network of a region works.",
			unit:        count, width: 12, height: 7,
			queries: []query{{"{{region}} {{target}}", minInStep("region, target", nodes.of("mailquorum_control_up"))}},
		}, map[int]word{0: {"fails", red}, 1: {"passes", green}}).NoValue("No controls")).
		WithPanel(newNotifications()).
		WithPanel(newGraph(panel{
			title:       "Mesh links",
			description: "Connected peers. An agent connects to the coordinators, a coordinator to all nodes.",
			unit:        count, width: 8, height: 7,
			queries: []query{{"{{instance}}", "max by (instance) (" + nodes.of("mailquorum_mesh_links") + ")"}},
		}).Decimals(0)).
		WithPanel(newMeshMessages()).
		WithPanel(newGraph(panel{
			title: "Lag of the history",
			description: "Time since every coordinator last had all test messages of a node. " +
				"Up to five minutes is normal while there is no incident.",
			unit: seconds, width: 8, height: 7,
			queries: []query{{"{{node}}", "max by (node) (" + nodes.of("mailquorum_history_lag_seconds") + ")"}},
		}))
}

func newReports() *statetimeline.PanelBuilder {
	heard := minInStep("instance, node", nodes.of("mailquorum_node_reporting"))
	return newTimeline(panel{
		title:       "Reports",
		description: "Whether the other coordinators have a fresh report of each node.",
		unit:        count, width: 12, height: 5,
		queries: []query{{"{{node}}", fmt.Sprintf("max by (node) (%[1]s) + min by (node) (%[1]s)", heard)}},
	}, map[int]word{0: {"silent", red}, 1: {"heard by some", orange}, 2: {"heard", green}}).NoValue("No other nodes")
}

func newDatabases() *statetimeline.PanelBuilder {
	return newTimeline(panel{
		title:       "Databases",
		description: "Whether each node can write its databases, and whether it has replaced a damaged one.",
		unit:        count, width: 12, height: 5,
		queries: []query{{"{{instance}}", fmt.Sprintf("2 * %s > 0 or %s",
			maxInStep("instance", nodes.of("mailquorum_database_unwritable")),
			maxInStep("instance", nodes.of("mailquorum_database_damaged")))}},
	}, map[int]word{0: {"writable", green}, 1: {"replaced", orange}, 2: {"not writable", red}})
}

func newNotifications() *stat.PanelBuilder {
	total := func(by, counter string) string {
		return fmt.Sprintf("round(sum by (%s) (increase(%s[$__range]))) > 0", by, nodes.of(counter))
	}

	return newFigures(panel{
		title: "Notifications in this time range",
		description: "Attempts by destination and result. Coordinators repeat a notification under the same key, so one " +
			"alert counts several times. Refused usually means that the key is wrong, and failed means a network problem.",
		unit: count, width: 12, height: 7,
		queries: []query{
			{"{{destination}} {{action}} {{result}}", total("destination, action, result", "mailquorum_notifications_total")},
			{"dead-man switch {{result}}", total("result", "mailquorum_dead_man_pings_total")},
		},
	}).
		OverrideByRegexp("/.* sent/", colored(green)).
		OverrideByRegexp("/.* (failed|withheld)/", colored(orange)).
		OverrideByRegexp("/.* refused/", colored(red)).
		NoValue("None")
}

func newMeshMessages() *timeseries.PanelBuilder {
	messages := nodes.of("mailquorum_mesh_messages_total", `result!="not newer than what is known"`)
	return newGraph(panel{
		title:       "Mesh messages per minute",
		description: "Messages received, by result. Copies of known messages are left out.",
		unit:        count, width: 8, height: 7,
		queries: []query{{"{{result}}", "sum by (result) (rate(" + messages + "[$__rate_interval])) * 60 > 0"}},
	}).
		OverrideByRegexp("/.*/", colored(red)).
		OverrideByName("accepted", colored(green))
}
