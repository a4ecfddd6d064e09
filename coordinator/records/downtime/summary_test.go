package downtime

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/api"
	"mailquorum/probes"
)

func TestASummaryKeepsEachCanary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		_, marks, _ := strings.Cut(drawMail(t, "a", ".....--xla")[0], "|")
		var want api.Mail
		canaries := readMinutes(t, marks)
		for i := range canaries {
			canaries[i].Confirm = rapid.Bool().Draw(t, "follow-up")
			if c := canaries[i]; !c.Confirm && c.Sent.Before(minute(25)) {
				want = want.Add(c.Fate(time.Hour, Watch{}), c.Latency)
			}
		}

		if got := (Watch{Lanes: Summarize(canaries)}).CountScheduled(noon, minute(25)); got != want {
			t.Fatalf("count of the scheduled canaries of 25 minutes, from their summary = %+v, want %+v", got, want)
		}
	})
}

func TestAMessageThatIsReleasedInTimeDoesNotEndAHoldEarly(t *testing.T) {
	canaries := readMinutes(t, ".hhh^.")
	released := Canary{
		Region:  "a",
		Sent:    minute(4).Add(-25 * time.Second),
		Latency: 25 * time.Second,
		Result:  Result{Outcome: probes.Delivered},
	}

	series := Summarize(slices.Insert(canaries, 4, released))[0].Series
	for _, r := range series {
		if r.First == released.Sent.UnixMilli() && r.Latency == released.Latency.Milliseconds() {
			return
		}
	}
	t.Errorf("series in the summary = %+v, want one for the released message, with First %d and Latency %d",
		series, released.Sent.UnixMilli(), released.Latency.Milliseconds())
}

// A message that is still trying to connect at the repair arrives within its usual time.
func TestTheLastAttemptOfARefusalEndsItWhenItArrives(t *testing.T) {
	in := drawing{"a|.xxxx--."}.input(t)
	last := Canary{
		Region:  "a",
		Sent:    minute(5).Add(-10 * time.Second),
		Latency: 25 * time.Second,
		Result:  Result{Outcome: probes.Delivered},
	}
	in.Lanes["mail"] = Summarize(slices.Insert(readMinutes(t, ".xxxx--."), 5, last))

	if got, want := draw(Measure(in)["mail"]), ".####."; !strings.HasPrefix(got, want) {
		t.Errorf("minutes when refusals end with a slow arrival = %s, want them to begin with %s", got, want)
	}
}

func TestAHealthyDayTakesOneRunInEachLane(t *testing.T) {
	lanes := Summarize(readMinutes(t, strings.Repeat(".--", 480)))
	if len(lanes) != 1 || len(lanes[0].Series) != 1 {
		t.Errorf("summary of a healthy day on one route = %+v, want one lane with one series", lanes)
	}
}

// A summary may move a canary by a second, which no report shows.
func TestWhichCanariesShareASeries(t *testing.T) {
	for name, c := range map[string]struct {
		sent   []time.Duration // in milliseconds
		series int
	}{
		"any two set a pace":       {[]time.Duration{0, 777_000}, 1},
		"two of the same moment":   {[]time.Duration{0, 0}, 2},
		"a second late":            {[]time.Duration{0, 60_000, 121_000}, 1},
		"more than a second late":  {[]time.Duration{0, 60_000, 121_001}, 2},
		"a second early":           {[]time.Duration{0, 60_000, 119_000}, 1},
		"more than a second early": {[]time.Duration{0, 60_000, 118_999}, 2},
	} {
		var canaries []Canary
		for _, sent := range c.sent {
			canaries = append(canaries, Canary{Sent: noon.Add(sent * time.Millisecond), Result: results['.']})
		}
		if got := Summarize(canaries)[0].Series; len(got) != c.series {
			t.Errorf("%s: the series are %+v, want %d", name, got, c.series)
		}
	}
}

