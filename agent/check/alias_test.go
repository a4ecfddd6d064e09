package check

import (
	"strings"
	"testing"
	"time"

	"mailquorum/agent"
	"mailquorum/internal/roster"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

func TestAReplacedAliasFailsTheCheck(t *testing.T) {
	for name, c := range map[string]struct {
		direction roster.Direction
		from      string
		isOK      bool
	}{
		"outbound mail from the alias":       {roster.Outbound, "canary@shop.test", true},
		"outbound mail from another domain":  {roster.Outbound, "canary@parent.test", false},
		"inbound mail from a relay's domain": {roster.Inbound, "canary@relay.test", true},
	} {
		t.Run(name, func(t *testing.T) {
			path := &roster.Path{Direction: c.direction, Routes: []roster.PathRoute{{Name: "route"}}}
			check := &run{opt: Options{Paths: []*roster.Path{path}}}
			sent := message.Message{From: "canary@shop.test", To: "box@outside.test"}
			seen := reader.Sighting{Header: []byte("From: <" + c.from + ">\r\n\r\n")}

			res := Result{Route: "route"}
			check.recordArrival(&res, agent.Route{Name: "route"}, sent, time.Time{}, seen)
			if res.OK != c.isOK || strings.Contains(res.Hint, "send from that alias") == c.isOK {
				t.Errorf("got %+v, want it to pass = %t, or else the remedy", res, c.isOK)
			}
		})
	}
}
