//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/pagersim"
)

// TestWaitsWithTheDefaults measures what counts canaries or waits for them, at the default pace and limits.
// With -v it prints the times.
func TestWaitsWithTheDefaults(t *testing.T) {
	isAlerted := func(b *bubble, kind api.SubjectKind) func() bool {
		return func() bool {
			return slices.ContainsFunc(b.Pager.Incidents(), func(p pagersim.Incident) bool { return strings.Contains(p.Key, "/"+string(kind)+"/") })
		}
	}

	for name, tale := range map[string]func(b *bubble){
		"blind": func(b *bubble) {
			b.Outside1.SetDown(true)
			b.Outside2.SetDown(true)
			b.within(20*time.Minute, "the alert", isAlerted(b, api.SubjectBlind))
		},
		"unconfirmed": func(b *bubble) {
			b.kill("us-east")
			b.kill("ap-south")
			b.closeSMTP()
			b.Gateway.SetDown(true)
			b.within(20*time.Minute, "the alert", isAlerted(b, api.SubjectUnconfirmed))
		},
		"changed MX records": func(b *bubble) {
			b.DNS.SetMX(Domain, "mx1.gateway.test")
			b.within(5*time.Minute, "the ticket", func() bool { return b.Room.has("changed from") })
		},
		"idle MX server": func(b *bubble) {
			time.Sleep(4 * time.Hour) // each region learns the server's usual share
			b.must(b.Gateway[0].SetSMTPDown(true))
			b.within(3*time.Hour, "the ticket", func() bool { return b.Room.has("comes through mx1.gateway.test") })
		},
		"a new region": func(b *bubble) {
			began := time.Now()
			b.joinNewHost("sa-east", b.invite(saEast))
			b.apply()
			b.wantVoters(4)
			b.Logf("it has a vote after %v", time.Since(began))
		},
		"the day bar": func(b *bubble) {
			b.closeSMTP()
			b.within(10*time.Minute, "downtime in the bar", func() bool {
				days := b.coordinator("eu-west").Days([]string{Outbound})[Outbound]
				return len(days) > 0 && days[len(days)-1].Down > 0
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, File, func(b *bubble) {
				time.Sleep(10 * time.Minute)
				tale(b)
			})
		})
	}
}
