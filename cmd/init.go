package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent"
	"mailquorum/internal/config"
	"mailquorum/internal/setup"
	"mailquorum/probes/control"
)

// The names that init gives.
const (
	insideAccount = "inside"
	pagerName     = "on-call"
	ticketsName   = "tickets"
)

// initFlags are the flags of init.
type initFlags struct {
	file, region, listen, pagerKey, pagerURL string
	gateway, bypass, ticketsTo, deadMan      string
	account                                  accountFlags
	outside                                  [2]accountFlags
	dryRun, noCheck, noControls              bool
	deadline                                 time.Duration
}

func newInit() *cobra.Command {
	var o initFlags
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Set up a monitor on this host",
		Long: `Asks for a mail account, and looks up the MX of its domain to find a gateway. It then
asks for two accounts at other providers, an address that leads past the gateway, a
PagerDuty key, a mail address for tickets, the URL of a dead-man switch and the name
of this host's region. Without an outside account, only mail within the domain is
watched.

It sends canaries, and writes mailquorum.yaml with its secrets beside it. After a typo
it asks again. Without a terminal it asks nothing, and writes nothing if a canary
fails. If the host is set up already, it changes nothing.

Flags answer the questions. Each flag of the account also exists for the outside
accounts, as in --outside-smtp and --outside2-provider.

It writes to /etc/mailquorum if the package is installed and you are root, and
else to the working directory.`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}

	configFlag(cmd, &o.file)
	o.account.addFlags(cmd.Flags())
	o.outside[0].addOutsideFlags(cmd, "outside-", "an account at another provider")
	o.outside[1].addOutsideFlags(cmd, "outside2-", "a second one, at a third provider")
	durationFlag(cmd, &o.deadline, "deadline", time.Minute, "how long to wait for the canary")

	f := cmd.Flags()
	f.StringVar(&o.gateway, "gateway", "",
		"`NAME` of the company that filters the domain's mail, or none; default: by its MX")
	f.StringVar(&o.bypass, "bypass", "", "`ADDRESS` at which outside mail reaches the account past the gateway")
	f.StringVar(&o.region, "region", "", "`NAME` of this host's region; default: ask, or the host's name")
	f.StringVar(&o.listen, "listen", config.DefaultListen, "`HOST:PORT` of the status page and the metrics")
	f.StringVar(&o.pagerKey, "pagerduty-key", "", "integration key of the Events API v2, as `file:PATH` or env:NAME")
	f.StringVar(&o.pagerURL, "pagerduty-url", "", "`URL` of that API, such as https://events.eu.pagerduty.com")
	f.StringVar(&o.ticketsTo, "tickets-to", "", "mail `ADDRESS` for trouble that can wait until the morning")
	f.StringVar(&o.deadMan, "dead-man", "", "URL of a dead-man switch, as `file:PATH` or env:NAME")
	f.BoolVar(&o.noControls, "no-controls", false,
		"do not use the resolvers of Cloudflare, Quad9 and OpenDNS to test this host's own network")
	f.BoolVar(&o.noCheck, "no-check", false, "write the files without sending a canary first")
	f.BoolVar(&o.dryRun, "dry-run", false, "show the file, and write nothing")
	return cmd
}

