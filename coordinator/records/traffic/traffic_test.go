package traffic

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/probes"
)

var start = time.Date(2026, 12, 14, 0, 0, 0, 0, time.UTC)

func at(minute int) time.Time { return start.Add(time.Duration(minute) * time.Minute) }

func minutes(from, to int) api.Range { return api.Range{From: at(from), To: at(to)} }

// Results of a test message.
var (
	onTime   = downtime.Result{Outcome: probes.Delivered}
	late     = downtime.Result{Outcome: probes.Delivered, HasFailed: true}
	refused  = downtime.Result{Outcome: probes.Failed, HasFailed: true}
	overdue  = downtime.Result{Outcome: probes.InFlight, HasFailed: true}
	underWay = downtime.Result{Outcome: probes.InFlight}
	cutOff   = downtime.Result{Outcome: probes.Failed, SetAside: excuse.Network}
	followUp = downtime.Result{Outcome: probes.Failed, HasFailed: true, Confirm: true}
)

func sent(minute int, r downtime.Result, seconds time.Duration) downtime.Canary {
	return downtime.Canary{ID: probes.NewID(), Region: "eu", Sent: at(minute), Result: r, Latency: seconds * time.Second}
}

// recorded is a service with its canaries.
type recorded struct {
	Service
	Canaries []downtime.Canary
}

func serviceOf(canaries ...downtime.Canary) recorded {
	return recorded{Service{Name: "mail", Watch: downtime.Watch{Lanes: downtime.Summarize(canaries)}}, canaries}
}

func drawLanes(r api.Range, services ...recorded) api.DirectionTraffic {
	lanes := NewLanes(r)
	for _, s := range services {
		for _, c := range s.Canaries {
			lanes.Add(s.Service, c)
		}
	}
	return lanes.Draw()
}

func findSamples(canaries []downtime.Canary, step, interval time.Duration) []api.Sample {
	sampler := Sampler{Step: step, Interval: interval}
	for _, c := range canaries {
		sampler.Add(c)
	}
	return sampler.Samples()
}

func TestFiguresLeaveOutFollowUpsAndMessagesUnderWay(t *testing.T) {
	s := serviceOf(sent(0, onTime, 2), sent(2, onTime, 4), sent(4, late, 90), sent(5, followUp, 0), sent(6, refused, 0),
		sent(7, underWay, 0), sent(8, cutOff, 0), sent(10, overdue, 0), sent(12, underWay, 0))
	s.Watch.Now = at(13)
	spans := []downtime.Span{
		{From: at(0), To: at(4), State: downtime.Up},
		{From: at(4), To: at(5), State: downtime.Degraded},
		{From: at(5), To: at(6), State: downtime.Losing},
		{From: at(6), To: at(10), State: downtime.Down, Incident: "outage"},
		{From: at(10), To: at(13), State: downtime.Unknown},
	}

	counter := Counter{Service: s.Service}
	for _, c := range s.Canaries {
		counter.Add(c)
	}
	got := counter.Count(minutes(0, 13), spans)
	want := api.DirectionTraffic{
		Spans: []api.IncidentSpan{
			{Span: api.Span{From: at(4), To: at(6), State: api.Degraded, Minutes: 2, Down: 1}},
			{Span: api.Span{From: at(6), To: at(10), State: api.Down, Minutes: 4, Down: 4}, Incident: "outage"},
			{Span: api.Span{From: at(10), To: at(13), State: api.Unknown, Minutes: 3}},
		},
		Uptime:      api.Uptime{Watched: 10 * time.Minute, Down: 5 * time.Minute, Unknown: 3 * time.Minute},
		Mail:        api.Mail{Sent: 5, OnTime: 2, Delayed: 1, Failed: 1, Awaited: 1, SetAside: 1, Longest: 90 * time.Second},
		NoResult:    1,
		Median:      4 * time.Second,
		P95:         90 * time.Second,
		LastArrival: at(4).Add(90 * time.Second),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Count (-want +got):\n%s", diff)
	}
}

func TestPercentilesAreByNearestRank(t *testing.T) {
	percentile := func(milliseconds []time.Duration, p int) time.Duration {
		var l downtime.Latencies
		for _, n := range milliseconds {
			l.Add(n * time.Millisecond)
		}
		return l.Percentile(p) / time.Millisecond
	}
	var values []time.Duration
	for i := range 20 {
		values = append(values, time.Duration(i+1))
	}
	got := []time.Duration{percentile(values, 50), percentile(values, 95), percentile(values[:19], 95), percentile(nil, 50)}
	if want := []time.Duration{10, 19, 19, 0}; !slices.Equal(got, want) {
		t.Errorf("the median and 95th percentile of 1 to 20, the latter of 1 to 19, and of nothing = %d, want %d", got, want)
	}
}

