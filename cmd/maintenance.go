package cmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// newMaintenance returns the command that enters a window like a silence, and that also lists and withdraws them.
func newMaintenance() *cobra.Command {
	var s remarkClient
	var isList bool
	var withdraw string
	cmd := s.newSilence(api.Maintenance, "Record, list or withdraw a maintenance window", `The SLA report leaves these minutes out, as far as each
contract allows, and names the window. A provider's window excuses only that provider.

--list shows all windows, past and planned, or those of the mail that you name. --withdraw
takes one back, also one that is over, so that its minutes count again.`)
	cmd.Example = `  mailquorum maintenance mimecast --from "Sat 22:00" --for 4h
  mailquorum maintenance --list`

	enter, needsNames := cmd.RunE, cmd.Args
	cmd.Args = func(cmd *cobra.Command, names []string) error {
		if isList || cmd.Flags().Changed("withdraw") {
			return nil
		}
		return needsNames(cmd, names)
	}
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		isWithdrawal := cmd.Flags().Changed("withdraw")
		hasTimes := slices.ContainsFunc([]string{"from", "until", "for"}, cmd.Flags().Changed)
		switch {
		case (isList || isWithdrawal) && hasTimes, isWithdrawal && (isList || len(names) > 0):
			return usageErrorf("either enter a window, or give --list, or give --withdraw with one ID")
		case isWithdrawal:
			r := api.Remark{Kind: api.End, Of: withdraw, Withdraws: true}
			return s.sendRemark(cmd, r, func(r api.Remark) string { return describeEnd(api.Status{}, r) })
		case isList:
			return s.listMaintenance(cmd, names)
		case !hasTimes && slices.Equal(names, []string{"list"}):
			return s.listMaintenance(cmd, nil)
		}
		return enter(cmd, names)
	}

	cmd.Flags().BoolVar(&isList, "list", false, "list the windows")
	cmd.Flags().StringVar(&withdraw, "withdraw", "", "withdraw the window with this `ID`")
	return cmd
}

func (s *remarkClient) listMaintenance(cmd *cobra.Command, names []string) error {
	var status api.Status
	var windows []api.Remark
	if _, err := s.get(cmd.Context(), "api/v1/status", &status); err != nil {
		return err
	}
	if _, err := s.get(cmd.Context(), "api/v1/maintenance", &windows); err != nil {
		return err
	}

	var meant []string
	for _, name := range names {
		found := findServices(status, name)
		if found == nil {
			return usageErrorf("there is no domain, service or provider %q: `mailquorum status` lists them", name)
		}
		meant = append(meant, found...)
	}
	windows = slices.DeleteFunc(windows, func(r api.Remark) bool { return meant != nil && !slices.ContainsFunc(meant, r.Covers) })
	if len(windows) == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "There is no maintenance window.")
		return err
	}

	now, domains := status.Now.In(api.LoadZone(status.Zone)), status.Domains()
	table := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "FROM\tUNTIL\tMAIL\tEXCUSES\tENTERED BY\tID\tREASON")
	for _, r := range windows {
		by := r.Author
		if !r.IsFromFile() {
			by += ", " + formatZoned(r.Made, now)
		}

		cells := []string{formatZoned(r.From, now), formatZoned(r.Until, now), wording.NameCoverage(domains, r),
			cmp.Or(wording.And(r.Providers), "all providers"), by, r.ID, r.Text}
		for i, cell := range cells {
			cells[i] = replaceUnprintable(strings.Join(strings.Fields(cell), " "))
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	fmt.Fprintln(table, "\nTo take one back: mailquorum maintenance --withdraw ID")
	return table.Flush()
}
