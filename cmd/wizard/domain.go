package wizard

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/probes"
	"mailquorum/setup"
)

// DomainAdd holds the flags of the command domain add.
type DomainAdd struct {
	domainFlags
	outside    []string
	mailboxes  []string
	powerShell bool
	title      string

	accountName string // "": it is named after the domain
}

// errDone ends the questions of domain add when nothing is left to do.
var errDone = finalError{errors.New("nothing is left to do")}

// AddFlags adds the flags of domain add to a command, except those for File and Deadline.
func (o *DomainAdd) AddFlags(cmd *cobra.Command) {
	o.domainFlags.AddFlags(cmd)
	cmd.Flags().StringSliceVar(&o.outside, "outside", nil,
		"`NAMES` of the file's outside accounts to use, with commas, or none; default: those of most domains")
	cmd.Flags().StringSliceVar(&o.mailboxes, "mailboxes", nil,
		"`ADDRESSES` of additional shared mailboxes for the same application to read, with commas")
	cmd.Flags().StringVar(&o.title, "title", "", "the `TEXT` that pages show for the domain, such as its company's name")
	cmd.Flags().BoolVar(&o.powerShell, "powershell", false, "only print the commands for Microsoft 365")
}

// Run adds a domain to the configuration file. If domain is "", it is that of the mailbox which the user names. After
// an error, nothing has been written.
func (o DomainAdd) Run(cmd *Console, domain string) error {
	if domain != "" {
		o = o.forDomain(Candidate{Domain: domain})
	}
	if err := o.add(cmd, domain); !errors.Is(err, errDone) {
		return err
	}
	return nil
}

func (o DomainAdd) add(cmd *Console, domain string) error {
	w, err := o.newWizard(cmd, nil)
	if err != nil {
		return err
	}
	if err := o.try(w, domain); err != nil {
		return err
	}

	if err := w.finish(); err != nil || o.dryRun {
		return err
	}
	if err := w.draft.CheckPlan(w.host.State); err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	if err := w.sketch.Write(); err != nil {
		return err
	}

	writeDomainAdded(w)
	return nil
}

// try takes a domain through all steps, and writes nothing.
func (o DomainAdd) try(w *domainWizard, domain string) error {
	outside, err := o.chooseOutside(w.former.File)
	if err != nil {
		return err
	}

	nameAccount := func(found string) (string, error) {
		if domain != "" && found != domain {
			return "", usageErrorf("the mailbox is at %s: expected an address at %s", found, domain)
		}
		if i := slices.IndexFunc(o.mailboxes, func(address string) bool { return mailDomain(address) != found }); i >= 0 {
			return "", usageErrorf("--mailboxes: %q is not an address at %s", o.mailboxes[i], found)
		}
		if err := o.checkIsNew(w, found); err != nil {
			return "", err
		}
		return cmp.Or(o.accountName, newAccountName(w.former.File, found)), nil
	}
	if domain != "" {
		if err := o.checkIsNew(w, domain); err != nil {
			return err
		}
	}
	if err := w.addMailbox(AccountFlags{user: suggestMailbox(w.former.File, domain)}, nameAccount); err != nil {
		return err
	}

	for _, name := range outside {
		if mailDomain(w.former.File.Accounts[name].Address) == w.name {
			w.cmd.PrintErrf("Warning: %s has an address at %s, so it cannot be an outside account for that domain.\n",
				name, w.name)
			continue
		}

		before := w.domain
		err := w.runStep("skip", func() error { return w.tryOutside(name) }, func() { w.domain = before })
		if err != nil && !errors.Is(err, errSkipped) {
			return err
		}
	}

	if len(o.mailboxes) > 0 {
		before := w.domain
		err := w.runStep("skip", func() error { return w.tryMailboxes(o.mailboxes) }, func() { w.domain = before })
		if err != nil && !errors.Is(err, errSkipped) {
			return err
		}
	}

	return nil
}

// newWizard reads the file, unless it gets a wizard that has done so.
func (o DomainAdd) newWizard(cmd *Console, earlier *domainWizard) (w *domainWizard, err error) {
	if err := o.checkFlags(); err != nil {
		return nil, err
	}

	if i := slices.IndexFunc(o.mailboxes, func(address string) bool { return !probes.ValidAddress(address) }); i >= 0 {
		return nil, usageErrorf("--mailboxes: %q is not a mail address", o.mailboxes[i])
	}

	w = &domainWizard{domainFlags: o.domainFlags, cmd: cmd, title: strings.TrimSpace(o.title)}
	w.showGrant = func(grant setup.MailboxGrant) error {
		grant.Further = o.mailboxes
		return printGrant(cmd, grant)
	}
	if a := &w.account; o.powerShell {
		a.provider = cmp.Or(a.provider, providers.Microsoft.Name)
		if a.provider != providers.Microsoft.Name || a.smtp+a.imap != "" || a.oauth.method == string(config.WithBrowser) {
			return nil, usageErrorf("--powershell is for Microsoft Graph with a certificate or a client secret")
		}
		w.showGrant = func(grant setup.MailboxGrant) error {
			grant.Further = o.mailboxes
			_, err := fmt.Fprint(cmd.OutOrStdout(), grant.Script())
			return cmp.Or[error](err, errDone)
		}
	}

	if earlier != nil {
		w.host, w.former, w.region, w.sketch = earlier.host, earlier.former, earlier.region, earlier.sketch.Restart()
		return w, nil
	}
	if w.host, err = setup.OpenLocalHost(o.File); err != nil {
		return nil, err
	}
	if w.former, err = w.host.ReadOwnDraft(); err != nil {
		return nil, err
	}
	w.region = w.host.Region()
	w.sketch, err = setup.EditFile(w.host.Host)
	return w, err
}

