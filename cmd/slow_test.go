package cmd

import (
	"context"
	"net"
	"testing"

	"mailquorum/internal/wait"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

// Each connection waits for its lookup, also those for a token and to Microsoft Graph.
func TestInitAndCheckOutwaitSlowNeighbours(t *testing.T) {
	for name, slowDown := range map[string]func(c *cloud){
		"round trips": func(c *cloud) { c.internet.SetDistance(machine, cluster.SlowestRoundTrip/2) },
		"submissions": func(c *cloud) { c.provider.SetReplyTimes(mailsim.ReplyTimes{Submission: cluster.SlowestAnswer}) },
		"lookups": func(*cloud) {
			dial := network.Dial
			network.Dial = func(ctx context.Context, protocol, address string) (net.Conn, error) {
				wait.For(ctx, cluster.SlowestLookup)
				return dial(ctx, protocol, address)
			}
		},
	} {
		for _, flags := range []string{fastmailFlags, microsoftFlags} {
			t.Run(name, func(t *testing.T) {
				inCloud(t, func(c *cloud) {
					slowDown(c)
					c.want(exitOK, quietInit+flags, "delivered")
					c.want(exitOK, "check", "delivered")
				})
			})
		}
	}
}
