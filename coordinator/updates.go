package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// Updates returns the public updates that are not withdrawn, oldest first.
func (c *Coordinator) Updates() (updates []api.Remark) {
	for _, r := range correctUpdates(c.cfg.Store.ListRemarks()) {
		if r.Text != "" {
			updates = append(updates, c.withReaders(r))
		}
	}
	return updates
}

// correctUpdates takes remarks in the order in which they were made, and returns the updates. A corrected one has
// Text, Author, Made and Of of its newest correction, whichever arrived first. It keeps its readers.
func correctUpdates(all []store.Remark) (updates []api.Remark) {
	corrections := map[string]api.Remark{}
	for _, r := range all {
		switch {
		case r.Kind != api.Update:
		case r.Of == "":
			updates = append(updates, r.Remark)
		default:
			corrections[wholeID(r.Of)] = r.Remark
		}
	}

	updates = joinParts(updates)
	for i := range updates {
		u := &updates[i]
		if c, ok := corrections[u.ID]; ok {
			u.Text = c.Text
			u.AreNamesChecked = c.AreNamesChecked
			u.Author = c.Author
			u.Made = c.Made
			u.Of = u.ID
		}
	}
	return updates
}

// withReadersOfUpdates has an incident's timeline say whose users read each update and its corrections, if the monitor has
// several domains.
func (c *Coordinator) withReadersOfUpdates(in api.Incident) api.Incident {
	isUpdate := func(e api.Event) bool { return e.What == api.Update }
	if !slices.ContainsFunc(in.Timeline, isUpdate) || len(c.listAllDomains()) < 2 {
		return in
	}

	all := slices.DeleteFunc(slices.Clone(c.cfg.Store.ListRemarks()), func(r store.Remark) bool { return r.Incident != in.ID })
	readers := map[string]string{} // by the ID of an update
	for _, u := range correctUpdates(all) {
		readers[u.ID] = c.nameReaders(c.withReaders(u))
	}

	in.Timeline = slices.Clone(in.Timeline)
	for i, e := range in.Timeline {
		isSource := func(r store.Remark) bool {
			return r.Kind == api.Update && r.At.Equal(e.At) && e.Text == strings.TrimSuffix("by "+r.Author+": "+r.Text, ": ")
		}
		if j := slices.IndexFunc(all, isSource); isUpdate(e) && j >= 0 {
			if named := readers[wholeID(cmp.Or(all[j].Of, all[j].ID))]; named != "" {
				in.Timeline[i].Text = wording.UpdateEvent(e, named)
			}
		}
	}
	return in
}

func (c *Coordinator) nameReaders(r api.Remark) string {
	var st api.Status
	for _, s := range c.node.Roster.Services {
		st.Services = append(st.Services, api.Service{Name: s.Name, Path: s.Path})
	}
	return wording.NameReaders(st.Domains(), r)
}

// chooseUpdateServices returns the services for whose users an update is: those that it names, or else those that its
// incident has affected so far. It refuses an update that no public view would show.
func (c *Coordinator) chooseUpdateServices(r api.Remark) ([]string, error) {
	in, ok := c.cfg.Store.Incident(r.Incident)
	switch {
	case r.Incident == "":
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, errEmptyUpdate)
	case !ok:
		return nil, api.ErrNoIncident
	case !in.IsDelivery():
		return nil, fmt.Errorf("%w: the public view shows only outages and delays", api.ErrInvalid)
	case in.IsFalseAlarm():
		return nil, fmt.Errorf("%w: the public view does not show this incident, because it is marked as a false alarm",
			api.ErrInvalid)
	case r.Of != "":
		return c.findCorrectedServices(r)
	}

	var affected []string
	for _, s := range c.Status().Services {
		if s.IsAffectedBy(in) {
			affected = append(affected, s.Name)
		}
	}

	isAffected := setOf(c.domainsOf(affected))
	named := c.domainsOf(r.Services)
	switch {
	case affected == nil:
		return nil, fmt.Errorf("%w: no public view shows this incident, because its domains are no longer monitored",
			api.ErrInvalid)
	case len(r.Services) == 0:
		return affected, nil
	case named != nil && !slices.ContainsFunc(named, func(domain string) bool { return isAffected[domain] }):
		return nil, fmt.Errorf("%w: this incident has not affected %s, so its users would not see the update. "+
			"Make an announcement instead", api.ErrInvalid, api.Names(named))
	}
	return r.Services, nil
}

// findCorrectedServices returns the services of the update that r corrects.
func (c *Coordinator) findCorrectedServices(r api.Remark) ([]string, error) {
	updates := correctUpdates(c.cfg.Store.ListRemarks())
	i := slices.IndexFunc(updates, func(u api.Remark) bool { return u.ID == r.Of && u.Incident == r.Incident })
	if i < 0 {
		return nil, fmt.Errorf("%w: this incident has no update %q", api.ErrNotFound, r.Of)
	}

	u := updates[i]
	u.Text, u.AreNamesChecked = "", true // the old text no longer keeps anybody from reading it
	u = c.withReaders(u)

	readers := c.domainsOf(u.Services)
	switch {
	case r.Text == "":
	case u.IsWithheld:
		return nil, fmt.Errorf("%w: it is not known for whom this update was written, so nobody would read its "+
			"correction. Publish a new one", api.ErrInvalid)
	case len(r.Services) > 0 && !slices.Equal(c.domainsOf(r.Services), readers):
		return nil, fmt.Errorf("%w: a correction is for the same readers as its update, which are the users of %s. "+
			"To address others, withdraw the update and publish a new one", api.ErrInvalid, api.Names(readers))
	}
	return expandNames(c.node.Roster, readers), nil
}
