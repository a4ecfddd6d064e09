package downtime

import (
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestWhenMailIsLost(t *testing.T) {
	const day = roster.Day
	absent := Result{Outcome: probes.Lost, Stage: probes.StageTransit, HasFailed: true}
	unaccounted := Result{Outcome: probes.Unknown, Stage: probes.StageTransit, HasFailed: true}
	abandoned := Result{Outcome: probes.Unknown, Stage: probes.StageRetrieve, HasFailed: true}
	later := func(region string, after time.Duration, o probes.Outcome) Canary {
		return Canary{Region: region, Sent: noon.Add(after), Result: Result{Outcome: o}}
	}
	looking := later("r1", 6*day, probes.Delivered)

	for name, c := range map[string]struct {
		result Result
		age    time.Duration
		later  Canary
		want   api.Fate
	}{
		"just before seven days":       {absent, 7*day - time.Second, looking, api.FateMissing},
		"after seven days":             {absent, 7 * day, looking, api.FateLost},
		"its bounce would be unseen":   {unaccounted, 9 * day, looking, api.FateMissing},
		"its domain was removed":       {abandoned, 9 * day, looking, api.FateMissing},
		"its region stopped too early": {absent, 9 * day, later("r1", 4*day, probes.Delivered), api.FateMissing},
		"its region was back too late": {absent, 9 * day, later("r1", 8*day, probes.Delivered), api.FateMissing},
		"its region could not log in":  {absent, 9 * day, later("r1", 6*day, probes.AuthFailed), api.FateMissing},
		"only another region looked":   {absent, 9 * day, later("r2", 6*day, probes.Delivered), api.FateMissing},
	} {
		canary := Canary{Region: "r1", Sent: noon, Result: c.result}
		w := Watch{Now: noon.Add(c.age), Lanes: Summarize([]Canary{canary, c.later})}
		if got := canary.Fate(time.Minute, w); got != c.want {
			t.Errorf("%s: the fate is %q, want %q", name, got, c.want)
		}
		if got := w.CountScheduled(noon, noon.Add(day)); got != (api.Mail{}).Add(c.want, 0) {
			t.Errorf("%s: the SLA counts %+v, want one that is %q", name, got, c.want)
		}
	}
}
