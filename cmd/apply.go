package cmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent/check"
	"mailquorum/daemon"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/setup"
)

// applyFlags are the flags of apply and region add.
type applyFlags struct {
	setup.Options
	file, output string
}

func (o *applyFlags) addFlags(cmd *cobra.Command) {
	configFlag(cmd, &o.file)
	outputFlag(cmd, &o.output, "table", "json")
	durationFlag(cmd, &o.Wait, "wait", time.Minute,
		"how long to wait for a test message, and for the regions at each step")

	f := cmd.Flags()
	f.StringVar(&o.KeyFile, "key", "",
		"`FILE` of the signing key; default: $"+setup.SigningKeyVariable+", or "+
			setup.SigningKeyFile+" beside the configuration")
	f.BoolVar(&o.DryRun, "dry-run", false, "show the difference and send the test messages, but change nothing")
	f.BoolVar(&o.Force, "force", false, "continue even if a test message fails, for example during an outage")
}

// prepare reads the file and shows its warnings. With JSON, all else goes to standard error too.
func (o *applyFlags) prepare(cmd *cobra.Command) (setup.LocalHost, *setup.Draft, error) {
	h, err := setup.OpenLocalHost(o.file)
	if err != nil {
		return h, nil, err
	}
	d, err := h.ReadOwnDraft()
	if err != nil {
		return h, nil, err
	}

	for _, warning := range d.Warnings {
		cmd.PrintErrf("Warning: %s.\n", secret.RedactText(warning.Text))
	}

	o.Dial = network.Dial
	o.Out = cmd.OutOrStdout()
	if o.output == "json" {
		o.Out = cmd.ErrOrStderr()
	}

	o.Try = func(ctx context.Context, t setup.Trial) error {
		run := checkRun{host: &h.Host, node: t.Node, routes: t.Routes, deadline: o.Wait, isOfApply: true}
		run.heading = "\nSending a test message on each new or changed route:"
		var hasSent, hasFailed bool
		run.onResults = func(results []check.Result) {
			hasSent = len(results) > 0
			hasFailed = slices.ContainsFunc(results, func(r check.Result) bool {
				isGreylisted := r.Outcome == probes.Lost && run.looksGreylisted(r)
				return !r.OK && !(isGreylisted && slices.Contains(t.New, r.Route))
			})
		}

		code, err := run.write(cmd, o.Out, "table")
		if hasSent {
			fmt.Fprintln(o.Out)
		}
		switch {
		case err != nil || code == exitOK:
			return err
		case hasFailed || !hasSent:
			return errors.New("a test message failed")
		}
		fmt.Fprint(o.Out, "The relay has accepted the message, which is probably being greylisted. Going on.\n\n")
		return nil
	}

	return h, d, nil
}

func newApply() *cobra.Command {
	var o applyFlags
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "Deploy the configuration and its secrets to all regions",
		Long: `Checks the configuration, shows what has changed, and sends a test message on each new
or changed route. It then signs the new version, and waits until each region either runs
it or reports why it cannot. It also admits the hosts that have joined. A host that is
offline picks up the change when it comes back.

Run it on the machine that has the configuration file and the signing key, which can be
one of the hosts, a laptop or a CI job. That machine must be able to reach at least one
coordinator. If you change a secret that is stored only on one host, apply does not
notice it: reload that host with SIGHUP instead.

It exits 0 if every region runs the configuration, 1 if a region does not, and 3 if no
coordinator answers. With several hosts, that also holds if nothing has changed. It exits 1
too if a host's login is closed, because its web.yml is missing or faulty.`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			h, d, err := o.prepare(cmd)
			if err != nil {
				return err
			}

			var result setup.Result
			if d.File.IsAlone() {
				result, err = h.ApplyAlone(cmd.Context(), d, o.Options, loneDaemon(h))
			} else {
				result, err = h.Apply(cmd.Context(), d, o.Options)
			}
			switch {
			case errors.Is(err, setup.ErrNotRunning):
				return exitError{exitUnreachable, fmt.Errorf("%w. Start it: %s", err, h.StartCommand())}
			case errors.Is(err, setup.ErrUnreachable), errors.Is(err, setup.ErrNotReloaded):
				return exitError{exitUnreachable, err}
			case err != nil:
				return err
			}

			return o.finish(cmd.OutOrStdout(), result)
		},
	}
	o.addFlags(cmd)
	return cmd
}

