package cmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"mailquorum/daemon/backup"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

func newBackup() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Save this host's configuration, keys and history in a file",
		Long: `The monitor can keep running. FILE is a compressed tar file that only you can read. It
opens this host's secrets, so guard it like them, and copy it to another machine. An
earlier backup of that name is replaced once the new one is complete. While the backup is
made, its directory also needs room for a copy of the history.

A history in PostgreSQL, and secrets that come from a vault or the environment, are not in
the backup. With the package, this command runs each night once you have run
systemctl enable --now mailquorum-backup.timer.`,
		Example: "  mailquorum backup /var/backups/mailquorum.tar.gz",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" || args[0] == "-" {
				return usageErrorf("a backup needs the name of a file, such as mailquorum.tar.gz")
			}

			content, err := backup.Write(cmd.Context(), setup.NewHost(file), args[0])
			if errors.Is(err, sqlite.ErrCorrupt) {
				return fmt.Errorf("no backup was made: %w. The monitor repairs that within a day, or when it is restarted", err)
			} else if err != nil {
				return fmt.Errorf("no backup was made: %w%s", err, adviseOnFileError(err))
			}

			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Saved %s in %s.\nIt opens secrets, so guard it, and copy it to another machine.\n",
				describeBackup(content), args[0])
			return err
		},
	}
	configFlag(cmd, &file)
	return cmd
}

func newRestore() *cobra.Command {
	var file string
	var isDryRun bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Bring this host back from a backup",
		Long: `Stop the monitor first. On a new machine, make sure that the old one stays off, and give
the new one its address.

The whole file is unpacked and checked before anything is replaced. What the host had
before is kept in directories named replaced-DATE-TIME, in its configuration directory and
its state directory. FILE comes from mailquorum backup, or from the script in the runbook
of 0.9.2 and earlier.`,
		Example: "  systemctl stop mailquorum\n  mailquorum restore /var/backups/mailquorum.tar.gz",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			host, w := setup.NewHost(file), cmd.OutOrStdout()
			if isDryRun {
				content, err := backup.Check(cmd.Context(), host, args[0])
				if err != nil {
					return fmt.Errorf("%s cannot be restored: %w%s", args[0], err, adviseOnFileError(err))
				}
				_, err = fmt.Fprintf(w, "%s is sound. It has %s, as of %s. Nothing was changed.\n",
					args[0], describeBackup(content), content.Made.UTC().Format(backupTime))
				return err
			}

			content, kept, err := backup.Restore(cmd.Context(), host, args[0])
			if err != nil {
				return fmt.Errorf("nothing was restored from %s: %w%s", args[0], err, adviseOnFileError(err))
			}

			fmt.Fprintf(w, "Restored %s, as of %s.\n", describeBackup(content), content.Made.UTC().Format(backupTime))
			if kept != nil {
				fmt.Fprintf(w, "What this host had before is in %s. Delete that once all is well.\n", strings.Join(kept, " and "))
			}
			if local := (setup.LocalHost{Host: host}); content.HasKey {
				fmt.Fprintf(w, "Next, run `%s`, and a minute later `%s`.\n", local.StartCommand(), local.Command("config check"))
			}
			return nil
		},
	}
	configFlag(cmd, &file)
	cmd.Flags().BoolVar(&isDryRun, "dry-run", false, "only check the file; the monitor can keep running")
	return cmd
}

const backupTime = "2006-01-02 15:04 MST"

func describeBackup(c backup.Content) string {
	switch {
	case !c.HasKey:
		return "the configuration"
	case c.HasHistory:
		return "the configuration, the host's keys and the history"
	}
	return "the configuration and the host's keys"
}

// adviseOnFileError returns a sentence that follows an error of a backup or a restore, or "".
func adviseOnFileError(err error) string {
	switch {
	case errors.Is(err, backup.ErrRunning):
		return ". Stop it first, with the package by `systemctl stop mailquorum`"
	case errors.Is(err, backup.ErrDamaged):
		return ". Copy it again, or use an earlier backup"
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		return ". Run this as root"
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, sqlite.ErrUnwritable):
		return ". Make room on that disk, and try again"
	}
	return ""
}
