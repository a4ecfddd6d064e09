package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent"
	"mailquorum/agent/check"
	"mailquorum/agent/journal"
	"mailquorum/cmd/wizard"
	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/probes/control"
	"mailquorum/probes/oauth"
	"mailquorum/setup"
)

func newCheck() *cobra.Command {
	var file, output, otherMailbox string
	var account wizard.AccountFlags
	var deadline time.Duration
	cmd := &cobra.Command{
		Use:   "check [DOMAIN | ROUTE...]",
		Short: "Show what a domain needs, or send a test message on each route now",
		Long: `Given a DOMAIN that this host does not monitor yet, check needs no configuration and no
account. It shows the MX records, the gateway and the mailbox provider as far as the DNS
reveals them, which mail ports this host can reach, and what you need before you run
init. It sends no mail and does not log in anywhere. It exits 1 if the domain has no MX
record, but 0 if a port is blocked.

Otherwise it sends a test message on each route of this host's region, and follows it to
its mailbox. Name routes, or a monitored domain, to test only those. If you name none, it
also tests this host's own network with the controls. It uses the configuration file if
this host has it, or else the newest deployed version. It can run while the daemon does.

A route whose test messages have a link and an attachment is tested only if you name it.
A sandbox can hold such messages for minutes, so add --deadline 15m.

It shows the path of each test message from its Received headers, with the provider of
each server. It warns if mail does not pass through the domain's gateway, or if mail to
the bypass address does. It also warns if a Microsoft token has mail roles for the whole
tenant.

Permissions that were granted in Exchange do not show in a token. To test those, use
--other-mailbox. It sends no mail, and checks that Microsoft Graph denies the accounts
access to that mailbox. It asks only for the ID of the inbox, and exits 0 if every
account is denied.

For a route that ends at the regions, it prints the MX record of this host, and listens
on port 25 unless the daemon already does. On any other machine it skips that route. If
you name no route, it also has each outside sender send a message to this host, as the
daemon does when it suspects that the port is closed.

With --user it needs no configuration. It detects the ports and TLS modes, asks for the
password, and sends a test message from that account to itself.

A test message that has "not arrived" by --deadline may only be delayed, although the
JSON output calls it lost. The command exits 0 if every test message arrived in time and
most controls answer, and 1 otherwise. With --output nagios it exits 0 for OK, 1 for
WARNING, 2 for CRITICAL and 3 for UNKNOWN.`,
		Example: `  mailquorum check example.com
  mailquorum check --smtp smtp.example.com --imap imap.example.com --user canary@example.com
  mailquorum check --other-mailbox you@example.com`,
		RunE: func(cmd *cobra.Command, names []string) error {
			run, err := prepareCheck(cmd, file, account)
			needsRoutes := account != (wizard.AccountFlags{}) || otherMailbox != "" || output == "nagios"
			if domain := findNewDomain(cmd, file, run.node, names); domain != "" && !needsRoutes {
				return checkDomain(cmd, domain, output)
			}

			lacksFile := errors.Is(err, fs.ErrNotExist) && !cmd.Flags().Changed("config")
			if err := validateNames(names, lacksFile); err != nil && !needsRoutes {
				return err
			}

			run.deadline = deadline
			if err == nil {
				run.routes = expandDomains(cmd, run.node, names)
				err = run.validateRoutes(cmd.Context())
			}
			if err == nil && otherMailbox != "" && output == "nagios" {
				err = usageErrorf("--other-mailbox cannot be combined with --output nagios")
			}
			if err != nil {
				return err
			}

			if otherMailbox != "" {
				return run.tryOtherMailbox(cmd, otherMailbox, output)
			}

			code, err := run.write(cmd, cmd.OutOrStdout(), output)
			if err != nil || code != exitOK {
				return exitError{code, err}
			}
			return nil
		},
	}

	configFlag(cmd, &file)
	account.AddFlags(cmd.Flags())
	cmd.Flags().StringVar(&otherMailbox, "other-mailbox", "",
		"`ADDRESS` of a real mailbox in the same Microsoft tenant, which the accounts must be unable to open")
	outputFlag(cmd, &output, "table", "json", "nagios")
	durationFlag(cmd, &deadline, "deadline", time.Minute, "how long to wait for a test message")
	return cmd
}

func routeNames(n *config.Node) (names []string) {
	for _, r := range n.Routes {
		names = append(names, r.Name)
	}
	return names
}

// checkRun sends one canary on some routes of a region.
type checkRun struct {
	host      *setup.Host   // saves rotated refresh tokens; nil while the setup is only tried
	sketch    *setup.Sketch // gets them then; may be nil
	node      *config.Node
	routes    []string // none: all, and the controls
	deadline  time.Duration
	isOfApply bool // it leaves out the hops, and what only other hosts can try

	flags wizard.FlagAccount // the account that flags or answers describe, and not a file; zero: none

	heading   string               // a line before the first canary, left out if all routes are skipped
	onResults func([]check.Result) // called before they are written; may be nil
}

