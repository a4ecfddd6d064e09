package coordinator

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// Updates returns the public updates that are not withdrawn, oldest first.
func (c *Coordinator) Updates() []api.Remark {
	return slices.DeleteFunc(correctUpdates(c.cfg.Store.ListRemarks()), func(r api.Remark) bool { return r.Text == "" })
}

// PastDomains is records.Records.PastDomains.
func (c *Coordinator) PastDomains() (names []string, since time.Time) { return c.records.PastDomains() }

// correctUpdates takes remarks in the order in which they were made, and returns the updates. A corrected one has
// Text, Author, Made and Of of its newest correction, whichever arrived first.
func correctUpdates(all []store.Remark) (updates []api.Remark) {
	corrections := map[string]api.Remark{}
	for _, r := range all {
		switch {
		case r.Kind != api.Update:
		case r.Of == "":
			updates = append(updates, r.Remark)
		default:
			corrections[r.Of] = r.Remark
		}
	}

	for i := range updates {
		u := &updates[i]
		if c, ok := corrections[u.ID]; ok {
			u.Text = c.Text
			u.Author = c.Author
			u.Made = c.Made
			u.Of = c.Of
		}
	}
	return updates
}

// checkUpdate refuses an update that no public view would show. Other remarks pass.
func (rs *remarks) checkUpdate(r api.Remark, in api.Incident) error {
	if r.Kind != api.Update {
		return nil
	}
	if !in.IsDelivery() {
		return fmt.Errorf("%w: the public view shows only outages and delays", api.ErrInvalid)
	}
	if in.IsFalseAlarm() {
		return fmt.Errorf("%w: the public view does not show this incident, because it is marked as a false alarm",
			api.ErrInvalid)
	}

	isCorrected := func(u api.Remark) bool { return u.ID == r.Of && u.Incident == in.ID }
	if r.Of != "" && !slices.ContainsFunc(correctUpdates(rs.Store.ListRemarks()), isCorrected) {
		return fmt.Errorf("%w: this incident has no update %q", api.ErrNotFound, r.Of)
	}
	return nil
}
