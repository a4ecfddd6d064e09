package cmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
)

func newIncidents() *cobra.Command {
	var c client
	var output string
	var filter incidentFilter
	list := &cobra.Command{
		Use:     "incidents",
		Aliases: []string{"incident"},
		Short:   "List the incidents that a coordinator knows, or show one",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usageErrorf("%s has no command %q; to see one incident, run %[1]s show delivery/PROVIDER/N",
					cmd.CommandPath(), args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			var status api.Status
			if _, err := c.get(cmd.Context(), "api/v1/status", &status); err != nil {
				return err
			}

			var all []api.Incident
			var raw []byte
			var err error
			if filter == (incidentFilter{}) {
				raw, err = c.get(cmd.Context(), "api/v1/incidents", &all)
			} else if all, err = filter.apply(cmd.Context(), c, status); err == nil {
				raw, err = json.MarshalIndent(all, "", "  ")
				raw = append(raw, '\n')
			}
			if err != nil {
				return err
			}

			for i, in := range all {
				all[i] = status.WithRecovery(in)
			}
			return writeOutput(cmd.OutOrStdout(), output, raw, func(w io.Writer) {
				writeIncidents(w, all, api.LoadZone(status.Zone))
				if len(all) > 0 {
					fmt.Fprintln(w, "\nThe counts of test messages include the follow-ups.")
				}
			})
		},
	}

	addQueryFlags(list, &c, &output)
	filter.addFlags(list)
	list.AddCommand(newIncidentsShow(), newIncidentsAcknowledge(), newIncidentsNote(),
		newIncidentsResponsible(), newIncidentsFalseAlarm())
	return list
}

func newIncidentsShow() *cobra.Command {
	var c client
	var output string
	show := &cobra.Command{
		Use:     "show delivery/PROVIDER/N",
		Short:   "Show one incident: its times, its test messages and its timeline",
		Example: "  mailquorum incidents show delivery/mimecast/3",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var in api.Incident
			raw, err := c.get(cmd.Context(), "api/v1/incidents/"+args[0], &in)
			if err != nil {
				return c.noIncident(cmd.Context(), args[0], err)
			}

			var status api.Status
			if _, err := c.get(cmd.Context(), "api/v1/status", &status); err != nil {
				return err
			}
			return writeOutput(cmd.OutOrStdout(), output, raw, func(w io.Writer) {
				writeIncident(w, status.WithRecovery(in), api.LoadZone(status.Zone))
			})
		},
	}

	addQueryFlags(show, &c, &output)
	return show
}

// noIncident turns errNotFound into an error that lists some known incidents.
func (c client) noIncident(ctx context.Context, id string, err error) error {
	if !errors.Is(err, errNotFound) {
		return err
	}

	text := fmt.Sprintf("the coordinator at %s has no incident %q", c.base, id)
	if strings.Count(id, "/") != 2 {
		text += ": expected delivery/PROVIDER/N"
	}

	var all []api.Incident
	if _, err := c.get(ctx, "api/v1/incidents", &all); err == nil {
		var ids []string
		for _, i := range all[:min(len(all), 10)] {
			ids = append(ids, i.ID)
		}
		if len(ids) < len(all) {
			ids = append(ids, "and more: see mailquorum incidents")
		}
		text += "; there are " + cmp.Or(strings.Join(ids, ", "), "none")
	}
	return errors.New(replaceUnprintable(text))
}

// writeIncidents writes a line per incident.
func writeIncidents(w io.Writer, all []api.Incident, zone *time.Location) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no incidents")
		return
	}

	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(t, "INCIDENT\tKIND\tSTATE\tONSET\tOPENED\tDOWNTIME\tMESSAGES\tLATE\tNOT ARRIVED\tREFUSED\tLOST")
	hasNames := slices.ContainsFunc(all, func(i api.Incident) bool { return i.AcknowledgedBy != "" })
	if hasNames {
		fmt.Fprint(t, "\tACKNOWLEDGED BY")
	}
	for _, i := range all {
		fmt.Fprintf(t, "\n%s\t%s\t%s\t%s\t%s\t%s\t%s", i.ID, i.MeasuredLevel(), describeState(i),
			formatTime(i.Onset, zone), formatTime(i.Opened, zone), formatDowntime(i), formatCounts(i.Tally))
		if hasNames {
			fmt.Fprint(t, "\t", cmp.Or(wording.NameAcknowledgers(i), "-"))
		}
	}
	fmt.Fprintln(t)
	t.Flush()

	if slices.ContainsFunc(all, func(i api.Incident) bool { return len(i.Uncounted) > 0 }) {
		fmt.Fprintln(w, "\nThe figures in a row with \"?\" or \"or more\" are incomplete, because a region or the history "+
			"cannot be reached.\n`mailquorum status` shows which.")
	}
}

