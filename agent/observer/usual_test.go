package observer

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestWhatARouteLearns(t *testing.T) {
	timing := roster.DefaultTiming()
	var u usual
	now := time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)
	expect := func(what string, lasts, latency time.Duration, isFollowUp bool, want time.Duration) {
		t.Helper()
		for range lasts / (10 * time.Minute) {
			now = now.Add(10 * time.Minute)
			u.learn(probes.Canary{
				Sent:    now,
				Latency: latency,
				Confirm: isFollowUp,
				Outcome: probes.Delivered,
			}, time.Minute, timing)
		}
		if got := u.overdue(timing); got != want {
			t.Errorf("%s: mail is overdue after %v, want %v", what, got, want)
		}
	}

	expect("at first", 0, 0, false, timing.Overdue)
	expect("after fast mail", 2*time.Hour, time.Second, false, timing.Negligible)
	expect("after a day of slow follow-ups", roster.Day, 40*time.Second, true, timing.Negligible)
	expect("after a day of slow mail", roster.Day, 70*time.Second, false, timing.Negligible)
	expect("after a second day of slow mail", roster.Day, 70*time.Second, false, timing.Deadline/2)
}

func TestANewRouteForgetsMailThatWasHeld(t *testing.T) {
	timing := roster.DefaultTiming()
	var u usual
	for range 5 {
		u.learn(probes.Canary{Latency: 45 * time.Second, Outcome: probes.Delivered}, time.Minute, timing)
	}
	if got := u.overdue(timing); got != 135*time.Second {
		t.Errorf("mail that has always taken 45s is overdue after %v, want three times that, 2m15s", got)
	}

	u.learn(probes.Canary{Latency: 3 * time.Second, Confirm: true, Outcome: probes.Delivered}, time.Minute, timing)
	if got := u.overdue(timing); got != timing.Overdue {
		t.Errorf("after one fast follow-up, mail is overdue after %v, want %v", got, timing.Overdue)
	}
}
