package region

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

const (
	// maxOpen limits the open canaries in memory, about 1 KB each. A mailbox that cannot be read
	// for days leaves many more: see evictOverdue.
	maxOpen = 8192
	// maxCopies limits the locations that a canary remembers, because its tag can be replayed without end.
	maxCopies = 64
	// keepArrived is how long an arrived canary stays in memory, to recognise duplicates.
	keepArrived = 10 * time.Minute
	// maxUnread is how long after its deadline a canary stays open if it may be among messages that
	// the server lists but does not return. Then its outcome is unknown.
	maxUnread = time.Hour
	// clockSkew is how far a server's date may be off without being wrong. An arrival that we have timed
	// more closely than that needs no date from the server.
	clockSkew = 5 * time.Second
	// maxScanGap is more than the longest time between two scans of a mailbox that can be read.
	maxScanGap = 6 * time.Minute
)

// attachmentMissing is the error of a lost canary of which the rest has arrived.
const attachmentMissing = "it has arrived without its attachment"

// bouncedBy begins the error of a canary that has bounced.
const bouncedBy = "bounced by "

// HasBounced reports whether a bounce of the canary is recorded, whichever outcome its words have given.
func HasBounced(c probes.Canary) bool { return strings.HasPrefix(c.Error, bouncedBy) }

// tracker decides the outcomes of canaries from three kinds of events: a sighting, a scan, and a
// mailbox reset. A canary counts as missing only after a scan that began after its deadline.
type tracker struct {
	deadline  time.Duration
	sandbox   time.Duration // the deadline of content canaries
	retention time.Duration
	maxOpen   int
	byID      map[probes.ID]*flight
	open      map[track]*openFlights
	byMailbox map[int][]*openFlights
	scans     map[int]scanTimes     // by mailbox
	offsets   map[int]time.Duration // by mailbox: how far its server's clock is ahead of ours
}

// flight is a tracked canary.
type flight struct {
	probes.Canary
	mailbox int
	copies  []location // to tell a second sighting from a second copy

	incomplete time.Time // when it was first seen without its attachment; zero: never
	isRevised  bool      // its outcome is not its first

	// otherBounce names another recipient than the canary's. It counts only if the canary stays away. It may be nil.
	otherBounce *message.DSN
}

type location struct {
	folder        string
	validity, uid uint32
}

// openFlights are a route's canaries without an outcome.
type openFlights struct {
	deadline     time.Duration
	flights      []*flight // ordered by AttemptStart
	evicted      int       // further ones, in the journal only
	evictedSince time.Time // AttemptStart of the oldest of those
}

type scanTimes struct {
	complete time.Time // the last successful scan shows the mailbox as of this time
	unread   time.Time // that scan may have missed mail sent before this
}

func newTracker(deadline, retention time.Duration) *tracker {
	return &tracker{
		deadline:  deadline,
		sandbox:   deadline,
		retention: retention,
		maxOpen:   maxOpen,
		byID:      map[probes.ID]*flight{},
		open:      map[track]*openFlights{},
		byMailbox: map[int][]*openFlights{},
		scans:     map[int]scanTimes{},
		offsets:   map[int]time.Duration{},
	}
}

func (t *tracker) deadlineOf(c probes.Canary) time.Duration {
	if c.IsContent {
		return t.sandbox
	}
	return t.deadline
}

// add tracks a canary, unless it is tracked already, and returns its flight.
func (t *tracker) add(c probes.Canary, mailbox int) *flight {
	if t.open[trackOf(c)] == nil {
		o := &openFlights{deadline: t.deadlineOf(c)}
		t.open[trackOf(c)] = o
		t.byMailbox[mailbox] = append(t.byMailbox[mailbox], o)
	}
	if t.byID[c.ID] == nil {
		t.byID[c.ID] = &flight{Canary: c, mailbox: mailbox}
		t.insertIfOpen(t.byID[c.ID])
	}
	return t.byID[c.ID]
}

// remove stops tracking a canary. A later sighting finds it in the journal.
func (t *tracker) remove(fl *flight) {
	if t.byID[fl.ID] == fl {
		delete(t.byID, fl.ID)
		t.updateOpen(fl)
	}
}

