package notify

import (
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// This file ends the alerts of pagers that have left the configuration. Such a pager has no route, so it gets nothing
// but the resolves of the alerts that it has, like any other destination.
//
// Receipts name a destination. So if its name was given to another, the former pager gets a name of its own, and takes
// the receipts of its open alerts along. Its successor then has none, and gets those alerts as a new destination does.

// FormerPager is a pager that an edit has removed or replaced.
type FormerPager struct {
	Name  string      // in receipts from now on; no configured destination has it
	Was   string      // its name in the configuration
	Until time.Time   // when this host stopped using it under that name
	Pager Destination // with the first of those names; nil if its secret is gone
}

// hasReceived reports whether a receipt that still has the pager's old name is for a trigger to this pager, given its time.
func (f FormerPager) hasReceived(r store.Receipt, at time.Time) bool {
	return f.Name != f.Was && r.Destination == f.Was && r.Action == store.Trigger && at.Before(f.Until)
}

// takeOver gives a receipt the pager's new name. The timeline has it under the old one, so it becomes a repetition.
func (f FormerPager) takeOver(r store.Receipt) store.Receipt {
	r.Destination = f.Name
	r.Round = 1
	return r
}

// separateFormerReceipts takes the receipts of open alerts from the destinations that have a former pager's name.
func (p *Pipeline) separateFormerReceipts() {
	for _, f := range p.cfg.Former {
		isFormer := func(r store.Receipt) bool { return f.hasReceived(r, r.Seen) }
		for _, a := range p.ledger.listUnresolved(isFormer) {
			for _, r := range p.cfg.Store.ListReceipts(a.Alert) {
				if isFormer(r) {
					p.cfg.Store.ReplaceReceipt(r.ReceiptID, f.takeOver(r))
				}
			}
		}
	}
}

// attributeLateReceipt does the same for a receipt that other nodes have retained, and pass on after the edit.
func (p *Pipeline) attributeLateReceipt(r store.Receipt) store.Receipt {
	for _, f := range p.cfg.Former {
		isTaken := func(known store.Receipt) bool { return known.Destination == f.Name }
		if f.hasReceived(r, r.At) && slices.ContainsFunc(p.cfg.Store.ListReceipts(r.Alert), isTaken) {
			return f.takeOver(r)
		}
	}
	return r
}

// ListReceiptsForTickets returns all receipts but the failures at former pagers. Such a pager may have been removed
// because it no longer works, so it is worth no ticket. OrphanedAlerts lists what stays open there.
func (p *Pipeline) ListReceiptsForTickets() []store.Receipt {
	return slices.DeleteFunc(p.cfg.Store.AllReceipts(), func(r store.Receipt) bool {
		isFormer := slices.ContainsFunc(p.cfg.Former, func(f FormerPager) bool { return f.Name == r.Destination })
		return isFormer && r.State != store.Sent
	})
}

// OrphanedAlerts returns the alerts that may be open at destinations that are no longer configured, sorted by alert.
// It leaves out those that a former pager will be asked to resolve, until that fails. People must close the others,
// unless the destination returns.
func (p *Pipeline) OrphanedAlerts() []AlertAt {
	return p.ledger.listUnresolved(func(r store.Receipt) bool {
		switch {
		case r.Alert.Subject.Kind() == api.SubjectKeepAlive, p.byName[r.Destination] != nil:
			return false
		case !p.ledger.isReachable[r.Destination]:
			return true
		}
		return slices.ContainsFunc(p.cfg.Store.ListReceipts(r.Alert), func(other store.Receipt) bool {
			return other.Destination == r.Destination && other.Action == store.Resolve && other.HasFailed()
		})
	})
}
