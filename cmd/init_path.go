package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/internal/setup"
	"mailquorum/probes"
)

// noneAnswer declines a question, also where it has a suggestion.
const noneAnswer = "none"

// errDeclined is the error of an outside account that the user does not want.
var errDeclined = errors.New("no account")

// askDomain asks for the path that the domain's mail takes, and adds the domain to the sketch. The
// sketch has only the inside account so far.
func (o initFlags) askDomain(cmd *cobra.Command, s *setup.Sketch, inside accountFlags) (d config.Domain, err error) {
	d.Account = insideAccount
	alone := setup.NewSketch(s.Host)
	alone.AddAccountsOf(s)
	alone.AddDomain(inside.domain(), d)
	draft, err := alone.Read(setup.DefaultRegion())
	if err != nil {
		return d, err
	}

	d.Gateway, err = o.askGateway(cmd, draft.File.Services[0].Path)
	if err != nil {
		return d, err
	}
	d.Outside, err = o.askOutside(cmd, s, inside.domain())
	if err != nil {
		return d, err
	}

	crossesGateway := d.Gateway != "" && len(d.Outside) > 0
	if o.bypass != "" || crossesGateway {
		d.Bypass, err = o.askBypass(cmd, draft.File.Accounts[insideAccount])
	}

	s.AddDomain(inside.domain(), d)
	return d, err
}

// askGateway returns the name of the domain's gateway, or "". It asks only if it has to guess.
func (o initFlags) askGateway(cmd *cobra.Command, path *roster.Path) (string, error) {
	answer := o.gateway
	var guess string
	if answer == "" {
		answer, guess = findGateway(cmd, path)
	}

	q := question{
		flag:       "--gateway",
		text:       "Name of the gateway, or " + noneAnswer,
		suggestion: guess,
		check:      checkName("mimecast"),
	}
	answer, err := q.ask(cmd, answer)
	if answer == noneAnswer {
		return "", err
	}
	return answer, err
}

// findGateway looks up the domain's MX and says what it is. It returns either an answer or a guess.
func findGateway(cmd *cobra.Command, path *roster.Path) (answer, guess string) {
	out := cmd.ErrOrStderr()
	host, err := providers.FindExchanger(cmd.Context(), path.Domain, resolver().LookupMX)
	if err != nil {
		fmt.Fprintf(out, "The MX of %s is not known (%v). If a gateway filters its mail, add `gateway: NAME` to the domain.\n",
			path.Domain, err)
		return noneAnswer, ""
	}

	fmt.Fprintf(out, "Mail to %s goes to %s", path.Domain, host)
	if name, isKnown := providers.FindGateway(host); isKnown {
		fmt.Fprintf(out, ": the gateway is %s.\n", roster.Party{Kind: roster.Gateway, Name: name})
		return name, ""
	}
	if path.Owners(host)&path.OfKind(roster.Mailbox) != 0 {
		fmt.Fprintln(out, ", at the provider of the mailbox: there is no gateway.")
		return noneAnswer, ""
	}

	registered, _ := publicsuffix.EffectiveTLDPlusOne(host) // fails for a single label
	guess = config.NameFrom(cmp.Or(registered, host))
	fmt.Fprintf(out, ", which is not known as a server of the mailbox's provider. It counts as a gateway, named %s after its domain.\n", guess)
	return "", guess
}

// askOutside adds the outside accounts to the sketch, and returns their names.
func (o initFlags) askOutside(cmd *cobra.Command, s *setup.Sketch, domain string) (names []string, err error) {
	reasons := [...]string{
		"Mail from " + domain + " to itself never leaves its provider. Only an account at another provider can test the path of real mail.",
		"With a second one, at a third provider, trouble at one of them pages nobody and hides no outage.",
	}

	for i, flags := range o.outside {
		if flags.user == "" && len(names) < i {
			break // the first was declined
		}
		if flags.user == "" && isInteractive(cmd) {
			cmd.PrintErrf("\n%s\n", reasons[i])
		}

		name := fmt.Sprint("outside-", len(names)+1)
		flags.otherThan = domain
		if _, err := o.askWorkingAccount(cmd, s, name, flags); err == nil {
			names = append(names, name)
		} else if !errors.Is(err, errDeclined) {
			return nil, err
		}
	}
	return names, nil
}

// askBypass offers the way past the gateway. It is no default, because it may have to be opened first.
func (o initFlags) askBypass(cmd *cobra.Command, inside *config.Account) (string, error) {
	local, domain, _ := strings.Cut(inside.Address, "@")

	q := question{flag: "--bypass", text: "Address of the mailbox past the gateway", isOptional: true}
	if p, _ := providers.Find(inside.Provider); p.Bypass != "" {
		q.text += ", such as " + local + "@" + strings.ReplaceAll(p.Bypass, "DOMAIN", domain)
	}
	q.text += " (Enter for none)"
	q.check = func(address string) error {
		if !probes.ValidAddress(address) || strings.EqualFold(address[strings.LastIndex(address, "@")+1:], domain) {
			return fmt.Errorf("want an address of the same mailbox in another domain than %s, whose MX is not the gateway", domain)
		}
		return nil
	}

	if o.bypass == "" && isInteractive(cmd) {
		cmd.PrintErrln("\nA canary that goes past the gateway shows who holds mail: the gateway, or the provider behind it.\n" +
			"Open that way for this one address, never for all: see docs/providers/mimecast.md.")
	}
	return q.ask(cmd, o.bypass)
}

// checkPath sends a canary on each route of the domain. At a terminal, the user may keep a setup that fails:
// its accounts work, so a filter on the way is the likely cause.
func (o initFlags) checkPath(cmd *cobra.Command, s *setup.Sketch, n *config.Node) error {
	out := cmd.OutOrStdout()
	fmt.Fprint(out, "\nSending a canary on each route:\n")
	err := checkRun{sketch: s, node: n, routes: routeNames(n), deadline: o.deadline}.mustPass(cmd, out)
	fmt.Fprintln(out)

	switch {
	case err == nil:
		return nil
	case !isInteractive(cmd) || cmd.Context().Err() != nil:
		return nothingWritten(err)
	}
	return confirm(cmd, "A canary failed, and the monitor would report that. Write the files anyway?")
}

// writeGaps says what the setup of a domain cannot see, and how to add that.
func writeGaps(w io.Writer, name string, d config.Domain) {
	gateway := roster.Party{Kind: roster.Gateway, Name: d.Gateway}
	switch len(d.Outside) {
	case 0:
		fmt.Fprintf(w, "\nNot watched: mail from outside to %s (its DNS, its MX, %s), and mail from it to the outside.\n",
			name, cmp.Or(gateway.String(), "any gateway"))
		fmt.Fprintln(w, "The canaries never leave the provider. To watch real mail, add an account at another provider under `accounts`,")
		fmt.Fprintln(w, "its password as secrets/NAME, and `outside: [NAME]` to the domain. Then run `mailquorum apply`.")
		return
	case 1:
		fmt.Fprintln(w, "\nTrouble at the only outside account can page you. Add a second one to `outside`, at a third provider.")
	}

	if d.Gateway != "" && d.Bypass == "" {
		fmt.Fprintf(w, "\nIf mail is held, the alert names both %s and the mailbox's provider. To tell them apart, add `bypass`: see docs/providers/mimecast.md.\n", gateway)
	}
}
