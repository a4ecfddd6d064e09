package daemon

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/cluster/node"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
)

// reportStartup tells the log and systemd what the node waits for, until it could see an outage.
func reportStartup(ctx context.Context, n *node.Node, p *plan, notify func(string)) {
	settled := time.Now().Add(n.Timing.Settle)
	isCoordinator := p.has(roster.Coordinator)
	var last string

	for wait.For(ctx, n.Timing.Tick) {
		wait := describeWait(n.Roster, n.Self, n.Peers(time.Now()))
		if wait == "" && isCoordinator && time.Now().Before(settled) {
			wait = fmt.Sprintf("waiting for the first %v to pass: a coordinator collects reports before it decides",
				n.Timing.Settle)
		}

		text := cmp.Or(wait, "ready: enough regions vote")
		if wait == "" && isCoordinator {
			text += ", see " + p.node.LocalURL
		}
		if text != last {
			n.Log.Info(text)
			notify("STATUS=" + text)
		}
		last = text

		if wait == "" {
			notify("STATUS=running") // systemd shows it for ever, so it must stay true
			return
		}
	}
}

// describeWait says what keeps a node from taking part in a quorum, or returns "".
func describeWait(r *roster.Roster, self roster.Node, peers []node.Peer) string {
	if self.Joining {
		return "waiting for `mailquorum apply` to admit this region. " +
			"If it was a member before and has lost its state, it needs a new invitation: " +
			"see \"Lost host\" in /usr/share/doc/mailquorum/operations.md"
	}

	for i, s := range r.Services {
		var missing []string
		var voting roster.Set
		rule := quorum.For(r, s.Name)
		for _, region := range rule.Voters().Members() {
			g := r.Regions[region]
			var p node.Peer
			if agent := r.AgentIndex(g.Name); agent >= 0 {
				p = peers[agent]
			}

			switch v, _ := p.Report.FindVote(i); {
			case !p.Fresh:
				missing = append(missing, g.Name+" ("+cmp.Or(p.LinkError, "not heard yet")+")")
			case v.Opinion == vote.Abstain:
				missing = append(missing, g.Name+" ("+v.Reason.String()+")")
			case p.Report.OnlyAwaitsTurn(r, i):
				voting |= 1 << region
			case v.Opinion == vote.Unsettled:
				missing = append(missing, g.Name+" (its first test message has not arrived yet)")
			default:
				voting |= 1 << region
			}
		}

		if !rule.Agree(voting) {
			return fmt.Sprintf("waiting for votes on %s from %s", s.Name, strings.Join(missing, ", "))
		}
	}
	return ""
}
