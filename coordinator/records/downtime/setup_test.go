package downtime

import (
	"fmt"
	"testing"
	"time"
)

func TestWhatANewDomainInherits(t *testing.T) {
	for name, x := range map[string]struct {
		own           drawing
		isEstablished bool
		want          string
	}{
		"nothing before its first turn":        {drawing{"a@new|"}, false, "????????????"},
		"both from its first arrival on":       {drawing{"a@new|  ."}, false, "??...iii...."},
		"no outage from before that":           {drawing{"a@new|         ."}, false, "?????????..."},
		"uptime after a failure in the outage": {drawing{"a@new|  .", "b@new|      x"}, false, "??...iii...."},
		"no uptime once it cannot be tested":   {drawing{"a@new| .", "b@new|   a"}, false, "?..??iii????"},
		"nothing if it could never be tested":  {drawing{"a@new| a", "b@new|   a"}, true, "????????????"},
		"an old one inherits after a pause":    {drawing{"a@new|"}, true, "?????iii????"},
	} {
		t.Run(name, func(t *testing.T) {
			mail := x.own
			for i := range 15 {
				mail = append(mail, fmt.Sprintf("%c@old%d|.....xxx....", "abc"[i%3], i/3))
			}

			in := mail.input()
			in.Roster.Services[0].Interval = time.Hour
			in.IsEstablished = map[string]bool{"new": x.isEstablished}
			wantMinutes(t, x.own, draw(Measure(in)["new"]), x.want)
		})
	}
}