func (o initFlags) run(cmd *cobra.Command) error {
	h, err := openHost(o.file)
	if err != nil {
		return err
	}
	if isSetUp, err := o.checkFresh(cmd, h); isSetUp || err != nil {
		return err
	}

	s := setup.NewSketch(h.Host)
	inside, err := o.askWorkingAccount(cmd, s, insideAccount, o.account)
	if err != nil {
		return err
	}
	domain, err := o.askDomain(cmd, s, inside)
	if err != nil {
		return err
	}

	if err := o.askAlerts(cmd, s, inside.domain()); err != nil {
		return err
	}
	if err := o.askDeadMan(cmd, s); err != nil {
		return err
	}
	o.region, err = o.askRegion(cmd, h)
	if err != nil {
		return err
	}
	o.addSettings(cmd.Context(), s)

	d, err := s.Read(o.region)
	if err != nil {
		cmd.PrintErrln("Nothing was written, because the configuration would be wrong:")
		return err
	}

	if o.dryRun {
		writeGaps(cmd.ErrOrStderr(), inside.domain(), domain)
		_, err := cmd.OutOrStdout().Write(s.Text())
		return err
	}

	if path := s.FindConflict(); path != "" {
		return fmt.Errorf("%s exists with other content: move it away first", path)
	}
	if len(domain.Outside) > 0 && !o.noCheck {
		if err := o.checkPath(cmd, s, d.Nodes[o.region]); err != nil {
			return err
		}
	}

	if err := h.StartAlone(h.state, d); err != nil {
		return err
	}
	if err := s.Write(); err != nil {
		return err
	}

	writeNextSteps(cmd.OutOrStdout(), h, d.Nodes[o.region], o.noControls)
	writeGaps(cmd.OutOrStdout(), inside.domain(), domain)
	return nil
}

// checkFresh reports whether the host is set up already. It fails if that setup contradicts the flags,
// or if the port of a new one is taken.
func (o initFlags) checkFresh(cmd *cobra.Command, h thisHost) (isSetUp bool, err error) {
	if h.HasOnlyJoined(h.state) {
		return true, fmt.Errorf("this host has joined %s, so it needs no file", h.state.Newest.Roster.Cluster)
	}

	if _, err := os.Lstat(h.File); errors.Is(err, fs.ErrNotExist) {
		l, err := net.Listen("tcp", o.listen)
		if err != nil {
			return false, fmt.Errorf("%w. Choose another with --listen HOST:PORT", err)
		}
		return false, l.Close()
	}

	d, err := h.readDraft()
	if err != nil {
		return true, err
	}

	hasUser := func(a *config.Account) bool { return a.Username == o.account.user }
	if o.account.user != "" && !slices.ContainsFunc(slices.Collect(maps.Values(d.File.Accounts)), hasUser) {
		return true, fmt.Errorf("%s exists, and has no account %s. Add it there, and run `%s`",
			h.File, o.account.user, h.command("apply"))
	}

	fmt.Fprintf(cmd.OutOrStdout(), "This host is set up, so nothing was changed. To change it, edit %s and run `%s`.\n",
		h.File, h.command("apply"))
	return true, nil
}

// askWorkingAccount adds an account to the sketch, once a canary to itself has arrived. If that fails, it
// asks again with the last answers as suggestions.
func (o initFlags) askWorkingAccount(cmd *cobra.Command, s *setup.Sketch, name string, flags accountFlags) (accountFlags, error) {
	var earlier accountFlags
	for {
		attempt := setup.NewSketch(s.Host)
		answers, err := askAccount(cmd, attempt, name, flags, earlier)
		if err != nil {
			return answers, err
		}

		err = o.checkAccount(cmd, attempt, name)
		if err == nil {
			s.AddAccountsOf(attempt)
			return answers, nil
		}
		if !isInteractive(cmd) || cmd.Context().Err() != nil {
			return answers, nothingWritten(err)
		}

		writeError(cmd.ErrOrStderr(), err)
		if err := confirm(cmd, "Correct your answers?"); err != nil {
			return answers, err
		}
		earlier = answers
	}
}

// checkAccount has the sketch's last account send a canary to itself, unless the flags forbid that.
func (o initFlags) checkAccount(cmd *cobra.Command, s *setup.Sketch, name string) error {
	if o.noCheck || o.dryRun {
		return nil
	}

	n, err := s.ReadAccountAlone(name)
	if err != nil {
		return err
	}

	fmt.Fprint(cmd.OutOrStdout(), "\nSending a test mail (a canary):\n")
	err = checkRun{sketch: s, node: n, deadline: o.deadline}.mustPass(cmd, cmd.OutOrStdout())
	fmt.Fprintln(cmd.OutOrStdout())
	return err
}

