package verdict

import (
	"testing"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

func TestTheFateOfASender(t *testing.T) {
	// Each region has a mark for each minute: "." arrives as it was sent, "A" from another domain, and "x" bounces.
	for name, c := range map[string]struct {
		marks     [3]string
		silent    Set
		want      SenderFate
		isBlocked bool
	}{
		"nothing has arrived":        {marks: [3]string{"x", "", ""}, want: SenderUnknown},
		"kept":                       {marks: [3]string{"..", "..", ".."}, want: SenderKept},
		"replaced in one region":     {marks: [3]string{".A.", "..A", "..."}, want: SenderReplaced},
		"kept again":                 {marks: [3]string{"A.", "A.", "A."}, want: SenderKept},
		"replaced in a silent one":   {marks: [3]string{"A", "A.", "A."}, silent: 1, want: SenderKept},
		"replaced, and then refused": {marks: [3]string{"AAxxx", "AAxxx", "AAxxx"}, want: SenderReplaced, isBlocked: true},
		"refused, and then replaced": {marks: [3]string{"AxxxAA", "AxxxAA", "AxxxAA"}, want: SenderReplaced},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
			ro := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
			log := observation.NewLog(1)
			var states []RegionState
			for region, marks := range c.marks {
				states = append(states, RegionState{Fresh: !c.silent.Has(region), FreshSince: start})
				for minute, mark := range marks {
					sent := start.Add(time.Duration(minute) * time.Minute)
					o := observation.Observation{
						ID: uint64(minute + 1), Region: region, Sent: sent, Known: sent.Add(time.Second),
						Latency: time.Second, Overdue: 30 * time.Second, Outcome: probes.Delivered, IsSenderReplaced: mark == 'A',
					}
					if mark == 'x' {
						o.Outcome, o.Stage, o.Latency = probes.Bounced, probes.StageTransit, 0
					}
					log.Put(o)
				}
			}

			v := NewJudge(ro).Judge(start.Add(6*time.Minute), log, states, nil).Verdicts[0]
			if v.Sender != c.want || v.IsBlocked() != c.isBlocked {
				t.Errorf("sender %d and blocked %t, want %d and %t", v.Sender, v.IsBlocked(), c.want, c.isBlocked)
			}
		})
	}
}
