package cmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/daemon"
	"mailquorum/internal/roster"
	"mailquorum/setup"
)

func newRun() *cobra.Command {
	var file, invitation, region string
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the monitor on this host",
		Long: `A standalone host runs its configuration file, and serves the status page at
http://127.0.0.1:9310. A host that has joined a cluster needs no file: it runs the version
that mailquorum apply has signed, and fetches newer ones automatically. A file that lists
regions cannot be run standalone.

The monitor runs until SIGINT or SIGTERM, reloads on SIGHUP, and logs to standard error. If
a host cannot run a new configuration, it logs the reason and keeps the old one. Under
systemd it reports readiness and notifies the watchdog.

Keys and databases are kept in $STATE_DIRECTORY. If that is not set, they are in
/var/lib/mailquorum when the file is in /etc/mailquorum, and otherwise in the directory
named state beside the file.

Exit code 78 means that a restart cannot help: the configuration is wrong, it no longer
lists this host, or another release wrote the state.`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkRegionFlag(region); err != nil {
				return err
			}

			host := setup.NewHost(file)
			if host.IsRunning() {
				return describeRunning(file)
			}
			if err := host.CheckNotRootInState(); err != nil {
				return exitError{exitConfig, err}
			}
			if err := joinForRun(host, invitation); err != nil {
				return exitError{exitConfig, err}
			}

			daemon.RelaxTimers()

			hup := make(chan os.Signal, 1)
			signal.Notify(hup, syscall.SIGHUP)
			defer signal.Stop(hup)

			// Otherwise the process would end when the reader of its log does.
			brokenPipe := make(chan os.Signal, 1)
			signal.Notify(brokenPipe, syscall.SIGPIPE)
			defer signal.Stop(brokenPipe)

			err := daemon.Run(cmd.Context(), daemon.Options{
				Host:    host,
				Region:  region,
				Version: Version(),
				Stderr:  cmd.ErrOrStderr(),
				Network: network,
				Reload:  hup,
				Notify:  daemon.NotifySystemd(),
			})
			return reportStop(cmd.ErrOrStderr(), err)
		},
	}

	configFlag(cmd, &file)
	cmd.Flags().StringVar(&invitation, "join", "",
		"join with this invitation `FILE` first, unless this host has already joined")
	cmd.Flags().StringVar(&region, "region", "",
		"`NAME` of a standalone host, at its first start; default: the host's name")
	return cmd
}

// describeRunning returns the error for a second run on one host.
func describeRunning(file string) error {
	page := ""
	if h, err := setup.OpenLocalHost(file); err == nil {
		if n, err := runningNode(h); err == nil && n.Region.Jobs.Includes(roster.Coordinator) {
			page = ", or open " + n.LocalURL
		}
	}
	return fmt.Errorf("the monitor is already running on this host. To see it, run `mailquorum status`%s. "+
		"After an edit, run `mailquorum apply`", page)
}

// reportStop prints the error with which the daemon has stopped, if any, and returns its exit code as an error. It does
// not wait for a log that nobody reads, because the process must end to be restarted.
func reportStop(log io.Writer, err error) error {
	if err == nil {
		return nil
	}

	written := make(chan struct{})
	go func() {
		writeError(log, err)
		close(written)
	}()
	select {
	case <-written:
	case <-time.After(daemon.LogPatience):
	}

	if errors.As(err, new(daemon.PermanentError)) {
		return exitError{code: exitConfig}
	}
	return exitError{code: exitFailure}
}

// joinForRun joins with the invitation in a file, unless that is "". A host that has joined no longer needs the file.
func joinForRun(host setup.Host, file string) error {
	if file == "" {
		return nil
	}

	inv, err := setup.ReadInvitationFile(file)
	if s, _ := host.ReadState(); errors.Is(err, os.ErrNotExist) && s.Invitation != nil {
		return nil
	}
	if err != nil {
		return err
	}

	_, _, err = host.Join(time.Now(), inv)
	return err
}
