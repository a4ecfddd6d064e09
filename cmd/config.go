package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/setup"
)

// newConfigPrint returns a command that prints an embedded file.
func newConfigPrint(name, short, content string) *cobra.Command {
	return &cobra.Command{
		Use:   name,
		Short: short,
		Args:  args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), content)
			return err
		},
	}
}

// configCheck holds the flags of config check.
type configCheck struct {
	file                   string
	withoutSecrets, strict bool
}

func newConfigCheck() *cobra.Command {
	var o configCheck
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Check the configuration file and this host's setup",
		Long: `Loads the configuration and its secrets as each region would, and prints every error with
its line and column. Warnings point out settings that are valid but risky, such as too
few regions. It also says how much downtime each SLA allows, and for how long each
maintenance window turns alerts off.

Without FILE it then checks this host's setup: whether the service can read its files,
runs the newest version, reaches the coordinators and gets reports from every region.
It exits 1 if the monitor has stopped, but not before its first start.`,
		Args: args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, files []string) error {
			file := cmp.Or(cmp.Or(files...), o.file)
			if o.withoutSecrets {
				return o.checkText(cmd, file)
			}

			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}

			var d *setup.Draft
			if h.HasOnlyJoined(h.State) {
				err = o.checkLogin(cmd, h)
			} else {
				d, err = o.checkDraft(cmd, h)
			}
			if err != nil {
				return err
			}

			isLaptop := d != nil && !d.File.IsAlone() && h.State.Newest == nil
			if len(files) > 0 || isLaptop {
				return nil
			}
			return checkHost(cmd, h, d)
		},
	}

	configFlag(cmd, &o.file)
	cmd.Flags().BoolVar(&o.withoutSecrets, "without-secrets", false, "check only the text of the file")
	cmd.Flags().BoolVar(&o.strict, "strict", false, "fail on warnings too")
	return cmd
}

// parseFile checks the text of a file, without its secrets.
func parseFile(file string) (*config.File, error) {
	text, err := config.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("reading the configuration: %w", err)
	}
	return config.Parse(file, text)
}

func (o configCheck) checkText(cmd *cobra.Command, file string) error {
	f, err := parseFile(file)
	if err != nil {
		return err
	}
	return o.writeFindings(cmd, f.Warnings, describeFile(f))
}

// describeFile says what the monitor makes of a file. Only the daemon knows the presets of the SLAs.
func describeFile(f *config.File) []string {
	facts := f.Describe()
	rules := daemon.SLARules(f)
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		facts = append(facts, "provider "+name+": "+rules[name].DescribeTarget())
	}
	if list := f.DescribePublicList(); list != "" {
		facts = append(facts, list)
	}
	return facts
}

// checkDraft checks the file as apply or run would.
func (o configCheck) checkDraft(cmd *cobra.Command, h setup.LocalHost) (*setup.Draft, error) {
	d, err := h.ReadOwnDraft()
	if err != nil {
		return nil, err
	}
	if err := d.CheckPlan(h.State); err != nil {
		return nil, err
	}

	d.Warnings = append(d.Warnings, h.WarnOfLogin(d.File)...)

	facts := describeFile(d.File)
	for _, region := range d.Regions() {
		for _, r := range d.Nodes[region].Routes {
			if r.DKIMKey != nil && !slices.Contains(facts, "in the DNS: "+r.DKIMRecord()) {
				facts = append(facts, "in the DNS: "+r.DKIMRecord())
			}
		}
	}
	return d, o.writeFindings(cmd, d.Warnings, facts)
}

// checkLogin checks the login of a host whose file is elsewhere.
func (o configCheck) checkLogin(cmd *cobra.Command, h setup.LocalHost) error {
	f, err := setup.ParseBundle(h.State.Newest)
	if err != nil {
		return nil // checkHost says why
	}

	warnings := h.WarnOfLogin(f)
	if len(warnings) > 0 {
		cmd.PrintErrln(warnings)
	}
	return failUnless(!o.strict || len(warnings) == 0)
}

