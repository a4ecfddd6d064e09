package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

func newReportIncident() *cobra.Command {
	var c client
	var format, domain string
	cmd := &cobra.Command{
		Use:   "incident delivery/PROVIDER/N",
		Short: "Report what failed, when, and whether mail was lost",
		Long: `Writes an incident report from the test messages of all regions. The HTML is a
single file. Its first printed page is for a manager, and the details follow. The
CSV lists each test message with its addresses, times, IDs and replies.

With --domain, the report has nothing of another domain and none of your notes, so
you can send it to that customer.`,
		Example: `  mailquorum report incident delivery/mimecast/3 --format html > report.html
  mailquorum report incident delivery/mimecast/3 --domain example.com --format csv`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if format == "csv" {
				err := c.getStream(cmd.Context(), report.WithDomain("api/v1/canaries/"+args[0], domain),
					func(body io.Reader) error {
						_, err := io.Copy(cmd.OutOrStdout(), body)
						return err
					})
				return c.explainMissingReport(cmd.Context(), args[0], domain, err)
			}

			var r api.Report
			raw, err := c.get(cmd.Context(), report.WithDomain("api/v1/reports/"+args[0], domain), &r)
			if err != nil {
				return c.explainMissingReport(cmd.Context(), args[0], domain, err)
			}
			return writeReport(cmd.OutOrStdout(), format, raw, report.NewIncidentReport(r))
		},
	}

	c.addFlags(cmd, time.Minute)
	formatFlag(cmd, &format, "markdown", "html", "json", "csv")
	cmd.Flags().StringVar(&domain, "domain", "", "report only on this `DOMAIN`")
	return cmd
}

func newReportSupport() *cobra.Command {
	var c client
	var domain, provider string
	cmd := &cobra.Command{
		Use:   "support delivery/PROVIDER/N",
		Short: "Write the text to paste into a provider's support case",
		Long: `Writes what a provider's support needs for a message trace: sender, recipient and
UTC time of a few affected test messages, with the Message-ID and the queue IDs that
this provider saw. The text is about one domain, and has none of your notes.`,
		Example: `  mailquorum report support delivery/mimecast/3
  mailquorum report support delivery/mimecast/3 --domain example.com --provider microsoft`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := c.readSupportReport(cmd, args[0], domain)
			if err != nil {
				return err
			}

			text, err := report.WriteSupportCase(r, provider)
			if err != nil {
				return usageErrorf("%s", replaceUnprintable(strings.TrimPrefix(err.Error(), api.ErrInvalid.Error()+": ")))
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		},
	}

	c.addFlags(cmd, time.Minute)
	cmd.Flags().StringVar(&domain, "domain", "", "the `DOMAIN` of the case; default: the first that the incident affected")
	cmd.Flags().StringVar(&provider, "provider", "", "the provider's `NAME`; default: the one to call first")
	return cmd
}

// readSupportReport returns the report on one domain. Without a name it takes the incident's first, and names the
// others on standard error, so that they do not end up in the case.
func (c client) readSupportReport(cmd *cobra.Command, id, domain string) (r api.Report, err error) {
	if _, err := c.get(cmd.Context(), report.WithDomain("api/v1/reports/"+id, domain), &r); err != nil {
		return r, c.explainMissingReport(cmd.Context(), id, domain, err)
	}

	domains, _ := r.Incident.AffectedDomains()
	if domain != "" || len(domains) < 2 {
		return r, nil
	}

	const note = "This text is about %s. The incident also affected %s: choose another domain with --domain."
	cmd.PrintErrln(replaceUnprintable(fmt.Sprintf(note, domains[0], wording.And(api.Shorten(domains[1:], "%d more")))))
	return c.readSupportReport(cmd, id, domains[0])
}

