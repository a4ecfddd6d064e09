package downtime

import (
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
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
	otherRoute, otherMailbox := looking, looking
	otherRoute.Route, otherMailbox.Mailbox = "other", "other"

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
		"it looked on another route":   {absent, 9 * day, otherRoute, api.FateMissing},
		"it looked in another mailbox": {absent, 9 * day, otherMailbox, api.FateMissing},
		"it looked as senders gave up": {absent, 9 * day, later("r1", 5*day, probes.Delivered), api.FateLost},
		"it looked, and found nothing": {absent, 9 * day, later("r1", 6*day, probes.Lost), api.FateLost},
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

func TestFate(t *testing.T) {
	const limit = 10 * time.Second
	beforeRestart := func(o probes.Outcome) Result { return Result{Outcome: o, HasFailed: true, SetAside: excuse.Port} }
	unseen := Result{Outcome: probes.Unknown, Stage: probes.StageRetrieve}
	interrupted := Result{Outcome: probes.Unknown, Stage: probes.StageData, HasFailed: true}
	unfetched := Result{Outcome: probes.Failed, Stage: probes.StageRetrieve, HasFailed: true}

	for name, c := range map[string]struct {
		result  Result
		latency time.Duration
		want    api.Fate
	}{
		"it arrives within the limit":          {results['.'], limit, api.FateOnTime},
		"it takes longer":                      {results['.'], limit + time.Millisecond, api.FateDelayed},
		"its region took it for overdue":       {results['l'], limit, api.FateDelayed},
		"it arrives after its deadline":        {Result{Outcome: probes.Late}, limit, api.FateDelayed},
		"it is overdue before its deadline":    {results['h'], 0, api.FateAwaited},
		"it is refused":                        {results['x'], 0, api.FateFailed},
		"it cannot be fetched":                 {unfetched, 0, api.FateFailed},
		"our password is refused":              {results['p'], 0, api.FateSetAside},
		"it failed before our port closed":     {beforeRestart(probes.Lost), 0, api.FateMissing},
		"its delay may then be our port's":     {beforeRestart(probes.Late), time.Hour, api.FateSetAside},
		"it was overdue when the search ended": {results['k'], 0, api.FateMissing},
		"it was not overdue then":              {unseen, 0, api.FateUnknown},
		"the monitor stopped while sending it": {interrupted, 0, api.FateUnknown},
	} {
		if got := (Canary{Sent: noon, Result: c.result, Latency: c.latency}).Fate(limit, Watch{}); got != c.want {
			t.Errorf("%s: the fate is %q, want %q", name, got, c.want)
		}
	}
}

// Each mark is a day here. The count is of the second to the fourth, and is made on the tenth.
func TestCountScheduled(t *testing.T) {
	for name, c := range map[string]struct {
		mail string
		want api.Mail
	}{
		"only the mail of that time counts":       {".........", api.Mail{Sent: 3, OnTime: 3}},
		"scans and pauses are no mail":            {".uo......", api.Mail{Sent: 1, OnTime: 1}},
		"each message is lost after its own week": {"mmmmm....", api.Mail{Sent: 3, Lost: 2, Missing: 1}},
	} {
		w := Watch{Now: noon.Add(9 * roster.Day), Lanes: Summarize(readMarks(t, Lane{}, c.mail, roster.Day))}
		if got := w.CountScheduled(noon.Add(roster.Day), noon.Add(4*roster.Day)); got != c.want {
			t.Errorf("%s: the count of %s is %+v, want %+v", name, c.mail, got, c.want)
		}
	}
}
