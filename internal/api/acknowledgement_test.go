package api

import (
	"slices"
	"testing"
	"time"
)

func TestWhichAcknowledgementCoversTheSecondAlert(t *testing.T) {
	raised := time.Date(2027, 1, 1, 9, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		Event
		want bool
	}{
		"one of the first, a moment before": {Event{What: Acknowledged, LastAlert: 1, At: raised.Add(-time.Second)}, false},
		"its own":                           {Event{What: Acknowledged, LastAlert: 2, At: raised}, true},
		"one of the third":                  {Event{What: Acknowledged, LastAlert: 3, At: raised.Add(time.Hour)}, true},
		"a pager's, by a slow clock":        {Event{What: Acknowledged, At: raised.Add(-time.Second)}, true},
		"a pager's, long before":            {Event{What: Acknowledged, At: raised.Add(-time.Hour)}, false},
		"a note":                            {Event{What: Note, At: raised}, false},
	} {
		if _, got := (Incident{Timeline: []Event{c.Event}}).FindAcknowledgement("", 2, raised); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestTheTimelineShowsTheLastAlertAndItsFirstAcknowledgement(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	in := Incident{Timeline: []Event{
		{What: Alerted, AlertNumber: 2, At: at(110)},
		{What: Alerted, AlertNumber: 2, At: at(100)},
		{What: Alerted, AlertNumber: 2, At: at(120)},
		{What: Alerted, At: at(10), Via: "pager"},
		{What: Ticketed, AlertNumber: 3, At: at(130), Via: "desk"},
		{What: Acknowledged, At: at(40), By: "a minute early"},
		{What: Acknowledged, At: at(150), By: "second"},
		{What: Acknowledged, At: at(41), By: "first"},
		{What: Acknowledged, At: at(160), By: "third"},
	}}

	if number, raised := in.LastAlert(); number != 2 || !raised.Equal(at(100)) {
		t.Errorf("the last alert is number %d of second %d, want 2 of 100", number, raised.Unix())
	}
	if e, _ := in.FindAcknowledgement("", 2, at(100)); e.By != "first" {
		t.Errorf("its acknowledgement is %q, want the first", e.By)
	}
	if got := Names(in.AlertedThrough([]string{"desk", "pager", "other"})); got != "pager" {
		t.Errorf("alerted through %s, want only the pager", got)
	}
	if (Incident{Alerted: at(10), Closed: at(20)}).HasOpenAlert() {
		t.Error("a closed incident has an open alert")
	}
}

func TestAnAcknowledgementCoversTheDestinationsThatWereDue(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	for name, c := range map[string]struct {
		tried, accepted, acknowledged int // in seconds after the pager's alert
		isCovered                     bool
	}{
		"alerted before":               {500, 500, 600, true},
		"alerted later":                {900, 900, 600, false},
		"alerted half a minute later":  {630, 630, 600, false},
		"waiting for its turn":         {612, 612, 600, true},
		"due before, but busy":         {500, 900, 600, true},
		"due later, and busy":          {700, 900, 600, false},
		"due with the pager, but slow": {45, 45, 1, true},
		"due a minute after the pager": {60, 60, 1, false},
	} {
		for way, lastAlert := range map[string]int{"at the pager": 0, "at the monitor": 1} {
			in := Incident{Timeline: []Event{
				{What: Alerted, Via: "pager", At: at(0)},
				{What: Alerted, Via: "room", At: at(c.accepted + 300)}, // a second coordinator repeats it
				{What: Alerted, Via: "room", At: at(c.accepted), FirstAttempt: at(c.tried)},
				{What: Acknowledged, At: at(c.acknowledged), LastAlert: lastAlert},
			}}
			var want []string
			if !c.isCovered {
				want = []string{"room"}
			}
			if got := in.ListUnacknowledged(); !slices.Equal(got, want) {
				t.Errorf("%s, %s: %v are unacknowledged, want %v", name, way, got, want)
			}
		}
	}
}

func TestAPagerThatIsAlertedLaterStillRings(t *testing.T) {
	in := Incident{Timeline: []Event{
		{What: Alerted, Via: "first", At: time.Unix(0, 0)},
		{What: Acknowledged, At: time.Unix(100, 0)},
		{What: Alerted, Via: "second", At: time.Unix(600, 0)},
		{What: Acknowledged, At: time.Unix(700, 0), LastAlert: 1},
	}}
	if got := Names(in.SelectRinging([]string{"first", "second", "third"})); got != "second" {
		t.Errorf("%s ring, want only the second", got)
	}
}