func TestAMessageOfAnIncidentIsLateIfTheIncidentSaysSo(t *testing.T) {
	in := api.Incident{Onset: at(10)}
	in.MailUntil = at(20)
	in.MailByService = map[string]api.Mail{"mail": {DelayedAfter: 12 * time.Second}}
	s := Service{Name: "mail", Incidents: []api.Incident{in}}

	for minute, want := range map[int]api.Fate{9: api.FateOnTime, 10: api.FateDelayed, 20: api.FateOnTime} {
		if got := s.Describe(sent(minute, onTime, 20)).Fate; got != want {
			t.Errorf("a message of minute %d that took 20 s is %q, want %q", minute, got, want)
		}
	}
}

// However many messages there are, each is counted in one bar, and no bar hides a worse message than it shows.
func TestBarsHideNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		length := rapid.SampledFrom([]int{120, 1440, 7 * 1440, 90 * 1440}).Draw(t, "minutes")
		results := rapid.SampledFrom([]downtime.Result{onTime, onTime, late, refused, overdue, underWay, cutOff, followUp})
		services := make([]recorded, rapid.IntRange(1, 2).Draw(t, "services"))
		var all []api.Canary
		for i := range services {
			n := rapid.SampledFrom([]int{0, 20, maxBars, 3 * maxBars}).Draw(t, "messages")
			for _, minute := range slices.Sorted(slices.Values(rapid.SliceOfN(rapid.IntRange(0, length-1), n, n).Draw(t, "sent"))) {
				c := sent(minute, results.Draw(t, "result"), 0)
				services[i].Canaries = append(services[i].Canaries, c)
				all = append(all, services[i].Describe(c))
			}
		}

		drawn := drawLanes(minutes(0, length), services...)
		bars := drawn.Lanes["eu"].Bars
		if hasSlots := drawn.Slot > 0; hasSlots != (len(all) > maxBars) || len(bars) > maxBars {
			t.Fatalf("%d messages give %d bars, with slots of %v", len(all), len(bars), drawn.Slot)
		}

		counted := 0
		for _, b := range bars {
			counted += b.Count
			for _, c := range all {
				if drawn.Slot > 0 && c.Sent.Truncate(drawn.Slot).Equal(b.Sent.Truncate(drawn.Slot)) && c.IsWorseThan(b.Canary) {
					t.Fatalf("the bar %+v hides %+v", b, c)
				}
			}
		}
		if counted != len(all) {
			t.Fatalf("the bars stand for %d messages, want %d", counted, len(all))
		}
	})
}

func TestTheWorstOfASlot(t *testing.T) {
	s := serviceOf(sent(0, underWay, 0), sent(0, cutOff, 0), sent(0, onTime, 2), sent(0, onTime, 9), sent(0, late, 60),
		sent(0, refused, 0), sent(0, overdue, 0))
	for i := 1; i < len(s.Canaries); i++ {
		better, worse := s.Describe(s.Canaries[i-1]), s.Describe(s.Canaries[i])
		if !worse.IsWorseThan(better) || better.IsWorseThan(worse) {
			t.Errorf("want %+v to be worse than %+v", worse, better)
		}
	}
}

func TestGapsAreOneRegionsOwn(t *testing.T) {
	off := downtime.Result{IsScan: true, SetAside: excuse.Off}
	unreadable := downtime.Result{IsScan: true, HasFailed: true}
	elsewhere := sent(25, onTime, 3)
	elsewhere.Region = "us"
	s := serviceOf(sent(-30, off, 35*60), sent(20, cutOff, 0), elsewhere, sent(27, cutOff, 0), sent(34, onTime, 3),
		sent(41, cutOff, 0), sent(60, unreadable, 600))

	lanes := drawLanes(minutes(0, 120), s).Lanes
	want := []api.Gap{
		{Range: minutes(0, 5), Excuse: excuse.Off},
		{Range: minutes(20, 27), Excuse: excuse.Network},
		{Range: minutes(41, 41), Excuse: excuse.Network},
		{Range: minutes(60, 70)},
	}
	if diff := cmp.Diff(want, lanes["eu"].Gaps); diff != "" {
		t.Errorf("gaps of eu (-want +got):\n%s", diff)
	}
	if len(lanes["eu"].Bars) != 4 || lanes["us"].Gaps != nil {
		t.Errorf("got %+v, want four bars for eu and no gap for us", lanes)
	}
}

