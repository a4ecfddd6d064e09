package sla

import (
	"slices"
	"testing"
	"time"
)

// The preset's own text says that this contract "allows no scheduled downtime".
func TestMicrosoftsPresetExcludesNoMaintenance(t *testing.T) {
	rule, _ := FindPreset("microsoft")
	from := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	minutes := slices.Concat(slices.Repeat([]State{Down}, 60), slices.Repeat([]State{Up}, 30*24*60-60))

	a := ComputeAccount(rule, from, join(minutes), []Span{{from, from.Add(time.Hour)}})
	if verdict, _ := rule.EvaluatePromise(a); a.Down != 60 || verdict != Broken {
		t.Errorf("an hour down in a window = %d minutes, and the promise is %s; want 60, and broken", a.Down, verdict)
	}
}