func nothingWritten(err error) error {
	return fmt.Errorf("nothing was written: %w. Fix that and try again, or add --no-check", err)
}

// askRegion asks for the region's name, unless the host has a history under one.
func (o initFlags) askRegion(cmd *cobra.Command, h thisHost) (string, error) {
	if h.state.Newest != nil {
		return h.region(), nil
	}

	q := question{
		flag:       "--region",
		text:       "Name of this host's region, such as eu-west",
		suggestion: setup.DefaultRegion(),
		check:      checkName("eu-west"),
	}
	return q.ask(cmd, o.region)
}

// checkName returns the check of an answer that is a name in the file.
func checkName(example string) func(string) error {
	return func(name string) error {
		if config.NameFrom(name) != name {
			example := cmp.Or(config.NameFrom(name), example)
			return fmt.Errorf("want 1 to 32 characters of a-z, 0-9, '.' and '-', such as %s", example)
		}
		return nil
	}
}

func (o initFlags) addSettings(ctx context.Context, s *setup.Sketch) {
	if !o.noControls {
		if resolvers := findControls(ctx); len(resolvers) > 0 {
			s.AddLine("\n# They show whether a region's own network works.\ncontrols: [%s]", strings.Join(resolvers, ", "))
		}
	}

	if o.listen != config.DefaultListen {
		s.AddLine("\nhttp: %s", setup.FormatFields("listen", o.listen))
	}

	regions := strings.ReplaceAll(suggestRegions(o.region, nil), "\n", "\n# ")
	s.AddLine("\n# One host can mistake its own trouble for the provider's. List three, and run: mailquorum region add")
	s.AddLine("# %s", regions)
}

// publicResolvers are in three networks, none of which hosts mailboxes: Cloudflare, Quad9 and OpenDNS.
var publicResolvers = []string{"1.1.1.1", "9.9.9.9", "208.67.222.222"}

// findControls returns the resolvers that answer, as controls. A blocked one would make the region abstain in
// an outage.
func findControls(ctx context.Context) (controls []string) {
	var targets []control.Target
	for _, address := range publicResolvers {
		targets = append(targets, control.Target{Name: address, Kind: control.DNS, Address: config.WithPort(address, "53")})
	}

	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	for _, result := range agent.CheckControls(ctx, control.Checker{Dial: network.Dial}, targets) {
		if result.Passed {
			controls = append(controls, "dns://"+result.Name)
		}
	}
	return controls
}

func writeNextSteps(w io.Writer, h thisHost, n *config.Node, noControls bool) {
	fmt.Fprintf(w, "Wrote %s, with its secrets beside it. Start the monitor:\n\n  %s\n\n", h.File, h.startCommand())
	fmt.Fprintf(w, "It sends a canary every %s, and shows the results at %s\n",
		n.File.Intervals(n.File.Services...), n.LocalURL)
	if !noControls && len(n.Controls) == 0 {
		fmt.Fprintln(w, "No public resolver answers here, so it cannot test this host's own network. Add `controls` to the file.")
	}

	if len(n.File.Alerts.Page) == 0 {
		fmt.Fprintln(w, "It pages nobody until you add a pager to the file, and list it under `alerts` as `page`.")
	} else {
		fmt.Fprintln(w, "It pages once mail has been blocked for two minutes. To be paged at once, set `for: 0s` under `alerts`.")
	}
	if len(n.File.Alerts.Ticket) == 0 {
		fmt.Fprintln(w, "Nobody learns of slow mail, a dead region or a silence until you list a destination under `alerts` as `ticket`.")
	}
	if n.File.DeadMan == nil {
		fmt.Fprintln(w, "Nobody learns if this host dies. Add `dead_man: {}` to the file, and the URL of such a switch as secrets/dead-man.")
	}
	if len(n.Destinations) > 0 {
		fmt.Fprintln(w, "To try the destinations:", h.command("page test"))
	}
}
