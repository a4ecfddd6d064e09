//go:build !race

package cluster

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/pagersim"
)

// hourlyFile has the default alerts.repeat.
var hourlyFile = edited(smallFile, "interval: 20s", "interval: 1m")

// closeAtPager does what PagerDuty's auto-resolve does, or a person.
func (b *bubble) closeAtPager() {
	b.Helper()
	body := `{"routing_key": "` + secrets["on-call"] + `", "event_action": "resolve", "dedup_key": "` + b.Pager.Incidents()[0].Key + `"}`
	b.Pager.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v2/enqueue", strings.NewReader(body)))
	if hasOpenOutage(b.Pager) {
		b.Fatal("the test could not close the alert")
	}
}

func hasOpenOutage(pager *pagersim.Server) bool {
	return slices.ContainsFunc(findAlerts(pager, api.SubjectDelivery), pagersim.Incident.Open)
}

// stopMail returns when both hosts that send a trigger have done so.
func (b *bubble) stopMail() {
	b.closeSMTP()
	b.awaitAlert(b.Pager, 1)
	time.Sleep(2 * time.Minute)
}

// mendAndCount fails the test unless the pager has had so many alerts, and all are resolved soon after the repair.
func (b *bubble) mendAndCount(pager *pagersim.Server, want int) {
	b.Helper()
	b.openSMTP()
	b.within(10*time.Minute, "the resolve", func() bool { return !hasOpenOutage(pager) })
	if alerts := findAlerts(pager, api.SubjectDelivery); len(alerts) != want {
		b.Errorf("the pager has had %d alerts, want %d: %+v", len(alerts), want, alerts)
	}
}

func TestAnAlertThatThePagerHasClosedComesBack(t *testing.T) {
	inBubble(t, hourlyFile, func(b *bubble) {
		b.stopMail()
		b.closeAtPager()
		b.within(62*time.Minute, "an open alert for the outage that goes on", func() bool { return hasOpenOutage(b.Pager) })
		if alerts := b.Pager.Incidents(); alerts[1].Key != alerts[0].Key || strings.Contains(alerts[1].Summary, "eminder") {
			b.Errorf("want the same alert again, got %+v", alerts)
		}
		b.mendAndCount(b.Pager, 2)
	})
}

// In a maintenance window of its own, PagerDuty accepts an event and does nothing.
func TestAnAlertThatThePagerHasSwallowedComesBack(t *testing.T) {
	skipIfShort(t)
	inWorld(t, edited(oftenFile, "on-call.pager.test", "muted.pager.test"), func(b *bubble) {
		until := time.Now().Add(15 * time.Minute)
		b.must(b.serveHTTPS("muted.pager.test", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if time.Now().After(until) {
				b.Pager.ServeHTTP(w, r)
				return
			}
			w.WriteHeader(http.StatusAccepted)
			io.WriteString(w, `{"status": "success"}`)
		})))
		b.startCluster()

		b.closeSMTP()
		if b.awaitRoomAlert().After(until.Add(-2 * time.Minute)) {
			b.Fatal("the alert came too late for the test")
		}
		b.within(23*time.Minute, "an alert after the pager's window", func() bool { return hasOpenOutage(b.Pager) })
		b.mendAndCount(b.Pager, 1)
	})
}

// A repetition opens an alert that is closed, so each of these must prevent it.
func TestARepeatedAlertWakesNobodyInVain(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*bubble){
		"it is still open": func(b *bubble) { b.restartHosts() },
		"it is silenced":   func(b *bubble) { b.silenceAll(time.Hour); b.closeAtPager() },
		"it is acknowledged": func(b *bubble) {
			c := b.coordinator(measured)
			_, err := c.AddRemark(api.Remark{Kind: api.Acknowledged, Incident: c.Incidents()[0].ID, Author: "ann"})
			b.must(err)
			b.closeAtPager()
		},
		"mail works again": func(b *bubble) {
			b.kill(measured)
			b.mendAndCount(b.Pager, 1)
			time.Sleep(10 * time.Minute)
			b.revive(measured) // with the incident still open on its disk
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, oftenFile, func(b *bubble) {
				b.stopMail()
				end := time.Now().Add(23 * time.Minute)
				act(b)
				time.Sleep(time.Until(end))
				b.mendAndCount(b.Pager, 1)
			})
		})
	}
}

func TestAPagerIsReplacedDuringAnOutage(t *testing.T) {
	inBubble(t, hourlyFile, func(b *bubble) {
		b.stopMail()
		b.edit("on-call.pager.test", "other-team.pager.test")
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		time.Sleep(5 * time.Minute)
		if !hasOpenOutage(b.OtherTeam) {
			b.Error("the new pager has no alert five minutes after the change")
		}
		if !hasOpenOutage(b.Pager) {
			b.Error("the old pager was told that the outage is over")
		}

		b.openSMTP()
		time.Sleep(8 * time.Minute)
		for name, pager := range map[string]*pagersim.Server{"old": b.Pager, "new": b.OtherTeam} {
			if hasOpenOutage(pager) || len(findAlerts(pager, api.SubjectDelivery)) > 1 {
				b.Errorf("eight minutes after the repair, the %s pager has %+v", name, pager.Incidents())
			}
		}
	})
}

func TestAPagerIsRemovedDuringAnOutage(t *testing.T) {
	inBubble(t, hourlyFile, func(b *bubble) {
		b.stopMail()
		b.edit(`  on-call: {type: pagerduty, url: "https://on-call.pager.test"}`+"\n", "", "page: [on-call, room]", "page: [room]")
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		time.Sleep(2 * time.Minute)
		b.mendAndCount(b.Pager, 1)

		time.Sleep(time.Minute)
		if left := b.coordinator(measured).Status().Orphaned; left != nil {
			b.Errorf("the status still asks to close %+v by hand", left)
		}
	})
}
