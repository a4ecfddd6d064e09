//go:build !race

package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// acrossAStepBack runs one host while its clock is two hours ahead, and then again with the right time. Virtual time cannot
// run backwards, so each part has a world of its own, and only the host's disk goes from the first to the second.
func acrossAStepBack(t *testing.T, ahead, beforeStart, afterwards func(*bubble)) {
	skipIfShort(t)
	t.Parallel()
	dir := t.TempDir()
	run := func(clock time.Duration, prepare, tale func(*bubble)) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(clock)
			playIn(t, dir, loneFile, func(b *bubble) {
				prepare(b)
				b.startUnproven(loneFile)
				tale(b)
			})
		})
	}

	run(3*time.Hour, both(), both((*bubble).awaitAllUp, ahead))
	run(time.Hour+20*time.Minute, beforeStart, afterwards)
}

func waiting(d time.Duration) func(*bubble) { return func(*bubble) { time.Sleep(d) } }

// Neither the arrivals, the excuses nor the incident that the host has dated in the future keep it from alerting.
func TestAnOutageAlertsAfterTheClockWasSetBack(t *testing.T) {
	outage := func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		b.Gateway.Release()
		b.awaitResolve()
	}

	for name, c := range map[string]struct {
		ahead func(*bubble)
		mail  string
	}{
		"inbound":                  {waiting(10 * time.Minute), mailsim.In},
		"outbound":                 {waiting(10 * time.Minute), mailsim.Out},
		"after an earlier outage":  {outage, mailsim.In},
		"outbound, after the same": {outage, mailsim.Out},
	} {
		t.Run(name, func(t *testing.T) {
			acrossAStepBack(t, c.ahead, setGateway(mailsim.Hold, c.mail), func(b *bubble) {
				b.within(7*time.Minute, "an alert", func() bool { return len(findAlerts(b.Pager, api.SubjectDelivery)) > 0 })
				b.restart("eu-west")
				time.Sleep(10 * time.Minute)
				if !b.Pager.Incidents()[0].Open() || b.Room.has("working again") {
					b.Fatalf("the outage is called over:\n%s", strings.Join(b.Room.Messages(), "\n\n"))
				}

				b.must(b.Heal())
				b.within(40*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
				b.oneOfEach(b.Pager)
			})
		})
	}
}

func TestAnOutageGoesOnWhileTheClockIsSetBack(t *testing.T) {
	refuse := (*bubble).closeSMTP
	acrossAStepBack(t, both(refuse, func(b *bubble) { b.awaitAlert(b.Pager, 1) }), refuse, func(b *bubble) {
		time.Sleep(time.Minute)
		for range 60 {
			b.within(0, "still down", b.state(api.Down, Outbound))
			time.Sleep(10 * time.Second)
		}

		b.must(b.Heal())
		b.within(20*time.Minute, "closed", b.state(api.Up))
		in, _ := b.coordinator("eu-west").Incident("delivery/acme/1")
		if in.Intermittent || in.Closed.Before(in.Opened) || in.Opened.Before(in.Onset) {
			b.Errorf("the incident: %+v", in)
		}
	})
}

// A running node starts again, which takes it through the corrections above. Its alert stays open meanwhile.
func TestANodeStartsAgainWhenItsClockIsSetBack(t *testing.T) {
	skipIfShort(t)
	inWorld(t, loneFile, func(b *bubble) {
		b.startUnproven(loneFile)
		b.awaitAllUp()
		h := b.Hosts["eu-west"]
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitAlert(b.Pager, 1)

		for _, c := range []struct {
			offset      time.Duration
			startsAgain bool
		}{{2 * time.Hour, false}, {2*time.Hour - time.Second, false}, {0, true}} {
			before := h.Parts().Node
			h.SetClockOffset(c.offset)
			time.Sleep(time.Minute)
			if startedAgain := h.Parts().Node != before; startedAgain != c.startsAgain {
				b.Errorf("with the clock %v ahead, it has started again: %t", c.offset, startedAgain)
			}
		}

		b.within(0, "still down", b.state(api.Down, Inbound))
		b.Gateway.Release()
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}
