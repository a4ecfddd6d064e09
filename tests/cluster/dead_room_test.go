//go:build !race

package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/tests/fake/mailsim"
)

// withDeadManSwitch plays a tale in which wantPings lets some minutes pass, and checks that all hosts or none ping in
// each of them.
func withDeadManSwitch(t *testing.T, file string, tale func(b *bubble, wantPings func(want bool, minutes int))) {
	skipIfShort(t)
	inWorld(t, edited(file, "dead_man: {}", "dead_man: {allow: [10.0.0.0/8]}"), func(b *bubble) {
		var pings atomic.Int32
		b.must(b.serveHTTPS("ping.test", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { pings.Add(1) })))
		b.writeSecret("dead-man", "https://ping.test/monitor")
		b.startCluster()
		time.Sleep(time.Minute)

		tale(b, func(want bool, minutes int) {
			b.Helper()
			pings.Store(0)
			time.Sleep(time.Duration(minutes)*time.Minute + 5*time.Second)
			if n := int(pings.Load()); want && n < minutes*len(b.Hosts) || !want && n > 0 {
				b.Fatalf("%d pings in the %d minutes until %s, want pings: %v", n, minutes, clockTime(time.Now()), want)
			}
		})
	})
}

func (b *bubble) awaitWaitingAlert() {
	b.Helper()
	b.within(10*time.Minute, "a waiting alert", func() bool { return b.coordinator(measured).Status().WaitingAlerts != nil })
}

// After a 500 the message may have arrived, so the hosts share ever longer pauses, and some hardly try at all.
func TestThePingsStopWhileNobodyAcceptsAnAlert(t *testing.T) {
	t.Parallel()
	for _, status := range []int32{http.StatusGone, http.StatusInternalServerError} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			withDeadManSwitch(t, roomFile, func(b *bubble, wantPings func(bool, int)) {
				b.Room.Refusal.Store(status)
				b.Gateway.Set(mailsim.Hold, mailsim.In)
				b.awaitWaitingAlert()
				wantPings(true, 4)
				time.Sleep(time.Minute)

				b.Gateway.Set(mailsim.Hold) // which updates the alert
				wantPings(false, 8)
				for _, page := range []string{"/", "/incidents/" + firstIncident} {
					b.wantText(page, "The destination room has not accepted the alert for "+firstIncident,
						fmt.Sprint("HTTP status ", status), "has reached nobody")
				}
				if page := b.readText("/public/"); strings.Contains(page, "destination") {
					b.Errorf("the public view says: %s", page)
				}

				for _, region := range allRegions {
					b.restart(region)
				}
				wantPings(false, 3)

				b.Room.Refusal.Store(0)
				b.awaitText(15*time.Minute, 1, alertMark)
				time.Sleep(time.Minute)
				wantPings(true, 2)
			})
		})
	}
}

func TestThePingsGoOnWhileNoAlertIsDue(t *testing.T) {
	withDeadManSwitch(t, roomFile, func(b *bubble, wantPings func(bool, int)) {
		b.Room.Refusal.Store(http.StatusGone)
		_, err := b.coordinator(measured).AddRemark(
			api.Remark{Kind: api.Drill, Author: "ann", Services: []string{Domain}, Until: time.Now().Add(10 * time.Minute)})
		b.must(err)
		wantPings(true, 8)

		b.silenceAll(15 * time.Minute) // its ticket is refused too
		b.Gateway.Set(mailsim.Hold)
		wantPings(true, 15+4)
		time.Sleep(2 * time.Minute)
		wantPings(false, 2)

		b.silenceAll(time.Hour)
		time.Sleep(10 * time.Second)
		wantPings(true, 2)
	})
}

func TestThePingsGoOnIfAnotherDestinationHasTheAlert(t *testing.T) {
	withDeadManSwitch(t, edited(ReferenceFile, "ticket: [tickets]", "ticket: [tickets, on-call]"), func(b *bubble, wantPings func(bool, int)) {
		b.Room.Refusal.Store(http.StatusGone)
		b.Gateway.Set(mailsim.Hold)
		b.awaitWaitingAlert()
		wantPings(true, 8)

		var told string
		for _, call := range b.Pager.RecordedCalls() {
			told += string(call.Payload)
		}
		for _, want := range []string{"The destination room is not", "HTTP status 410", "The alert for " + firstIncident + " is waiting."} {
			if !strings.Contains(told, want) {
				b.Errorf("no ticket says %q: %s", want, told)
			}
		}
	})
}

// A switch that does not know the check never misses a ping, so the monitor has to say so itself.
func TestAnUnknownCheckIsATicket(t *testing.T) {
	skipIfShort(t)
	file, _ := readFirstSetup(t)
	file += "dead_man: {allow: [10.0.0.0/8]}\n"
	inWorld(t, file, func(b *bubble) {
		var isKnown atomic.Bool
		b.must(b.serveHTTPS("dead-man.check.test", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !isKnown.Load() {
				fmt.Fprint(w, "OK (not found)")
			}
		})))
		h := b.NewHost("eu-west")
		b.Hosts["eu-west"] = h
		b.must(h.WriteConfig(file))
		b.must(h.WriteSecret(config.SecretsDir, "dead-man", secret.New("https://dead-man.check.test/a-secret-check")))
		h.Start()

		b.within(10*time.Minute, "the ticket", func() bool { return b.Room.has("refuses the pings of the monitor host eu-west") })
		isKnown.Store(true)
		b.within(30*time.Minute, "its resolve", func() bool { return b.Room.has("accepts the pings") })
		if tickets := b.newTickets(); len(tickets) != 1 || b.Room.has("a-secret-check") {
			b.Errorf("want one ticket, without the URL: %q", tickets)
		}
	})
}
