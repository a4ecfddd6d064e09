//go:build !race

package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/fake/mailsim"
)

// These tests show that a minute is down, and a message is lost, only if the monitor has seen that.

// findClosedOutage returns the delivery incident that has been counted to its end.
func (b *bubble) findClosedOutage() api.Incident {
	b.Helper()
	all := b.coordinator(measured).Incidents()
	i := slices.IndexFunc(all, func(in api.Incident) bool { return in.IsDelivery() && in.Final })
	if i < 0 {
		b.Fatalf("no incident has closed:\n%s", b.Room.Messages())
	}
	return all[i]
}

// Refusals that come and go use up the follow-ups. The wait for the next scheduled message is no downtime.
func TestNoDowntimeIsChargedAfterTheRepair(t *testing.T) {
	skipIfShort(t)
	inHiccupWorld(t, "alone", func(w *hiccupWorld) {
		var repairs []time.Time
		for _, minutes := range []time.Duration{6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 27, 25, 36} {
			time.Sleep(6 * time.Minute)
			w.closeSMTP()
			time.Sleep(minutes * time.Minute)
			w.openSMTP()
			if minutes > 6 {
				repairs = append(repairs, time.Now())
				time.Sleep(12 * time.Minute)
			}
		}
		time.Sleep(6 * time.Minute)

		accounts, err := w.coordinator(measured).SLA(thisMonth(), "")
		w.must(err)
		down := 0
		for _, a := range accounts {
			down = max(down, a.Down)
			for _, r := range a.Runs {
				for _, repair := range repairs {
					if late := r.To.Sub(repair); r.State == "down" && r.From.Before(repair) && late > 3*time.Minute { // the gateway retries its mail
						w.Errorf("%s counts as down until %v after a repair", a.Service, late.Round(time.Second))
					}
				}
			}
		}
		if down < 88 {
			w.Errorf("%d minutes are down, want at least the length of the three long refusals", down)
		}
	})
}

func TestAnOutageIsToldWithTheGoodMailAroundIt(t *testing.T) {
	skipIfShort(t)
	inHiccupWorld(t, "alone", func(w *hiccupWorld) {
		began := time.Now()
		w.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(12 * time.Minute)
		w.Gateway.Release()
		ended := time.Now()
		time.Sleep(20 * time.Minute)

		in := w.findClosedOutage()
		f := in.FiguresOf(Inbound)
		if d := began.Sub(f.LastGood); d < 0 || d > 5*time.Minute || f.FirstGood.Sub(ended).Abs() > time.Minute {
			w.Errorf("mail was held from %v to %v, and the good messages are of %v and %v", began, ended, f.LastGood, f.FirstGood)
		}
		want := "The last good test message before it was sent at " + f.LastGood.Format("15:04")
		if page := w.readText("/incidents/" + in.ID); !strings.Contains(page, want) || !w.Room.has(want) {
			w.Errorf("the page or the resolve lacks %q:\n%s\n%s", want, page, w.Room.Messages())
		}
	})
}

// The Received fields show where the mail has waited.
func TestMailThatWaitedAtOurOutsideProviderIsNoDowntime(t *testing.T) {
	skipIfShort(t)
	holdOutside := func(w *hiccupWorld) { w.Outside1.Set(mailsim.Hold, mailsim.In) }
	holdAtGateway := func(w *hiccupWorld) { w.Gateway.Set(mailsim.Hold, mailsim.Out) }
	for name, c := range map[string]struct {
		first, then func(*hiccupWorld) // at the start, and after 20 of 40 minutes
		least, most int
	}{
		"outside":                   {holdOutside, holdOutside, 0, 0},
		"gateway":                   {holdAtGateway, holdAtGateway, 34, 41},
		"outside, and then gateway": {holdOutside, holdAtGateway, 14, 21},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inHiccupWorld(t, "alone", func(w *hiccupWorld) {
				began := time.Now()
				c.first(w)
				time.Sleep(20 * time.Minute)
				c.then(w)
				time.Sleep(20 * time.Minute)
				w.Gateway.Release()
				w.Outside1.Release()
				time.Sleep(30 * time.Minute)

				inAccount := w.readTold(began).minutes["outbound"]
				inIncident := int(w.findClosedOutage().FiguresOf(Outbound).Downtime.Minutes())
				if inAccount < c.least || inAccount > c.most || inIncident != inAccount {
					w.Errorf("the SLA has %d minutes and the incident %d, want %d to %d", inAccount, inIncident, c.least, c.most)
				}
			})
		})
	}
}

