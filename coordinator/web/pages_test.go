package web

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// wantPage checks that a page's markup or text holds each string.
func wantPage(t *testing.T, f fixed, path string, wants ...string) {
	t.Helper()
	code, body, head := get(t, Handler(f, Options{
		Buttons: []Button{{"Hold", "/demo/hold"}},
		Support: map[string]string{"microsoft": "555 0100"},
	}), path)
	if code != 200 {
		t.Fatalf("status of GET %s = %d, want 200:\n%s", path, code, body)
	}
	wantTexts(t, "Content-Security-Policy of "+path, head.Get("Content-Security-Policy"),
		[]string{"default-src 'none'"}, "unsafe")
	text := strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(body, "")), " ")
	for _, want := range wants {
		if !strings.Contains(body+text, want) {
			t.Errorf("GET %s: want %q in its markup or text, got the text:\n%s", path, want, text)
		}
	}
}

func TestPagesTellTheOutage(t *testing.T) {
	f := outage()
	in := f.status.Incidents[0]
	wantPage(t, f, "/", wording.Headline(in), wording.MailSummary(in.Tally),
		"Affected inbound", "eu: stuck (stage delivery, since 09:58:30)",
		"us: unknown: not reporting",
		"Runbook", `action="/demo/hold"`, "control web fails: &lt;refused&gt; (for 1 h)")
	wantPage(t, f, "/public/", "99.93 % uptime over 24 hours")
	wantPage(t, f, "/incidents/"+in.ID, wording.Headline(in), wording.MailSummary(in.Tally),
		"3 of 5 &lt;regions&gt;", "9 test messages", "The history cannot be read")
	if code, _, _ := get(t, Handler(whole()), "/incidents/delivery/acme/4"); code != 404 {
		t.Errorf("status of the page of an unknown incident = %d, want 404", code)
	}

	f.status.Incidents[0].OnlyUnreadable = true
	f.status.Incidents[0].Mail.Failed = 0
	wantPage(t, f, "/", "Is mail lost?Not known")
	wantPage(t, f, "/public/", "Is email lost?Not known")

	f = outage()
	f.status.Services[0].State, f.status.Services[0].Waits = api.Recovering, "waiting until 10:08 UTC for it to stay up"
	wantPage(t, f, "/", "Mail is working again for inbound", "It is waiting until 10:08 UTC", "inbound: mail was stuck")
	wantPage(t, f, "/public/", "inbound is working again", "Who was affected", "inbound was stuck")
}

func TestPagesTellFurtherAlerts(t *testing.T) {
	f := outage()
	in := &f.status.Incidents[0]
	wantPage(t, f, "/", "no alert was sent")

	alert := func(minutesAgo time.Duration, number int) {
		at := f.status.Now.Add(-minutesAgo * time.Minute)
		in.Timeline = append(in.Timeline,
			api.Event{At: at.Add(time.Second), What: api.Alerted, AlertNumber: number, Via: "chat"},
			api.Event{At: at, What: api.Alerted, AlertNumber: number, Via: "pager"})
	}

	in.Alerted = f.status.Now.Add(-50 * time.Minute)
	alert(50, 0)
	wantPage(t, f, "/", "alert sent at 09:10:00<")

	alert(20, 2)
	wantPage(t, f, "/", "alert sent at 09:10:00, and again at 09:40:00<")
	wantPage(t, f, "/incidents/"+in.ID, "alert sent at 09:10:00, and again at 09:40:00<")

	alert(5, 3)
	wantPage(t, f, "/", "3 alerts sent, the first at 09:10:00 and the last at 09:55:00<")
}

func TestEachStateHasAnAnswer(t *testing.T) {
	for state, want := range map[api.State][2]string{
		api.Up:        {"Mail is working", "Email works"},
		api.Unknown:   {"There is no result yet for a and c", "It is unknown whether email works for a and c"},
		api.Suspected: {"Checking a possible problem with a and c", "No lasting problem is known"},
		api.Regional:  {"Mail is working, but test messages fail from", "Email works"},
		api.Blind:     {"The monitor cannot test a and c", "It is unknown whether email works for a and c"},

		api.NotConfirmed: {"It is unknown whether mail works for a and c", "It is unknown whether email works for a and c"},
	} {
		t.Run(string(state), func(t *testing.T) {
			f := fixed{
				status: api.Status{
					Services: []api.Service{{Name: "a", State: state}, {Name: "b", State: api.Up}, {Name: "c", State: state}},
				},
			}
			wantPage(t, f, "/", want[0])
			wantPage(t, f, "/public/", want[1])
		})
	}
}

func TestOutageComesFirstAndHidesNoBlindness(t *testing.T) {
	f := outage()
	f.status.Services = append([]api.Service{{Name: "a", State: api.Up}, {Name: "b", State: api.Blind}},
		f.status.Services...)
	wantPage(t, f, "/", "<title>"+wording.Headline(f.status.Incidents[0]), "The monitor cannot test b")
}

func TestLatencyLineBreaksWhereNoMailArrived(t *testing.T) {
	now := outage().status.Now
	var samples []api.Sample
	for i, seconds := range []time.Duration{1, 1, 10, 0, 1} {
		samples = append(samples, api.Sample{At: now.Add(time.Duration(i-5) * time.Hour), Latency: seconds * time.Second})
	}
	line := drawLatency(timeAxis{samples[0].At, now}, []series{{samples: samples}}, nil).Lines[0]
	wantEqual(t, "path before the gap, which rises only at the slow sample", line.Path, "M0 50h.1L20 50H40V0")
	wantEqual(t, "dot of the single sample after the gap", line.Dots, "M80 50h.01")
}

func TestGoodNewsSaysWhatHasChanged(t *testing.T) {
	change := api.Incident{
		ID:       "change/acme/1",
		Subject:  "change/acme",
		Services: []string{"a"},
		Level:    api.LevelChange,
		State:    api.IncidentOpen,
		Summary:  "The MX records of a.test changed",
	}
	f := fixed{status: api.Status{Services: []api.Service{{Name: "a", State: api.Up}}, Incidents: []api.Incident{change}}}
	wantPage(t, f, "/", "<h1>Mail is working, with a warning for a", "The MX records of a.test changed", `hero slow`)
}

func TestGoodNewsSaysWhatIsNotWatched(t *testing.T) {
	const sentence = "Mail between a.test and the outside is not watched."
	f := fixed{status: api.Status{Services: []api.Service{{Name: "a", State: api.Up}}, NotWatched: []string{sentence}}}
	wantPage(t, f, "/", "<title>Mail is working, as far as it is monitored",
		"<h1>Mail is working, as far as it is monitored", sentence)
	wantPage(t, f, "/public/", "<title>Email works, as far as we monitor it",
		"<h1>Email works, as far as we monitor it")
}
