package report

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"

	"mailquorum/internal/api"
)

// WriteCSV writes rows of texts, none of which a spreadsheet reads as a formula.
func WriteCSV(w io.Writer, rows [][]string) error {
	out := csv.NewWriter(w)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = defuseFormula(cell)
		}
		out.Write(cells) // Error has the first failure
	}

	out.Flush()
	return out.Error()
}

// WriteSLAAsCSV writes a row for each month and direction of a domain: one for what its users had, which has no
// provider, and one for what each provider is charged with.
func WriteSLAAsCSV(w io.Writer, all []api.SLA) error {
	rows := [][]string{{
		"month", "domain", "direction", "provider", "uptime_percent", "down_minutes", "shared_minutes",
		"degraded_minutes", "maintenance_minutes", "unknown_minutes", "target_percent", "verdict", "credit_due",
		"test_messages", "late", "refused", "not_arrived", "lost", "incomplete", "down_in_maintenance_minutes", "maintenance_windows",
	}}
	for _, a := range all {
		m := a.Count
		counts := formatInts(m.Counted(), m.Delayed, m.Failed, m.NotArrived(), m.Lost)
		if len(a.Charges) > 0 { // they have the targets
			a.Provider, a.Promise, a.Verdict, a.Due = "", 0, "", ""
		}
		rows = append(rows, slaRow(a, a, counts))
		for _, charge := range a.Charges {
			rows = append(rows, slaRow(a, charge, make([]string, len(counts))))
		}
	}
	return WriteCSV(w, rows)
}

// slaRow returns the figures of an account, which is that of a service or one of its charges.
func slaRow(service, a api.SLA, counts []string) []string {
	var uptime, target string
	if percent, isMeasured := uptimeOf(a); isMeasured {
		uptime = strconv.FormatFloat(percent, 'f', -1, 32)
	}
	if a.Promise > 0 {
		target = fmt.Sprint(a.Promise)
	}

	month := service.From.In(api.LoadZone(service.Zone)).Format("2006-01")
	row := []string{month, service.Domain, string(service.Direction), a.Provider, uptime}
	row = append(row, formatInts(a.Down, a.Shared, a.Degraded, a.Maintenance, a.Unknown)...)
	row = append(append(row, target, a.Verdict, a.Due), counts...)

	var windows []string
	for _, w := range a.Windows {
		windows = append(windows, w.ID)
	}
	return append(row, strconv.FormatBool(service.Incomplete), strconv.Itoa(a.Excused), strings.Join(windows, " "))
}

func formatInts(numbers ...int) (cells []string) {
	for _, n := range numbers {
		cells = append(cells, strconv.Itoa(n))
	}
	return cells
}