// updateOpen moves a flight to its place among the open ones, or takes it out.
func (t *tracker) updateOpen(fl *flight) {
	o := t.open[trackOf(fl.Canary)]
	if i := slices.Index(o.flights, fl); i >= 0 {
		o.flights = slices.Delete(o.flights, i, i+1)
	}
	t.insertIfOpen(fl)
}

func (t *tracker) insertIfOpen(fl *flight) {
	if o := t.open[trackOf(fl.Canary)]; fl.Outcome.Open() && t.byID[fl.ID] == fl {
		i, _ := slices.BinarySearchFunc(o.flights, fl, func(a, b *flight) int {
			return a.AttemptStart().Compare(b.AttemptStart())
		})
		o.flights = slices.Insert(o.flights, i, fl)
	}
}

func (t *tracker) setOutcome(fl *flight, now time.Time, o probes.Outcome, stage probes.Stage) {
	fl.isRevised = !fl.Resolved.IsZero()
	fl.Outcome = o
	fl.Stage = stage
	fl.Resolved = now
	t.updateOpen(fl)
}

// setAttemptStart makes a greylisted canary's deadline and latency count from start.
func (t *tracker) setAttemptStart(fl *flight, start time.Time) {
	fl.Greylisted = start.Sub(fl.Sent) - fl.Waited
	t.updateOpen(fl)
}

// excludeOwnTime moves an accepted canary's start to when we dialled, and past the time for which this process
// has stood still since. Less than a second is not worth recording.
func (t *tracker) excludeOwnTime(fl *flight, stalled func(from, to time.Time) time.Duration) {
	dialled := fl.Accepted
	for _, timing := range fl.Timings {
		if timing.Stage != probes.StageResolve {
			dialled = dialled.Add(-timing.Duration)
		}
	}

	own := dialled.Sub(fl.AttemptStart()) + stalled(dialled, fl.Accepted)
	if own >= time.Second {
		fl.Waited += own
		t.updateOpen(fl)
	}
}

// change is the effect of a mail on its canary.
type change uint8

const (
	noChange change = iota
	newOutcome
	newCopy // of a canary that had arrived
)

// recordSighting records that a canary is in its mailbox.
func (t *tracker) recordSighting(fl *flight, s reader.Sighting) change {
	if fl.IsContent && !s.HasAttachment {
		fl.incomplete = cmp.Or(fl.incomplete, s.At)
		return noChange
	}

	at := location{s.Folder, s.UIDValidity, s.UID}
	if slices.Contains(fl.copies, at) {
		return noChange
	}
	if len(fl.copies) < maxCopies {
		fl.copies = append(fl.copies, at)
	}

	isOldMail := !s.Internal.IsZero() && !s.Internal.After(fl.Seen)
	if len(fl.copies) == 1 && fl.Outcome.HasArrived() && isOldMail {
		return noChange // seen before a restart or a mailbox reset
	}
	fl.Copies++
	if fl.Outcome.HasArrived() {
		return newCopy
	}

	if fl.Error == attachmentMissing || fl.Outcome == probes.Unknown { // the arrival disproves it
		fl.Error = ""
	}
	fl.Seen = s.At
	fl.Folder = s.Folder
	fl.IsMisfiled = s.IsMisfiled
	fl.Hops = s.Fields().Hops()
	fl.ArrivedMessageID = s.Fields().ReplacedMessageID(fl.ID)
	fl.Auth, _ = s.Fields().AuthResults(s.AuthservID)

	arrived := t.arrivalTime(fl, s)
	fl.Latency = max(0, arrived.Sub(fl.AttemptStart()))
	if !fl.Accepted.IsZero() {
		fl.Transit = max(0, arrived.Sub(fl.Accepted))
	}

	wasMissed := fl.Outcome == probes.Lost && !s.IsMisfiled
	stayedAway := fl.Outcome == probes.Bounced && s.At.Sub(fl.AttemptStart()) > t.deadlineOf(fl.Canary)
	isLate := wasMissed || stayedAway || fl.Latency > t.deadlineOf(fl.Canary)
	if !isLate && HasBounced(fl.Canary) { // that was another copy
		fl.Reply, fl.Reporter, fl.Remote, fl.Error = probes.Reply{}, "", "", ""
	}

	switch {
	case isLate:
		t.setOutcome(fl, s.At, probes.Late, probes.StageTransit)
	case s.Junk:
		t.setOutcome(fl, s.At, probes.Junked, probes.StageNone)
	default:
		t.setOutcome(fl, s.At, probes.Delivered, probes.StageNone)
	}
	return newOutcome
}

