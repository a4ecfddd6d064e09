package observer

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// A failed canary waits for one round of controls, even if it was sent long before that round. It once asked for
// round after round, for as long as the controls failed.
func TestOneRoundOfControlsSettlesAFailure(t *testing.T) {
	for passed, wantsExcuse := range map[int]bool{0: true, 3: false} {
		t.Run(fmt.Sprint(passed, " of 3 controls pass"), func(t *testing.T) {
			ro := wiretest.NewRoster([]string{"mail"}, "a")
			ro.Services[0].Routes = []roster.Route{{Name: "one"}}
			o := New(ro, 0, []Route{{}})
			sent := wiretest.Start
			o.RecordControls(sent, 3, 3)

			now := sent.Add(time.Minute)
			o.RecordCanary(now, Route{}, probes.Canary{Sent: sent, Outcome: probes.Failed, Stage: probes.StageConnect}, false)
			if !o.NeedsControls() {
				t.Fatal("NeedsControls after a failed connection = false, want true")
			}

			o.RecordControls(now, passed, 3)
			if o.NeedsControls() {
				t.Error("NeedsControls after one round of controls = true, want false")
			}
			all := o.Feed().After(0)
			if len(all) != 1 {
				t.Fatalf("observations of one failed canary = %d, want 1", len(all))
			}
			if got := all[0].Excuse; (got != "") != wantsExcuse {
				t.Errorf("excuse of the failed canary = %q; want it to have one: %t", got, wantsExcuse)
			}
		})
	}
}
