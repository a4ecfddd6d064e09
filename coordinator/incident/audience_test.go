package incident

import (
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/wording"
)

// A customer whose alert was resolved gets it again only if Judge has its mail among Failing.
func TestADomainThatHasComeBackAloneDoesNotFailByInference(t *testing.T) {
	for name, c := range map[string]struct {
		own, tried  verdict.Latest
		wantFailing bool
	}{
		"it has not been tested":     {verdict.Latest{}, verdict.Latest{}, true},
		"only its mail has arrived":  {verdict.Latest{Delivered: minute(5)}, verdict.Latest{}, false},
		"its own mail fails again":   {verdict.Latest{Delivered: minute(5), Stuck: minute(7)}, verdict.Latest{}, true},
		"the whole group fails anew": {verdict.Latest{Delivered: minute(5)}, verdict.Latest{Delivered: minute(5)}, true},
	} {
		w := newWorld(t, defaults, "in .X{8}\nin2 .X{8}\nin3 .i{8}")
		w.playUntil(w.columns - 1)
		w.machine.verdict(nameService("in3")).Latest = c.own
		w.machine.verdict(nameService("in")).Latest = c.tried

		part := w.machine.Narrow([]string{nameService("in3")}, wording.Contacts{})
		s := part.Judge(api.AlertID{Subject: w.machine.Subject(), Epoch: 1})
		if (s.Failing != nil) != c.wantFailing || s.IsOver {
			t.Errorf("%s: the standing is %+v, want failing: %v", name, s, c.wantFailing)
		}
	}
}
