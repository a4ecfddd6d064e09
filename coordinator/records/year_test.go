package records

import (
	"flag"
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

var yearFile = flag.String("year", "", "the `FILE` that TestWriteAYear of package history has written")

// TestCostOfReports prints what the SLA reports of 100 domains with a year behind them cost. It saves spans in the file.
func TestCostOfReports(t *testing.T) {
	if *yearFile == "" {
		t.Skip("it needs -year")
	}
	h, err := history.Open(*yearFile, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()

	rs := newRecords(t)
	rs.History, rs.Zone = h, time.UTC
	rs.ListMaintenance = func(_, _ time.Time) []api.Remark { return nil }
	rs.Node.Roster = rosterOfYear()

	measure := func(what string, work func() error) {
		cpu := func() time.Duration {
			var u syscall.Rusage
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
			return time.Duration(u.Utime.Nano() + u.Stime.Nano())
		}
		before := cpu()
		if err := work(); err != nil {
			t.Fatal(err)
		}
		fmt.Printf("| %s | %.2f CPU-seconds |\n", what, (cpu() - before).Seconds())
	}
	report := func(p api.Period, domain string) func() error {
		return func() error {
			all, err := rs.SLA(p, domain)
			if err == nil && all[len(all)-1].Up == 0 {
				err = fmt.Errorf("nothing was measured: %+v", all[len(all)-1])
			}
			return err
		}
	}

	month := api.MonthOf(api.MonthOf(time.Now()).Begin.AddDate(0, -2, 0))
	year := api.Period{Begin: month.Begin.AddDate(0, -10, 0), Months: 12}
	measure("the first customer's month", report(month, "customer-001.test"))
	measure("the next customer's", report(month, "customer-002.test"))
	measure("the month of all", report(month, ""))
	if testing.Short() {
		return
	}
	measure("measuring the past, in the background", func() error { return rs.MeasurePast(t.Context(), time.Now()) })
	measure("the same on the next day", func() error { return rs.MeasurePast(t.Context(), time.Now()) })
	measure("a customer's year", report(year, "customer-003.test"))
	measure("the year of all", report(year, ""))
}

func rosterOfYear() *roster.Roster {
	var names []string
	for i := range 300 {
		names = append(names, fmt.Sprintf("customer-%03d.test-%s", i/3, []string{"inbound", "internal", "outbound"}[i%3]))
	}

	r := wiretest.NewRoster(names, "eu-west", "us-east", "ap-south")
	for i := range r.Services {
		s, model := &r.Services[i], rosterBehind("acme").Services[0]
		s.Provider, s.Interval, s.Path = model.Provider, roster.Day/243, model.Path
		s.Path.Domain, s.Path.Direction = api.SplitServiceName(s.Name)
		s.Routes[0].Name, s.Path.Routes[0].Name = s.Name+"-outside", s.Name+"-outside"
	}
	return r
}
