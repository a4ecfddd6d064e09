package cmd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"mailquorum/agent/check"
	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/probes/receiver"
	"mailquorum/setup"
)

// reception is how a check gets the canaries that go to a region's own host. With none of its fields set,
// the check listens itself, with a key that it throws away.
type reception struct {
	obstacle    string           // why those routes cannot be tried here, or ""
	isElsewhere bool             // the obstacle is that this machine is not the region's host
	key         *probes.Key      // the host's
	daemon      *receiver.Client // if it has the port
}

// findReceiver returns the account that stands for a region's own host, or nil.
func findReceiver(n *config.Node) *config.NodeAccount {
	if a := n.Accounts[config.RegionsAccount]; a != nil && a.IsRegions {
		return a
	}
	return nil
}

func endsAtHost(n *config.Node, r config.NodeRoute) bool { return n.Accounts[r.To].IsRegions }

// planReception finds out whether this machine is the region's host, and whether its daemon receives mail.
func (c checkRun) planReception(ctx context.Context) (r reception) {
	account := findReceiver(c.node)
	if account == nil {
		return r
	}

	var host setup.Host
	switch {
	case c.host != nil:
		host = *c.host
	case c.sketch != nil:
		host = c.sketch.Host
	}

	nodeKey, isHost := host.KeyOf(c.node)
	if !isHost {
		r.isElsewhere = true
		r.obstacle = fmt.Sprintf("only the host of %s can receive its test messages. Run `mailquorum check` there",
			c.node.Name)
		return r
	}
	if nodeKey.IsZero() {
		return r
	}

	r.key = new(probes.NewKey(nodeKey.Seed()))
	transport := &http.Transport{DialContext: network.Dial, DisableKeepAlives: true} // without a proxy
	daemon := receiver.Client{URL: c.node.LocalURL, Key: *r.key, HTTP: &http.Client{Transport: transport}}

	switch state, err := daemon.Fetch(ctx, 0); {
	case err != nil: // it does not run, or does not receive mail yet
	case state.Host != account.Receiver.Name || state.Address != account.Receiver.Listen:
		r.obstacle = "the running daemon still has the previous receiver settings. " +
			"Run `mailquorum check` once the change is applied"
	default:
		r.daemon = &daemon
	}
	return r
}

// validateReception fails if all the selected routes end at a host that cannot receive them for us.
func (c checkRun) validateReception(ctx context.Context) error {
	endsElsewhere := func(r config.NodeRoute) bool {
		return c.isSelected(r) && c.node.FindMissingAccount(r) == "" && !endsAtHost(c.node, r)
	}
	if slices.ContainsFunc(c.node.Routes, endsElsewhere) {
		return nil
	}

	if obstacle := c.planReception(ctx).obstacle; obstacle != "" {
		return fmt.Errorf("no route can be tested, because %s", obstacle)
	}
	return nil
}

// canReceive reports whether the canary of a route can be received here. It says so if it cannot. Apply does not
// mention the other regions' hosts, because it waits for their first test messages anyway.
func (c checkRun) canReceive(cmd *cobra.Command, r reception, route config.NodeRoute) bool {
	if r.obstacle == "" || !endsAtHost(c.node, route) {
		return true
	}
	if !c.isOfApply || !r.isElsewhere {
		cmd.PrintErrf("%s was skipped: %s.\n", route.Name, r.obstacle)
	}
	return false
}

// explainReception adds what the DNS says about the region's public name to the results of the routes that end
// there. If those were skipped, it prints only a problem, as a warning.
func (c checkRun) explainReception(cmd *cobra.Command, opt check.Options, results []check.Result) {
	account := findReceiver(c.node)
	isWanted := func(r config.NodeRoute) bool { return c.isSelected(r) && endsAtHost(c.node, r) }
	if !slices.ContainsFunc(c.node.Routes, isWanted) {
		return
	}

	alias, _, err := net.SplitHostPort(c.node.Region.Address)
	if err != nil {
		alias = c.node.Region.Address
	}
	name := check.InspectName(cmd.Context(), resolver(), account.Receiver.Name, alias)

	var wasTried bool
	for i, r := range opt.Routes {
		if r.Mailbox == account.Name {
			name.Explain(&results[i])
			wasTried = true
		}
	}
	if !wasTried && name.Problem != "" {
		cmd.PrintErrf("warning: %s may get no mail, because %s.\n  what to do: %s\n", c.node.Name, name.Problem, name.Hint)
	}
}