// prepareCheck builds a configuration from the flags of an account, or else loads this host's.
func prepareCheck(cmd *cobra.Command, file string, account wizard.AccountFlags) (run checkRun, err error) {
	if account == (wizard.AccountFlags{}) {
		h, err := setup.OpenLocalHost(file)
		if err != nil {
			return run, err
		}

		run.host = &h.Host
		run.node, err = loadNode(h, roster.Agent)
		return run, err
	}

	if cmd.Flags().Changed("config") {
		return run, usageErrorf("--config cannot be combined with the flags of an account")
	}

	s := setup.NewSketch(setup.Host{File: filepath.Join("the command line", config.FileName)})
	if err := wizard.AskAccount(newConsole(cmd), s, "canary", account); err != nil {
		return run, err
	}

	run.flags = wizard.FlagAccount{Name: "canary"}
	run.node, err = s.ReadAccountAlone("canary")
	return run, err
}

// validateRoutes fails for an unknown route, and if none can be tried: that must not count as success.
func (c checkRun) validateRoutes(ctx context.Context) error {
	for _, name := range c.routes {
		if !slices.Contains(routeNames(c.node), name) {
			return usageErrorf("there is no route %q: the routes are %s", name, strings.Join(routeNames(c.node), ", "))
		}
	}

	canBeTried := func(r config.NodeRoute) bool { return c.isSelected(r) && c.node.FindMissingAccount(r) == "" }
	if !slices.ContainsFunc(c.node.Routes, canBeTried) {
		return errors.New("no route can be tested, because this machine does not have the secrets: " +
			"run this on a host that sends test messages, once `mailquorum apply` has admitted it")
	}
	return c.validateReception(ctx)
}

// monitorName returns the name that the canaries show to a postmaster.
func (c checkRun) monitorName() string {
	if c.host == nil {
		return cmp.Or(c.node.File.Name, "setup")
	}
	return c.host.MonitorName(c.node.File)
}

// isSelected reports whether a route is named, or none is. A content route must be named: a sandbox takes minutes.
func (c checkRun) isSelected(r config.NodeRoute) bool {
	return len(c.routes) == 0 && !r.Variant.IsContent || slices.Contains(c.routes, r.Name)
}

// isWanted reports whether to try a route. It says so if it must skip one.
func (c checkRun) isWanted(cmd *cobra.Command, r config.NodeRoute) bool {
	if !c.isSelected(r) {
		return false
	}

	missing := c.node.FindMissingAccount(r)
	if missing != "" {
		cmd.PrintErrf("%s was skipped, because this machine does not have the secret of %s\n", r.Name, missing)
	}
	return missing == ""
}

// newProber returns a prober that logs its warnings to standard error. host may be nil.
func newProber(cmd *cobra.Command, host *setup.Host) daemon.Prober {
	log := daemon.NewLogger(config.Log{Level: "warn", Format: "text"}, cmd.ErrOrStderr())
	return daemon.Prober{Network: network, Host: host, Log: log}
}

// write sends the canaries, writes the results and returns the exit code.
func (c checkRun) write(cmd *cobra.Command, out io.Writer, output string) (int, error) {
	prober := newProber(cmd, c.host)
	if c.sketch != nil {
		prober.TokenStore = func(name string) oauth.Store { return setup.SketchToken{Sketch: c.sketch, Name: name} }
	}

	reception := c.planReception(cmd.Context())
	routes, mailboxes, err := prober.Build(c.node, func(r config.NodeRoute) bool {
		return c.isWanted(cmd, r) && c.canReceive(cmd, reception, r)
	})
	if err != nil {
		return exitFailure, err
	}
	for i := range mailboxes {
		mailboxes[i].Log = nil // the results say it all
	}

	if c.host != nil {
		c.host.RecordCheck()
	}

	opt := check.Options{
		Routes:    routes,
		Mailboxes: mailboxes,
		Cluster:   c.monitorName(),
		Region:    c.node.Name,
		Deadline:  c.deadline,
		HostKey:   reception.key,
		Daemon:    reception.daemon,
	}
	for _, s := range c.node.File.Services {
		if s.Path != nil {
			opt.Paths = append(opt.Paths, s.Path)
		}
	}
	if len(c.routes) == 0 {
		opt.Routes = append(opt.Routes, opt.ControlRoutes()...)
	}
	if daemon.IsTerminal(out) && output == "table" {
		opt.Progress = func(s check.Step) { check.Line(out, s) }
	}

	if c.heading != "" && len(opt.Routes) > 0 {
		fmt.Fprintln(out, c.heading)
	}

	var controls []agent.ControlView
	var wg sync.WaitGroup
	if len(c.routes) == 0 {
		wg.Go(func() {
			controls = agent.CheckControls(cmd.Context(), control.Checker{Dial: network.Dial}, c.node.Controls)
		})
	}
	results := check.Run(cmd.Context(), opt)
	wg.Wait()
	adviseOnPorts(cmd.Context(), c.node, results)
	c.adviseOnInboundMail(results)
	c.adviseOnAccounts(results)
	c.explainReception(cmd, opt, results)
	if c.onResults != nil {
		c.onResults(results)
	}

	switch output {
	case "json":
		return check.WriteJSON(out, results, controls)
	case "brief":
		return check.WriteBrief(out, results, c.describeRefusedLogin), nil
	case "nagios":
		return check.WriteNagios(out, results, controls), nil
	}

	if len(results) == 0 && len(controls) == 0 { // all were skipped
		return exitOK, nil
	}
	if opt.Progress != nil {
		fmt.Fprintln(out)
	}
	if c.isOfApply {
		for i := range results {
			results[i].Hops = nil
		}
	}
	return check.Table(out, results, controls), nil
}

