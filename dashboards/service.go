package dashboards

//lint:file-ignore SA1019 The newer format of dashboards needs a newer Grafana than many users have.

import (
	"fmt"

	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/statetimeline"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// service selects one direction of one domain.
const service = wholeMonitor + `,service=~"$service"`

// newService repeats all its panels for each selected service, because an alert links to up to three.
func newService() *dashboard.DashboardBuilder {
	figure := func(title, description, expr string, decimals float64) *stat.PanelBuilder {
		return newFigure(panel{title, description, seconds, 4, 3, []query{{"time", expr}}}).Decimals(decimals)
	}
	const ofScheduled = " of the scheduled test messages of the last 24 hours took at most this long." + aboutAge

	return newDashboard("mailquorum-service", "Service", "What fails, where and since when?").
		WithVariable(newVariable("service", "Service", wholeMonitor.of("mailquorum_service_severity")).Multi(true)).
		Annotation(newIncidentAnnotation(service, "service")).
		WithRow(dashboard.NewRowBuilder("$service").Repeat("service")).
		WithPanel(newUptime(service, "Uptime, 24 hours", "24h", 4)).
		WithPanel(newUptime(service, "Uptime, 30 days", "30d", 4)).
		WithPanel(newUndelivered("Refused or not arrived, 24 hours", "It counts all regions together.", service.undelivered("job"), 4)).
		WithPanel(figure("Median, 24 hours", "Half"+ofScheduled, service.percentile("job", 50), 1)).
		WithPanel(figure("95th percentile, 24 hours", "95 %"+ofScheduled, service.percentile("job", 95), 1)).
		WithPanel(figure("Since the last arrival", "The time since a test message last arrived, from any region.",
			service.sinceLastArrival("job"), 0)).
		WithPanel(newRegionViews()).
		WithPanel(newDeliveryTime("Delivery time by region", "Each line is the mean over a region's routes.",
			query{"{{region}}", "avg by (region) " + service.deliveryTimes()})).
		WithPanel(newLoss("Loss by region", "The regions take turns, so their lines rise one after another.",
			query{"{{region}}", service.loss("region")})).
		WithPanel(newStages()).
		WithPanel(newSuspects(service, 12, 7)).
		WithPanel(newFailures()).
		WithPanel(newAuthentication()).
		WithPanel(newCertificates())
}

func newRegionViews() *statetimeline.PanelBuilder {
	return newTimeline(panel{
		title: "The verdict, and what each region sees",
		description: "The verdict changes only when a quorum of regions agrees. " +
			"A region is not reporting only if no coordinator hears it.",
		unit: count, width: 24, height: 6,
		queries: []query{
			{"verdict", statesOverTime("job", service.of("mailquorum_service_severity"))},
			{"{{region}}", statesOverTime("region", service.of("mailquorum_region_severity"))},
		},
	}, stateWords())
}

// ofSameProvider keeps those series of a query by provider and direction that include the selected service.
func ofSameProvider(query string) string {
	return fmt.Sprintf("(%s)\nand on (provider, direction) %s", query, acrossRestart(service.of("mailquorum_service_state")))
}

func newStages() *timeseries.PanelBuilder {
	mean := overWindow(15, func(window string) string {
		sum := func(part string) string {
			return fmt.Sprintf("sum by (provider, direction, stage) (rate(%s[%s]))",
				wholeMonitor.of("mailquorum_stage_duration_seconds_"+part, `stage!="transit"`), window)
		}
		return sum("sum") + "\n  / (" + sum("count") + " > 0)"
	})

	return newGraph(panel{
		title: "Stages of the submission, over all domains of this provider",
		description: "The mean time of each completed stage, over 15 minutes. It covers all regions, and this " +
			"direction of all domains that have the same provider. Inbound mail is submitted to your relay or outside " +
			"account, so these are that server's times.",
		unit: seconds, width: 12, height: 7,
		queries: []query{{"{{stage}}", "max by (stage) (" + ofSameProvider(mean) + ")"}},
	}).
		SpanNulls(common.BoolOrFloat64{Bool: new(true)}).
		NoValue("No test message in this time range")
}

func newFailures() *statetimeline.PanelBuilder {
	return newTimeline(panel{
		title:       "Failing stage and reply",
		description: "One row for each way in which a route has failed. The status page has each test message.",
		unit:        count, width: 12, height: 4,
		queries: []query{{
			"{{region}} {{route}}: {{stage}} {{reply}}",
			maxInStep("region, route, stage, reply", service.of("mailquorum_route_failure_info")),
		}},
	}, map[int]word{1: {"failing", red}}).NoValue("No failures")
}

func newAuthentication() *stat.PanelBuilder {
	results := fmt.Sprintf("round(sum by (provider, direction, method, result) (increase(%s[$__range]))) > 0",
		wholeMonitor.of("mailquorum_authentication_results_total"))

	return newFigures(panel{
		title: "Authentication, over all domains of this provider",
		description: "How often the receiving server has reported each result of SPF, DKIM and DMARC in this time range, " +
			"for this direction of all domains that have the same provider.",
		unit: count, width: 7, height: 4,
		queries: []query{{"{{method}}={{result}}", "sum by (method, result) (" + ofSameProvider(results) + ")"}},
	}).
		OverrideByRegexp("/.*=pass/", colored(green)).
		OverrideByRegexp("/.*=.*(fail|error)/", colored(red)).
		NoValue("None reported")
}

func newCertificates() *stat.PanelBuilder {
	expiry := service.of("mailquorum_submission_certificate_expiry_timestamp_seconds")
	return newFigure(panel{
		title:       "Days until a certificate expires",
		description: "The earliest expiry in the chains of the servers to which test messages are submitted.",
		unit:        count, width: 5, height: 4,
		queries: []query{{"days", "floor((min(" + expiry + ") - time()) / 86400)"}},
	}).Thresholds(thresholds(step{-36500, red}, step{7, orange}, step{14, plain}))
}
