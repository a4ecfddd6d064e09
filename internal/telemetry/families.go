package telemetry

import (
	"slices"

	"mailquorum/internal/roster"
)

// Type is a metric family's type in the exposition format.
type Type string

// The types in use.
const (
	Counter   Type = "counter"
	Gauge     Type = "gauge"
	Histogram Type = "histogram"
)

// Family describes one metric family. Dashboards, alert rules and docs are
// tested against this table.
type Family struct {
	Name   string
	Type   Type
	Labels []string
	Help   string
}

// ServiceLabels returns the values of the labels service, domain and direction. path is nil for a single route, which
// is a domain of its own, and has the direction "none".
func ServiceLabels(service string, path *roster.Path) []string {
	if path == nil {
		return []string{service, service, "none"}
	}
	return []string{service, path.Domain, string(path.Direction)}
}

func byService(more ...string) []string {
	return append([]string{"service", "domain", "direction"}, more...)
}

func byRoute(more ...string) []string {
	return slices.Concat([]string{"route"}, byService(more...), []string{"region"})
}

func byProvider(more ...string) []string {
	return slices.Concat([]string{"provider", "direction"}, more, []string{"region"})
}

// Families lists every metric, in the order of docs/metrics.md. A family by route has 500 series for each
// further label value in a monitor of 100 domains, so histograms and rare events are kept by provider.
var Families = []Family{
	// What the coordinators conclude.
	{"mailquorum_service_state", Gauge, byService("provider", "state", "condition"),
		"Always 1. The labels have the present state as the API names it, and the status page's word for it."},
	{"mailquorum_service_severity", Gauge, byService(),
		"How badly the mail fares: 0 if it works, 6 to 10 if it fails, and below 0 if it has not been tested."},
	{"mailquorum_region_severity", Gauge, byService("region"),
		"The same, as one region sees it."},
	{"mailquorum_failing_regions", Gauge, byService(),
		"Regions that see the mail fail or arrive late."},
	{"mailquorum_quorum_regions", Gauge, byService(),
		"Regions that must agree before an outage is declared."},
	{"mailquorum_uptime_ratio", Gauge, byService("window"),
		"The share of the watched time that was not downtime, in the last 24h and the last 30d."},
	{"mailquorum_last_day_canaries", Gauge, byService("fate"),
		"The scheduled test messages of the last 24 hours that count: on_time, late, not_arrived and refused."},
	{"mailquorum_last_day_unconfirmed_canaries", Gauge, byService(),
		"Those of them that were refused or have not arrived while no quorum saw trouble. It is absent if there are none."},
	{"mailquorum_last_day_latency_seconds", Gauge, byService("percentile"),
		"The 50th and 95th percentile of their delivery times."},
	{"mailquorum_incident_open", Gauge, byService(),
		"1 while an incident about an outage or a delay is open."},
	{"mailquorum_service_suspect", Gauge, byService("suspect", "role"),
		"1 while a provider is suspected of causing a problem. Its role is outside, dns, gateway or mailbox."},
	{"mailquorum_account_refused", Gauge, byService("region"),
		"1 while a region cannot test, because a server refuses the monitor's account."},

	// What each region measures.
	{"mailquorum_canaries_sent_total", Counter, byProvider("kind"),
		"Test messages started, by kind: scheduled or follow_up."},
	{"mailquorum_canary_outcomes_total", Counter, byRoute("outcome"),
		"Scheduled test messages, each counted once: delivered, refused, overdue at its deadline, " +
			"or not_counted because the monitor had trouble of its own."},
	{"mailquorum_route_up", Gauge, byRoute(),
		"1 after a test message has arrived. 0 after one was refused or overdue, and while the mailbox cannot be read."},
	{"mailquorum_route_failure_info", Gauge, byRoute("stage", "reply"),
		"1 while a route's newest test message has failed, with the server's reply codes, such as 451 4.3.0."},
	{"mailquorum_last_arrival_timestamp_seconds", Gauge, byRoute(),
		"When a test message last arrived, Unix time."},
	{"mailquorum_last_arrival_latency_seconds", Gauge, byRoute(),
		"The delivery time of the newest test message that has arrived. Old mail from a backlog does not change it."},
	{"mailquorum_canaries_pending", Gauge, byRoute(),
		"Test messages that were accepted, and have no outcome yet."},
	{"mailquorum_canary_latency_seconds", Histogram, byProvider(),
		"Time from the start of submission until a scheduled test message is in its mailbox."},
	{"mailquorum_stage_duration_seconds", Histogram, byProvider("stage"),
		"Duration of each completed stage. The last, transit, lasts from the reply to DATA until the arrival."},
	{"mailquorum_stage_failures_total", Counter, byProvider("stage"),
		"Failed test messages, by stage."},
	{"mailquorum_canaries_duplicated_total", Counter, byProvider(),
		"Second and further copies of test messages."},
	{"mailquorum_canaries_altered_total", Counter, byProvider(),
		"Test messages whose content changed on the way."},
	{"mailquorum_canaries_greylisted_total", Counter, byProvider(),
		"Greylisted attempts, which are repeated after a pause."},
	{"mailquorum_greylist_delay_seconds", Histogram, byProvider(),
		"Delay that greylisting added. Latency does not include it."},
	{"mailquorum_authentication_results_total", Counter, byProvider("method", "result"),
		"The receiver's results for spf, dkim and dmarc (RFC 8601 section 2.7, or other)."},
	{"mailquorum_unencrypted_submissions_total", Counter, byProvider(),
		"Submissions to an MX server that offered no valid TLS."},
	{"mailquorum_submission_certificate_expiry_timestamp_seconds", Gauge, byRoute(),
		"Earliest expiry in the certificate chain of the submission server, Unix time."},
	{"mailquorum_credential_expiry_timestamp_seconds", Gauge, []string{"account", "region"},
		"Expiry of an account's certificate or secret, Unix time."},
	{"mailquorum_mailbox_scan_timestamp_seconds", Gauge, []string{"mailbox", "region"},
		"Start of the last complete scan of a domain's first mailbox, Unix time."},
	{"mailquorum_mailbox_errors_total", Counter, []string{"mailbox", "reason", "region"},
		"Failures to read a mailbox."},
	{"mailquorum_foreign_canaries_total", Counter, []string{"mailbox", "region"},
		"Messages with another region's tag or a forged one, which are ignored."},
	{"mailquorum_unknown_canaries_total", Counter, []string{"mailbox", "region"},
		"Messages with this region's tag that are not in its journal."},
	{"mailquorum_control_up", Gauge, []string{"target", "region"},
		"1 if the last check of a control has passed."},
	{"mailquorum_follow_ups_skipped_total", Counter, []string{"region"},
		"Follow-ups that were not sent, because too little of a daily limit was left."},

	// The monitor itself.
	{"mailquorum_notifications_total", Counter, []string{"destination", "action", "result"},
		"Attempts to notify, by action (trigger, resolve, reminder, acknowledgement) and result (sent, failed, refused)."},
	{"mailquorum_notifications_waiting", Gauge, nil,
		"Notifications that are due, and that their destination has not accepted yet."},
	{"mailquorum_dead_man_pings_total", Counter, []string{"result"},
		"Dead-man switch pings: sent, failed, or withheld because this node is unhealthy or an alert reaches nobody."},
	{"mailquorum_node_reporting", Gauge, []string{"node"},
		"1 while this coordinator has a fresh report of another node."},
	{"mailquorum_history_lag_seconds", Gauge, []string{"node"},
		"Time since the history last had all test messages of a node."},
	{"mailquorum_mesh_links", Gauge, nil,
		"Connected peers. An agent connects to the coordinators, a coordinator to all nodes."},
	{"mailquorum_mesh_messages_total", Counter, []string{"result"},
		"Messages from other nodes: accepted, or the reason for refusal."},
	{"mailquorum_mesh_recovered_messages_total", Counter, nil,
		"Messages that this node had missed, and has got from a peer later."},
	{"mailquorum_mesh_dropped_total", Counter, []string{"reason"},
		"Frames dropped (queue_full) and connections refused (unknown_key)."},
	{"mailquorum_mesh_received_bytes_total", Counter, nil,
		"Bytes from other nodes."},
	{"mailquorum_mesh_sent_bytes_total", Counter, nil,
		"Bytes to other nodes."},
	{"mailquorum_database_write_errors_total", Counter, nil,
		"Writes of test messages that have failed, as on a full disk."},
	{"mailquorum_database_unwritable", Gauge, nil,
		"1 while the node cannot write a database."},
	{"mailquorum_database_damaged", Gauge, nil,
		"1 if the node has replaced a damaged database since it started."},
	{"mailquorum_config_version", Gauge, nil,
		"The version of the configuration that this node runs; 0 before its first."},
	{"mailquorum_config_reload_failed", Gauge, nil,
		"1 while the node cannot run the newest configuration, and keeps an earlier one."},
	{"mailquorum_build_info", Gauge, []string{"version", "go"},
		"Always 1. The labels identify the build."},
}
