//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// withALowReserve plays the README's setup on one host. An on-and-off outage has used up most of the day's follow-ups,
// and is long over, so a test message that fails is not repeated before its next turn.
func withALowReserve(t *testing.T, tale func(b *bubble, h *Host, isTold func(text string) bool)) {
	skipIfShort(t)
	onOneHost(t, oneOutsideFile, func(b *bubble, h *Host) {
		time.Sleep(30 * time.Minute)
		for range 12 {
			b.Gateway.Set(mailsim.Hold)
			time.Sleep(4 * time.Minute)
			b.Gateway.Release()
			time.Sleep(6 * time.Minute)
		}
		time.Sleep(2 * time.Hour)

		known := len(b.Room.Messages())
		tale(b, h, func(text string) bool { return strings.Contains(strings.Join(b.Room.Messages()[known:], "\n"), text) })
		for _, text := range b.Room.Messages()[known:] {
			b.Logf("%.200q", text)
		}
	})
}

func loseNetwork(h *Host) {
	h.SetDown(true)
	time.Sleep(90 * time.Second)
	h.SetDown(false)
}

func TestAShortLossOfTheNetworkWakesNobodyAfterTheReserveIsLow(t *testing.T) {
	withALowReserve(t, func(b *bubble, h *Host, isTold func(string) bool) {
		for range 6 { // so that one of them meets a turn
			loseNetwork(h)
			time.Sleep(41 * time.Minute)
		}
		if isTold("The monitor cannot test") {
			b.Error("the host's own network has woken somebody")
		}
	})
}

func TestAStopAlertsAfterTheReserveIsLow(t *testing.T) {
	withALowReserve(t, func(b *bubble, h *Host, isTold func(string) bool) {
		b.Gateway.Set(mailsim.Hold)
		loseNetwork(h)
		loseNetwork(h)
		b.within(15*time.Minute, "the alert", func() bool { return isTold("Outage") })
	})
}

func TestClosedPortsAlertAfterTheReserveIsLow(t *testing.T) {
	withALowReserve(t, func(b *bubble, h *Host, isTold func(string) bool) {
		b.Network.Cut(h.Name, tenantHost, true)
		b.Network.Cut(h.Name, "mail.outside-1.test", true)
		loseNetwork(h)
		loseNetwork(h)
		b.within(20*time.Minute, "the alert", func() bool { return isTold("The monitor cannot test") })
	})
}
