//go:build !race

package cluster

import (
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// A monitor knows of an outage only through its test messages. So each tolerance below follows from the times at
// which they were really sent: it is fine while follow-ups are sent, and coarse while a reserve is empty. Each is
// also limited by what the schedule alone achieves, so that a monitor gains nothing by sending no mail.
const (
	// transit is the longest that healthy mail takes. It passes three servers, and each keeps it for a second.
	transit = 5 * time.Second

	// shortestDowntime is how long most regions must be failing before mail is down. It is longer than
	// a message takes to become overdue.
	shortestDowntime = time.Minute

	// failureShows is how long a failure may take to reach the status: 30 s until the message is overdue, a minute
	// for the control message that tells whose failure it is, and two reports.
	failureShows = 100 * time.Second

	// firstRetry is how long the simulated servers wait before they try deferred mail again.
	firstRetry = 5 * time.Minute

	// loginRetry is how long the monitor may take to notice that a password works again, or that new logins fail.
	loginRetry = 11 * time.Minute

	// hostBackoff is for how long the monitor allows a server to stay away from a host that it has found down.
	hostBackoff = time.Hour
)

// truth is what really happened in a day.
type truth struct {
	providerFaults []providerFault
	ownFaults      []ownFault
}

// providerFault is a time in which no new mail of a service got through one provider.
type providerFault struct {
	window
	provider, service string
}

// ownFault is a time in which something was wrong with the monitor in one region.
type ownFault struct {
	window
	kind   ownFaultKind
	region string
}

type ownFaultKind uint8

const (
	hostIsOff ownFaultKind = iota
	hostReloads
	portIsClosed
	relayIsPaused
	reserveIsEmpty // as status says it
	passwordIsWrong
	mailboxIsFull
	serversAreCut
	loginsFail // or the IMAP port is closed; that is the tenant's fault, but mail still flows
)

func (t *truth) beginOutage(provider string, services []string) {
	for _, service := range services {
		t.providerFaults = append(t.providerFaults, providerFault{window{from: time.Now()}, provider, service})
	}
}

func (t *truth) endOutage(provider string) {
	for i, f := range t.providerFaults {
		if f.provider == provider && f.until.IsZero() {
			t.providerFaults[i].until = time.Now()
		}
	}
}

func (t *truth) isBroken(service string) bool {
	return slices.ContainsFunc(t.providerFaults, func(f providerFault) bool { return f.service == service && f.until.IsZero() })
}

func (t *truth) beginOwnFault(kind ownFaultKind, regions ...string) {
	for _, region := range regions {
		t.ownFaults = append(t.ownFaults, ownFault{window{from: time.Now()}, kind, region})
	}
}

func (t *truth) isOwnFault(kind ownFaultKind) bool {
	return slices.ContainsFunc(t.ownFaults, func(f ownFault) bool { return f.kind == kind && f.until.IsZero() })
}

func (t *truth) endOwnFault(kind ownFaultKind, regions ...string) {
	for i, f := range t.ownFaults {
		if f.kind == kind && slices.Contains(regions, f.region) && f.until.IsZero() {
			t.ownFaults[i].until = time.Now()
		}
	}
}

func (w window) contains(t time.Time) bool { return !t.Before(w.from) && t.Before(w.until) }
func (w window) overlaps(v window) bool    { return w.from.Before(v.until) && v.from.Before(w.until) }
func (w window) covers(v window) bool      { return !v.from.Before(w.from) && !v.until.After(w.until) }
func (w window) String() string            { return clockTime(w.from) + " to " + clockTime(w.until) }

// countRegions returns how many regions had an own fault of one of these kinds in some time.
func (t *truth) countRegions(w window, kinds ...ownFaultKind) int {
	regions := map[string]bool{}
	for _, f := range t.ownFaults {
		if slices.Contains(kinds, f.kind) && f.overlaps(w) {
			regions[f.region] = true
		}
	}
	return len(regions)
}

// uncheckedClosures returns the times in which mail may have waited for a port that a firewall had closed, while no control
// message could show that.
func (t *truth) uncheckedClosures(round time.Duration) (closures []window) {
	for _, f := range t.ownFaults {
		if f.kind == portIsClosed && t.countRegions(f.window, relayIsPaused, reserveIsEmpty) > 0 {
			closures = append(closures, window{f.from.Add(-transit), f.until.Add(round)})
		}
	}
	return closures
}

// sentMessage is a test message, as the journal of its region has it at the end of the day.
type sentMessage struct {
	probes.Canary
	region string
}

// serviceTruth is the truth about one direction of mail, once the day is over.
type serviceTruth struct {
	service  string
	timing   roster.Timing
	round    time.Duration // in which the schedule has each region send once
	outages  []window      // oldest first; faults that overlap are one outage
	own      []ownFault    // those that can affect this direction
	messages []sentMessage // the plain ones, oldest first
}

// ofService takes the time between two scheduled messages of the service, and all messages of the day.
func (t *truth) ofService(service string, interval time.Duration, timing roster.Timing, messages []sentMessage) serviceTruth {
	s := serviceTruth{service: service, timing: timing, round: time.Duration(len(allRegions)) * interval}
	for _, f := range t.providerFaults {
		last := len(s.outages) - 1
		switch {
		case f.service != service:
		case last >= 0 && !f.from.After(s.outages[last].until):
			s.outages[last].until = instant.Max(s.outages[last].until, f.until)
		default:
			s.outages = append(s.outages, f.window)
		}
	}

	for _, f := range t.ownFaults {
		isOfHost := f.kind == hostIsOff || f.kind == hostReloads
		isOfPath := f.kind == portIsClosed && service != Internal || f.kind == relayIsPaused && service == Inbound
		isOfMailbox := (f.kind == mailboxIsFull || f.kind == loginsFail) && service != Outbound
		if isOfHost || isOfPath || isOfMailbox || f.kind == passwordIsWrong || f.kind == serversAreCut {
			s.own = append(s.own, f)
		}
	}
	for _, m := range messages {
		if m.Service == service && !m.IsContent {
			s.messages = append(s.messages, m)
		}
	}
	return s
}

// standstills returns the parts of the outages in which no mail arrived. Older mail can arrive during an outage,
// when a server behind the fault retries or releases it, and the monitor may then begin to count anew.
func (s serviceTruth) standstills() (parts []window) {
	for _, o := range s.outages {
		cuts := []time.Time{o.from, o.until}
		for _, m := range s.messages {
			if o.contains(m.Seen) {
				cuts = append(cuts, m.Seen)
			}
		}

		slices.SortFunc(cuts, time.Time.Compare)
		for i := range len(cuts) - 1 {
			parts = append(parts, window{cuts[i], cuts[i+1]})
		}
	}
	return parts
}

// countHindered returns how many regions may have been unable to tell in some time, through a fault of our own.
//
// After port 25 was closed, outbound mail is set aside for as long as servers may stay away from a host, and inbound
// mail until the relay has retried the control message. A reload leaves the port open. After each fault, a region has no
// opinion until its next turn.
func (s serviceTruth) countHindered(w window) int {
	hindered := map[string]bool{}
	for _, f := range s.own {
		aftermath := s.round
		switch f.kind {
		case hostReloads, serversAreCut, loginsFail, mailboxIsFull:
		case passwordIsWrong:
			aftermath += loginRetry
		default:
			aftermath += map[string]time.Duration{Inbound: firstRetry, Outbound: hostBackoff}[s.service]
		}

		// The fault also takes the result of a message that was under way.
		if w.overlaps(window{f.from.Add(-failureShows), f.until.Add(aftermath)}) {
			hindered[f.region] = true
		}
	}
	return len(hindered)
}

// mayBeUnknown reports whether our own faults can have left too few regions that could tell.
func (s serviceTruth) mayBeUnknown(minute window) bool {
	return len(allRegions)-s.countHindered(minute) < quorum.Size(len(allRegions)) || s.isAfterLastTrial(minute)
}

// isAfterLastTrial reports whether a minute is among the last of a refusal, and follows mail to an address that the relay
// had suppressed. Only a fresh address shows that the refusal lasts, and the schedule alone tries one in every second round.
func (s serviceTruth) isAfterLastTrial(minute window) bool {
	isEnding := slices.ContainsFunc(s.standstills(), func(o window) bool {
		return minute.overlaps(window{o.until.Add(-2 * s.round), o.until})
	})

	return isEnding && slices.ContainsFunc(s.messages, func(m sentMessage) bool {
		return m.SetAside == excuse.Suppressed && window{minute.from.Add(-s.round), minute.until}.contains(m.Sent)
	})
}

// certainOutages returns the times that the monitor must not count as up.
//
// An outage is certain once most regions have sent two messages into it, a minute before its end. The schedule alone
// achieves that in two rounds. It then counts from the first of these messages to the repair. If a region was hindered, it takes
// two messages from every region, and counts from when each has sent one. A short hold counts only if it was more than slow mail.
func (s serviceTruth) certainOutages() (certain []window) {
	for _, o := range s.standstills() {
		tested := window{o.from, o.until.Add(-shortestDowntime)}
		var firsts, seconds []time.Time // one for each region, oldest first
		counts := map[string]int{}
		for _, m := range s.messages {
			if !tested.contains(m.Sent) {
				continue
			}
			switch counts[m.region]++; counts[m.region] {
			case 1:
				firsts = append(firsts, m.Sent)
			case 2:
				seconds = append(seconds, m.Sent)
			}
		}

		needed, dating := quorum.Size(len(allRegions)), 1
		if s.countHindered(o) > 0 {
			needed, dating = len(allRegions), len(allRegions)
		}
		if (len(seconds) < needed || s.countStopped(o) < 2) && tested.until.Sub(tested.from) < 2*s.round {
			continue
		}

		from := o.from.Add(s.round)
		if len(firsts) >= dating {
			from = instant.Min(from, firsts[dating-1])
		}
		certain = append(certain, window{from, o.until})
	}
	return certain
}

// possibleDowntime returns the times that the monitor may count as down.
//
// An outage catches the mail that is under way at its start. It seems to last until new mail has arrived in most
// regions, which takes a round at most, but only for a minute after the last message that shows it.
// Inbound mail may first need a fresh address, because the relay suppresses
// one that has bounced. That is tried after a pause and another failure, which may take another round. If a fault of
// our own delays the proof, the same time is allowed again after it, but the fault itself is no downtime.
func (s serviceTruth) possibleDowntime() (possible []window) {
	for _, f := range s.own {
		if f.kind == loginsFail {
			possible = append(possible, window{f.from, f.until.Add(time.Minute)})
		}
	}

	for _, o := range s.outages {
		limit := s.round + transit
		if s.service == Inbound {
			limit += s.round + max(s.timing.Retry, o.until.Sub(o.from)/10)
		}

		proved := s.findRecovery(o.until)
		proved = instant.Min(proved, s.findLastSign(window{o.from, proved}, o.until).Add(time.Minute+s.timing.Overdue))
		possible = append(possible, window{o.from.Add(-transit), instant.Min(proved, o.until.Add(limit))})
		for _, f := range s.own {
			if (window{o.until, proved}).contains(f.until) {
				possible = append(possible, window{f.until, instant.Min(proved, f.until.Add(limit))})
			}
		}
	}
	return possible
}

// findLastSign returns when the last failed message of some time was sent or has arrived, or else the repair.
func (s serviceTruth) findLastSign(during window, repaired time.Time) time.Time {
	last := repaired
	for _, m := range s.messages {
		if m.HasFailed && during.contains(m.Sent) {
			last = instant.Max(last, instant.Max(m.Sent, m.Seen))
		}
	}
	return last
}

// findRecovery returns when most regions had received a message that was sent after a repair, or else the present.
func (s serviceTruth) findRecovery(repaired time.Time) time.Time {
	var arrivals []time.Time
	for _, region := range allRegions {
		first := time.Now()
		for _, m := range s.messages {
			if m.region == region && !m.Sent.Before(repaired) && !m.Seen.IsZero() {
				first = instant.Min(first, m.Seen)
			}
		}
		arrivals = append(arrivals, first)
	}

	slices.SortFunc(arrivals, time.Time.Compare)
	return arrivals[quorum.Size(len(allRegions))-1]
}

// mayLookUp reports whether broken mail may still be called working at some time, in an incident with that onset.
// That needs an arrival since the onset, and lasts until the next message has failed, which takes a round at most.
func (s serviceTruth) mayLookUp(at, onset time.Time) bool {
	standstills := s.standstills()
	i := slices.IndexFunc(standstills, func(o window) bool { return o.contains(at) })
	if i < 0 {
		return true // it is the moment of the repair
	}

	began := standstills[i].from
	hasArrived := func(m sentMessage) bool { return !m.Sent.Before(onset) && !m.Seen.IsZero() && !m.Seen.After(at) }
	hasFailed := func(m sentMessage) bool {
		underWay := window{m.Sent, m.Sent.Add(failureShows)}
		isDisturbed := slices.ContainsFunc(s.own, func(f ownFault) bool { return f.region == m.region && f.overlaps(underWay) })
		return window{began, at}.covers(underWay) && !isDisturbed
	}
	return slices.ContainsFunc(s.messages, hasArrived) && !slices.ContainsFunc(s.messages, hasFailed) && at.Sub(began) < s.round+failureShows
}

// countStopped returns how many messages of some time have failed, or have waited for over two minutes (promise 5).
func (s serviceTruth) countStopped(w window) (n int) {
	for _, m := range s.messages {
		wasCutOff := m.Accepted.IsZero() && m.Outcome == probes.Unknown // as by a reload, so no provider has stopped it
		if w.contains(m.Sent) && !wasCutOff && (!m.Outcome.HasArrived() || m.Latency > 2*time.Minute) {
			n++
		}
	}
	return n
}
