package notify

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wire"
)

// maxReceipts limits the receipts that are kept per coordinator.
const maxReceipts = 4096

// ReceiveReceipt takes an intent or receipt from the mesh and reports whether it is new. It
// returns wire.ErrMalformed, wire.ErrSignature, or wire.ErrUnknown if the sender is not a
// coordinator. It does not wait for the disk.
func (p *Pipeline) ReceiveReceipt(now time.Time, e wire.Envelope, raw []byte) (isNew bool, err error) {
	if !slices.Contains(p.coordinators, e.Node) {
		return false, wire.ErrUnknown
	}
	r, err := decodeReceipt(e, p.cfg.Roster.Cluster)
	if err != nil {
		return false, err
	}

	if e.Node == p.cfg.Self {
		if !now.Before(p.relearnUntil) || len(p.cfg.Store.ListTriggers(r.Alert)) > 0 {
			return false, nil // the store has our real receipts, so this is an echo or a forgery
		}
		if r.Action == store.Trigger { // it may cause a resolve, but must hold back no page
			r.Maybe = mayHaveTriggered(r)
			r.State = store.Failed
		}
	}

	r.Raw = bytes.Clone(raw)
	r.Seen = now
	if !p.cfg.Store.IsNewReceipt(r) {
		return false, nil
	}
	if _, err := e.Verify(p.cfg.Roster); err != nil {
		return false, err
	}
	if p.cfg.Store.CountReceipts(e.Node) >= maxReceipts {
		return false, fmt.Errorf("%w: more than %d receipts from %s", wire.ErrMalformed, maxReceipts, e.Node)
	}

	p.cfg.Store.Note(store.Change{Receipts: []store.Receipt{r}})
	p.Wake()
	return true, nil
}

func decodeReceipt(e wire.Envelope, cluster string) (store.Receipt, error) {
	var m wire.Receipt
	if err := wire.Unmarshal(e.Body, &m); err != nil {
		return store.Receipt{}, err
	}

	id := store.JobID{
		Alert:    api.AlertFromWire(m.Alert),
		Action:   store.Action(m.Action),
		Revision: m.Revision,
		Round:    int(m.Round),
	}
	r := store.Receipt{
		ReceiptID: store.ReceiptID{JobID: id, Destination: m.Destination, Coordinator: e.Node},
		State:     store.ReceiptState(m.State),
		Attempt:   m.Attempt,
		Maybe:     m.Maybe,
		Title:     m.Title,
		At:        time.UnixMilli(m.At).UTC(),
	}

	switch {
	case e.Kind != wire.KindPage,
		r.Alert.Cluster != cluster || len(r.Alert.Key()) > 255,
		r.Action != store.Trigger && r.Action != store.Resolve,
		len(r.Revision) > MaxRevision || r.Round >= len(resolveTurns),
		!roster.ValidName(r.Destination),
		r.State < store.Intent || r.State > store.Sent || r.Attempt == 0,
		m.At < 0 || r.At.Year() > 9999: // JSON cannot express later years
		return r, fmt.Errorf("%w: invalid receipt", wire.ErrMalformed)
	}
	return r, nil
}

// nextIntent returns the intent for this coordinator's next attempt.
func (p *Pipeline) nextIntent(d *delivery) store.Receipt {
	id := store.ReceiptID{JobID: d.job.JobID, Destination: d.to.Name(), Coordinator: p.cfg.Self}
	r := store.Receipt{ReceiptID: id, State: store.Intent, Attempt: 1}
	for _, old := range p.cfg.Store.ListReceipts(id.Alert) {
		if old.ReceiptID == id {
			r.Attempt = old.Attempt + 1
			// A leftover intent means that the process died during that attempt.
			r.Maybe = old.Maybe || old.State == store.Intent
		}
	}
	return r
}

// publishReceipt signs, gossips and saves an intent or receipt. It gossips first, so that a
// slow disk does not make the next coordinator send as well.
func (p *Pipeline) publishReceipt(r store.Receipt) {
	now := time.Now()
	r.At = now.UTC().Truncate(time.Millisecond)
	r.Seen = now
	r.Raw = p.cfg.Seal(wire.Marshal(&wire.Receipt{
		Alert:       r.Alert.ToWire(),
		Action:      string(r.Action),
		Revision:    r.Revision,
		Round:       uint8(r.Round),
		Destination: r.Destination,
		State:       uint8(r.State),
		Attempt:     r.Attempt,
		Maybe:       r.Maybe,
		Title:       r.Title,
		At:          now.UnixMilli(),
	}))

	p.cfg.Gossip(r.Raw)
	if err := p.cfg.Store.Commit(store.Change{Receipts: []store.Receipt{r}}); err != nil {
		p.jobLog(r.JobID).Warn("a receipt is not on disk", "err", err)
	}
}

// intentExpiry returns until when other coordinators' intents hold this one back. An intent
// outlasts its attempt, but not two turns: a sender that dies costs less than one extra turn.
func (p *Pipeline) intentExpiry(now time.Time, a AlertAt) (until time.Time) {
	for _, r := range p.cfg.Store.ListReceipts(a.Alert) {
		isOthersIntent := r.State == store.Intent && r.Coordinator != p.cfg.Self
		if isOthersIntent && r.Destination == a.Destination && !r.Seen.After(now) {
			until = instant.Max(until, r.Seen.Add(p.timing.Rank*7/4))
		}
	}
	return until
}

