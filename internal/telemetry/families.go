package telemetry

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

// Families lists every metric, in the order of docs/metrics.md. A family by route has 500 series for each
// further label value in a monitor of 100 domains, so most are kept by provider and direction.
var Families = []Family{
	{"mailquorum_build_info", Gauge, []string{"version", "go"},
		"Always 1. The labels identify the build."},
	{"mailquorum_config_version", Gauge, nil,
		"The version of the configuration that this node runs; 0 before its first."},
	{"mailquorum_config_reload_failed", Gauge, nil,
		"1 while the node cannot run the newest configuration, and keeps an earlier one."},

	{"mailquorum_service_info", Gauge, []string{"service", "provider", "direction", "region"},
		"Always 1. The provider and direction under which the service's test messages are counted: " +
			"inbound, outbound, internal, or none for a single route."},
	{"mailquorum_canaries_sent_total", Counter, []string{"provider", "direction", "kind", "region"},
		"Test messages started, by kind: scheduled, or confirm for a follow-up test message."},
	{"mailquorum_canary_outcomes_total", Counter, []string{"route", "service", "outcome", "region"},
		"Outcomes of scheduled test messages. Here `lost` only means past the deadline, " +
			"so a message that arrives later also counts as late."},
	{"mailquorum_canary_latency_seconds", Histogram, []string{"provider", "direction", "region"},
		"Time from the start of submission until a scheduled test message is seen in its mailbox."},
	{"mailquorum_canary_transit_seconds", Histogram, []string{"provider", "direction", "region"},
		"Time from the final reply to DATA until a scheduled test message is seen in its mailbox."},
	{"mailquorum_stage_duration_seconds", Histogram, []string{"provider", "direction", "stage", "region"},
		"Duration of each completed stage of a submission."},
	{"mailquorum_stage_failures_total", Counter, []string{"provider", "direction", "stage", "region"},
		"Failed test messages, by stage."},
	{"mailquorum_route_failure_info", Gauge, []string{"route", "service", "reason", "stage", "reply", "region"},
		"1 while a route's newest test message has failed, with the server's reply codes, such as 451 4.3.0. " +
			"Absent otherwise."},
	{"mailquorum_last_arrival_timestamp_seconds", Gauge, []string{"route", "service", "region"},
		"When a test message last arrived, Unix time. Absent before the first."},
	{"mailquorum_last_arrival_latency_seconds", Gauge, []string{"route", "service", "region"},
		"How long that test message took."},
	{"mailquorum_canaries_pending", Gauge, []string{"route", "service", "region"},
		"Test messages that the provider accepted and that have no outcome yet."},
	{"mailquorum_oldest_pending_seconds", Gauge, []string{"route", "service", "region"},
		"Age of the oldest pending test message; 0 if there is none."},
	{"mailquorum_canary_duplicates_total", Counter, []string{"provider", "direction", "region"},
		"Second and further copies of test messages."},
	{"mailquorum_canary_altered_total", Counter, []string{"provider", "direction", "region"},
		"Test messages whose content changed on the way."},
	{"mailquorum_canaries_greylisted_total", Counter, []string{"provider", "direction", "region"},
		"Greylisted attempts. The agent retries them after a pause."},
	{"mailquorum_greylist_delay_seconds", Histogram, []string{"provider", "direction", "region"},
		"Delay that greylisting added to accepted test messages. Latency does not include it."},
	{"mailquorum_authentication_results_total", Counter, []string{"provider", "direction", "method", "result", "region"},
		"The receiver's authentication results, by method (spf, dkim, dmarc) and result (RFC 8601 section 2.7, or other)."},
	{"mailquorum_submission_connections_total", Counter, []string{"provider", "direction", "family", "region"},
		"Submissions whose server was reached, by ipv4 or ipv6."},
	{"mailquorum_submissions_in_clear_total", Counter, []string{"provider", "direction", "region"},
		"Submissions sent unencrypted because the MX server offered no valid TLS."},
	{"mailquorum_foreign_tags_total", Counter, []string{"mailbox", "region"},
		"Messages with another agent's tag or a forged one. The agent ignores them."},
	{"mailquorum_unknown_canaries_total", Counter, []string{"mailbox", "region"},
		"Messages with this agent's tag that are not in its journal."},
	{"mailquorum_vote", Gauge, []string{"service", "opinion", "region"},
		"1 for the result of this region's own test messages for the service: " +
			"up, down, abstain or unsettled. The others are absent."},
	{"mailquorum_credential_expiry_timestamp_seconds", Gauge, []string{"account", "region"},
		"Expiry of an account's certificate or secret, Unix time; absent if unknown."},
	{"mailquorum_submission_certificate_expiry_timestamp_seconds", Gauge, []string{"route", "service", "region"},
		"Earliest expiry in the certificate chain of the submission server, Unix time; absent until seen."},
	{"mailquorum_mailbox_scan_timestamp_seconds", Gauge, []string{"mailbox", "region"},
		"Start of the last complete mailbox scan, Unix time; 0 before the first. " +
			"Absent for a domain's additional mailboxes."},
	{"mailquorum_mailbox_errors_total", Counter, []string{"mailbox", "outcome", "region"},
		"IMAP failures. failed and auth_failed come from the server; unknown means an unparsable response."},
	{"mailquorum_control_up", Gauge, []string{"target", "region"},
		"1 when the last check of a control target (not the provider) passed."},
	{"mailquorum_follow_ups_unpaid_total", Counter, []string{"region"},
		"Follow-up test messages that the region did not send, because its reserve of a daily limit was too low."},

	{"mailquorum_service_state", Gauge, []string{"service", "state"},
		"1 for the state that the coordinator sees, 0 for the others."},
	{"mailquorum_region_vote", Gauge, []string{"service", "region", "opinion"},
		"1 for the region's opinion on the service: up, down, suspicious (a few failures), account (our own is refused), " +
			"abstain, unsettled, or silent (no fresh report). The others are absent."},
	{"mailquorum_quorum_regions", Gauge, []string{"service"},
		"Regions that must agree before an outage is declared."},
	{"mailquorum_service_trouble", Gauge, []string{"service", "condition"},
		"1 while the service is down or degraded. Absent otherwise. " +
			"The condition is delayed, partly failing, stuck, refused or cannot be read."},
	{"mailquorum_service_suspect", Gauge, []string{"service", "party", "kind"},
		"1 while this provider is suspected of causing a problem with a domain's service, or with some of its routes. " +
			"Absent otherwise. The kind is outside, dns, gateway or mailbox."},
	{"mailquorum_incident_open", Gauge, []string{"service"},
		"1 while the service has an open or recovering incident: an outage, or degraded."},
	{"mailquorum_incident_canaries", Gauge, []string{"service", "fate"},
		"Test messages of the service's newest incident, as in its report: sent, and of those delayed, failed, " +
			"pending (its label is `awaited`), missing (past the deadline) or lost (still missing after seven days)."},
	{"mailquorum_incident_longest_delay_seconds", Gauge, []string{"service"},
		"The longest delay of a test message in that incident."},
	{"mailquorum_peer_heard", Gauge, []string{"node"},
		"1 while the coordinator has a fresh report of this other node."},
	{"mailquorum_incidents_total", Counter, []string{"provider"},
		"Incidents that opened as an outage, or were raised to one, since the process started."},
	{"mailquorum_pages_total", Counter, []string{"destination", "action", "result"},
		"Notification attempts, by action (trigger, resolve) and result (sent, failed, refused)."},
	{"mailquorum_dead_man_pings_total", Counter, []string{"result"},
		"Dead-man switch pings: sent, failed, or withheld because this node is unhealthy."},
	{"mailquorum_pages_waiting", Gauge, nil,
		"Triggers and resolves that are due but not yet accepted by a destination."},

	{"mailquorum_reports_total", Counter, []string{"result"},
		"Reports received from the mesh: accepted, or the reason for refusal."},
	{"mailquorum_report_age_seconds", Gauge, []string{"node"},
		"Upper bound on the age of the node's newest report; -1 if there is none."},
	{"mailquorum_history_age_seconds", Gauge, []string{"node"},
		"Time since the history last had all of the agent's test messages; -1 if not since the start."},
	{"mailquorum_mesh_members", Gauge, nil,
		"Nodes that the mesh believes reachable, this one included."},
	{"mailquorum_mesh_health_score", Gauge, nil,
		"0 while heartbeats are answered in time; above 2 a region abstains."},
	{"mailquorum_mesh_bytes_total", Counter, []string{"direction"},
		"Bytes of mesh frames sent and received."},
	{"mailquorum_mesh_repaired_total", Counter, nil,
		"Missed messages that this node recovered from a peer's state."},
	{"mailquorum_mesh_dropped_total", Counter, []string{"why"},
		"Frames dropped (full queue) and connections refused (unknown key)."},
	{"mailquorum_mesh_links", Gauge, nil,
		"Connected peers. An agent connects to the coordinators, a coordinator to all nodes."},
	{"mailquorum_journal_errors_total", Counter, nil,
		"Writes that the journal refused (disk full, read-only)."},
	{"mailquorum_unjournaled", Gauge, nil,
		"1 while the node cannot write its journal or store."},
	{"mailquorum_journal_damaged", Gauge, nil,
		"1 if the node has replaced a damaged database since it started."},
}