// arrivalTime returns when a mail has arrived. That lies between the last scan that missed it and its sighting.
// If those are far apart, our reading may have been slow or down, which is not the mail's time. The server's
// date then decides. Without a usable one, only the time counts for which the mail was seen to be absent. No scan
// has seen that of misfiled mail.
func (t *tracker) arrivalTime(fl *flight, s reader.Sighting) time.Time {
	start := fl.AttemptStart()
	absent := instant.Max(instant.Max(start, fl.Accepted), s.Absent)
	if scans := t.scans[fl.mailbox]; !start.Before(scans.unread) && !s.IsMisfiled {
		absent = instant.Max(absent, scans.complete)
	}
	hasMissedDeadline := fl.Outcome == probes.Lost || fl.IsUnaccounted() && s.Absent.IsZero()
	if hasMissedDeadline && !s.IsMisfiled {
		absent = instant.Max(absent, start.Add(t.deadlineOf(fl.Canary)))
	}

	if s.At.Sub(absent) <= clockSkew {
		if !fl.IsContent { // which may have the date of its placeholder
			t.learnOffset(fl.mailbox, s)
		}
		return s.At
	}

	dated := s.Internal.Add(-t.offsets[fl.mailbox])
	hasDateOfPlaceholder := !fl.incomplete.IsZero() && dated.Before(fl.incomplete.Add(clockSkew))
	if hasDateOfPlaceholder && s.At.Sub(absent) < maxScanGap {
		return s.At
	}
	if s.Internal.IsZero() || dated.After(s.At.Add(clockSkew)) {
		return absent
	}
	if dated.After(s.At.Add(-time.Second)) { // the server counts whole seconds
		return s.At
	}
	return instant.Max(absent, dated)
}

// learnOffset takes a mail that was seen as soon as it had arrived.
func (t *tracker) learnOffset(mailbox int, s reader.Sighting) {
	delete(t.offsets, mailbox)
	if offset := s.Internal.Sub(s.At); !s.Internal.IsZero() && offset.Abs() > 2*clockSkew {
		t.offsets[mailbox] = offset
	}
}

// recordBounce gives an outcome to a canary that is open, lost or unknown.
func (t *tracker) recordBounce(fl *flight, s reader.Sighting, o probes.Outcome) change {
	if !fl.Outcome.Open() && fl.Outcome != probes.Lost && fl.Outcome != probes.Unknown {
		return noChange
	}

	fl.Reply = s.DSN.Reply
	fl.Reporter = s.DSN.Reporter
	fl.Remote = s.DSN.Remote
	refuser, _ := probes.RefusingHost(fl.Reporter, fl.Remote)
	fl.Error = strings.TrimSpace(bouncedBy + cmp.Or(refuser, "a mail system") + " " + s.DSN.Status)
	t.setOutcome(fl, s.At, o, probes.StageTransit)
	return newOutcome
}

// listOtherBounces returns a mailbox's open canaries that have an otherBounce.
func (t *tracker) listOtherBounces(mailbox int) (flights []*flight) {
	for _, o := range t.byMailbox[mailbox] {
		for _, fl := range o.flights {
			if fl.otherBounce != nil {
				flights = append(flights, fl)
			}
		}
	}
	return flights
}

