package cmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"mailquorum/coordinator/report"
	"mailquorum/internal/config"
	"mailquorum/setup"
)

// listedDomain is a domain as `domain list` shows it.
type listedDomain struct {
	Domain   string   `json:"domain"`
	Title    string   `json:"title"`
	Mailbox  string   `json:"mailbox"`
	Provider string   `json:"provider"`
	Gateway  string   `json:"gateway"`
	Outside  []string `json:"outside"`
}

func newDomainList() *cobra.Command {
	var file, output string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the domains of the configuration",
		Long: `Lists each domain with its title, test mailbox, providers and outside accounts. It reads
the configuration file, which may have changes that are not deployed yet. On a host that
has only joined, it reads the newest version that the host has received.
domain add --from takes the CSV.`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}

			var f *config.File
			if h.HasOnlyJoined(h.State) {
				f, err = setup.ParseBundle(h.State.Newest)
			} else {
				f, err = parseFile(h.File)
			}
			if err != nil {
				return err
			}
			return writeDomainList(cmd.OutOrStdout(), output, listDomains(f))
		},
	}

	configFlag(cmd, &file)
	formatFlag(cmd, &output, "table", "csv", "json")
	return cmd
}

func listDomains(f *config.File) []listedDomain {
	list := []listedDomain{}
	for _, name := range slices.Sorted(maps.Keys(f.Domains)) {
		d := f.Domains[name]
		account := f.Accounts[d.Account]
		list = append(list, listedDomain{
			Domain:   name,
			Title:    d.Title,
			Mailbox:  cmp.Or(d.Address, account.Address),
			Provider: account.Provider,
			Gateway:  d.Gateway,
			Outside:  append([]string{}, d.Outside...),
		})
	}
	return list
}

func writeDomainList(w io.Writer, output string, list []listedDomain) error {
	rows := [][]string{{"domain", "title", "mailbox", "provider", "gateway", "outside"}}
	for _, d := range list {
		rows = append(rows, []string{d.Domain, d.Title, d.Mailbox, d.Provider, d.Gateway, strings.Join(d.Outside, " ")})
	}
	if output == "csv" {
		return report.WriteCSV(w, rows)
	}

	raw, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return err
	}
	return writeOutput(w, output, append(raw, '\n'), func(w io.Writer) {
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, strings.ToUpper(strings.Join(rows[0], "\t")))
		for _, row := range rows[1:] {
			for i, cell := range row {
				row[i] = cmp.Or(strings.Join(strings.Fields(cell), " "), "-")
			}
			fmt.Fprintln(t, strings.Join(row, "\t"))
		}
		t.Flush()
	})
}
