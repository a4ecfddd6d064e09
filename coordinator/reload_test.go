package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

func TestALastStateEndsWithTheNextResultOrWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		set := func(state api.State) { c.decider.states.set(time.Now(), "mail", state) }
		isKept := func() bool { return c.Status().BeforeReload["mail"].State == api.Up }
		reload := func() {
			cfg := c.cfg
			cfg.Node, cfg.LastStates = newNode(t, c.node.Roster, c.node.Name), c.LastStates()

			var err error
			if c, err = New(cfg); err != nil {
				t.Fatal(err)
			}
		}

		set(api.Up)
		reload()
		set(api.NotConfirmed)
		wantEqual(t, "kept while too few regions are heard", isKept(), true)
		set(api.Down)
		set(api.Unknown)
		wantEqual(t, "kept after a newer result", isKept(), false)

		set(api.Up)
		for range 6 {
			reload()
			wantEqual(t, "kept across reloads in a row", isKept(), true)
			time.Sleep(10 * time.Second)
		}
		wantEqual(t, "kept after a minute of reloads", isKept(), false)
	})
}
