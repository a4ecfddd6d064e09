package cmd

import (
	"cmp"
	"errors"
	"fmt"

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

// loadNode returns a region with a job, with its secrets: from the file if that is here, else from the
// newest version. It is this host's region if that has the job.
func loadNode(h setup.LocalHost, job roster.Role) (*config.Node, error) {
	if h.HasOnlyJoined(h.State) {
		n, err := h.Inspect(h.State, h.State.Newest)
		if err == nil && !n.Region.Jobs.Includes(job) {
			err = usageErrorf("this host does not have the job %s: "+
				"run this on a host that does, or on the machine that has the configuration file", job)
		}
		return n, err
	}

	d, err := h.ReadOwnDraft()
	if err != nil {
		return nil, err
	}

	for _, name := range append([]string{h.Region()}, d.Regions()...) {
		if n := d.Nodes[name]; n != nil && n.Region.Jobs.Includes(job) {
			return n, nil
		}
	}
	return nil, fmt.Errorf("no region of %s is a %s", h.File, job)
}

// runningNode returns what the daemon last started with, or else what it would.
func runningNode(h setup.LocalHost) (*config.Node, error) {
	b := cmp.Or(h.State.Running, h.State.Newest)
	if b == nil {
		return loadNode(h, roster.Coordinator)
	}

	n, err := h.Inspect(h.State, b)
	if err == nil || errors.Is(err, setup.ErrRemoved) {
		return n, err
	}

	f, err := setup.ParseBundle(b) // only the service may have its own secrets
	if err != nil {
		return nil, err
	}
	return f.Load(h.Region(), config.NoSecrets{})
}