// resolveOverdue records a successful scan. It resolves and returns the canaries that were past
// their deadline when the scan began. The scan may have missed mail sent before unread.
func (t *tracker) resolveOverdue(now, began, unread time.Time, mailbox int) (resolved []*flight) {
	t.scans[mailbox] = scanTimes{began, unread}

	for _, o := range t.byMailbox[mailbox] {
		for _, fl := range slices.Clone(o.flights) {
			age := began.Sub(fl.AttemptStart())
			maybeUnread := fl.AttemptStart().Before(unread)
			switch {
			case age < o.deadline, maybeUnread && age < o.deadline+maxUnread:
				continue
			case maybeUnread:
				t.setOutcome(fl, now, probes.Unknown, probes.StageRetrieve)
			case !fl.incomplete.IsZero():
				fl.Error = attachmentMissing
				t.setOutcome(fl, now, probes.Lost, probes.StageTransit)
			case fl.Outcome == probes.Ambiguous && fl.Stage == probes.StageNone: // we crashed while sending it
				t.setOutcome(fl, now, probes.Unknown, probes.StageNone)
			case fl.Outcome == probes.Ambiguous: // only accepted mail can be lost
				t.setOutcome(fl, now, probes.UndeliveredOutcome(fl.Reply), probes.StageData)
			default:
				t.setOutcome(fl, now, probes.Lost, probes.StageTransit)
			}
			resolved = append(resolved, fl)
		}
	}
	return resolved
}

// resolveUnknown records that a mailbox was recreated or emptied. It resolves and returns the
// accepted canaries, which may have come and gone unseen.
func (t *tracker) resolveUnknown(now time.Time, mailbox int) (resolved []*flight) {
	for _, fl := range t.byID {
		if fl.mailbox == mailbox {
			fl.copies = nil // the UIDs are no longer valid
		}
	}

	for _, o := range t.byMailbox[mailbox] {
		for _, fl := range slices.Clone(o.flights) {
			if !fl.Accepted.IsZero() {
				t.setOutcome(fl, now, probes.Unknown, probes.StageRetrieve)
				resolved = append(resolved, fl)
			}
		}
	}
	return resolved
}

// hasOverdue reports whether a scan of the mailbox would resolve a canary. After a scan that could
// not read all mail, it waits for a tenth of the deadline.
func (t *tracker) hasOverdue(now time.Time, mailbox int) bool {
	s := t.scans[mailbox]
	for _, o := range t.byMailbox[mailbox] {
		if o.oldestAge(now) < o.deadline {
			continue
		}
		maybeUnread := o.flights[0].AttemptStart().Before(s.unread)
		if !maybeUnread || now.Sub(s.complete) >= t.deadline/10 {
			return true
		}
	}
	return false
}

// oldestAge returns the age of the oldest flight in memory, or 0.
func (o *openFlights) oldestAge(now time.Time) time.Duration {
	if len(o.flights) == 0 {
		return 0
	}
	return max(0, now.Sub(o.flights[0].AttemptStart()))
}

// pending returns the number of a route's open canaries, and the age of the oldest.
func (t *tracker) pending(now time.Time, route track) (n int, oldest time.Duration) {
	o := t.open[route]
	if o == nil {
		return 0, 0
	}
	if o.evicted > 0 {
		oldest = now.Sub(o.evictedSince)
	}
	return len(o.flights) + o.evicted, max(oldest, o.oldestAge(now))
}

// prune removes the canaries that arrived a while ago or are older than the retention.
func (t *tracker) prune(now time.Time) {
	for _, fl := range t.byID {
		isDone := fl.Outcome.HasArrived() && now.Sub(fl.Resolved) > keepArrived
		if isDone || now.Sub(fl.Sent) > t.retention {
			t.remove(fl)
		}
	}
}

// evictOverdue removes the oldest open canaries beyond maxOpen, if they are past their deadline.
// Only reading their mailbox can resolve them, and that loads them from the journal again.
func (t *tracker) evictOverdue(now time.Time) {
	open := 0
	for _, o := range t.open {
		open += len(o.flights)
	}

	for ; open > t.maxOpen; open-- {
		o := slices.MaxFunc(slices.Collect(maps.Values(t.open)), func(a, b *openFlights) int {
			return cmp.Compare(a.oldestAge(now), b.oldestAge(now))
		})
		if o.oldestAge(now) < o.deadline {
			return
		}

		if start := o.flights[0].AttemptStart(); o.evicted == 0 || start.Before(o.evictedSince) {
			o.evictedSince = start
		}
		o.evicted++
		t.remove(o.flights[0])
	}
}

// clearEvicted reports whether canaries of the mailbox were evicted. The caller must add them again.
func (t *tracker) clearEvicted(mailbox int) (found bool) {
	for _, o := range t.byMailbox[mailbox] {
		if o.evicted > 0 {
			o.evicted = 0
			found = true
		}
	}
	return found
}
