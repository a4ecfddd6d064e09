package wizard

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"mailquorum/internal/config"
)

// Candidate is a domain that is to be added, with its title, which may be "".
type Candidate struct{ Domain, Title string }

// sideBySide is how many domains are tried at a time. They share the outside accounts, whose providers allow only a few
// connections.
const sideBySide = 4

// placeholder stands for each domain's name in a flag.
const placeholder = "{domain}"

// batch adds several domains. Each has a wizard of its own, which asks no questions.
type batch struct {
	DomainAdd
	cmd        *Console
	newConsole func(*cobra.Command) *Console
	start      *domainWizard // has the file as it was before

	mu          sync.Mutex // guards the file, the terminal and these fields
	done, total int
	added       int
	newest      *domainWizard // that has written the file last
}

// RunMany tries some domains side by side, and adds each that works as soon as it does. It returns the reason for each of
// the others, in their order. The error means that none was tried. newConsole returns the console of a further command.
func (o DomainAdd) RunMany(
	cmd *Console, all []Candidate, newConsole func(*cobra.Command) *Console,
) (failures []string, err error) {
	if err := o.checkManyFlags(len(all)); err != nil {
		return nil, err
	}
	if o.powerShell {
		for _, c := range all {
			if err := o.forDomain(c).Run(cmd, c.Domain); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}

	b := &batch{DomainAdd: o, cmd: cmd, newConsole: newConsole}
	if b.start, err = o.forDomain(all[0]).newWizard(cmd, nil); err != nil {
		return nil, err
	}
	if _, err := o.chooseOutside(b.start.former.File); err != nil {
		return nil, err
	}

	failures = b.tryAll(all)
	b.writeSummary(len(all) - b.total)
	return failures, nil
}

// checkManyFlags refuses a flag whose value can be right for only one domain.
func (o DomainAdd) checkManyFlags(domains int) error {
	for _, flag := range [][2]string{
		{"user", o.account.user}, {"address", o.account.address}, {"bypass", o.bypass}, {"mailboxes", strings.Join(o.mailboxes, "")},
	} {
		if domains > 1 && flag[1] != "" && !strings.Contains(flag[1], placeholder) {
			return usageErrorf("--%s would be the same for all domains: write %s for each one's name, as in canary@%[2]s",
				flag[0], placeholder)
		}
	}
	if domains > 1 && o.title != "" {
		return usageErrorf("--title is for one domain: give the titles of several in the second column of a file")
	}
	return nil
}

// forDomain returns the flags with a domain's title, and its name in place of the placeholder.
func (o DomainAdd) forDomain(c Candidate) DomainAdd {
	o.mailboxes = append([]string(nil), o.mailboxes...)
	a := &o.account
	values := []*string{&a.user, &a.address, &a.password, &a.smtp, &a.imap, &a.serverName, &a.oauth.tenant, &o.bypass}
	for i := range o.mailboxes {
		values = append(values, &o.mailboxes[i])
	}
	for _, value := range values {
		*value = strings.ReplaceAll(*value, placeholder, c.Domain)
	}

	if c.Title != "" {
		o.title = c.Title
	}
	return o
}

func (b *batch) tryAll(all []Candidate) (failures []string) {
	// The accounts get their names beforehand, since two long domains may be shortened to the same one.
	var waiting []Candidate
	var accounts []string
	for _, c := range all {
		if f := b.start.former.File; f.Domains[c.Domain] == nil {
			waiting = append(waiting, c)
			accounts = append(accounts, newAccountName(f, c.Domain, accounts...))
		}
	}
	b.total = len(waiting)

	reasons := make([]string, len(waiting))
	var tries sync.WaitGroup
	turns := make(chan struct{}, sideBySide)
	for i, c := range waiting {
		turns <- struct{}{}
		tries.Go(func() {
			defer func() { <-turns }()
			reasons[i] = b.addOne(c, accounts[i])
		})
	}
	tries.Wait()

	for i, reason := range reasons {
		if reason != "" {
			failures = append(failures, waiting[i].Domain+": "+reason)
		}
	}
	return failures
}

// addOne returns why a domain was not added, or "".
func (b *batch) addOne(c Candidate, account string) (reason string) {
	if b.cmd.Context().Err() != nil {
		return "it was not tried, because the command was interrupted"
	}

	var results, notes bytes.Buffer
	own := &cobra.Command{}
	own.SetContext(b.cmd.Context())
	own.SetIn(strings.NewReader(""))
	own.SetOut(&results)
	own.SetErr(&notes)

	o := b.forDomain(c)
	o.accountName = account
	w, err := o.newWizard(b.newConsole(own), b.start)
	if err == nil {
		err = o.try(w, c.Domain)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		err = b.write(w)
	}

	b.done++
	if err != nil {
		b.cmd.PrintErrf("[%d/%d] ✗ %s\n", b.done, b.total, c.Domain)
		notes.Reset()
		b.newConsole(own).PrintError(err)
		return describeFailure(notes.String(), results.String(), errors.Is(err, errCanaryFailed))
	}

	b.added++
	b.cmd.PrintErrf("[%d/%d] ✓ %s, %s\n", b.done, b.total, c.Domain, describeGateway(w.domain))
	for _, gap := range append(w.describeGaps(), listWarnings(notes.String())...) {
		b.cmd.PrintErrln("  " + gap)
	}
	return ""
}

// write adds a domain to the file as it is now, with those that the others have added meanwhile.
func (b *batch) write(w *domainWizard) error {
	if err := w.sketch.Reopen(); err != nil {
		return err
	}
	if err := w.check(); err != nil {
		return err
	}
	if err := w.draft.CheckPlan(w.host.State); err != nil || b.dryRun {
		return err
	}

	err := w.sketch.Write()
	if err == nil {
		b.newest = w
	}
	return err
}

// describeFailure takes the error as a command would print it, and what the test messages have printed.
func describeFailure(printed, results string, isOfTest bool) string {
	if isOfTest {
		printed = errCanaryFailed.Error() + ":\n" + results
	}
	printed = strings.TrimPrefix(strings.TrimSpace(printed), "mailquorum: ")
	return strings.ReplaceAll(strings.ReplaceAll(printed, "\n\n", "\n"), "\n", "\n    ")
}

func describeGateway(d config.Domain) string {
	if d.Gateway == "" {
		return "without a gateway"
	}
	return "behind " + d.Gateway
}

// listWarnings returns those of a wizard's lines that still matter once its domain works.
func listWarnings(notes string) (warnings []string) {
	for line := range strings.Lines(notes) {
		if strings.HasPrefix(line, "Warning:") || strings.HasPrefix(line, "The MX ") {
			warnings = append(warnings, strings.TrimSpace(line))
		}
	}
	return warnings
}

// writeSummary takes the number of domains that the file had before.
func (b *batch) writeSummary(known int) {
	out, verb := b.cmd.OutOrStdout(), "Added"
	if b.dryRun {
		verb = "Would add"
	}

	fmt.Fprintf(out, "\n%s %d of %d new domains to %s.", verb, b.added, b.total, b.start.host.File)
	if known > 0 {
		fmt.Fprintf(out, " It had %d more already, which stay as they are.", known)
	}
	fmt.Fprintln(out)

	if w := b.newest; w != nil {
		writeNewFindings(out, b.start.former, w.draft)
		fmt.Fprintf(out, "Deploy the configuration:\n\n  %s\n", w.host.Command("apply"))
	}
}
