package store

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// Incidents returns the open incidents and then up to the given number of closed ones, both
// newest first. It answers from memory, which holds the newest 1000.
func (s *Store) Incidents(closed int) []api.Incident {
	return s.IncidentsWith(closed, func(api.Incident) bool { return false })
}

// IncidentsWith is Incidents, and also returns the older ones that isWanted accepts. That runs under the store's lock.
func (s *Store) IncidentsWith(closed int, isWanted func(api.Incident) bool) []api.Incident {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []incidentKey
	for _, in := range s.incidents.rows {
		all = append(all, keyOf(&in))
	}
	slices.SortFunc(all, incidentKey.compare)

	out := make([]api.Incident, 0, min(len(all), closed))
	for _, key := range all {
		if !key.closed.IsZero() {
			closed--
		}
		if in := s.incidents.rows[key.id]; closed >= 0 || isWanted(in) {
			out = append(out, cloneIncident(in))
		}
	}
	return out
}

// LastRecorded returns the newest time at which a coordinator has closed one of the incidents in memory, or zero.
func (s *Store) LastRecorded() (last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, in := range s.incidents.rows {
		if in.Recorded.After(last) {
			last = in.Recorded
		}
	}
	return last
}

// incidentKey is what sorts an incident, which is too large to be moved about for that.
type incidentKey struct {
	id             string
	opened, closed time.Time
}

func keyOf(in *api.Incident) incidentKey { return incidentKey{in.ID, in.Opened, in.Closed} }

func (a incidentKey) compare(b incidentKey) int {
	if a.closed.IsZero() != b.closed.IsZero() {
		return a.closed.Compare(b.closed) // open first
	}
	return cmp.Or(b.opened.Compare(a.opened), cmp.Compare(a.id, b.id))
}

func cloneIncident(in api.Incident) api.Incident {
	in.Timeline = slices.Clone(in.Timeline)
	return in
}

// UpdateIncident changes a recent incident, and writes it in the background if it differs.
// update runs under the store's lock, and must not modify the incident's slices in place.
func (s *Store) UpdateIncident(id string, update func(api.Incident) api.Incident) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.incidents.rows[id]; ok {
		if in := update(cloneIncident(old)); !reflect.DeepEqual(in, old) {
			s.incidents.put(in.ID, in)
			s.wakeWriter()
		}
	}
}

// SetTally saves the tally of an incident of any age.
func (s *Store) SetTally(counted api.Incident) {
	s.mu.Lock()
	defer s.mu.Unlock()

	in, isRecent := s.incidents.rows[counted.ID]
	if !isRecent {
		in = counted
	}

	isNews := !isRecent || !reflect.DeepEqual(in.Tally, counted.Tally)
	if isNews {
		in.Tally = counted.Tally
		in.Final = in.Final && !in.Closed.IsZero()
		s.incidents.put(in.ID, in)
		s.wakeWriter()
	}
}

// ReplaceIncident takes another coordinator's version of a closed incident, and reports whether it did. It
// does not while the incident is open here. It keeps the tally, and adds the remarks that the version lacks.
func (s *Store) ReplaceIncident(in api.Incident) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	old, known := s.incidents.rows[in.ID]
	if known && old.Closed.IsZero() {
		return false
	}

	in.Tally = old.Tally
	if len(in.Notices) < len(old.Notices) { // the other coordinator may not read that feed
		in.Notices = old.Notices
	}
	s.applyReceiptsAndRemarks(&in)

	s.incidents.put(in.ID, in)
	s.wakeWriter()
	return true
}

// applyReceiptsAndRemarks adds those that the store has of an incident. They may have arrived before this version of
// it.
func (s *Store) applyReceiptsAndRemarks(in *api.Incident) {
	for _, r := range s.listReceipts(in.Alert) {
		s.applyReceipt(in, r)
	}

	byID := func(a, b Remark) int { return cmp.Compare(a.ID, b.ID) }
	for _, r := range slices.SortedFunc(maps.Values(s.remarks.rows), byID) {
		if r.Incident == in.ID {
			applyRemark(in, r)
		}
	}
}

func (s *Store) putIncident(in api.Incident, events []api.Event) {
	old, known := s.incidents.rows[in.ID]
	in.Timeline = append(old.Timeline, events...)
	if !old.Alerted.IsZero() {
		in.Alerted = old.Alerted
		in.AlertedBy = old.AlertedBy
	}
	in.Resolved = old.Resolved
	in.ProviderConfirmed = old.ProviderConfirmed
	in.Confirmation = old.Confirmation
	in.Notices = old.Notices
	in.Decision = old.Decision
	in.FalseAlarm = old.FalseAlarm
	in.Acknowledged = old.Acknowledged
	in.AcknowledgedBy = old.AcknowledgedBy
	if known { // a recount may have overtaken the caller
		in.Tally = old.Tally
		in.Final = old.Final && !in.Closed.IsZero()
	} else {
		s.applyReceiptsAndRemarks(&in)
	}

	s.incidents.put(in.ID, in)
}

// IsOfTicket reports whether the receipt is for a notification about an incident that wakes nobody.
func (r Receipt) IsOfTicket() bool {
	level := r.Alert.Subject.Kind().Level()
	isDegraded := strings.HasPrefix(r.Revision, string(api.LevelDegraded)) // a revision begins with its level
	return isDegraded || level != api.LevelOutage && level != api.LevelBlind
}

