package cmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"mailquorum/agent/check"
	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// tryOtherMailbox tests that the Graph accounts of the selected routes cannot open a mailbox, and writes the
// results. It fails unless each of them is refused.
func (c checkRun) tryOtherMailbox(cmd *cobra.Command, address, output string) error {
	accounts, err := c.findGraphAccounts(cmd, address)
	if err != nil {
		return err
	}

	results := make([]check.Isolation, len(accounts))
	var wg sync.WaitGroup
	for i, account := range accounts {
		wg.Go(func() { results[i] = check.TryOtherMailbox(cmd.Context(), account, address) })
	}
	wg.Wait()

	raw := encodeJSON(map[string]any{"accounts": results})
	err = writeOutput(cmd.OutOrStdout(), output, raw, func(w io.Writer) {
		for _, r := range results {
			fmt.Fprintf(w, "%s %s: %s\n", formatMark(r.OK), r.Account, r.Text)
		}
		fmt.Fprintln(w,
			"\nNo mail was read or sent, so the permission to send was not tested. Test-ServicePrincipalAuthorization shows it.")
	})
	if err != nil {
		return err
	}
	return failUnless(!slices.ContainsFunc(results, func(r check.Isolation) bool { return !r.OK }))
}

func formatMark(ok bool) string {
	if ok {
		return "✓"
	}
	return "✗"
}

// findGraphAccounts returns the accounts to try on an address. If some have its domain, it leaves out the
// others, which may be in other tenants.
func (c checkRun) findGraphAccounts(cmd *cobra.Command, address string) ([]reader.Config, error) {
	if !probes.ValidAddress(address) {
		return nil, usageErrorf("--other-mailbox: expected the address of a mailbox in the same tenant, such as your own")
	}

	prober := newProber(cmd, c.host)
	routes, mailboxes, err := prober.Build(c.node, func(r config.NodeRoute) bool { return c.isWanted(cmd, r) })
	if err != nil {
		return nil, err
	}
	for _, r := range routes { // no route may read the mailbox of a sender
		i := slices.IndexFunc(c.node.Routes, func(n config.NodeRoute) bool { return n.Name == r.Name })
		from := c.node.Accounts[c.node.Routes[i].From]
		isListed := slices.ContainsFunc(mailboxes, func(m reader.Config) bool { return m.Name == from.Name })
		if r.Protocol == probes.Graph && !isListed {
			mailboxes = append(mailboxes, prober.Mailbox(c.node, from, r.Submit.Tokens))
		}
	}

	var all, atDomain []reader.Config
	for _, m := range mailboxes {
		switch {
		case m.Protocol != probes.Graph:
			continue
		case strings.EqualFold(m.Username, address), strings.EqualFold(c.node.Accounts[m.Name].Address, address):
			return nil, usageErrorf("--other-mailbox: %s is the mailbox of the account %s: name another one, such as your own",
				address, m.Name)
		case c.node.Accounts[m.Name].Owner != "": // it has that account's token
			continue
		case strings.EqualFold(domainOf(m.Username), domainOf(address)):
			atDomain = append(atDomain, m)
		}
		all = append(all, m)
	}

	switch {
	case len(all) == 0:
		return nil, usageErrorf("--other-mailbox needs an account that uses Microsoft Graph, and these routes have none")
	case len(atDomain) > 0:
		return atDomain, nil
	}
	return all, nil
}
