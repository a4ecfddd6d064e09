package coordinator

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// sameEnd is by how little the ends of two windows differ if a script or a browser has repeated its request.
const sameEnd = time.Minute

// publishWindow is publishRemark for a silence or maintenance, and returns the one that is then in force. The same
// request twice makes one window. A window that changes the end of another takes its place: see isChangeOf.
func (rs *remarks) publishWindow(r api.Remark) (api.Remark, error) {
	rs.entering.Lock()
	defer rs.entering.Unlock()

	var replaced []string
	for _, old := range rs.listSilences() {
		isRepeat := isSameRequest(old.Remark, r) && old.IsActive(r.From) && r.Until.Sub(old.Until).Abs() < sameEnd
		switch {
		case old.IsFromFile():
		case isRepeat && !rs.hasEnded(old.ID):
			return old.Remark, nil
		case isChangeOf(old.Remark, r):
			replaced = append(replaced, old.ID)
		}
	}

	err := rs.publishRemark(r)
	if errors.Is(err, api.ErrInvalid) {
		return r, err
	}
	for _, id := range replaced {
		end := api.Remark{ID: strings.ToLower(rand.Text()), Made: r.Made, Kind: api.End, Of: id, Author: r.Author}
		if failure := rs.publishRemark(end); !errors.Is(failure, api.ErrNotFound) { // else it has just run out
			err = errors.Join(err, failure)
		}
	}
	return r, err
}

// isChangeOf reports whether r is meant to give a window that is in force another end. Anybody can name the window, or
// prolong it by the same request. A shorter silence of the same mail replaces only its author's own, so that a script's
// few minutes do not cut short a person's hours.
func isChangeOf(old, r api.Remark) bool {
	switch {
	case !old.IsActive(r.Made) || !r.IsActive(r.Made):
		return false
	case r.Of == old.ID:
		return true
	case r.From.Before(old.From):
		return false
	case r.Until.After(old.Until):
		return isSameRequest(old, r)
	}

	r.Text = cmp.Or(r.Text, old.Text)
	return r.Kind == api.Silence && r.Author == old.Author && isSameRequest(old, r)
}

// hasEnded reports whether somebody has ended a window early.
func (rs *remarks) hasEnded(id string) bool {
	for _, r := range rs.Store.ListRemarks() {
		if r.Kind == api.End && r.Of == id {
			return true
		}
	}
	return false
}

// isSameRequest reports whether two windows differ at most in their times and their authors.
func isSameRequest(a, b api.Remark) bool {
	sorted := func(services []string) []string { return slices.Sorted(slices.Values(services)) }
	return a.Kind == b.Kind && a.Text == b.Text && slices.Equal(a.Providers, b.Providers) &&
		slices.Equal(sorted(a.Services), sorted(b.Services))
}

// findExcused returns the providers among the names of a maintenance, as the file spells them. If there are any, it also
// returns the services of the other names.
func findExcused(ro *roster.Roster, names []string) (providers, forAll []string) {
	var others []string
	for _, name := range names {
		if slices.ContainsFunc(ro.Services, func(s roster.Service) bool { return s.IsOf(name) }) {
			others = append(others, name)
			continue
		}

		for _, s := range ro.Services {
			known := []string{s.Provider}
			for _, p := range s.Path.MailProviders() {
				known = append(known, p.Name)
			}
			if i := slices.IndexFunc(known, func(p string) bool { return strings.EqualFold(p, name) }); i >= 0 {
				providers = append(providers, known[i])
			}
		}
	}

	if providers == nil {
		return nil, nil
	}
	slices.Sort(providers)
	return slices.Compact(providers), expandNames(ro, others)
}

// Maintenance returns the windows that count in a report, and those that are planned, oldest first. Of a weekly one it has
// the coming week.
func (c *Coordinator) Maintenance() []api.Remark {
	now := time.Now()
	soon := now.AddDate(0, 0, 7)
	all := c.listMaintenance(time.Time{}, soon)
	for _, r := range c.cfg.pendingSilences(now) {
		if r.Kind == api.Maintenance && !r.From.Before(soon) && r.From.Before(r.Until) {
			all = append(all, r)
		}
	}

	slices.SortStableFunc(all, func(a, b api.Remark) int { return a.From.Compare(b.From) })
	return all
}

// listMaintenance returns the windows that overlap [from, until): those that people have entered, and those that the file
// has had. It leaves out the withdrawn ones.
func (c *Coordinator) listMaintenance(from, until time.Time) []api.Remark {
	remarks := c.cfg.Store.ListRemarks()
	all := c.records.Terms().ListWindows(from, until)
	for _, r := range remarks {
		if r.Kind == api.Maintenance && !r.IsFromFile() {
			all = append(all, r.Remark)
		}
	}

	ends, out := findEnds(remarks), []api.Remark{}
	for _, r := range all {
		if end, ok := ends[r.ID]; ok && end.Before(r.Until) {
			r.Until = end
		}
		if r.From.Before(r.Until) && r.From.Before(until) && r.Until.After(from) {
			out = append(out, r)
		}
	}
	return out
}

// findWithdrawn returns the start of the maintenance that an end takes back as a whole, or the zero time if it only ends
// something. An end that does not ask for that still withdraws a window that is over, and was entered for the past: it can
// mean nothing else. A script or a form that is too late to end a planned window must not change the report.
func (c *Coordinator) findWithdrawn(end api.Remark, isForm bool) (time.Time, error) {
	all := c.Maintenance()
	i := slices.IndexFunc(all, func(r api.Remark) bool { return r.ID == end.Of })
	switch {
	case i < 0 && end.Withdraws && !c.cfg.isOpenAnnouncement(end.Of):
		return time.Time{}, fmt.Errorf("%w: no maintenance has the ID %q; `mailquorum maintenance --list` lists them",
			api.ErrNotFound, end.Of)
	case i < 0:
		return time.Time{}, nil
	}

	w := all[i]
	isOver := !end.Made.Before(w.Until)
	wasForThePast := !w.IsFromFile() && w.Made.Sub(w.From) > sameEnd && !c.remarks.hasEnded(w.ID)
	switch {
	case !isOver && (w.IsFromFile() || !end.Withdraws), isForm:
		return time.Time{}, nil
	case end.Withdraws || wasForThePast || w.IsRetroactive():
		return w.From, nil
	}
	return time.Time{}, fmt.Errorf("%w: no active or scheduled maintenance or silence has the ID %q: that window is over. "+
		"To count its minutes again, run `mailquorum maintenance --withdraw %[2]s`", api.ErrNotFound, w.ID)
}
