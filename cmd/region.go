package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/daemon"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/replace"
	"mailquorum/setup"
)

// regionAddFlags are the flags of region add.
type regionAddFlags struct {
	applyFlags
	dir      string
	validity time.Duration
	newKey   bool
}

// invitationEntry is an invitation in the JSON output of region add.
type invitationEntry struct {
	Region  string    `json:"region"`
	File    string    `json:"file"`
	Expires time.Time `json:"expires,omitzero"`
}

func newRegionAdd() *cobra.Command {
	var o regionAddFlags
	cmd := &cobra.Command{
		Use:   "add [NAME...]",
		Short: "Write an invitation for the host of each new region",
		Long: `List the regions in the configuration file first. If you name none, every region that has
no host yet is invited. Like apply, this command also signs any other changes to the file.

Copy NAME.join to its host, and run mailquorum join there. Then run mailquorum apply to
admit the hosts. Keep the invitation private until then. If two hosts use it, apply admits
neither. To revoke an invitation or remove a region, delete the region's line and apply.

The first run creates the signing key. A host that ran alone until then becomes the first
region, and keeps its history. If the key is lost or stolen, run this command with
--new-key on one of the hosts, join the others again, and apply. They keep their history too.`,
		RunE: o.run,
	}

	o.addFlags(cmd)
	durationFlag(cmd, &o.validity, "expires", 24*time.Hour, "how long a new invitation is valid")
	cmd.Flags().StringVar(&o.dir, "dir", ".", "`DIRECTORY` for the invitations")
	cmd.Flags().BoolVar(&o.newKey, "new-key", false, "replace a signing key that is lost or stolen")
	return cmd
}

func (o *regionAddFlags) run(cmd *cobra.Command, names []string) error {
	h, d, err := o.prepare(cmd)
	if err != nil {
		return err
	}
	if d.File.IsAlone() {
		return fmt.Errorf("%s has no regions. List them first, this host included:\n\n%s",
			h.File, setup.SuggestRegions(h.Region(), d.File.Receiver.Name, names))
	}
	if info, err := os.Stat(o.dir); err != nil || !info.IsDir() {
		return usageErrorf("--dir %s: expected a directory", o.dir)
	}

	invitations, result, err := h.Invite(cmd.Context(), d, setup.InviteOptions{
		Options:  o.Options,
		Regions:  names,
		Validity: o.validity,
		NewKey:   o.newKey,
	})
	if err != nil {
		return err
	}

	written := []invitationEntry{}
	for _, inv := range invitations {
		path := filepath.Join(o.dir, inv.Region+".join")
		if err := replace.File(path, inv.Encode()); err != nil {
			return fmt.Errorf("writing %s: %w", path, err)
		}
		written = append(written, invitationEntry{inv.Region, path, inv.Node().Expires})
	}

	raw := encodeJSON(struct {
		setup.Result
		Invitations []invitationEntry `json:"invitations"`
	}{result, written})
	return writeOutput(cmd.OutOrStdout(), o.output, raw, func(w io.Writer) {
		o.writeAdvice(w, h, written, d.File.Location)
		if len(written) > 0 && d.File.HTTP.LoginListen != "" {
			fmt.Fprintf(w, "\nA new host has no login for its status page until you put a %s there, and reload it.\n",
				setup.LoginFile)
		}
	})
}