// jobReceipts returns the receipts of a job's alert, except those that came too early to be
// true. An honest coordinator decides at most Timing.Fresh before this one.
func (p *Pipeline) jobReceipts(j *job) []store.Receipt {
	return slices.DeleteFunc(p.cfg.Store.ListReceipts(j.Alert), func(r store.Receipt) bool {
		return r.Action == j.Action && r.Coordinator != p.cfg.Self && r.Seen.Before(j.Created.Add(-p.timing.Fresh))
	})
}

// sentReceipts returns the receipts which state that a destination accepted a job, oldest
// first. A nil destination selects all.
func sentReceipts(receipts []store.Receipt, id store.JobID, to Destination) (out []store.Receipt) {
	for _, r := range receipts {
		isSelected := to == nil || r.Destination == to.Name()
		if isSelected && r.State == store.Sent && r.JobID == id {
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, func(a, b store.Receipt) int { return a.Seen.Compare(b.Seen) })
	return out
}

// isConfirmed reports whether a destination has certainly accepted a job. A stolen key can
// sign false receipts, so a coordinator believes only itself or two others.
func (p *Pipeline) isConfirmed(receipts []store.Receipt, id store.JobID, to Destination) bool {
	sent := sentReceipts(receipts, id, to)
	isOwn := len(sent) == 1 && sent[0].Coordinator == p.cfg.Self
	return isOwn || len(sent) >= 2
}

// isMissing reports whether the destination still needs the notification.
func (p *Pipeline) isMissing(d *delivery) bool {
	id := d.job.JobID
	if id.Action == store.Trigger {
		if p.hasTrigger(d) {
			return false
		}
		return d.primary == nil || !p.hasTrigger(d.primary)
	}

	receipts := p.adoptOrphans(p.jobReceipts(d.job), d.to)
	if !mayHaveAlert(receipts, d.to) {
		return false
	}
	if !isDeduplicator(d.to) { // a repetition would be a second message, so one receipt will do
		return id.Round == 0 && len(sentReceipts(receipts, id, d.to)) == 0
	}

	if p.isConfirmed(receipts, id, d.to) {
		return false
	}
	first := store.JobID{Alert: id.Alert, Action: store.Resolve}
	return id == first || p.isConfirmed(receipts, first, d.to)
}

// hasTrigger reports whether the destination has accepted the trigger. One receipt will do
// for an update if the destination certainly knows the alert at that severity: a false
// receipt could then hide only a change of text.
// It also does for a ticket that people would see twice.
func (p *Pipeline) hasTrigger(d *delivery) bool {
	if d.job.event.Severity == Warning && !isDeduplicator(d.to) {
		return p.hasOneReceipt(d)
	}

	for _, e := range d.job.event.Earlier {
		all := p.cfg.Store.ListReceipts(d.job.Alert)
		if !d.job.event.Severity.IsAbove(e.Severity) && p.isConfirmed(all, e.jobID(), d.to) {
			return p.hasOneReceipt(d)
		}
	}
	return p.isConfirmed(p.jobReceipts(d.job), d.job.JobID, d.to)
}

// hasOneReceipt reports whether any coordinator says that it has sent a trigger. It ignores what a removed
// coordinator has said in advance, because that host may have been stolen.
func (p *Pipeline) hasOneReceipt(d *delivery) bool {
	if len(sentReceipts(p.jobReceipts(d.job), d.job.JobID, d.to)) > 0 {
		return true
	}

	return slices.ContainsFunc(sentReceipts(p.cfg.Store.ListReceipts(d.job.Alert), d.job.JobID, d.to), func(r store.Receipt) bool {
		e, err := wire.Parse(r.Raw)
		if err == nil {
			_, err = e.Verify(p.cfg.Roster)
		}
		return err == nil
	})
}

// hasUnconfirmedReceipt reports whether a missing trigger has another coordinator's receipt,
// and sending it anyway would show people a second message.
func (p *Pipeline) hasUnconfirmedReceipt(d *delivery) bool {
	if d.job.Action != store.Trigger {
		return false
	}

	hasReceipt := func(to Destination) bool { return len(sentReceipts(p.jobReceipts(d.job), d.job.JobID, to)) > 0 }
	if !isDeduplicator(d.to) && hasReceipt(d.to) {
		return true
	}
	return d.primary != nil && hasReceipt(d.primary.to)
}

// mayHaveTriggered reports whether the receipt is for a trigger that may have arrived.
func mayHaveTriggered(r store.Receipt) bool {
	certainlyFailed := r.State == store.Failed && !r.Maybe
	return r.Action == store.Trigger && !certainlyFailed
}

func mayHaveAlert(receipts []store.Receipt, to Destination) bool {
	return slices.ContainsFunc(receipts, func(r store.Receipt) bool {
		return r.Destination == to.Name() && mayHaveTriggered(r)
	})
}

// lastTriggerEffect returns when all triggers of an alert have taken effect, so that a resolve
// cannot overtake them. A coordinator that is cut off keeps triggering until its votes are
// stale, unless it has seen enough receipts. Receipts that arrive later than that add no
// delay, or a stolen key could keep the alert open for ever.
func (p *Pipeline) lastTriggerEffect(d *delivery) time.Time {
	var last time.Time
	senders := map[string]bool{}
	for _, r := range p.adoptOrphans(p.cfg.Store.ListReceipts(d.job.Alert), d.to) {
		if r.Destination == d.to.Name() && mayHaveTriggered(r) {
			last = instant.Max(last, r.Seen)
			if r.State == store.Sent {
				senders[r.Coordinator] = true
			}
		}
	}

	untilStale := p.timing.Fresh + AttemptLasts(p.timing.Rank)
	last = instant.Min(last, d.job.Created.Add(untilStale))
	lacksSecondSender := len(senders) == 1 && isDeduplicator(d.to) && len(p.coordinators) > 1
	if len(senders) == 0 || lacksSecondSender {
		last = instant.Max(last, d.job.Created)
	}
	return last.Add(untilStale + effectTurns*p.timing.Rank)
}

// TitleChecksum returns the value of store.Receipt.Title for a summary.
func TitleChecksum(summary string) uint32 { return crc32.ChecksumIEEE([]byte(summary)) }

// FindIncident returns the ID of the incident behind the alert that isMeant selects, or "". If it
// selects none, FindIncident uses the alert that any coordinator last sent with that title.
func (p *Pipeline) FindIncident(isMeant func(api.AlertID) bool, title string) string {
	var alert api.AlertID
	jobs := p.cfg.Store.ListJobs(true)
	if i := slices.IndexFunc(jobs, func(j store.Job) bool { return isMeant(j.Alert) }); i >= 0 {
		alert = jobs[i].Alert
	} else if title != "" {
		alert = p.findAlertByTitle(title)
	}

	triggers := p.listTriggers(alert)
	if len(triggers) == 0 {
		return ""
	}
	return triggers[0].Incident
}

// findAlertByTitle returns the alert that was last sent with that title, or the zero ID.
func (p *Pipeline) findAlertByTitle(title string) api.AlertID {
	var last store.Receipt
	for _, r := range p.cfg.Store.AllReceipts() {
		if r.Title == TitleChecksum(title) && !r.Seen.Before(last.Seen) {
			last = r
		}
	}
	return last.Alert
}

// AlertAt identifies an alert at one destination.
type AlertAt struct {
	Alert       api.AlertID
	Destination string
}

// OrphanedAlerts returns the alerts that may be open at destinations that are no longer
// configured, sorted by alert. People must close them, unless the destination returns.
func (p *Pipeline) OrphanedAlerts() []AlertAt {
	return p.listUnresolved(func(r store.Receipt) bool { return !hasDestination(p.destinations, r.Destination) })
}

// UnresolvedAlerts returns the alerts that were triggered before a time, and may still be open at a
// configured destination, sorted.
func (p *Pipeline) UnresolvedAlerts(before time.Time) (out []api.AlertID) {
	isSelected := func(r store.Receipt) bool {
		return r.Seen.Before(before) && hasDestination(p.destinations, r.Destination)
	}
	for _, a := range p.listUnresolved(isSelected) {
		out = append(out, a.Alert)
	}
	return slices.Compact(out)
}

// listUnresolved returns the alerts that have a selected receipt of a trigger, and none of a resolve.
func (p *Pipeline) listUnresolved(isSelected func(store.Receipt) bool) (out []AlertAt) {
	receipts := p.cfg.Store.AllReceipts()
	skip := map[AlertAt]bool{}
	lastResolved := map[api.Subject]uint64{}
	for _, r := range receipts {
		if r.Action == store.Resolve && r.State == store.Sent {
			skip[AlertAt{r.Alert, r.Destination}] = true
			lastResolved[r.Alert.Subject] = max(lastResolved[r.Alert.Subject], r.Alert.Epoch)
		}
	}

	for _, r := range receipts {
		// Nodes retain only a subject's newest resolve, so an old trigger can come back without its own.
		isEcho := r.Alert.Epoch < lastResolved[r.Alert.Subject] && r.Seen.Sub(r.At) > p.timing.Reopen
		a := AlertAt{r.Alert, r.Destination}
		mayBeOpen := !skip[a] && !isEcho && mayHaveTriggered(r)
		if mayBeOpen && isSelected(r) {
			out = append(out, a)
			skip[a] = true
		}
	}
	return out
}

// adoptOrphans attributes the receipts of removed destinations, in place, to a Deduplicator
// that has none. It may be the same service under a new name, and a needless resolve is
// harmless there.
func (p *Pipeline) adoptOrphans(receipts []store.Receipt, to Destination) []store.Receipt {
	if !isDeduplicator(to) || mayHaveAlert(receipts, to) {
		return receipts
	}
	for i, r := range receipts {
		if !hasDestination(p.destinations, r.Destination) {
			receipts[i].Destination = to.Name()
		}
	}
	return receipts
}