func (o configCheck) writeFindings(cmd *cobra.Command, warnings config.Problems, facts []string) error {
	if len(warnings) > 0 {
		cmd.PrintErrln(warnings)
	}

	err := writePrintable(cmd.OutOrStdout(), strings.Join(facts, "\n")+"\n")
	return cmp.Or(err, failUnless(!o.strict || len(warnings) == 0))
}

// stillStarting begins a finding that passes by itself.
const stillStarting = "this host is still starting, as it does after each change"

// checkHost checks this host's setup. d is nil if the file is elsewhere.
func checkHost(cmd *cobra.Command, h setup.LocalHost, d *setup.Draft) error {
	faults := slices.Concat(h.FindAccessFaults(d), h.State.FindMeshFaults(cmd.Context()))
	hasNeverRun := h.State.Running == nil && askOwnState(cmd.Context(), loneDaemon(h).Listen) == nil
	if startsFromFile := d != nil && d.File.IsAlone(); !hasNeverRun || !startsFromFile {
		faults = append(faults, findUnapplied(h, d)...)
	}
	if len(faults) == 0 && hasNeverRun {
		_, err := fmt.Fprintf(cmd.OutOrStdout(),
			"\n✓ the configuration is valid. The monitor has not run on this host yet. Start it: %s\n", h.StartCommand())
		return err
	}
	faults = append(faults, findNodeFaults(cmd.Context(), h)...)

	text := "\n✓ this host is running, and nothing is wrong with its setup\n"
	if d != nil && len(d.Warnings) > 0 {
		text = "\n✓ this host is running. Apart from the warnings above, nothing is wrong with its setup\n"
	}
	if len(faults) > 0 {
		text = "\n"
	}
	for _, fault := range faults {
		mark := "✗ "
		if strings.HasPrefix(fault, stillStarting) {
			mark = "- "
		}
		text += mark + fault + "\n"
	}
	return cmp.Or(writePrintable(cmd.OutOrStdout(), text), failUnless(len(faults) == 0))
}

// findUnapplied finds a file that differs from the newest version. d may be nil.
func findUnapplied(h setup.LocalHost, d *setup.Draft) []string {
	switch {
	case d == nil || h.State.Newest == nil:
	case !d.File.IsAlone() && h.State.Invitation == nil:
		return []string{fmt.Sprintf("the file has regions, but this host has not joined them, "+
			"and would fail at its next start: run `%s`",
			h.Command("region add"))}
	case !d.IsInForce(h.State):
		return []string{fmt.Sprintf("the file or a secret differs from version %d, the newest: run `%s`",
			h.State.Newest.Version, h.Command("apply"))}
	}
	return nil
}

// findNodeFaults asks the running node for its own problems, and for those of its peers.
func findNodeFaults(ctx context.Context, h setup.LocalHost) (faults []string) {
	n, err := runningNode(h)
	if err != nil {
		return []string{err.Error()}
	}

	own := client{base: "http://" + n.Region.Listen, role: "node", timeout: 10 * time.Second}
	regions := askOwnState(ctx, n.Region.Listen)
	if regions == nil {
		return []string{fmt.Sprintf("nothing is monitored from here, because the node does not answer at %s. Start it: %s",
			own.base, h.StartCommand())}
	}

	for _, g := range regions {
		switch {
		case g.Stage != setup.Member:
			faults = append(faults, fmt.Sprintf(
				"%s has no vote (%s): join and start its host and run `mailquorum apply`, or remove the region",
				g.Name, g.Stage))
		case g.Awaited:
			faults = append(faults, g.Name+": "+g.Problem)
		case !g.Heard:
			faults = append(faults, fmt.Sprintf(
				"%s is silent (%s): run `mailquorum config check` on that host. If the host is permanently lost, remove the region",
				g.Name, g.Problem))
		case g.Problem != "":
			faults = append(faults, fmt.Sprintf("%s keeps version %d: %s", g.Name, g.Version, g.Problem))
		case g.LoginProblem != "" && g.Name == n.Name:
			faults = append(faults, explainClosedLogin(h, n.File.HTTP.LoginListen))
		case g.LoginProblem != "":
			faults = append(faults, g.Name+": "+g.LoginProblem)
		}
	}

	self, _, _ := h.State.Self(h.State.Newest)
	if self.Joining {
		return faults
	}

	var status api.Status
	if self.Role.Includes(roster.Coordinator) {
		if _, err := own.get(ctx, "api/v1/status", &status); err != nil {
			faults = append(faults, err.Error())
		} else {
			faults = append(faults, findStatusFaults(status, own.base, self.Name)...)
		}
		if n.File.DeadMan != nil {
			faults = append(faults, findDeadManFaults(h.ReadPings(), n.File.Location)...)
		}
	}
	if err := checkReady(ctx, own, status.Starting); err != nil {
		faults = append(faults, err.Error())
	}
	return faults
}

