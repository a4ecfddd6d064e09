//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

func pauseRelay(b *bubble) {
	b.Relay.Set(mailsim.RcptReply("554 5.0.0 Message rejected: Sending paused for this account"))
}

// reloadAll applies a change to relayFile that affects no test message.
func reloadAll(b *bubble) {
	b.rewrite(func(string) string {
		return edited(relayFile, "10.0.0.0/8", fmt.Sprintf("10.0.0.0/8, 192.0.2.%d/32", time.Now().Minute()))
	})
	_, err := b.Laptop.Apply(b.Context(), setup.Options{})
	b.must(err)
}

// knock has nine strangers open 30 silent connections each to every host's port 25, for one second. They all come at
// once, so the host must drop some before it can tell them from real senders.
func knock(b *bubble) {
	var strangers sync.WaitGroup
	for _, h := range b.Hosts {
		for i := range 9 * 30 {
			strangers.Go(func() {
				conn, err := b.Network.Dial(fmt.Sprintf("stranger%d.test", i%9))(b.Context(), "tcp", h.Name+":25")
				if err != nil {
					b.Error(err)
					return
				}
				time.Sleep(time.Second)
				conn.Close()
			})
		}
	}
	strangers.Wait()
}

// awaitOutboundAlert holds outbound mail, disturbs the monitor once a message is under way, and returns the alert.
func (b *bubble) awaitOutboundAlert(disturb func(*bubble)) string {
	b.Helper()
	began, earlier := time.Now(), len(b.Pager.RecordedCalls())
	b.Gateway.Set(mailsim.Hold, mailsim.Out)
	b.within(5*time.Minute, "a message under way", func() bool {
		outcomes, _ := b.countCanaries(Outbound)
		return outcomes[probes.InFlight] > 0
	})
	disturb(b)

	var text string
	b.within(9*time.Minute-time.Since(began), "the alert", func() bool {
		for _, call := range b.Pager.RecordedCalls()[earlier:] {
			if payload := string(call.Payload); call.Effect == "opened" && strings.Contains(payload, "outbound mail is") {
				text = payload
			}
		}
		return text != ""
	})
	return text
}

// countExcuses returns how many canaries of a service the hosts have set aside, by reason.
func (b *bubble) countExcuses(service string) map[string]int {
	counts := map[string]int{}
	for _, h := range b.Hosts {
		b.must(h.Parts().Journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
			if c.Service == service && c.SetAside != "" {
				counts[string(c.SetAside)]++
			}
		}))
	}
	return counts
}

// Port 25 is open in all of these. Each outage is played twice, since an excuse of the first must not cover the second.
func TestNoOutboundOutageIsExcusedWithoutEvidence(t *testing.T) {
	t.Parallel()
	const hostsToo = "the monitor's own hosts, " + either
	nothing := func(*bubble) {}
	for name, x := range map[string]struct {
		before, during func(*bubble)
		suspects       string
	}{
		"the relay has paused our account": {pauseRelay, nothing, hostsToo},
		"the relay is down":                {stopRelay, nothing, hostsToo},
		"the hosts reload":                 {nothing, reloadAll, "Acme, or where"},
		"strangers knock at port 25":       {nothing, knock, "Acme, or where"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, relayFile, func(b *bubble) {
				for range 2 {
					b.must(b.Heal())
					time.Sleep(5 * time.Minute)
					b.awaitResolve()

					x.before(b)
					if alert := b.awaitOutboundAlert(x.during); !strings.Contains(alert, "The fault is at "+x.suspects) {
						b.Errorf("the alert says %s, want the suspects %q", alert, x.suspects)
					}
					time.Sleep(4 * time.Minute) // a ticket about the port would be sent by now
				}
				if excuses := b.countExcuses(Outbound); len(excuses) > 0 {
					b.Errorf("test messages were set aside: %v", excuses)
				}
				if b.Room.has(portTicket) {
					b.Errorf("a ticket blames a port that is open:\n%s", strings.Join(b.Room.Messages(), "\n"))
				}
			})
		})
	}
}

func TestAnEmptyReserveIsShownAndExcusesNothing(t *testing.T) {
	file := edited(relayFile, "relay:     {", "relay:     {daily_limit: 100, ")
	inBubble(t, file, func(b *bubble) {
		const warning = "the daily limit on what relay sends has no reserve left for follow-up messages, so an alert would come later"
		isShown := func() bool {
			return strings.Count(fmt.Sprint(b.coordinator("eu-west").Status().Nodes), warning) == len(allRegions)
		}

		time.Sleep(5 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.within(2*time.Hour, "empty reserves", isShown)
		b.must(b.Heal())
		b.awaitResolve()

		b.awaitOutboundAlert(func(*bubble) {})
	})
}

func TestAnExcuseDuringAnOutageIsNoRecovery(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		time.Sleep(5 * time.Minute)
		b.awaitOutboundAlert(func(*bubble) {})
		time.Sleep(time.Minute)

		closePorts(allRegions...)(b)
		time.Sleep(20 * time.Minute)
		if !b.Pager.Incidents()[0].Open() {
			b.Error("the alert is resolved")
		}
		if !b.Room.has("The monitor cannot tell, because too few regions can test it") {
			b.Errorf("nobody is told that the monitor cannot tell:\n%s", strings.Join(b.Room.Messages(), "\n"))
		}
		for _, in := range b.coordinator("eu-west").Incidents() {
			if spans := in.SpansOf(Outbound); in.IsDelivery() && spans[len(spans)-1].State != api.Unknown {
				b.Errorf("the time since the ports closed is not unknown: %+v", spans)
			}
		}

		b.must(b.Heal())
		b.awaitResolve()
	})
}