// explainMissingReport says whether the incident or the domain was not found. It returns other errors as they are.
func (c client) explainMissingReport(ctx context.Context, id, domain string, err error) error {
	if domain == "" || !errors.Is(err, errNotFound) {
		return c.noIncident(ctx, id, err)
	}

	var in api.Incident
	if _, err := c.get(ctx, "api/v1/incidents/"+id, &in); err != nil {
		return c.noIncident(ctx, id, err)
	}
	domains, _ := in.AffectedDomains()
	const text = "--domain %q: incident %s has no test messages of that domain, only of %s. " +
		"`mailquorum report sla` has the downtime of every domain"
	return usageErrorf(text, domain, id, replaceUnprintable(wording.And(domains)))
}

func newReportSLA() *cobra.Command {
	var c client
	var format, month, quarter, year string
	cmd := &cobra.Command{
		Use:   "sla [DOMAIN]",
		Short: "Compare a month, quarter or year with the providers' SLAs",
		Long: `Writes the uptime, the share of test messages delivered, whether each provider met
its SLA target, and which credit may be due. Without a domain, it has one row for
each. With a domain, it has nothing of another: the first printed page of the HTML
is for a manager, and the details follow. The CSV has a row for each month, domain
and direction, and after it one for each provider, with what that is charged.

Each minute is judged by the configuration of its time, so all coordinators give
the same figures, today and in a year.`,
		Example: `  mailquorum report sla --month 2026-11 --format html > november.html
  mailquorum report sla example.com --quarter 2026-Q4`,
		Args: args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, domain []string) error {
			now, err := c.askTime(cmd.Context())
			if err != nil {
				return err
			}
			period, err := choosePeriod(month, quarter, year, now)
			if err != nil {
				return err
			}

			answer, err := c.readSLA(cmd.Context(), period, cmp.Or(domain...), now)
			if errors.Is(err, errNotFound) && len(domain) > 0 {
				return usageErrorf("no domain or route %q was ever monitored: `mailquorum status` lists them", domain[0])
			}
			if err != nil {
				return err
			}
			if month+quarter+year == "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "This is the report for last month. For the present one, add --month %s.\n",
					now.Format("2006-01"))
			}
			return answer.write(cmd.OutOrStdout(), format, period)
		},
	}

	c.addFlags(cmd, time.Minute)
	formatFlag(cmd, &format, "markdown", "html", "json", "csv")
	cmd.Flags().StringVar(&month, "month", "", "`MONTH` such as 2026-11; default: last month")
	cmd.Flags().StringVar(&quarter, "quarter", "", "`QUARTER` such as 2026-Q4")
	cmd.Flags().StringVar(&year, "year", "", "`YEAR` such as 2026")
	return cmd
}

// choosePeriod returns the value of the one flag that is set, or else last month.
func choosePeriod(month, quarter, year string, now time.Time) (api.Period, error) {
	flags := []struct {
		name, value, example string
		months               int
	}{
		{"month", month, "2026-11", 1},
		{"quarter", quarter, "2026-Q4", 3},
		{"year", year, "2026", 12},
	}

	chosen := ""
	for _, flag := range flags {
		if flag.value == "" {
			continue
		}

		period, err := api.ParsePeriod(flag.value)
		switch {
		case chosen != "":
			return api.Period{}, usageErrorf("give only one of --month, --quarter and --year")
		case err != nil || period.Months != flag.months:
			return api.Period{}, usageErrorf("--%s %q: expected a %[1]s such as %[3]s", flag.name, flag.value, flag.example)
		case period.BeginIn(now.Location()).After(now):
			return api.Period{}, usageErrorf("--%s %s: this %[1]s has not begun", flag.name, flag.value)
		}
		chosen = flag.value
	}
	return api.ParsePeriod(cmp.Or(chosen, now.AddDate(0, 0, -now.Day()).Format("2006-01")))
}

func writeReport(w io.Writer, format string, raw []byte, d report.Document) error {
	switch format {
	case "html":
		return d.HTML(w, "")
	case "json":
		_, err := w.Write(raw)
		return err
	}
	return d.Markdown(w)
}
