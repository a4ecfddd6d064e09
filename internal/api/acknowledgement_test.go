package api

import (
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
		if _, got := (Incident{Timeline: []Event{c.Event}}).FindAcknowledgement(2, raised); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