// explainClosedLogin says why the running daemon has no valid web.yml for its login at an address.
func explainClosedLogin(h setup.LocalHost, address string) string {
	closed := "the login at " + address + " is closed, because " + setup.LoginFile
	if _, err := os.Stat(h.ConfigPath(setup.LoginFile)); errors.Is(err, fs.ErrNotExist) {
		return closed + " is missing, and `apply` does not copy it. " +
			"Put it beside the configuration file, and reload the service"
	}
	return closed + " was missing or faulty at the start. Reload the service. If it stays closed, the log says why"
}

// findDeadManFaults finds a dead-man switch that this host does not reach. Services such as healthchecks.io
// begin to watch only after the first ping, so one that was never reached alerts nobody.
func findDeadManFaults(p setup.Pings, zone *time.Location) []string {
	const advice = "Fix that, and check the URL in the secret " + config.DeadManSecret
	switch {
	case !p.WasReached && p.Problem == "":
		return []string{stillStarting + ", and has not pinged the dead-man switch yet. Run this again in a moment"}
	case !p.WasReached:
		return []string{fmt.Sprintf("the dead-man switch has never been reached from this host, "+
			"so it may not alert you if the monitor stops: %s. %s", p.Problem, advice)}
	case p.Problem != "":
		return []string{fmt.Sprintf("the dead-man switch has not been reached from this host since %s: %s. %s",
			p.Since.In(zone).Format("2006-01-02 15:04 MST"), p.Problem, advice)}
	}
	return nil
}

func checkReady(ctx context.Context, own client, isStarting bool) (notReady error) {
	err := own.do(ctx, http.MethodGet, "-/ready", nil, func(resp *http.Response) error {
		body, err := io.ReadAll(io.LimitReader(resp.Body, 500))
		switch reason := strings.TrimSpace(string(body)); {
		case resp.StatusCode == http.StatusOK:
		case isStarting:
			notReady = fmt.Errorf("%s (%s). Run this again in a moment", stillStarting, reason)
		default:
			notReady = errors.New("the node is not ready: " + reason)
		}
		return err
	})
	return cmp.Or(err, notReady)
}

// findStatusFaults finds the agents' own problems, and regions that report but cannot vote on a service.
func findStatusFaults(s api.Status, base, name string) (faults []string) {
	if s.Node != name {
		return []string{fmt.Sprintf("another node, %s, listens at %s: change http.listen", s.Node, base)}
	}

	for _, n := range s.Nodes {
		if n.DuplicateKey {
			faults = append(faults, fmt.Sprintf("the key of %s is in use twice: see \"Duplicate key\" in the runbook", n.Name))
		}
		for _, t := range n.Troubles {
			if !t.IsReserve {
				advice := cmp.Or(t.Advice, "Run `mailquorum check` there")
				faults = append(faults, fmt.Sprintf("%s: %s. %s", n.Name, t.Text, advice))
			}
		}
	}

	for _, v := range s.Services {
		for _, g := range v.Regions {
			if !s.Starting && g.Fresh && g.Vote.Reason == vote.NoData {
				faults = append(faults, fmt.Sprintf(
					"%s has no recent test message for %s, so it cannot vote on it. Run `mailquorum check` there",
					g.Name, v.Name))
			}
		}
	}
	return faults
}