// Delivery times all differ, so keeping them would take a series for each canary. They matter only where an arrival may
// end some trouble. Each timely message here takes five seconds, and + marks the times that are kept.
func TestWhichDeliveryTimesASummaryKeeps(t *testing.T) {
	for name, c := range map[string]struct{ mail, want string }{
		"none on a healthy day":                 {".....", "-----"},
		"the first after a failure":             {".x...", "--+--"},
		"also after a message without a result": {".xw..", "---+-"},
		"none after a message set aside":        {".a...", "-----"},
		"all until a late message has arrived":  {"3....", "+++--"},
		"until the latest of several has":       {"41...", "++++-"},
		"a late message of the setup":           {"S....", "+----"},
	} {
		canaries := readMinutes(t, c.mail)
		for i, mark := range c.mail {
			if mark == '.' {
				canaries[i].Latency = 5 * time.Second
			}
		}

		got := ""
		for _, s := range Summarize(canaries)[0].Series {
			got += strings.Repeat(map[bool]string{true: "+", false: "-"}[s.Latency > 0], int(s.N))
		}
		if got != c.want {
			t.Errorf("%s: the times kept of %s are %s, want %s", name, c.mail, got, c.want)
		}
	}
}

func TestWhatASummaryKeepsOfARegionsCanary(t *testing.T) {
	const took = 40 * time.Second
	for name, c := range map[string]struct {
		canary  probes.Canary
		sent    time.Time
		latency time.Duration
	}{
		"late mail has its delivery time":        {probes.Canary{Outcome: probes.Late}, noon, took},
		"a bounce has none":                      {probes.Canary{Outcome: probes.Bounced}, noon, 0},
		"an unreadable mailbox has its length":   {probes.Canary{Outcome: probes.Failed, IsScan: true}, noon, took},
		"greylisting is not the provider's time": {probes.Canary{Greylisted: 5 * time.Minute}, minute(5), 0},
	} {
		c.canary.Sent, c.canary.Latency, c.canary.HasFailed = noon, took, true
		got := Summarize([]Canary{NewCanary("a", c.canary)})[0].Series[0]
		if got.First != c.sent.UnixMilli() || got.Latency != c.latency.Milliseconds() {
			t.Errorf("%s: the series is %+v, want it sent at %v with the latency %v", name, got, c.sent, c.latency)
		}
	}
}

func TestJoinedSummariesAreTheSummaryOfAllTheirMail(t *testing.T) {
	summarize := func(d drawing) []Lane { return d.input(t).Lanes["mail"] }
	earlier := drawing{"c/o|..", "a/s|..", "a/o:2|.."}
	later := drawing{"c/o|--xx", "b/o|--xx", "a/o:1,2|--xx"}

	got, want := Join(summarize(earlier), summarize(later)), summarize(slices.Concat(earlier, later))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("joined lanes:\ngot  %+v\nwant %+v", got, want)
	}
}

// The mail of an incident says nothing about what is usual. + marks the minutes of such mail.
func TestWhichCanariesAreInTrouble(t *testing.T) {
	ended := readIncident(t, "1", "-===")
	ended.Ended = minute(3)

	for name, c := range map[string]struct {
		incident api.Incident
		want     string
	}{
		"from the onset to the close":       {readIncident(t, "1", "-==="), "-+++-"},
		"until the closing votes, if known": {ended, "-++--"},
		"all since an open one began":       {readIncident(t, "1", "-=>"), "-++++"},
		"none for another service":          {readIncident(t, "1", "-===", "service=other"), "-----"},
		"none for the monitor's trouble":    {readIncident(t, "1", "-===", "subject=blind/acme"), "-----"},
	} {
		got := ""
		for _, canary := range readMinutes(t, ".....") {
			got += map[bool]string{true: "+", false: "-"}[canary.IsInTrouble(ourService, []api.Incident{c.incident})]
		}
		if got != c.want {
			t.Errorf("%s: the canaries in trouble are %s, want %s", name, got, c.want)
		}
	}
}