func TestADelayIsDrawnWhenTheDelayedMessageWasSent(t *testing.T) {
	canaries := []downtime.Canary{
		sent(1, onTime, 4), sent(11, late, 500), sent(13, late, 400), // the outage begins late in this step
		sent(16, overdue, 0), sent(17, followUp, 0),
		sent(31, onTime, 5), sent(44, underWay, 0),
		sent(300, onTime, 6), // after a pause
	}
	want := []api.Sample{
		{At: at(13), Latency: 400 * time.Second},
		{At: at(16)},
		{At: at(31), Latency: 5 * time.Second},
		{At: at(31)},
		{At: at(300), Latency: 6 * time.Second},
	}
	if diff := cmp.Diff(want, findSamples(canaries, 15*time.Minute, 2*time.Minute)); diff != "" {
		t.Errorf("samples (-want +got):\n%s", diff)
	}
}

func TestALineOfRareMessagesIsUnbroken(t *testing.T) {
	canaries := []downtime.Canary{sent(0, onTime, 4), sent(240, onTime, 4), sent(480, onTime, 4)}
	if got := findSamples(canaries, 15*time.Minute, 4*time.Hour); len(got) != 3 {
		t.Errorf("samples of a message every four hours = %v, want three, and no break", got)
	}
}

// With `interval: 10s`, one look at 90 days once took 520 MB.
func TestNinetyDaysOfMessagesTakeLittleMemory(t *testing.T) {
	r := minutes(0, 90*1440)
	lanes, counter, sampler := NewLanes(r), Counter{}, Sampler{Step: SlotOf(r), Interval: 10 * time.Second}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for c := sent(0, onTime, 0); c.Sent.Before(r.To); c.Sent = c.Sent.Add(10 * time.Second) {
		c.Latency = (c.Latency + time.Millisecond) % (10 * time.Second)
		lanes.Add(Service{}, c)
		counter.Add(c)
		sampler.Add(c)
	}
	runtime.ReadMemStats(&after)

	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 10<<20 {
		t.Errorf("the messages have taken %d MB, want at most 10", allocated>>20)
	}
	if bars := lanes.Draw().Lanes["eu"].Bars; len(bars) != 90 || bars[89].Count != 8640 {
		t.Errorf("got %d bars, want 90 of 8,640 messages each", len(bars))
	}
}

func TestDeliveryTimesAreThoseOfScheduledMessages(t *testing.T) {
	outage := api.Incident{Subject: "delivery/acme", Services: []string{"mail"}, Onset: at(10)}
	s := Service{Name: "mail", Incidents: []api.Incident{outage}}
	last := sent(30, downtime.Result{Outcome: probes.Delivered, Confirm: true}, 60)
	last.Waited = 2 * time.Minute
	canaries := []downtime.Canary{last}
	for i := range 20 {
		c := sent(i, onTime, time.Duration(i+1))
		canaries = append(canaries, c, sent(i, last.Result, 100),
			sent(i, downtime.Result{Outcome: probes.Delivered, SetAside: excuse.Port}, 200),
			sent(i, downtime.Result{Outcome: probes.Delivered, IsScan: true}, 3000))
	}

	counter, group := Counter{Service: s}, NewGroup(minutes(0, 120))
	for _, c := range canaries {
		counter.Add(c)
		c.Route = c.ID.String()
		group.Add(s, c)
	}

	want := api.DirectionTraffic{LastArrival: at(33)}
	want.Median, want.P95, want.Usual = 10*time.Second, 19*time.Second, 5*time.Second
	if diff := cmp.Diff(want, counter.Count(minutes(0, 120), nil)); diff != "" {
		t.Errorf("messages of 1 to 20 s, of which the last ten were in an outage (-want +got):\n%s", diff)
	}
	if got := group.Draw(); got.Usual != want.Usual || got.Slot != 2*time.Minute {
		t.Errorf("a group usually takes %v and has slots of %v, want 5 s and 2 min", got.Usual, got.Slot)
	}
}

