package health

import (
	"testing"
	"time"
)

func TestARefusedPingIsOneTicket(t *testing.T) {
	s := newStage(t)
	s.Ping = Ping{IsUnknown: true}
	s.run(time.Hour)

	key := "dead-man/" + s.Self + "/20270306001"
	s.Ping = Ping{Refusal: "HTTP status 200: OK (not found)"}
	s.run(time.Hour, "trigger "+key)

	s.Ping = Ping{IsUnknown: true} // after a restart
	s.run(time.Hour)

	s.Ping = Ping{}
	s.run(time.Hour, "resolve "+key)
}