// The gateway holds the mail, and the mailbox's server restarts just after that has begun.
func TestAnEarlyRestartChargesNobody(t *testing.T) {
	skipIfShort(t)
	for name, c := range map[string]struct {
		at, lasts time.Duration
		isCharged bool
	}{
		"at once":            {5 * time.Second, 90 * time.Second, false},
		"after a minute":     {time.Minute, 30 * time.Second, false},
		"after 110 s":        {110 * time.Second, 110 * time.Second, false},
		"after four minutes": {4 * time.Minute, 100 * time.Second, false},
		"after five minutes": {5 * time.Minute, 100 * time.Second, false},
		"a real outage":      {5 * time.Second, 6 * time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inHiccupWorld(t, "alone", func(w *hiccupWorld) {
				began := time.Now()
				w.switchGateway(mailsim.Hold, true)
				time.Sleep(c.at)
				plainOutages["closed"](w.bubble, true)
				time.Sleep(c.lasts)
				plainOutages["closed"](w.bubble, false)
				time.Sleep(15 * time.Minute)
				w.switchGateway(mailsim.Hold, false)
				time.Sleep(15 * time.Minute)

				minutes := w.readTold(began).minutes
				if charged := minutes["inbound at tenant.test"] + minutes["outbound at tenant.test"]; charged > 0 != c.isCharged {
					w.Errorf("the mailbox provider is charged with %d minutes: %v", charged, minutes)
				}
			})
		})
	}
}

// All mail is delivered in the end, but the monitor can no longer see that.
func TestMailThatNobodyLooksForIsNeitherWaitingNorLost(t *testing.T) {
	skipIfShort(t)
	for name, c := range map[string]struct {
		change func(*hiccupWorld)
		isLost bool
	}{
		"the mailbox is replaced": {change: func(w *hiccupWorld) {
			w.must(w.host.WriteConfig(edited(w.file, "canary@"+Domain, "spare@"+Domain)))
			w.restart(measured)
		}},
		"the journal is lost": {change: func(w *hiccupWorld) {
			w.must(w.host.Stop())
			w.must(os.Remove(w.host.StatePath(daemon.JournalFile)))
			w.host.Start()
		}},
		"the host only restarts, and the mail is thrown away": {isLost: true, change: func(w *hiccupWorld) { w.restart(measured) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inHiccupWorld(t, "alone", func(w *hiccupWorld) {
				w.Gateway.Set(mailsim.Hold, mailsim.In)
				time.Sleep(15 * time.Minute)
				w.Gateway.Set(mailsim.Normal)
				time.Sleep(35 * time.Minute)
				in := w.findClosedOutage()

				c.change(w)
				time.Sleep(5 * time.Minute)
				if !c.isLost {
					w.Gateway.Release()
				}
				time.Sleep(30 * time.Minute)
				if page := w.readText("/public/"); strings.Contains(page, "may still be waiting") != c.isLost {
					w.Errorf("users read that mail may still be waiting: %t\n%s", !c.isLost, page)
				}

				w.skipUntil(in.Onset.Add(6 * roster.Day))
				w.skipUntil(in.Onset.Add(8 * roster.Day))
				if later, _ := w.coordinator(measured).Incident(in.ID); later.Mail.Lost > 0 != c.isLost {
					w.Errorf("%d messages count as lost: %+v", later.Mail.Lost, later.Mail)
				}
			})
		})
	}
}
