package cmd

import (
	"context"
	"encoding/json"
	"io"
	"time"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
)

// slaAnswer is the accounts of a period, also as the coordinator wrote them.
type slaAnswer struct {
	accounts []api.SLA
	months   [][]byte // each a JSON array
}

// readSLA asks for one month at a time, because a year of many domains would pass the limits on an answer's size and time.
func (c client) readSLA(ctx context.Context, period api.Period, domain string, now time.Time) (a slaAnswer, err error) {
	for i := range period.Months {
		month := api.MonthOf(period.Begin.AddDate(0, i, 0))
		if month.BeginIn(now.Location()).After(now) {
			break
		}

		var accounts []api.SLA
		raw, err := c.get(ctx, report.WithDomain("api/v1/sla/"+month.String(), domain), &accounts)
		if err != nil {
			return a, err
		}
		a.accounts, a.months = append(a.accounts, accounts...), append(a.months, raw)
	}
	return a, nil
}

func (a slaAnswer) write(w io.Writer, format string, period api.Period) error {
	switch format {
	case "csv":
		return report.WriteSLAAsCSV(w, a.accounts)
	case "json":
		all := []json.RawMessage{}
		for _, month := range a.months {
			var each []json.RawMessage
			if err := json.Unmarshal(month, &each); err != nil {
				return err
			}
			all = append(all, each...)
		}

		out := json.NewEncoder(w)
		out.SetIndent("", "  ")
		return out.Encode(all)
	}
	return writeReport(w, format, nil, report.NewSLAReport(period, a.accounts))
}