// formatCounts returns the columns with the numbers of test messages.
func formatCounts(t api.Tally) string {
	if !t.IsCounted() {
		return "?\t?\t?\t?\t?"
	}

	m := t.Mail
	all := strconv.Itoa(m.Counted())
	if len(t.Uncounted) > 0 {
		all += " or more"
	}
	return fmt.Sprintf("%s\t%d\t%d\t%d\t%d", all, m.Delayed, m.NotArrived(), m.Failed, m.Lost)
}

func describeState(i api.Incident) string {
	switch {
	case i.IsFalseAlarm():
		return "false alarm"
	case i.IsClosing():
		return "closing"
	case i.State == api.IncidentRecovering:
		return string(api.IncidentOpen)
	}
	return string(i.State)
}

// writeIncident writes everything about one incident.
func writeIncident(w io.Writer, i api.Incident, zone *time.Location) {
	at := func(t time.Time) string { return formatTime(t, zone) }
	state := describeState(i)
	if i.HadPauses() {
		state += ", on and off"
	}
	fmt.Fprintf(w, "%s  %s\n%s\n\n", i.ID, state, wording.Headline(i))

	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(name, value string) {
		if value != "" && value != "-" {
			fmt.Fprintf(t, "%s\t%s\n", name, value)
		}
	}
	line("kind", string(i.MeasuredLevel()))
	line("services", i.ServiceNames())
	line("provider", i.Provider)
	line("key", i.Key)
	line("began", at(i.Onset))
	line("opened", at(i.Opened))
	line("alerted", strings.TrimSpace(at(i.Alerted)+byNodeSuffix(i.AlertedBy)))
	line("alert acknowledged", strings.TrimSpace(at(i.Acknowledged)+byNodeSuffix(i.AcknowledgedBy)))
	line("provider confirmed", at(i.ProviderConfirmed))
	for _, n := range i.Notices {
		line("notice", fmt.Sprintf("%s, by %s: %s (%s)", at(n.Posted), n.ProviderTitle(), n.Title, n.Link))
	}
	line("working again", at(i.Recovering))
	line("closed", at(i.Closed))
	line("resolved", at(i.Resolved))
	line("downtime", formatDowntime(i))
	line("affected regions", strings.Join(i.RegionsHit(), ", "))
	line("test messages", wording.MailSummary(i.Tally))
	t.Flush()

	for _, paragraph := range wording.Responsibility(i) {
		fmt.Fprintf(w, "\n%s\n", paragraph)
	}
	if i.VoteTable != "" {
		fmt.Fprintf(w, "\nWhen the incident opened:\n%s\n", strings.TrimRight(i.VoteTable, "\n"))
	}

	if len(i.Timeline) > 0 {
		fmt.Fprintln(w)
		for _, e := range i.Milestones() {
			fmt.Fprintf(t, "%s\t%s\t%s\n", at(e.At), nameEvent(e.What), strings.ReplaceAll(e.Text, "\n", "; "))
		}
		t.Flush()
	}
}

// nameEvent returns the word for a kind of event.
func nameEvent(kind api.EventKind) string {
	switch kind {
	case api.EventRecovering:
		return "working again"
	case api.ProviderConfirmed:
		return "confirmed"
	}
	return strings.ReplaceAll(string(kind), "_", " ")
}

// formatTime formats t in a zone, or returns "-" if it is zero.
func formatTime(t time.Time, zone *time.Location) string {
	if t.IsZero() {
		return "-"
	}
	return t.In(zone).Format("2006-01-02 15:04:05 MST")
}

func byNodeSuffix(node string) string {
	if node == "" {
		return ""
	}
	return " by " + node
}

// formatDowntime returns an incident's longest downtime, or "-".
func formatDowntime(i api.Incident) string {
	if down := i.Longest().Downtime; down > 0 {
		return duration.Format(down, duration.Short)
	}
	if i.IsDelivery() && !i.IsCounted() {
		return "?"
	}
	return "-"
}
