package observer

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// An attempt that began long before the round used to ask for another one at once, for as long as the controls failed.
func TestOneRoundOfControlsSettlesAFailure(t *testing.T) {
	for passed, wantsExcuse := range map[int]bool{0: true, 3: false} {
		ro := wiretest.NewRoster([]string{"mail"}, "a")
		ro.Services[0].Routes = []roster.Route{{Name: "one"}}
		o := New(ro, 0, []Route{{}})
		sent := wiretest.Start
		o.RecordControls(sent, 3, 3)

		now := sent.Add(time.Minute)
		o.RecordCanary(now, Route{}, probes.Canary{Sent: sent, Outcome: probes.Failed, Stage: probes.StageConnect}, false)
		if !o.NeedsControls() {
			t.Fatal("the failure does not wait for the controls")
		}

		o.RecordControls(now, passed, 3)
		if all := o.Feed().After(0); o.NeedsControls() || len(all) != 1 || (all[0].Excuse != "") != wantsExcuse {
			t.Errorf("%d controls pass: it asks for another round: %v; observations %+v", passed, o.NeedsControls(), all)
		}
	}
}
