package cmd

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
)

func newReportBug() *cobra.Command {
	var c client
	var since time.Duration
	cmd := &cobra.Command{
		Use:   "bug",
		Short: "Write an archive to attach to a bug report about mailquorum",
		Long: `Writes one ZIP archive into the working directory, with or without an incident. It has
the version, the configuration, each test message with its reply and hops, which
messages a region set aside and why, and the incidents and alerts. It names any region
whose data is missing.

It has no secret, comment, note, URL, support text or person's name. Addresses, domains,
hosts, user names and IDs get numbered placeholders. Servers' replies are free text,
so read the archive before you publish it. The command sends it nowhere.`,
		Example: "  mailquorum report bug --since 2h",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			archive, err := c.get(cmd.Context(), "api/v1/bug-report?since="+since.String(), nil)
			if err != nil {
				return err
			}
			if _, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive))); err != nil {
				return errors.New("the answer is not an archive: check that --url is a coordinator's address")
			}

			name := "mailquorum-bug-" + time.Now().UTC().Format("20060102-150405") + ".zip"
			if err := writeArchive(name, archive); err != nil {
				return fmt.Errorf("cannot write into the working directory: %w", err)
			}

			const done = "Wrote %s. Nothing was sent.\nRead this before you publish it: " +
				"names were replaced, but servers' replies are free text.\n" +
				"Begin with its README.txt, which also says whether a region's data is missing.\n"
			_, err = fmt.Fprintf(cmd.OutOrStdout(), done, name)
			return err
		},
	}

	c.addFlags(cmd, time.Minute)
	durationFlag(cmd, &since, "since", 2*time.Hour, "how far back the report goes")
	return cmd
}

// writeArchive creates a file that only its owner can read. It replaces no file, and leaves none after a failure.
func writeArchive(name string, content []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(name)
	}
	return err
}
