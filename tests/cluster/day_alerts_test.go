//go:build !race

package cluster

import (
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/pagersim"
)

// An inbound or outbound outage that lasts for longOutage must alert within alertLimit.
const (
	longOutage = 10 * time.Minute
	alertLimit = 12 * time.Minute
)

// checkAlerts verifies that each long outage has woken somebody in time (promises 1 and 4).
func (d *dayTale) checkAlerts(truth serviceTruth) {
	for i, o := range truth.outages {
		due := window{o.from, o.from.Add(alertLimit)}
		needed := o.from.Add(longOutage)
		for _, w := range d.windows {
			if w.overlaps(due) {
				needed = instant.Max(needed, w.until.Add(time.Minute))
				due.until = instant.Max(due.until, needed)
			}
		}
		if truth.service == Internal || o.until.Before(needed) || d.mayStaySilent(truth, due) {
			continue
		}

		// An alert that is open already does only if somebody is still watching, or if this mail has only just failed before.
		isRelapse := i > 0 && o.from.Sub(truth.outages[i-1].until) < 30*time.Minute+truth.round
		tellsOfIt := func(alert pagersim.Incident) bool {
			wasOpen := alert.Opened.Before(o.from) && (alert.Open() || alert.Resolved.After(o.from))
			return due.contains(alert.Opened) || wasOpen && (isRelapse || o.from.Sub(alert.Opened) < 10*time.Minute)
		}
		if !slices.ContainsFunc(d.Pager.Incidents(), tellsOfIt) {
			d.Errorf("nobody is woken: %s was broken from %v, and the pager has %+v", truth.service, o, d.Pager.Incidents())
			d.logMessages(truth, o.from.Add(longOutage))
		}
	}
}

// checkNobodyIsWokenInVain verifies that no alert was opened during a window, or with good news (promise 3).
func (d *dayTale) checkNobodyIsWokenInVain() {
	for _, alert := range d.Pager.Incidents() {
		if alert.Severity != "critical" {
			continue
		}

		if strings.Contains(alert.Summary, "If it fails again") {
			d.Errorf("promise 3: good news wakes somebody at %s: %s", clockTime(alert.Opened), alert.Summary)
		}
		for _, w := range d.windows {
			if (window{w.from.Add(transit), w.until}).contains(alert.Opened) {
				d.Errorf("promise 10: somebody is woken at %s, in the window from %v: %s", clockTime(alert.Opened), w, alert.Summary)
			}
		}
	}
}

// mayStaySilent reports whether faults of our own excuse that no alert came in some time. No inbound message can be sent
// while the relay is paused.
func (d *dayTale) mayStaySilent(truth serviceTruth, w window) bool {
	isMost := func(regions int) bool { return len(allRegions)-regions < quorum.Size(len(allRegions)) }
	switch {
	case isMost(d.countRegions(w, hostIsOff)), d.countRegions(w, reserveIsEmpty) > 0:
		return true
	case d.countRegions(window{w.from.Add(-loginRetry), w.until}, passwordIsWrong, serversAreCut, mailboxIsFull, loginsFail) > 0:
		return d.hasAlert(window{w.from, w.until.Add(loginRetry)}) // it may be the one that the monitor cannot test
	case truth.service == Inbound:
		return d.countRegions(w, relayIsPaused) > 0
	}
	return isMost(d.countRegions(window{w.from.Add(-hostBackoff), w.until}, hostIsOff, portIsClosed))
}

// hasAlert reports whether an alert was open at some moment of a time.
func (d *dayTale) hasAlert(w window) bool {
	return slices.ContainsFunc(d.Pager.Incidents(), func(alert pagersim.Incident) bool {
		return alert.Opened.Before(w.until) && (alert.Open() || alert.Resolved.After(w.from))
	})
}

// longExcuse is the time after which trouble of our own must have woken somebody: a turn, the ten minutes of promise 2, and
// a turn of the second region.
const longExcuse = 25 * time.Minute

// checkNoExcuseIsSilent verifies that somebody was woken for each long time in which no region could test (promises 2 and 7).
func (d *dayTale) checkNoExcuseIsSilent() {
	for _, f := range d.ownFaults {
		stopsAllTests := slices.Contains([]ownFaultKind{passwordIsWrong, mailboxIsFull, serversAreCut, loginsFail}, f.kind)
		if stopsAllTests && f.until.Sub(f.from) >= longExcuse && !d.hasAlert(window{f.from, f.from.Add(longExcuse)}) {
			d.Errorf("nobody is woken although %s could not test from %v", f.region, f.window)
		}
	}
}

// recordEmptyReserves adds to the truth what status says of the reserves.
func (d *dayTale) recordEmptyReserves() {
	now := time.Now()
	if now.Sub(d.reservesRead) < time.Minute {
		return
	}
	d.reservesRead = now

	for _, c := range d.Coordinators() {
		for _, n := range c.Status().Nodes {
			if slices.ContainsFunc(n.Troubles, func(t api.Trouble) bool { return t.IsReserve }) {
				d.ownFaults = append(d.ownFaults, ownFault{window{now.Add(-time.Minute), now.Add(time.Minute)}, reserveIsEmpty, n.Region})
			}
		}
		return // one is enough
	}
}

// checkNames verifies that no incident names only providers for a time in which none of them had a fault.
func (d *dayTale) checkNames(truth serviceTruth, incidents []api.Incident) {
	for _, in := range incidents {
		for _, s := range in.Suspicions {
			during := window{s.From, s.To.Add(time.Second)}
			if s.Service != truth.service || s.Suspects == nil || slices.ContainsFunc(s.Suspects, roster.Provider.IsOurOwnEnd) {
				continue
			}
			if !slices.ContainsFunc(truth.possibleDowntime(), during.overlaps) {
				d.Errorf("a provider is named for our own trouble: %s names %s for %s from %v",
					in.ID, wording.FormatProviders(s.Suspects), s.Service, during)
			}
		}
	}
}

// mayBeOurPort reports whether a minute may count as down although only our own port was closed. That is so if the monitor
// could not know, and nobody is charged for it.
func (d *dayTale) mayBeOurPort(truth serviceTruth, minute window, suspects []roster.Provider) bool {
	isUncharged := suspects == nil || slices.ContainsFunc(suspects, roster.Provider.IsOurOwnEnd)
	return truth.service == Outbound && isUncharged && slices.ContainsFunc(d.uncheckedClosures(truth.round), minute.overlaps)
}
