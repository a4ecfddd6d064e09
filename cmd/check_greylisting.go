package cmd

import (
	"slices"
	"time"

	"mailquorum/agent/check"
	"mailquorum/internal/config"
	"mailquorum/probes"
)

// greylistingDelay is the least time for which Mimecast's customers report that it defers a new envelope sender.
const greylistingDelay = time.Minute

const greylistingAdvice = "the relay's mail takes over a minute. " +
	"The likely cause is greylisting, because a relay uses a new envelope sender " +
	"for each message. Exempt its mail to the test mailbox, " +
	"as in /usr/share/doc/mailquorum/providers/relays.md#greylisting"

// looksGreylisted reports whether a relay has accepted a canary for a mailbox, which then took over a minute or is
// still missing after one. Canaries with an attachment are left out, because a sandbox takes as long.
func (c checkRun) looksGreylisted(result check.Result) bool {
	i := slices.IndexFunc(c.node.Routes, func(r config.NodeRoute) bool { return r.Name == result.Route })
	if i < 0 {
		return false
	}

	route := c.node.Routes[i]
	if route.MX != "" || route.Variant.IsContent || !c.node.Accounts[route.From].IsRelay() ||
		c.node.Accounts[route.To].IsRegions {
		return false
	}

	if result.Outcome == probes.Lost {
		return c.deadline >= greylistingDelay && len(result.Clues) == 0 // a bounce says more than this guess
	}
	return slices.ContainsFunc(result.Timings, func(t probes.Timing) bool {
		return t.Stage == probes.StageTransit && t.Duration >= greylistingDelay
	})
}

// adviseOnGreylisting names greylisting in the results that look like it.
func (c checkRun) adviseOnGreylisting(results []check.Result) {
	for i, result := range results {
		switch {
		case !c.looksGreylisted(result):
		case result.Outcome == probes.Lost:
			results[i].Hint = greylistingAdvice + ". If it is exempt already, " + result.Hint
		case result.Warning != "":
			results[i].Warning = greylistingAdvice + ". Also, " + result.Warning
		default:
			results[i].Warning = greylistingAdvice
		}
	}
}
