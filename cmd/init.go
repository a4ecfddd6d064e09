package cmd

import (
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent/check"
	"mailquorum/cmd/wizard"
	"mailquorum/probes"
)

func newInit() *cobra.Command {
	var o wizard.Init
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Set up a monitor on this host",
		Long: `Asks for a test mailbox, looks up the gateway and the provider of its domain in the DNS,
and sends a test message from the mailbox to itself. For Microsoft 365 it first writes the
PowerShell commands that create a shared mailbox and restrict the application to it.

It then asks for a relay or an outside mailbox to test inbound mail, this host's public
name to test outbound mail, a chat room, a PagerDuty key, a mail address for tickets, and
a login for the status page. If neither the room nor PagerDuty gets the alerts, they go
where tickets go, so that a trial wakes nobody.
You can skip any of these steps, and comments in the file show how to add them later. If
a test message fails, you can correct the step, keep it or skip it. Answer "back" to
begin the present step again. At the end it writes mailquorum.yaml and its secrets.

You can answer the questions with flags. Without a terminal it asks no questions, and
writes nothing if a test message fails. If the host is already set up, it changes nothing.
If a relay has accepted a message that is still missing after a minute, it keeps the relay
and goes on, because the gateway may greylist, or may not know the new mailbox yet.

Each flag of the mailbox also exists for two outside accounts, as in --outside-imap and
--outside2-provider. An outside account with an SMTP server and no IMAP server is a relay.

It writes to /etc/mailquorum if the package is installed and you are root, and otherwise
to the working directory.`,
		Example: `  mailquorum init
  mailquorum init --user canary@example.com --smtp mail.example.com --password file:password \
    --chat file:webhook-url --login-user ann --login-password file:ann \
    --outside-provider ses:eu-west-1 --outside-user AKIAEXAMPLE --outside-password file:relay \
    --outside-address canary@example.net --receiver mon1.example.net`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.Run(newConsole(cmd)) },
	}

	o.AddFlags(cmd)
	configFlag(cmd, &o.File)
	durationFlag(cmd, &o.Deadline, "deadline", time.Minute, "how long to wait for a test message")
	return cmd
}

// newConsole lets the wizard ask its questions for a command.
func newConsole(cmd *cobra.Command) *wizard.Console {
	return &wizard.Console{
		Command:    cmd,
		Network:    network,
		Test:       func(t wizard.Test) (wizard.TestResult, error) { return runWizardTest(cmd, t) },
		PrintError: func(err error) { writeError(cmd.ErrOrStderr(), err) },
	}
}

func runWizardTest(cmd *cobra.Command, t wizard.Test) (result wizard.TestResult, err error) {
	run := checkRun{
		host:     t.Host,
		sketch:   t.Sketch,
		node:     t.Node,
		routes:   t.Routes,
		deadline: t.Deadline,
		heading:  t.Heading,
		flags:    t.Account,
	}
	run.onResults = func(results []check.Result) {
		for _, r := range results {
			if r.Outcome == probes.Lost && run.looksGreylisted(r) {
				result.Late = append(result.Late, r.Route)
			} else if !r.OK {
				result.Failed = append(result.Failed, r.Route)
			}
			result.IsLoginRefused = result.IsLoginRefused || r.IsLoginRefused
			result.HasBadCertificate = result.HasBadCertificate || r.HasBadCertificate
		}
	}

	code, err := run.write(cmd, cmd.OutOrStdout(), "brief")
	result.HasPassed = code == exitOK
	return result, err
}