// applyReceipt adds an accepted notification to its incident. Updates and repeated resolves
// add no further lines.
func (s *Store) applyReceipt(in *api.Incident, r Receipt) {
	if r.State != Sent || r.Round > 0 {
		return
	}

	e := api.Event{At: r.At, What: api.Alerted, By: r.Coordinator, Via: r.Destination}
	e.Text = "by " + e.By + " through " + e.Via
	if r.Alert.Sequence > 0 {
		e.AlertNumber = r.Alert.Sequence + 1
		e.Text += fmt.Sprintf(" (alert %d)", e.AlertNumber)
	}

	isSame := func(o api.Event) bool {
		// Once an alert is in the timeline, its updates are not listed as tickets.
		isSameKind := o.What == e.What || o.What == api.Alerted && e.What == api.Ticketed
		return isSameKind && o.By == e.By && o.Via == e.Via && o.AlertNumber == e.AlertNumber
	}

	if r.Action == Resolve {
		e.What = api.Resolved
		setEarliest(&in.Resolved, r.At)
	} else if r.IsOfTicket() {
		e.What = api.Ticketed
	} else {
		e.FirstAttempt = s.findFirstAttempt(r)
		if setEarliest(&in.Alerted, r.At) {
			in.AlertedBy = r.Coordinator
		}
	}

	if !slices.ContainsFunc(in.Timeline, isSame) {
		in.Timeline = append(in.Timeline, e)
	}
}

// findFirstAttempt returns api.Event.FirstAttempt for an accepted alert, from all its revisions and senders.
func (s *Store) findFirstAttempt(sent Receipt) (first time.Time) {
	for _, r := range s.appendReceiptsAt(nil, sent.Alert, sent.Destination) {
		began := r.At.Add(-r.Retrying)
		if r.Action == Trigger && !r.IsOfTicket() && began.Before(sent.At) {
			setEarliest(&first, began)
		}
	}
	return first
}

func (s *Store) addRemark(r Remark) {
	if _, known := s.remarks.rows[r.ID]; known {
		return
	}

	s.remarks.put(r.ID, r)
	i, _ := slices.BinarySearchFunc(s.sortedRemarks, r, compareRemarks)
	s.sortedRemarks = slices.Insert(s.sortedRemarks, i, r)

	if in, ok := s.incidents.rows[r.Incident]; ok {
		in = cloneIncident(in)
		applyRemark(&in, r)
		s.incidents.put(in.ID, in)
	}
}

// sameForm is within what time two hosts may both take a form, before either has heard of the other's remark.
const sameForm = 10 * time.Second

func applyRemark(in *api.Incident, r Remark) {
	e := api.Event{At: r.At, What: api.EventKind(r.Kind), By: r.Author, Text: "by " + r.Author}
	if r.Text != "" {
		e.Text += ": " + r.Text
	}

	switch r.Kind {
	case api.ProviderConfirmed:
		if r.Withdraws {
			e.What = api.Note
			e.Text = "by " + r.Author + ": The time of the provider's confirmation is withdrawn." +
				strings.TrimRight(" "+r.Text, " ")
		} else {
			e.Text = "by the provider; noted " + e.Text
		}

		keepNewest(&in.Confirmation, r.Remark)
		in.ProviderConfirmed = in.Confirmation.At
		if in.Confirmation.Withdraws {
			in.ProviderConfirmed = time.Time{}
		}
	case api.Acknowledged:
		e.LastAlert, e.OnlyAt = r.LastAlert, r.OnlyAt
		if setEarliest(&in.Acknowledged, r.At) {
			in.AcknowledgedBy = r.Author
		}
	case api.Responsible:
		e.Text = wording.DecisionEvent(r.Remark)
		keepNewest(&in.Decision, r.Remark)
	case api.FalseAlarm:
		e.Text = wording.FalseAlarmEvent(r.Remark)
		keepNewest(&in.FalseAlarm, r.Remark)
	}

	// Another coordinator's version may have it. If a form was sent to both, each has dated it by itself.
	isSame := func(o api.Event) bool { return o.What == e.What && o.Text == e.Text && o.At.Sub(e.At).Abs() < sameForm }
	if !slices.ContainsFunc(in.Timeline, isSame) {
		in.Timeline = append(in.Timeline, e)
	}
}

// keepNewest sets *kept to r, unless it has a newer remark. All coordinators keep the same, in whatever order they
// arrive.
func keepNewest(kept **api.Remark, r api.Remark) {
	if old := *kept; old == nil || cmp.Or(r.Made.Compare(old.Made), cmp.Compare(r.ID, old.ID)) > 0 {
		*kept = &r
	}
}

func hasEvent(timeline []api.Event, e api.Event) bool {
	return slices.ContainsFunc(timeline, func(o api.Event) bool {
		return o.What == e.What && o.Text == e.Text && o.At.Equal(e.At)
	})
}

// setEarliest sets *t if it is unset or later than at, and reports whether it did.
func setEarliest(t *time.Time, at time.Time) bool {
	if !t.IsZero() && !at.Before(*t) {
		return false
	}
	*t = at
	return true
}
