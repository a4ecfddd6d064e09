package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/cmd/wizard"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/setup"
)

func newDomainAdd() *cobra.Command {
	var o wizard.DomainAdd
	var list string
	cmd := &cobra.Command{
		Use:   "add [DOMAIN...]",
		Short: "Add one or more domains to the configuration",
		Long: `Asks for a test mailbox in the domain, looks up its gateway and provider in the DNS, and
sends test messages. It offers the servers of an existing domain, with their CA, and uses
the same outside accounts as most of the existing domains. The command then adds the
account and the domain to the configuration file, keeping its comments and layout, and
writes the account's secret. Run mailquorum apply afterwards to deploy the change.

Without a terminal it asks no questions, and writes nothing if a test message fails.
A relay's message that seems to be greylisted does not count as a failure.
Without --user, it assumes that the mailbox has the same name as that of the first domain
in the file. If the domain is already in the file, it changes nothing and exits 0.

For Microsoft 365 it first prints the PowerShell commands that create a shared mailbox
and restrict the application to it. If the file already has an application with a
certificate, the new tenant uses that application and shares its secret. With
--powershell it prints only those commands, so that they can be run ahead of time.

With several domains, or with --from, it asks no questions and tries four at a time. It
adds each that works, lists the others with their reasons, and then exits 1. Run it again
to try only those. In the flags, {domain} stands for each domain's name.`,
		Example: `  mailquorum domain add example.org --powershell >example.org.ps1
  mailquorum domain add example.org --provider microsoft
  mailquorum domain add --from customers.csv --provider microsoft
  mailquorum domain add a.example b.example --user 'canary@{domain}' --password 'file:passwords/{domain}'`,
		Args: args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names) > 1 || list != "" {
				return addDomains(cmd, o, names, list)
			}

			domain, err := domainArgument(names)
			if err != nil {
				return err
			}
			return o.Run(newConsole(cmd), domain)
		},
	}

	o.AddFlags(cmd)
	cmd.Flags().StringVar(&list, "from", "", "add the domains of this `FILE`, which has one in each row, and perhaps its title, as CSV")
	configFlag(cmd, &o.File)
	durationFlag(cmd, &o.Deadline, "deadline", time.Minute, "how long to wait for a test message")
	return cmd
}

// addDomains adds the named domains, and those of a file, which may be "".
func addDomains(cmd *cobra.Command, o wizard.DomainAdd, names []string, file string) (err error) {
	var all []wizard.Candidate
	var faults []string
	if file != "" {
		if all, faults, err = readDomainFile(file, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	for _, name := range names {
		domain, err := domainArgument([]string{name})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(c wizard.Candidate) bool { return c.Domain == domain }) {
			all = append(all, wizard.Candidate{Domain: domain})
		}
	}

	failures, err := o.RunMany(newConsole(cmd), all, newConsole)
	if failures = append(faults, failures...); err != nil || len(failures) == 0 {
		return err
	}

	text := "\nNot added:\n\n  " + strings.Join(failures, "\n  ") + "\n\nFix that, and run the same command again.\n"
	return cmp.Or(writePrintable(cmd.OutOrStdout(), text), failUnless(false))
}

// domainArgument returns the domain that is a command's only argument, or "" if it has none.
func domainArgument(names []string) (string, error) {
	domain := parseDomain(cmp.Or(names...))
	if extension := path.Ext(domain); extension == ".csv" || extension == ".tsv" || extension == ".txt" || extension == ".xlsx" {
		return "", usageErrorf("%q is not a domain: to add the domains of a file, give it with --from", names[0])
	}
	if len(names) > 0 && (domain == "" || strings.Contains(names[0], "@")) {
		return "", usageErrorf("%q is not a domain: expected the part after the @ of its addresses, such as example.org",
			names[0])
	}
	return domain, nil
}

func newDomainRemove() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "remove DOMAIN",
		Short: "Remove a domain from the configuration",
		Long: `Deletes the domain from the configuration file, keeping its comments and layout. It also
deletes the domain's account there, unless something else uses that. Run mailquorum apply
afterwards to deploy the change.

It deletes no secret and no mailbox, and says which of them you no longer need. The
domain's incidents and reports stay in the history.`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			domain, err := domainArgument(names)
			if err != nil {
				return err
			}
			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}

			r, err := h.RemoveDomain(domain)
			switch {
			case errors.Is(err, fs.ErrNotExist):
				_, err = h.ReadOwnDraft() // its error says where the file may be
			case err != nil:
			case r.Before.Domains[domain] == nil:
				err = fmt.Errorf("%s has no domain %s, so nothing was changed. It has %s",
					h.File, domain, cmp.Or(api.Names(r.Before.DomainNames()), "only routes"))
			default:
				writeRemoval(cmd.OutOrStdout(), h, domain, r)
			}
			return err
		},
	}

	configFlag(cmd, &file)
	return cmd
}

// writeRemoval says what becomes of a removed domain's history, accounts and secrets.
func writeRemoval(w io.Writer, h setup.LocalHost, domain string, r setup.Removal) {
	fmt.Fprintf(w, "Removed %s from %s.\n", domain, h.File)
	fmt.Fprintln(w, "Its incidents and reports stay in the history. An incident that is open only for it will be closed.")

	own := r.Before.Domains[domain].Account
	if r.After.UsedAccounts()[own] {
		fmt.Fprintf(w, "The account %s and its secret stay, because other test messages use them.\n", own)
	} else if !slices.Contains(r.Accounts, own) {
		fmt.Fprintf(w, "The account %s and its secret stay, because other settings refer to them, "+
			"such as host_secrets. Remove those by hand.\n", own)
	}
	for _, account := range r.Accounts {
		fmt.Fprintf(w, "Removed the account %s too. Its mailbox %s still exists at the provider.\n",
			account, r.Before.Accounts[account].Address)
		writeFormerFiles(w, h, account, r)
	}
	for _, warning := range r.After.Warnings { // such as of a relay that is no longer used
		if !slices.ContainsFunc(r.Before.Warnings, func(p config.Problem) bool { return p.Text == warning.Text }) {
			fmt.Fprintf(w, "Warning: %s.\n", warning.Text)
		}
	}

	fmt.Fprintf(w, "The domain is monitored until you deploy the configuration:\n\n  %s\n", h.Command("apply"))
}

// writeFormerFiles says which files of a removed account can be deleted.
func writeFormerFiles(w io.Writer, h setup.LocalHost, account string, r setup.Removal) {
	ca := r.Before.Accounts[account].CAFile
	trustsIt := func(other string) bool { return r.After.Accounts[other].CAFile == ca }
	if ca != "" && !slices.ContainsFunc(r.After.AccountNames(), trustsIt) {
		fmt.Fprintf(w, "No account needs the certificates in %s any more.\n", ca)
	}

	for _, name := range r.Before.AccountSecrets(account) {
		usesIt := func(other string) bool { return slices.Contains(r.After.AccountSecrets(other), name) }
		if slices.ContainsFunc(r.After.AccountNames(), usesIt) {
			fmt.Fprintf(w, "Keep the secret %s, because other accounts use it.\n", name)
			continue
		}

		for _, dir := range []string{config.SecretsDir, setup.HostSecretsDir} {
			if _, err := os.Stat(h.ConfigPath(dir, name)); err == nil {
				fmt.Fprintf(w, "Its secret is still in %s. You can delete that after the deployment.\n", h.ConfigPath(dir, name))
			}
		}
	}
}