// finish prints the result, and fails if the file has not come into force.
func (o applyFlags) finish(w io.Writer, r setup.Result) error {
	isOff := func(g setup.RegionState) bool { return g.Stage == setup.Member && !g.Heard }
	hasClosedLogin := slices.ContainsFunc(r.Regions, func(g setup.RegionState) bool { return g.LoginProblem != "" })
	ok := o.DryRun || r.IsComplete() && !hasClosedLogin

	var summary string
	switch {
	case o.DryRun && r.Changed:
		summary = "This was a dry run: nothing was changed."
	case r.IsComplete() && hasClosedLogin:
		summary = fmt.Sprintf("Version %d is in force, but not every login is open.", r.Version)
	case !r.Changed && r.IsComplete():
		summary = fmt.Sprintf("Nothing to do: version %d already matches the configuration file.", r.Version)
	case slices.ContainsFunc(r.Regions, func(g setup.RegionState) bool { return g.HasLostState }):
		summary = fmt.Sprintf("Not every region runs version %d. %s", r.Version, setup.LostStateAdvice)
	case slices.ContainsFunc(r.Regions, isOff): // nothing shows whether it still has its state
		summary = fmt.Sprintf("Not every region runs version %d. "+
			"A host that is only offline picks it up when it comes back.\n%s", r.Version, setup.LostStateAdvice)
	case !r.IsComplete():
		summary = fmt.Sprintf("Not every region runs version %d.", r.Version)
	case len(r.Regions) > 0:
		summary = fmt.Sprintf("Every region runs version %d.", r.Version)
	}

	err := writeOutput(w, o.output, encodeJSON(r), func(w io.Writer) {
		writeRegions(w, r.Regions)
		fmt.Fprintln(w, summary)
	})
	return cmp.Or(err, failUnless(ok))
}

func encodeJSON(v any) []byte {
	raw, _ := json.MarshalIndent(v, "", "  ") // plain data cannot fail
	return append(raw, '\n')
}

// writeRegions writes a line for each region, if there is one, and then their problems.
func writeRegions(w io.Writer, regions []setup.RegionState) {
	if len(regions) == 0 {
		return
	}

	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "REGION\tJOBS\tADDRESS\tSTAGE\tRUNS")
	var problems strings.Builder
	for _, g := range regions {
		runs := "-"
		if g.Version > 0 {
			runs = fmt.Sprint("version ", g.Version)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", g.Name, cmp.Or(g.Jobs, "-"), cmp.Or(g.Address, "-"), g.Stage, runs)
		if g.Problem != "" {
			fmt.Fprintf(&problems, "✗ %s: %s\n", g.Name, g.Problem)
		}
		if g.LoginProblem != "" {
			fmt.Fprintf(&problems, "✗ %s: %s\n", g.Name, g.LoginProblem)
		}
	}

	t.Flush()
	fmt.Fprint(w, "\n", problems.String())
}

// loneDaemon returns the way to ask this host's daemon.
func loneDaemon(h setup.LocalHost) setup.Daemon {
	d := setup.Daemon{AskState: askOwnState}
	if n, err := runningNode(h); err == nil {
		d.Listen = n.Region.Listen
	}
	return d
}

// askOwnState returns the regions as the daemon at an address sees them, or nil.
func askOwnState(ctx context.Context, address string) (regions []setup.RegionState) {
	c := client{base: "http://" + address, role: "node", timeout: 5 * time.Second}
	if _, err := c.get(ctx, daemon.RegionsPath, &regions); err != nil || len(regions) == 0 {
		return nil
	}
	return regions
}