// checkIsNew returns errDone if the file has the domain already, and an error if that contradicts the flags.
func (o DomainAdd) checkIsNew(w *domainWizard, domain string) error {
	d := w.former.File.Domains[domain]
	if d == nil || o.powerShell {
		return nil
	}

	user := w.former.File.Accounts[d.Account].Username
	if o.account.user != "" && !strings.EqualFold(o.account.user, user) {
		return finalError{fmt.Errorf("%s has %s already, with the mailbox %s. To change that, edit the file and run `%s`",
			w.host.File, domain, user, w.host.Command("apply"))}
	}

	if slices.ContainsFunc(o.mailboxes, func(address string) bool { return !slices.Contains(d.Mailboxes, address) }) {
		return finalError{fmt.Errorf("%s has %s already. "+
			"To give it additional mailboxes, list them under its `mailboxes` and run `%s`",
			w.host.File, domain, w.host.Command("apply"))}
	}

	fmt.Fprintf(w.cmd.OutOrStdout(), "%s has %s already, so nothing was changed.\n", w.host.File, domain)
	return errDone
}

// chooseOutside returns the outside accounts that the flag names, or else the list that most domains have.
func (o DomainAdd) chooseOutside(f *config.File) (names []string, err error) {
	if slices.Equal(o.outside, []string{noneAnswer}) {
		return nil, nil
	}
	for _, name := range o.outside {
		if f.Accounts[name] == nil {
			known := strings.Join(slices.Sorted(maps.Keys(f.Accounts)), ", ")
			return nil, usageErrorf("--outside: %s has no account %q. It has %s", f.Path, name, known)
		}
	}
	if len(o.outside) > 0 {
		return o.outside, nil
	}

	counts := map[string]int{}
	for _, domain := range f.DomainNames() {
		outside := f.Domains[domain].Outside
		if len(outside) == 0 {
			continue
		}

		counts[fmt.Sprint(outside)]++
		if counts[fmt.Sprint(outside)] > counts[fmt.Sprint(names)] {
			names = outside
		}
	}
	return names, nil
}

// suggestMailbox returns an address at a domain with the local part of the first domain's mailbox, or "".
func suggestMailbox(f *config.File, domain string) string {
	if domain == "" || len(f.Domains) == 0 {
		return ""
	}

	first := f.Domains[f.DomainNames()[0]]
	local, _, _ := strings.Cut(f.Accounts[first.Account].Address, "@")
	return local + "@" + domain
}

// newAccountName returns a name after the domain that no account or destination has, and that is not taken.
func newAccountName(f *config.File, domain string, taken ...string) string {
	name := config.NameFrom(domain)
	for i := 2; f.Accounts[name] != nil || f.Destinations[name] != nil || slices.Contains(taken, name); i++ {
		name = fmt.Sprint(config.NameFrom(domain[:min(len(domain), 27)]), "-", i)
	}
	return name
}

func writeDomainAdded(w *domainWizard) {
	out := w.cmd.OutOrStdout()
	fmt.Fprintf(out, "\nAdded %s and its account to %s.\n", w.name, w.host.File)
	for _, gap := range w.describeGaps() {
		fmt.Fprintln(out, gap)
	}

	writeNewFindings(out, w.former, w.draft)

	account := w.draft.File.Accounts[w.domain.Account]
	if account.OAuth != nil && account.OAuth.Method == config.WithBrowser && !w.draft.File.IsAlone() {
		fmt.Fprintf(out, "Each other host needs its own sign-in: mailquorum login %s\n", w.domain.Account)
	}
	fmt.Fprintf(out, "Add more domains if you like, and then deploy the configuration:\n\n  %s\n", w.host.Command("apply"))
}

// writeNewFindings writes the warnings that a file has gained, and what its public view shows of several domains.
func writeNewFindings(out io.Writer, before, after *setup.Draft) {
	for _, warning := range after.Warnings {
		if !slices.ContainsFunc(before.Warnings, func(p config.Problem) bool { return p.Text == warning.Text }) {
			fmt.Fprintf(out, "Warning: %s.\n", warning.Text)
		}
	}
	if list := after.File.DescribePublicList(); list != "" {
		fmt.Fprintln(out, list)
	}
}
