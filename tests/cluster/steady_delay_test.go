//go:build !race

package cluster

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// readPublicHeadline returns the sentence at the top of the public view.
func (b *bubble) readPublicHeadline() string {
	var public struct{ Status struct{ Description string } }
	b.must(json.Unmarshal(b.requestPage("/public/api/v2/status.json", "").Bytes(), &public))
	return public.Status.Description
}

// The gateway's queue delays every inbound message by 20 minutes, from the first minute to the last. None fails.
func TestASteadyDelayIsCalledADelay(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		time.Sleep(12 * time.Minute)
		b.Gateway.Set(mailsim.LateDelivery(20*time.Minute), mailsim.In)
		began := time.Now()
		alertedAfter := b.awaitRoomAlert().Sub(began)

		var wrong []string
		for time.Since(began) < 90*time.Minute {
			time.Sleep(time.Minute)
			if text := b.readPublicHeadline(); !strings.Contains(text, "stuck") && !strings.Contains(text, "delayed") {
				wrong = append(wrong, text)
			}
		}
		if len(wrong) > 5 {
			b.Errorf("for %d minutes, users read neither that email is stuck nor that it is delayed: %q", len(wrong), wrong)
		}
		for _, p := range b.findPosts("warning: *A region cannot test") {
			b.Errorf("all hosts are healthy, but the room reads: %.170q", p.Text)
		}

		// The words change neither who is woken nor the downtime.
		alerts := 0
		for _, in := range b.coordinator(measured).Incidents() {
			alerts += in.Alerts
		}
		a := b.inboundAccountOf(Domain)
		if alerts != 1 || alertedAfter > 5*time.Minute {
			b.Errorf("%d alerts, the first after %v; want one within five minutes", alerts, alertedAfter)
		}
		if a.Down < 35 || a.Down > 45 || a.Down+a.Degraded < 80 {
			b.Errorf("%d minutes down and %d degraded, want about 42 and 41", a.Down, a.Degraded)
		}
	})
}

// countWords has the gateway drop a share of the inbound mail for an hour, and pass the rest in some mode. It counts
// the minutes in which users read each word.
func (b *bubble) countWords(dropped float64, rest mailsim.Mode) (delayed, partly int) {
	time.Sleep(12 * time.Minute)
	random := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		for range 60 {
			b.Gateway.Set(rest, mailsim.In)
			if random.Float64() < dropped {
				b.Gateway.Set(mailsim.Drop, mailsim.In)
			}
			time.Sleep(time.Second)
		}

		text := b.readPublicHeadline()
		delayed += strings.Count(text, "delayed")
		partly += strings.Count(text, "partly failing")
	}
	return delayed, partly
}

func TestWordsForADelayWithoutLoss(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		if delayed, partly := b.countWords(0, mailsim.LateDelivery(20*time.Minute)); delayed == 0 || partly > 0 {
			b.Errorf("%d minutes delayed, %d partly failing", delayed, partly)
		}
	})
}

func TestWordsForALossWithoutDelay(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		if delayed, partly := b.countWords(0.3, mailsim.Normal); delayed > 0 || partly == 0 {
			b.Errorf("%d minutes delayed, %d partly failing", delayed, partly)
		}
	})
}

// The loss shows only once later mail has arrived.
func TestWordsForAHeavyLossBehindADelay(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		if delayed, partly := b.countWords(0.7, mailsim.LateDelivery(20*time.Minute)); partly == 0 {
			b.Errorf("%d minutes delayed, %d partly failing", delayed, partly)
		}
	})
}
