package wizard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/setup"
)

// noneAnswer declines a question, also where it has a suggestion.
const noneAnswer = "none"

var (
	errSkipped      = errors.New("skipped") // the user does not want this step
	errCanaryFailed = errors.New("a test message failed")
)

// domainFlags are the flags that init and domain add share.
type domainFlags struct {
	File     string        // the configuration file
	Deadline time.Duration // how long to wait for each test message

	gateway, bypass string
	account         AccountFlags
	dryRun, noCheck bool
}

func (o *domainFlags) AddFlags(cmd *cobra.Command) {
	o.account.AddFlags(cmd.Flags())

	f := cmd.Flags()
	f.StringVar(&o.gateway, "gateway", "",
		"`NAME` of the company that filters the domain's mail, or none; default: by its MX")
	f.StringVar(&o.bypass, "bypass", "",
		"`ADDRESS` at which outside mail reaches the account without passing through the gateway")
	f.BoolVar(&o.noCheck, "no-check", false, "write the files without sending a test message first")
	f.BoolVar(&o.dryRun, "dry-run", false, "show the file, and write nothing")
}

func (o domainFlags) sendsCanaries() bool { return !o.noCheck && !o.dryRun }

// domainWizard sets up one domain in a sketch, step by step. Each step ends with a canary.
type domainWizard struct {
	domainFlags
	cmd    *Console
	host   setup.LocalHost
	region string // this host's
	sketch *setup.Sketch
	former *setup.Draft // the file that the sketch adds to; nil in init

	// showGrant tells the user what to run at Microsoft 365.
	showGrant func(setup.MailboxGrant) error

	name   string
	title  string
	domain config.Domain // with the steps so far
	survey providers.Domain
	draft  *setup.Draft // of the last step that was tried

	isLoginRefused    bool        // for the last canaries, until correctSecret has seen it
	hadBadCertificate bool        // in some attempt of the present step
	asked             FlagAccount // the account of the newest attempt

	lateRoutes []string // the relays' routes that were kept, although their canaries have not arrived yet
}

// runStep runs a step until it works, or until the user keeps it in spite of a failed canary. undo removes an
// attempt from the sketch. wayOut is skip, which returns errSkipped, or quit. Without a terminal, a failure is final.
func (w *domainWizard) runStep(wayOut string, attempt func() error, undo func()) error {
	w.hadBadCertificate = false
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		if errors.Is(err, errBack) { // the attempt suggests the earlier answers
			undo()
			continue
		}

		isFinal := errors.Is(err, errSkipped) || errors.Is(err, ErrCancelled) ||
			errors.As(err, new(finalError)) || errors.As(err, new(UsageError))
		if isFinal || !isInteractive(w.cmd) || w.cmd.Context().Err() != nil {
			undo()
			if errors.Is(err, errCanaryFailed) {
				return fmt.Errorf("nothing was written: %w. Fix that and try again, or add --no-check", err)
			}
			return err
		}

		answer, err := w.askAfterFailure(err, wayOut)
		if answer == "keep" {
			return nil
		}

		undo()
		switch {
		case err != nil, answer == "quit":
			return ErrCancelled
		case answer == "skip":
			return errSkipped
		}
	}
}

func (w *domainWizard) askAfterFailure(failure error, wayOut string) (string, error) {
	choices := []string{"retry", wayOut}
	if errors.Is(failure, errCanaryFailed) {
		w.cmd.PrintErrln("\nThe test message failed. " +
			"If you keep this step, the monitor will report the failure until it is fixed.")
		if w.hadBadCertificate && !w.isLoginRefused {
			w.cmd.PrintErrln("If you retry, you can say which certificate to trust, and which name it has.")
		}
		choices = []string{"retry", "keep", wayOut}
	} else {
		w.cmd.PrintError(failure)
	}
	return choose(w.cmd, "What now", choices...)
}

