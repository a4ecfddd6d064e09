package notify

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"time"
	"unicode/utf8"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
	"mailquorum/probes"
)

// Of each coordinator, at most maxReceipts are kept, or receiptsPerDestination for each destination if that is more.
const (
	maxReceipts            = 4096
	receiptsPerDestination = 128
)

// maxFirstSummary limits the summary in a receipt, in characters.
const maxFirstSummary = 250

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
		if r.Action == store.Trigger { // it may cause a resolve, but must hold back no alert
			r.Maybe = mayHaveTriggered(r)
			r.State = store.Failed
		}
	}

	r = p.attributeLateReceipt(r)
	r.Raw = bytes.Clone(raw)
	r.Seen = now
	if !p.cfg.Store.IsNewReceipt(r) {
		return false, nil
	}
	if _, err := e.Verify(p.cfg.Roster); err != nil {
		return false, err
	}
	if most := max(maxReceipts, receiptsPerDestination*len(p.reachable)); p.cfg.Store.CountReceipts(e.Node) >= most {
		return false, fmt.Errorf("%w: more than %d receipts from %s", wire.ErrMalformed, most, e.Node)
	}

	p.cfg.Store.Note(store.Change{Receipts: []store.Receipt{r}})
	wait.Signal(p.heard)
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

		FirstSummary: m.FirstSummary,
		Unconfirmed:  m.Unconfirmed,
		Retrying:     time.Duration(m.Retrying) * time.Millisecond,
		Answer:       probes.Clean(m.Answer),
		News:         m.News,
		IsNarrowed:   m.IsNarrowed,
		HidesSubject: m.HidesSubject,
	}

	switch {
	case e.Kind != wire.KindReceipt,
		r.Alert.Cluster != cluster || len(r.Alert.Key()) > 255,
		r.Action != store.Trigger && r.Action != store.Resolve,
		len(r.Revision) > MaxRevision || r.Round >= len(resolveSlots),
		utf8.RuneCountInString(r.FirstSummary) > maxFirstSummary,
		!roster.ValidName(r.Destination),
		r.State < store.Intent || r.State > store.Sent || r.Attempt == 0,
		m.At < 0 || r.At.Year() > 9999: // JSON cannot express later years
		return r, fmt.Errorf("%w: invalid receipt", wire.ErrMalformed)
	}
	return r, nil
}

// publishReceipt signs, gossips and saves an intent from nextIntent, or its result. It gossips first, so that a
// slow disk does not make the next coordinator send as well.
func (p *Pipeline) publishReceipt(r store.Receipt) {
	now := time.Now()
	at := now.UTC().Truncate(time.Millisecond)
	r.Retrying += max(0, at.Sub(r.At))
	r.At = at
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

		FirstSummary: r.FirstSummary,
		Unconfirmed:  r.Unconfirmed,
		Retrying:     r.Retrying.Milliseconds(),
		Answer:       r.Answer,
		News:         r.News,
		IsNarrowed:   r.IsNarrowed,
		HidesSubject: r.HidesSubject,
	}))

	p.cfg.Gossip(r.Raw)
	if err := p.cfg.Store.Commit(store.Change{Receipts: []store.Receipt{r}}); err != nil {
		p.jobLog(r.JobID).Warn("a receipt is not on disk", "err", err)
	}
}

// TitleChecksum returns the value of store.Receipt.Title for a summary.
func TitleChecksum(summary string) uint32 { return crc32.ChecksumIEEE([]byte(summary)) }

// FindIncident returns the ID of the incident behind the alert that isMeant selects, or "". If it
// selects none, FindIncident uses the alert that any coordinator last sent with that title.
func (p *Pipeline) FindIncident(isMeant func(api.AlertID) bool, title string) string {
	var alert api.AlertID
	jobs := p.cfg.Store.ListJobs(true)
	if i := slices.IndexFunc(jobs, func(j store.Job) bool { return isMeant(j.Alert) || isMeant(hideSubject(j.Alert)) }); i >= 0 {
		alert = jobs[i].Alert
	} else if title != "" {
		alert = p.ledger.findAlertByTitle(title)
	}

	triggers := p.listTriggers(alert)
	if len(triggers) == 0 {
		return ""
	}
	return triggers[0].Incident
}

// AlertAt identifies an alert at one destination.
type AlertAt struct {
	Alert       api.AlertID
	Destination string
}

// UnresolvedAlerts returns the alerts that were triggered before a time, and may still be open at a
// configured destination or a former pager, sorted.
func (p *Pipeline) UnresolvedAlerts(before time.Time) (out []api.AlertID) {
	isSelected := func(r store.Receipt) bool {
		return r.Seen.Before(before) && p.ledger.isReachable[r.Destination]
	}
	for _, a := range p.ledger.listUnresolved(isSelected) {
		out = append(out, a.Alert)
	}
	return slices.Compact(out)
}
