//go:build race

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/tests/fake/mailsim"
)

// TestAnOutageHasNoRaces gives the race detector three whole daemons to watch. It runs in real time, because the
// detector can crash in virtual time (golang/go#78156). A busy machine may miss a step, so only races fail it.
func TestAnOutageHasNoRaces(t *testing.T) {
	const factor = 20
	timing := fmt.Sprintf("interval: %v\ndeadline: %v\n", roster.DefaultInterval/factor, roster.DefaultDeadline/factor)
	file := strings.NewReplacer("for: 2m", "for: 6s", "{username:", "{daily_limit: 0, username:").Replace(ReferenceFile) + timing

	w, err := NewWorld(Options{
		Dir: t.TempDir(), File: file, Transit: time.Second / factor, Speed: factor, Version: "test",
		NoDistance: "it runs in real time, with times so short that healthy mail would be late at any distance",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	}()

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	step := func(event string, isSeen func() bool) {
		t.Logf("%s: seen: %v", event, Await(ctx, event, isSeen) == nil)
	}

	if err := w.StartCluster(ctx); err != nil {
		t.Logf("not all regions have joined: %v", err)
	}
	if len(w.Hosts) == 0 {
		t.Fatal("no region runs")
	}
	step("mail arrives in all regions", func() bool { return w.IsShownByAll(IsUpEverywhere) })

	w.Network.Isolate(CutHost, true)
	step("a region is silent", func() bool { return !w.IsShownByAll(IsUpEverywhere) })
	w.Network.Isolate(CutHost, false)

	w.Gateway.Set(mailsim.Hold)
	step("an alert is sent", func() bool { return len(w.Pager.Incidents()) > 0 })

	w.Gateway.Release()
	step("the alert is resolved", func() bool {
		alerts := w.Pager.Incidents()
		return len(alerts) > 0 && !alerts[0].Open()
	})
}