func TestAMessageHasNoResultOnlyAfterItsDeadline(t *testing.T) {
	c := sent(0, underWay, 0)
	for name, x := range map[string]struct {
		summarized recorded
		age        time.Duration
		want       int
	}{
		"at the deadline":         {serviceOf(c), 5 * time.Minute, 0},
		"after it":                {serviceOf(c), 5*time.Minute + time.Second, 1},
		"before it is summarized": {serviceOf(), time.Hour, 0},
	} {
		counter := Counter{Service: x.summarized.Service}
		counter.Watch.Now = c.Sent.Add(x.age)
		counter.Add(c)
		if got := counter.Count(minutes(0, 60), nil); got.NoResult != x.want || got.Mail != (api.Mail{}) {
			t.Errorf("%s: %d have no result beside %+v, want %d beside nothing", name, got.NoResult, got.Mail, x.want)
		}
	}
}

func TestABarHasTheFactsOfItsMessage(t *testing.T) {
	c := sent(3, downtime.Result{Outcome: probes.InFlight, Confirm: true, SetAside: excuse.Clock}, 7)
	c.Route = "relay"
	want := api.Canary{
		ID: c.ID, Service: "mail", Region: "eu", Route: "relay", Sent: at(3),
		Fate: api.FateSetAside, Latency: 7 * time.Second, IsFollowUp: true, SetAside: excuse.Clock,
	}
	if diff := cmp.Diff(want, serviceOf().Describe(c)); diff != "" {
		t.Errorf("Describe (-want +got):\n%s", diff)
	}
}

func TestTheTroubleOfTwoIncidentsStaysApart(t *testing.T) {
	got := listTrouble([]downtime.Span{
		{From: at(0), To: at(4), State: downtime.Down, Incident: "first"},
		{From: at(4), To: at(6), State: downtime.Down, Incident: "second"},
		{From: at(6), To: at(9), State: downtime.Degraded, Incident: "second"},
	})
	if len(got) != 3 {
		t.Errorf("got %+v, want all three spans", got)
	}
}

func TestTheSlotsOfEachPeriod(t *testing.T) {
	for length, want := range map[int]time.Duration{
		2: 10 * time.Second, 120: time.Minute, 121: 2 * time.Minute,
		1440: 15 * time.Minute, 7 * 1440: 2 * time.Hour, 90 * 1440: 24 * time.Hour,
	} {
		r := minutes(7, 7+length)
		slots := divide(r, time.UTC)
		if got, end := slots[1].Length(), slots[len(slots)-1].To; got != want || !end.Equal(r.To) {
			t.Errorf("%d minutes have slots of %v until %v, want %v until %v", length, got, end, want, r.To)
		}
	}
}

func TestGapsAreJoinedIfTheyAreNearAndHaveOneReason(t *testing.T) {
	unreadable := downtime.Result{IsScan: true, HasFailed: true}
	wrongClock := downtime.Result{Outcome: probes.Failed, SetAside: excuse.Clock}
	s := serviceOf(sent(-9, unreadable, 60), sent(10, unreadable, 600), sent(12, unreadable, 60),
		sent(21, unreadable, 60), sent(24, unreadable, 6000),
		sent(30, cutOff, 0), sent(32, downtime.Result{IsScan: true}, 0), sent(35, cutOff, 0), sent(36, wrongClock, 0))
	other := serviceOf(sent(50, wrongClock, 0))
	other.Name = "other"

	want := []api.Gap{
		{Range: minutes(10, 22)},
		{Range: minutes(24, 120)},
		{Range: minutes(30, 35), Excuse: excuse.Network},
		{Range: minutes(36, 36), Excuse: excuse.Clock},
		{Range: minutes(50, 50), Excuse: excuse.Clock},
	}
	if diff := cmp.Diff(want, drawLanes(minutes(0, 120), s, other).Lanes["eu"].Gaps); diff != "" {
		t.Errorf("gaps (-want +got):\n%s", diff)
	}
}

func TestALineBreaksOnlyAfterAStepAndThreeIntervals(t *testing.T) {
	canaries := []downtime.Canary{
		sent(1, refused, 9), sent(2, refused, 9), sent(3, onTime, 4),
		sent(24, onTime, 0),
		sent(46, onTime, 6), sent(61, underWay, 0),
	}
	want := []api.Sample{
		{At: at(3), Latency: 4 * time.Second},
		{At: at(24), Latency: time.Millisecond},
		{At: at(24)},
		{At: at(46), Latency: 6 * time.Second},
	}
	if diff := cmp.Diff(want, findSamples(canaries, 15*time.Minute, 2*time.Minute)); diff != "" {
		t.Errorf("samples (-want +got):\n%s", diff)
	}
}
