// Package dashboards defines the Grafana dashboards with Grafana's Foundation SDK. The program does not link it: users
// get the JSON files beside it, which `go test ./dashboards -update` writes.
//
// Its tests check every metric and label of the dashboards and of the alert rules against the code. `make prometheus`
// checks what the queries return.
package dashboards

//lint:file-ignore SA1019 The newer format of dashboards needs a newer Grafana than many users have.

import (
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/statetimeline"
)

// schemaVersion is that of Grafana 10.3. A later Grafana migrates the dashboards when it loads them.
const schemaVersion = 39

// Build returns the dashboards by the names of their files, or the first error that the SDK finds in one.
func Build() (map[string]dashboard.Dashboard, error) {
	all := map[string]dashboard.Dashboard{}
	for file, builder := range map[string]*dashboard.DashboardBuilder{
		"overview.json": newOverview(),
		"service.json":  newService(),
		"monitor.json":  newMonitor(),
	} {
		d, err := builder.Build()
		if err != nil {
			return nil, err
		}

		d.SchemaVersion = schemaVersion

		// The SDK's default puts these into a menu, where some versions of Grafana do not show them at all.
		for i := range d.Links {
			d.Links[i].Placement = nil
		}
		for i := range d.Annotations.List {
			d.Annotations.List[i].Placement = nil
		}

		for i, p := range d.Panels {
			if id := uint32(i + 1); p.Panel != nil {
				p.Panel.Id = &id
				removePager(p.Panel)
			} else {
				p.RowPanel.Id = id
			}
		}
		all[file] = d
	}
	return all, nil
}

// removePager lets a timeline show all its rows. The SDK's builder always sets a page size, and Grafana then draws a
// pager even for one page.
func removePager(p *dashboard.Panel) {
	if options, isTimeline := p.Options.(*statetimeline.Options); isTimeline {
		options.PerPage = nil
	}
}

// datasource is the one that the viewer has selected.
var datasource = common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}

// newDashboard returns a dashboard with the variables datasource and job, and with links to the other dashboards.
func newDashboard(uid, title, description string) *dashboard.DashboardBuilder {
	const tag = "mailquorum"
	return dashboard.NewDashboardBuilder("mailquorum / "+title).
		Uid(uid).
		Description(description).
		Tags([]string{tag}).
		Tooltip(dashboard.DashboardCursorSyncCrosshair).
		Refresh("1m").
		Time("now-6h", "now").
		Link(dashboard.NewDashboardLinkBuilder("Dashboards").Icon("dashboard").
			Type(dashboard.DashboardLinkTypeDashboards).Tags([]string{tag}).IncludeVars(true).KeepTime(true)).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Label("Data source").Type("prometheus")).
		WithVariable(newVariable("job", "Monitor", "mailquorum_build_info"))
}

// newVariable offers the values that the label of that name has in some series.
func newVariable(name, title, series string) *dashboard.QueryVariableBuilder {
	return dashboard.NewQueryVariableBuilder(name).
		Label(title).
		Datasource(datasource).
		Query(dashboard.StringOrMap{String: new("label_values(" + series + ", " + name + ")")}).
		Refresh(dashboard.VariableRefreshOnTimeRangeChanged).
		Sort(dashboard.VariableSortAlphabeticalAsc)
}

// selectAll lets the viewer select several values of a variable, and selects all at first.
func selectAll(v *dashboard.QueryVariableBuilder) *dashboard.QueryVariableBuilder {
	return v.Multi(true).IncludeAll(true).AllValue(".+").Current(dashboard.VariableOption{
		Text:  dashboard.StringOrArrayOfString{String: new("All")},
		Value: dashboard.StringOrArrayOfString{String: new("$__all")},
	})
}

// newIncidentAnnotation marks on each graph the times in which an incident was open, once for each value of a label.
func newIncidentAnnotation(s selector, label string) *dashboard.AnnotationQueryBuilder {
	return dashboard.NewAnnotationQueryBuilder().
		Name("Incidents").
		Datasource(datasource).
		IconColor("red").
		TitleFormat("Incident").
		TextFormat("{{" + label + "}}").
		Expr(maxInStep(label, s.of("mailquorum_incident_open")) + " > 0")
}