func (o *regionAddFlags) writeAdvice(w io.Writer, h setup.LocalHost, written []invitationEntry, zone *time.Location) {
	switch {
	case o.DryRun:
		fmt.Fprintln(w, "This was a dry run: nothing was changed.")
		return
	case len(written) == 0:
		fmt.Fprintln(w, "Every region already has a host, so none needs an invitation.\n"+setup.LostStateAdvice)
		return
	}

	fmt.Fprintln(w)
	for _, e := range written {
		if e.Expires.IsZero() {
			fmt.Fprintf(w, "Wrote %s. That region already has a host, and only that host can use it.\n%s\n",
				e.File, setup.LostStateAdvice)
		} else {
			fmt.Fprintf(w, "Wrote %s. Keep it private: it admits one host until %s.\n", e.File, formatTime(e.Expires, zone))
		}
	}

	fmt.Fprint(w, "\nCopy each file to its host, and run its command there:\n\n")
	for _, e := range written {
		fmt.Fprintf(w, "  mailquorum join %s   # on %s\n", filepath.Base(e.File), e.Region)
	}
	fmt.Fprintf(w, "\nThen run this here:\n\n  %s\n", h.Command("apply"))
}

func newRegionList() *cobra.Command {
	var c client
	var output string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the regions, and the version that each runs",
		Long: "Asks this host's daemon, or the one at --url.\nOn a machine without a daemon, " +
			"use mailquorum apply --dry-run.",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var regions []setup.RegionState
			raw, err := c.get(cmd.Context(), daemon.RegionsPath, &regions)
			if err != nil {
				return err
			}
			return writeOutput(cmd.OutOrStdout(), output, raw, func(w io.Writer) { writeRegions(w, regions) })
		},
	}

	addQueryFlags(cmd, &c, &output)
	c.role = "node"
	return cmd
}

func newJoin() *cobra.Command {
	var file, output string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "join FILE",
		Short: "Make this host a region of a monitor",
		Long: `Reads an invitation that mailquorum region add wrote, and creates this host's key. The host
needs no configuration file: mailquorum apply admits it, and sends it the configuration and
the secrets. The command writes only to the state directory, and is safe to repeat.

Only use an invitation that you trust, because whoever signed it decides what this host sends.`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, files []string) error {
			inv, err := setup.ReadInvitationFile(files[0])
			if err != nil {
				return err
			}

			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}
			if err := tryInvitation(cmd, h, inv, wait); err != nil {
				return err
			}

			s, isNew, err := h.Join(time.Now(), inv)
			if err != nil {
				return err
			}

			raw := encodeJSON(map[string]any{"changed": isNew, "region": inv.Region, "key": s.Key.Public()})
			return writeOutput(cmd.OutOrStdout(), output, raw, func(w io.Writer) {
				fmt.Fprintf(w, "This host is the region %s of %s, with the key %s.\n",
					inv.Region, inv.Bundle.Roster.Cluster, s.Key.Public())
				if isNew && !inv.Key.IsZero() {
					fmt.Fprintf(w, "Start it, and delete the invitation:\n\n  %s\n\n", h.StartCommand())
					fmt.Fprintln(w, "Then admit it: run `mailquorum apply` on the machine that has the configuration file.")
				}
			})
		},
	}

	configFlag(cmd, &file)
	outputFlag(cmd, &output, "table", "json")
	durationFlag(cmd, &wait, "wait", 5*time.Second, "how long to wait for a coordinator to accept the invitation")
	return cmd
}

// tryInvitation fails if a coordinator refuses a new invitation, and warns if none answers.
func tryInvitation(cmd *cobra.Command, h setup.LocalHost, inv *setup.Invitation, wait time.Duration) error {
	if isNew, err := h.CheckJoin(time.Now(), h.State, inv); !isNew {
		return err
	}

	ctx, cancel := context.WithTimeout(cmd.Context(), wait)
	defer cancel()

	err := setup.TryInvitation(ctx, network.Dial, inv)
	if errors.Is(err, mesh.ErrRefused) {
		return fmt.Errorf("the invitation was used, replaced or revoked: get a new one with `mailquorum region add %s`. "+
			"If that region has a host which is not yours, see Lost host in /usr/share/doc/mailquorum/operations.md\n%w", inv.Region, err)
	}
	if err != nil {
		cmd.PrintErrf("No coordinator answers. At least one must be running, with its TCP port open to this host:\n%v\n\n",
			err)
	}
	return nil
}
