package cmd

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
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
hosts, user names, IDs and all that stands in quotation marks get numbered placeholders.
Servers' replies are free text, so the command prints each distinct reply and error
for you to read before you publish the archive. It sends the archive nowhere.`,
		Example: "  mailquorum report bug --since 2h",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			archive, err := c.get(cmd.Context(), "api/v1/bug-report?since="+since.String(), nil)
			if err != nil {
				return err
			}
			replies, err := readReplies(archive)
			if err != nil {
				return errors.New("the answer is not an archive: check that --url is a coordinator's address")
			}

			name := "mailquorum-bug-" + time.Now().UTC().Format("20060102-150405") + ".zip"
			if err := writeArchive(name, archive); err != nil {
				return fmt.Errorf("cannot write into the working directory: %w", err)
			}

			return writePrintable(cmd.OutOrStdout(), describeArchive(name, replies))
		},
	}

	c.addFlags(cmd, time.Minute)
	durationFlag(cmd, &since, "since", 2*time.Hour, "how far back the report goes")
	return cmd
}

// readReplies returns the distinct replies and errors of a bug report.
func readReplies(archive []byte) ([]string, error) {
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, err
	}
	list, err := fs.ReadFile(files, api.RepliesFile)
	return slices.Collect(strings.Lines(string(list))), err
}

func describeArchive(name string, replies []string) string {
	text := "Wrote " + name + ". Nothing was sent.\n" +
		"Begin with its README.txt, which also says whether a region's data is missing.\n\n"
	if len(replies) == 0 {
		return text + "Read this before you publish it: names were replaced. It lists no reply or error of a server.\n"
	}
	return text + "Read this before you publish it: names were replaced, but these replies and errors are free text,\n" +
		"and may have a name that was not recognized.\n\n  " + strings.Join(replies, "  ")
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
