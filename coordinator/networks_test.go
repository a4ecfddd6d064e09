package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// Two regions share a network, and the third is silent.
func TestWhatACoordinatorKnowsFromOneNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		c.node.Roster.Regions[0].Domain, c.node.Roster.Regions[1].Domain = "aws", "aws"
		g := newRegions(c.node.Roster)
		g.heard = 2

		for _, step := range []struct {
			what              string
			fate              vote.Reason
			lasts             time.Duration
			state             api.State
			cannotTest, waits bool
		}{
			{"mail arrives", works, time.Minute, api.Up, false, false},
			{"mail fails", vote.Refused, time.Minute, api.NotConfirmed, true, true},
			{"that has alerted", vote.Refused, 10 * time.Minute, api.NotConfirmed, true, true},
			{"mail has just recovered", works, 10 * time.Second, api.Up, false, true},
			{"the alert is resolved", works, 2 * time.Minute, api.Up, false, false},
		} {
			for end := time.Now().Add(step.lasts); time.Now().Before(end); time.Sleep(10 * time.Second) {
				decide(c, time.Now(), g.observeAll(time.Now(), step.fate))
			}
			wantEqual(t, step.what+": state", c.Status().Services[0].State, step.state)
			wantEqual(t, step.what+": cannot test", c.decider.cannotTestAny([]string{"mail"}), step.cannotTest)
			wantEqual(t, step.what+": leaves others' alerts open", c.decider.hasUnconfirmedTrouble(), step.waits)
		}
	})
}