// correctSecret asks for the secret of a step's last attempt if its login was refused, because the user expects that
// question first and would type the secret at any other. It reports whether it got one. last may be nil.
func (w *domainWizard) correctSecret(last *accountWizard) (isCorrected bool, err error) {
	wasRefused := w.isLoginRefused
	w.isLoginRefused = false
	if last == nil || !wasRefused {
		return false, nil
	}
	return last.askSecretAgain()
}

// addMailbox asks for the domain's own mailbox, and has it mail itself. nameFor returns the account's name for
// the domain.
func (w *domainWizard) addMailbox(earlier AccountFlags, nameFor func(domain string) (string, error)) error {
	var a *accountWizard
	var shown setup.MailboxGrant
	showGrantOnce := func(grant setup.MailboxGrant) (isNew bool, err error) {
		if grant.Script() == shown.Script() {
			return false, nil
		}
		shown = grant
		return true, w.showGrant(grant)
	}

	askAll := func() (err error) {
		a = &accountWizard{cmd: w.cmd, flags: w.account, earlier: earlier, sketch: setup.NewSketch(w.host.Host)}
		a.former = w.former
		a.asksForCertificate = w.hadBadCertificate
		a.showGrant = showGrantOnce
		a.waitsForGrant = w.sendsCanaries()

		if err = a.askUser(); err == nil {
			a.name, err = nameFor(a.flags.domain())
		}
		if err == nil {
			err = a.askMailbox()
		}
		return err
	}

	return w.runStep("quit", func() error {
		isCorrected, err := w.correctSecret(a)
		if err == nil && !isCorrected {
			err = askAll()
		}
		w.sketch.AddAccountsOf(a.sketch)
		earlier = a.answers()
		if err != nil {
			return err
		}

		w.asked = FlagAccount{Name: a.name}
		w.name = a.flags.domain()
		w.domain = config.Domain{Account: a.name, Audience: config.Audience{Title: w.title}}
		if err := w.findGateway(); err != nil {
			return err
		}
		return w.sendCanaries(a.name, "Sending a test message from the mailbox to itself:")
	}, func() { w.sketch.RemoveAccountsOf(a.sketch) })
}

// read loads the sketch with the domain as it is now.
func (w *domainWizard) read() error {
	w.sketch.SetDomain(w.name, w.domain)
	d, err := w.sketch.Read(w.region)
	if err == nil {
		w.draft = d
	}

	// The file does not exist yet, so a position in it would help nobody.
	if problems, ok := errors.AsType[config.Problems](err); ok && w.former == nil {
		var texts []string
		for _, p := range problems {
			texts = append(texts, p.Text)
		}
		return errors.New(strings.Join(texts, "; "))
	}
	return err
}

// findGateway names the domain's gateway by the flag or the MX, and says what it found.
func (w *domainWizard) findGateway() error {
	if err := w.read(); err != nil {
		return err
	}

	var err error
	switch {
	case w.gateway == noneAnswer:
	case w.gateway != "":
		w.domain.Gateway = w.gateway
	default:
		w.survey, err = providers.Survey(w.cmd.Context(), w.cmd.resolver(), w.name)
		if err != nil {
			w.cmd.PrintErrf("The MX of %s is not known: %v.\nIf a gateway filters its mail, add `gateway: "+
				"NAME` to the domain.\n", w.name, err)
		} else {
			w.domain.Gateway = w.nameGateway()
		}
	}
	return w.read()
}

func (w *domainWizard) nameGateway() string {
	host := w.survey.MX[0].Host
	isOfDomain := func(s *config.Service) bool { return s.Path != nil && s.Path.Domain == w.name }
	path := w.draft.File.Services[slices.IndexFunc(w.draft.File.Services, isOfDomain)].Path

	switch {
	case w.survey.Gateway != "":
		w.cmd.PrintErrf("According to the MX record, the gateway is %s.\n",
			roster.Provider{Kind: roster.Gateway, Name: w.survey.Gateway})
		return w.survey.Gateway
	case path.Owners(host)&path.OfKind(roster.Mailbox) != 0:
		w.cmd.PrintErrln("According to the MX record, there is no gateway.")
		return ""
	}

	registered, _ := publicsuffix.EffectiveTLDPlusOne(host) // fails for a single label
	name := config.NameFrom(cmp.Or(registered, host))
	w.cmd.PrintErrf("The MX server %s counts as a gateway, named %s.\n", host, name)
	w.cmd.PrintErrln("If it belongs to the mailbox's provider, delete `gateway` from the file.")
	return name
}

