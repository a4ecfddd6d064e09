package coordinator

import (
	"cmp"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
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
	return a.Kind == b.Kind && a.Text == b.Text && slices.Equal(sorted(a.Services), sorted(b.Services))
}
