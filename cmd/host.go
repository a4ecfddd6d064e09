package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/setup"
)

// configFlag adds --config, with the same default for all commands.
func configFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVarP(file, "config", "c", setup.DefaultFile(),
		"configuration `FILE`; default: $MAILQUORUM_CONFIG, or mailquorum.yaml here or in /etc/mailquorum")
	cmd.Flag("config").DefValue = "" // the help is the same on every host
}

func checkRegionFlag(name string) error {
	if config.NameFrom(name) != name {
		return usageErrorf("--region %q: expected 1 to 32 characters of a-z, 0-9, '.' and '-', such as eu-west", name)
	}
	return nil
}

// thisHost is a host with its state.
type thisHost struct {
	setup.Host
	state setup.State
}

func openHost(file string) (h thisHost, err error) {
	h.Host = setup.NewHost(file)
	h.state, err = h.ReadState()
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w. Run this as root, or as the user of the service", err)
	}
	return h, err
}

// region returns the name of this host's region, or the one that it would get.
func (h thisHost) region() string { return h.state.RegionName(setup.DefaultRegion()) }

// readDraft reads the file. If there is none, the error says what to do.
func (h thisHost) readDraft() (*setup.Draft, error) {
	d, err := h.ReadDraft(h.region(), nil)
	if !errors.Is(err, fs.ErrNotExist) {
		return d, err
	}

	_, system := os.Stat(filepath.Join(setup.SystemDir, config.FileName))
	switch {
	case h.state.Invitation != nil:
		return nil, fmt.Errorf("%w. This host has joined a cluster: run this on the machine that has the configuration file", err)
	case errors.Is(system, fs.ErrPermission):
		return nil, fmt.Errorf("%w. Run this as root to use the one in %s", err, setup.SystemDir)
	}
	return nil, fmt.Errorf("%w. Create it with `mailquorum init`, or name another with --config", err)
}

// loadNode returns a region with a job, with its secrets: from the file if that is here, else from the
// newest version. It is this host's region if that has the job.
func (h thisHost) loadNode(job roster.Role) (*config.Node, error) {
	if h.HasOnlyJoined(h.state) {
		n, err := h.Inspect(h.state, h.state.Newest)
		if err == nil && !n.Region.Jobs.Includes(job) {
			err = usageErrorf("this host does not have the job %s: run this on a host that does, or on the machine that has the configuration file", job)
		}
		return n, err
	}

	d, err := h.readDraft()
	if err != nil {
		return nil, err
	}

	for _, name := range append([]string{h.region()}, d.Regions()...) {
		if n := d.Nodes[name]; n != nil && n.Region.Jobs.Includes(job) {
			return n, nil
		}
	}
	return nil, fmt.Errorf("no region of %s is a %s", h.File, job)
}

// runningNode returns what the daemon last started with, or else what it would.
func (h thisHost) runningNode() (*config.Node, error) {
	b := cmp.Or(h.state.Running, h.state.Newest)
	if b == nil {
		return h.loadNode(roster.Coordinator)
	}

	n, err := h.Inspect(h.state, b)
	if err == nil || errors.Is(err, setup.ErrRemoved) {
		return n, err
	}

	f, err := setup.ParseBundle(b) // only the service may have its own secrets
	if err != nil {
		return nil, err
	}
	return f.Load(h.region(), config.NoSecrets{})
}

// startCommand returns the command that starts this host's daemon.
func (h thisHost) startCommand() string {
	if _, err := os.Stat("/run/systemd/system"); err == nil && h.IsSystem() {
		return "systemctl enable --now mailquorum"
	}
	return h.command("run")
}

// command returns a command line for this host.
func (h thisHost) command(words string) string {
	if h.File == setup.DefaultFile() {
		return "mailquorum " + words
	}
	return "mailquorum " + words + " --config " + h.File
}
