// Package cmd implements the commands of mailquorum: their flags, questions and output. New lists
// them all. The work is done by the packages wizard, setup and daemon.
package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"mailquorum/agent/check"
	"mailquorum/cmd/wizard"
	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/probes/smtp"
)

// Exit codes of every command. With --output nagios, those of Nagios apply instead.
const (
	exitOK          = 0
	exitFailure     = 1
	exitUsage       = 2
	exitUnreachable = 3
	exitConfig      = 78 // EX_CONFIG of sysexits.h: the systemd units do not restart after it
)

const exitCodes = `Exit codes: 0 success; 1 failure; 2 wrong command, flag or argument; 3 the node
did not answer; 78 the node cannot start until its configuration or state is fixed.`

// network carries the connections and lookups of the commands. Tests replace the real one.
var network daemon.Network

func resolver() smtp.Resolver {
	return cmp.Or[smtp.Resolver](network.Resolver, net.DefaultResolver)
}

// exitError is an error with an exit code. If err is nil, the command has printed its own message.
type exitError struct {
	code int
	err  error
}

func (e exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e exitError) Unwrap() error { return e.err }

// usageErrorf returns the error for a wrong command, flag or argument.
func usageErrorf(format string, args ...any) error {
	return exitError{exitUsage, fmt.Errorf(format, args...)}
}

// Main runs the command line and returns its exit code. SIGINT and SIGTERM end
// the context of the command; a second one ends the process at once.
func Main(args []string) int {
	// The program logs through slog. Some libraries write to the standard logger: the one for metrics does so at
	// each scrape if a file in /proc is hidden, and net/http quotes what a server sends unasked.
	log.SetOutput(io.Discard)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	return run(ctx, args, os.Stdout, os.Stderr)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := New()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)

	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}

	code := exitFailure
	if errors.As(err, new(wizard.UsageError)) {
		code = exitUsage
	}
	if exit, ok := errors.AsType[exitError](err); ok {
		code = exit.code
		if exit.err == nil {
			return code
		}
	}

	if asksForNagios(args) { // Nagios reads only standard output, and would take exitUsage for CRITICAL
		fmt.Fprintln(stdout, check.NagiosLine(check.NagiosUnknown, secret.RedactText(err.Error()), nil))
		return check.NagiosUnknown
	}

	writeError(stderr, err)
	if code == exitUsage {
		fmt.Fprintf(stderr, "see %s --help\n", cmd.CommandPath())
	}
	return code
}

// writeError prints an error and redacts any secret in it, such as a key given as a file name.
func writeError(w io.Writer, err error) {
	text := "mailquorum: " + err.Error()
	if problems, ok := errors.AsType[config.Problems](err); ok {
		text = problems.Error() // editors expect file and line first
	}
	fmt.Fprintln(w, secret.RedactText(text))
}

// New returns the command tree.
func New() *cobra.Command {
	root := &cobra.Command{
		Use:   "mailquorum",
		Short: "A distributed synthetic mail-flow monitor",
		Long: `Several regions send test messages through your mail providers, check that they arrive,
and vote on whether a provider has a problem. A network fault in one region never sends
an alert. A real outage sends one alert, with the evidence attached.

` + exitCodes,
		Version:           fmt.Sprintf("%s %s %s/%s", Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH),
		SilenceErrors:     true,
		SilenceUsage:      true,
		DisableAutoGenTag: true,
		PersistentPreRun:  readNames,
	}
	root.SetVersionTemplate("mailquorum {{.Version}}\n")
	root.Flags().Bool("version", false, "print the version")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exitError{exitUsage, err} })

	addSection(root, "start", "To start:",
		newInit(),
		newRun(),
		newApply(),
		newGroup("domain", "Add, list or remove domains", newDomainAdd(), newDomainList(), newDomainRemove()),
		newGroup("region", "Invite and list regions", newRegionAdd(), newRegionList()),
		newJoin(),
		newLogin())
	addSection(root, "daily", "Daily:",
		newStatus(),
		newCheck(),
		newTranscript(),
		newIncidents(),
		newGroup("report", "Write incident reports, support cases, SLA reports and bug reports",
			newReportIncident(), newReportSupport(), newReportSLA(), newReportBug()),
		newMaintenance(),
		new(remarkClient).newSilence(api.Silence, "Silence the alerts of a service for a while",
			"Incidents are recorded and counted as usual."),
		newResume(),
		newAnnounce(),
		newGroup("alert", "Send a test alert", newAlertTest()),
		newGroup("config", "Check the setup, print an example or the schema",
			newConfigCheck(),
			newConfigPrint("example", "Print a commented file to start from", config.Example),
			newConfigPrint("schema", "Print the JSON Schema of the file, for editors", config.Schema)))
	addSection(root, "rarely", "Rarely:", newBackup(), newRestore(), newVersion())

	root.SetHelpCommandGroupID("rarely")
	root.SetCompletionCommandGroupID("rarely")

	usage := strings.Replace(root.UsageTemplate(),
		"{{if .Runnable}}", `{{if and .Runnable (not (index .Annotations "group"))}}`, 1)
	root.SetUsageTemplate(usage)
	return group(root)
}

// The help lists commands in the order of use.
func init() { cobra.EnableCommandSorting = false }

// addSection adds commands under a heading of the help.
func addSection(root *cobra.Command, id, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, c := range commands {
		c.GroupID = id
	}
	root.AddCommand(commands...)
}

func newGroup(name, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: name, Short: short}
	c.AddCommand(commands...)
	return group(c)
}

// group makes c a parent of subcommands: alone it prints its help, and an unknown word is a usage error.
func group(c *cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{"group": "yes"} // for the usage template
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}

		cmd.SuggestionsMinimumDistance = 2
		hint := ""
		if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
			hint = fmt.Sprintf("; did you mean %s?", strings.Join(near, " or "))
		}
		return usageErrorf("%s has no command %q%s", cmd.CommandPath(), args[0], hint)
	}
	return c
}

// args turns the errors of a rule for the number of arguments into usage errors.
func args(rule cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if rule(cmd, args) != nil {
			return argumentError(cmd, args)
		}
		return nil
	}
}

// argumentError explains a wrong number of arguments. It takes their names from the command's usage line.
func argumentError(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	if len(args) < len(names) {
		name := strings.TrimSuffix(names[len(args)], "...")
		return usageErrorf("the argument %s is missing\nusage: %s", name, cmd.UseLine())
	}
	return usageErrorf("there are too many arguments\nusage: %s", cmd.UseLine())
}

// failUnless returns nil if ok, and else an error that exits 1 without a message.
func failUnless(ok bool) error {
	if ok {
		return nil
	}
	return exitError{code: exitFailure}
}

// version is a variable so that deploy/package/build.sh can set it.
var version = "0.10.0"

// Version returns the release's number, as MAJOR.MINOR.PATCH.
func Version() string { return version }

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "mailquorum", cmd.Root().Version)
			return err
		},
	}
}