// checkFlags refuses wrong flags before the first question.
func (o domainFlags) checkFlags() error {
	if o.bypass != "" && !probes.ValidAddress(o.bypass) {
		return usageErrorf("--bypass: expected a mail address, such as canary@example.onmicrosoft.com")
	}
	return checkNameFlag("gateway", o.gateway, "mimecast")
}

// checkNameFlag checks a flag that becomes a name in the file. It may be empty.
func checkNameFlag(flag, name, example string) error {
	if config.NameFrom(name) == name {
		return nil
	}
	return usageErrorf("--%s: expected 1 to 32 characters of a-z, 0-9, '.' and '-', such as %s",
		flag, cmp.Or(config.NameFrom(name), example))
}

// tryOutside adds an account of the sketch, or the regions, to the domain's outside accounts, and sends a
// canary on each of its routes. The first sender also tries the bypass.
func (w *domainWizard) tryOutside(name string) error {
	w.domain.Outside = append(slices.Clone(w.domain.Outside), name)
	if err := w.read(); err != nil {
		return err
	}

	a := w.draft.File.Accounts[name]
	if a.CanSend() && w.domain.Gateway != "" && w.bypass != "" {
		if strings.EqualFold(mailDomain(w.bypass), w.name) {
			return usageErrorf("--bypass: expected an address of the same mailbox in another domain than %s, "+
				"whose MX is not the gateway", w.name)
		}
		w.domain.Bypass = w.bypass
		if err := w.read(); err != nil {
			return err
		}
	}

	if a.Provider == w.draft.File.Accounts[w.domain.Account].Provider {
		w.cmd.PrintErrf("Warning: %s is at %s, like the domain itself. Its mail may never leave that provider, "+
			"and one outage stops both. Use another company.\n", name, providers.Title(a.Provider))
	}

	switch {
	case a.IsRegions:
		return w.sendCanaries(name, "Sending a test message from the mailbox to this host:")
	case a.IsRelay():
		return w.sendCanaries(name, "Sending a test message through the relay to the mailbox:")
	}
	return w.sendCanaries(name, "Sending test messages between the two mailboxes:")
}

// node returns this host's region in the draft, or else the first one that sends canaries.
func (w *domainWizard) node() *config.Node {
	regions := append([]string{w.region}, w.draft.Regions()...)
	sends := func(name string) bool { return w.draft.Nodes[name] != nil && len(w.draft.Nodes[name].Routes) > 0 }
	return w.draft.Nodes[regions[slices.IndexFunc(regions, sends)]]
}

// sendCanaries tries the routes between the domain's mailbox and an account, unless the flags forbid that.
func (w *domainWizard) sendCanaries(account, heading string) error {
	own := w.domain.Account
	return w.tryRoutes(heading, func(r config.NodeRoute) bool {
		isBetween := r.From == own && r.To == account || r.From == account && r.To == own
		return isBetween && !r.Variant.IsContent // a sandbox takes minutes
	})
}

// tryMailboxes gives the domain further mailboxes, and sends a canary to each.
func (w *domainWizard) tryMailboxes(addresses []string) error {
	w.domain.Mailboxes = addresses
	if err := w.read(); err != nil {
		return err
	}

	isTried := map[string]bool{}
	return w.tryRoutes("Sending a test message to each additional mailbox:", func(r config.NodeRoute) bool {
		isFirst := !isTried[r.To]
		isTried[r.To] = true
		return isFirst && w.node().Accounts[r.To].Owner == w.domain.Account
	})
}