func newTranscript() *cobra.Command {
	c := client{role: "agent"}
	var file string
	cmd := &cobra.Command{
		Use:   "transcript [ROUTE]",
		Short: "Show the SMTP and IMAP dialogues of a route's last failure",
		Long: `Shows the SMTP dialogue of a route's last failed test message, and the last IMAP session
that failed or did not find a test message. Passwords and mail content are left out. If
the agent is running, it also shows the dialogues of the oldest pending test message.

It asks this host's agent, or reads the agent's journal if the agent is not running. Use
--url to ask another agent. You can leave out ROUTE if this host has only one.`,
		Args: args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			if c.base != "" {
				if len(names) == 0 || cmd.Flags().Changed("config") {
					return usageErrorf("--url needs a ROUTE, and cannot be combined with --config")
				}
				return c.fetchTranscript(cmd.Context(), cmd.OutOrStdout(), names[0])
			}

			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}
			n, err := runningNode(h)
			if err != nil {
				return err
			}

			takesOnlyRoute := len(names) == 0 && len(n.Routes) == 1
			for _, r := range n.Routes {
				if takesOnlyRoute || slices.Contains(names, r.Name) {
					c.base = "http://" + n.Region.Listen
					return transcriptOf(cmd.Context(), cmd.OutOrStdout(), c, h.Host, r)
				}
			}
			return usageErrorf("expected one of this host's routes: %s",
				cmp.Or(strings.Join(routeNames(n), ", "), "it has none"))
		},
	}

	configFlag(cmd, &file)
	cmd.Flags().StringVar(&c.base, "url", "", "`URL` of an agent, as in http://127.0.0.1:9310")
	durationFlag(cmd, &c.timeout, "timeout", 10*time.Second, "how long to wait for its answer")
	return cmd
}

// fetchTranscript prints the transcript of a running agent.
func (c client) fetchTranscript(ctx context.Context, w io.Writer, route string) error {
	text, err := c.get(ctx, "debug/transcript/"+url.PathEscape(route), nil)
	if errors.Is(err, errNotFound) {
		return fmt.Errorf("the agent at %s has no route %q", c.base, route)
	}
	if err != nil {
		return err
	}
	return writePrintable(w, string(text))
}

// transcriptOf prints a transcript from the agent, or from its journal if it does not answer.
func transcriptOf(ctx context.Context, w io.Writer, c client, host setup.Host, r config.NodeRoute) error {
	unanswered := c.fetchTranscript(ctx, w, r.Name)
	if unanswered == nil {
		return nil
	}

	text, err := readTranscript(host, r)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("no permission to read the agent's journal in %s: "+
			"run this as the agent's user, or ask the running agent with --url (at the address of its "+
			"configuration: %w)", host.State, unanswered)
	}
	if err != nil {
		return fmt.Errorf("reading the agent's journal: %w", err)
	}
	return writePrintable(w, text)
}

// readTranscript reads a copy of the journal. Opening it in place would write there, and follow links that
// the daemon may have planted for root.
func readTranscript(host setup.Host, r config.NodeRoute) (string, error) {
	dir, err := os.MkdirTemp("", "mailquorum-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)

	if err := copyState(host, daemon.JournalFile, dir); err != nil {
		return "", err
	}
	if err := copyState(host, daemon.JournalFile+"-wal", dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	j, err := journal.Open(filepath.Join(dir, daemon.JournalFile))
	if err != nil {
		return "", err
	}

	var text strings.Builder
	err = errors.Join(agent.WriteTranscript(&text, j, r.Name, r.To), j.Close())
	return text.String(), err
}

// copyState copies a file of the state directory into dir.
func copyState(host setup.Host, name, dir string) error {
	from, err := host.OpenState(name)
	if err != nil {
		return err
	}
	defer from.Close()

	to, err := os.Create(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}