// tryRoutes sends a canary on each selected route, unless the flags forbid that.
func (w *domainWizard) tryRoutes(heading string, isSelected func(config.NodeRoute) bool) error {
	run := Test{Sketch: w.sketch, Node: w.node(), Deadline: w.Deadline, Heading: heading, Account: w.asked}
	if w.former != nil {
		run.Host = &w.host.Host // the daemon may be using the refresh tokens of the other accounts
	}

	for _, r := range run.Node.Routes {
		if isSelected(r) {
			run.Routes = append(run.Routes, r.Name)
		}
	}
	if !w.sendsCanaries() || len(run.Routes) == 0 {
		return nil
	}

	result, err := w.cmd.Test(run)
	w.isLoginRefused = result.IsLoginRefused
	w.hadBadCertificate = w.hadBadCertificate || result.HasBadCertificate
	if err != nil || result.HasPassed {
		return err
	}

	// No other answer would help against greylisting, or a gateway that does not know the mailbox yet.
	if len(result.Failed) > 0 {
		return errCanaryFailed
	}
	w.cmd.PrintErrln("The relay has accepted the message, so your answers are kept.")
	w.lateRoutes = append(w.lateRoutes, result.Late...)
	return nil
}

// countOutside returns how many of the domain's outside accounts send, and how many receive.
func (w *domainWizard) countOutside() (senders, receivers int) {
	for _, name := range w.domain.Outside {
		if w.draft.File.Accounts[name].CanSend() {
			senders++
		}
		if w.draft.File.Accounts[name].CanReceive() {
			receivers++
		}
	}
	return senders, receivers
}

// describeGaps returns a sentence for each thing that the setup of the domain cannot see.
func (w *domainWizard) describeGaps() (gaps []string) {
	senders, receivers := w.countOutside()
	if senders == 0 {
		gaps = append(gaps,
			fmt.Sprintf("Inbound mail to %s is not monitored: that needs a relay or an outside mailbox.", w.name))
	}
	if receivers == 0 {
		gaps = append(gaps, fmt.Sprintf("Outbound mail from %s is not monitored.", w.name))
	}
	if len(w.lateRoutes) > 0 {
		advice := "Exempt it from greylisting"
		if w.domain.Gateway != "" {
			advice += ", have the gateway synchronize its directory"
		}
		gaps = append(gaps,
			fmt.Sprintf("The relay's test message has not arrived yet. %s, and then run `%s`.", advice,
				w.host.Command("check "+strings.Join(w.lateRoutes, " ")+" --deadline 15m")))
	}
	if w.bypass != w.domain.Bypass {
		gaps = append(gaps, "--bypass was left out, because it needs a gateway and an outside account that sends.")
	}
	return gaps
}

// finish loads the whole sketch, and prints it in a dry run. It fails if the sketch cannot be written.
func (w *domainWizard) finish() error {
	if err := w.read(); err != nil {
		w.cmd.PrintErrln("Nothing was written, because the configuration would be wrong:")
		return err
	}

	if w.dryRun {
		for _, gap := range w.describeGaps() {
			w.cmd.PrintErrln(gap)
		}
		_, err := w.cmd.OutOrStdout().Write(w.draft.File.Text)
		return err
	}

	return w.checkConflict()
}

// check is finish without any output.
func (w *domainWizard) check() error {
	if err := w.read(); err != nil {
		return err
	}
	return w.checkConflict()
}

func (w *domainWizard) checkConflict() error {
	if path := w.sketch.FindConflict(); path != "" {
		return fmt.Errorf("%s exists with other content: move it away first", path)
	}
	return nil
}

// printGrant shows the commands for Microsoft 365 on the screen.
func printGrant(cmd *Console, grant setup.MailboxGrant) error {
	cmd.PrintErrf("\nRun this in PowerShell, as an administrator of %s:\n\n%s\n", grant.TenantName(), grant.Script())
	return nil
}

// mailDomain returns the domain of a mail address, in lower case. It returns "" for a text without @.
func mailDomain(address string) string {
	_, domain, _ := strings.Cut(address, "@")
	return strings.ToLower(domain)
}
