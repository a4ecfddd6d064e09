package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// ApplyTransition returns the incident after a transition. For the first transition, pass a zero Incident.
func ApplyTransition(in api.Incident, n incident.Transition) api.Incident {
	in.ID = api.IncidentID(n.Subject, n.Epoch)
	in.Subject = n.Subject
	in.Provider = n.Subject.Provider()
	in.Epoch = n.Epoch
	in.Alert = n.Alert
	in.Key = n.Alert.Key()

	in.State = n.State
	in.Level = n.Class
	in.Intermittent = n.Intermittent
	in.HadShare = in.HadShare || n.HadShare
	in.WasSuperseded = n.WasSuperseded
	in.WasMistaken = n.WasMistaken
	in.Stopped = n.Stopped
	in.Alerts = n.Alerts
	if n.Summary != "" || n.Subject.Kind() != api.SubjectRoute { // only its summary says what was wrong on a route
		in.Summary = n.Summary
	}
	in.Lead = n.Lead
	in.Services = n.Services
	in.DomainCount = cmp.Or(n.DomainCount, in.DomainCount)
	if n.DomainNames != nil { // a service that has left the roster has none, and keeps its earlier one
		names := maps.Clone(n.DomainNames)
		maps.Copy(names, in.DomainNames)
		in.DomainNames = names
	}
	in.Impacts = n.Impacts
	in.Unaffected = n.Unaffected
	in.Suspicions = n.Suspicions
	in.Recovering = n.Recovered
	if suspects := namedProviders(n); suspects != nil || n.WasMistaken {
		in.Suspects = suspects
	}

	switch n.Kind {
	case incident.TransitionOpened:
		in.Closed = time.Time{} // a copy from another history may have had its name
		in.Ended = time.Time{}
		in.Opened = n.When()
		in.Votes = n.Votes
		in.VoteTable = n.Votes.String()
	case incident.TransitionClosed:
		in.Closed = n.When()
		in.Opened = instant.Min(in.Opened, n.At) // the clock may have been set back
	}

	if in.Onset.IsZero() || n.Onset.Before(in.Onset) {
		in.Onset = n.Onset
	}
	for _, s := range n.Impacts {
		if n.Kind != "" && s.Level == api.LevelOutage {
			in.OnlyUnreadable = s.Unreadable && (in.OnlyUnreadable || len(in.DownRegions) == 0)
		}
		in.DownRegions = slices.Compact(slices.Sorted(slices.Values(slices.Concat(in.DownRegions, s.Regions))))
	}
	return in
}

// namedProviders returns the suspects of a transition's impacts, or else of its suspicions.
func namedProviders(n incident.Transition) (providers []roster.Provider) {
	for _, s := range n.Impacts {
		providers = append(providers, s.Suspects...)
	}
	if providers == nil {
		for _, d := range api.LastingSuspicions(n.Suspicions) {
			providers = append(providers, d.Suspects...)
		}
	}
	slices.SortFunc(providers, roster.Provider.Compare)
	return slices.Compact(providers)
}

// TimelineEvents returns the lines that a transition adds to its incident's timeline.
func TimelineEvents(n incident.Transition) []api.Event {
	e := api.Event{At: n.When(), What: api.EventKind(n.Kind), Text: n.Text}
	if transitionAction(n) == store.Trigger {
		e.Revision = n.Revision
	}
	if n.Kind != incident.TransitionOpened && n.Kind != incident.TransitionClosed {
		e.VoteTable = n.Votes.String()
	}
	return []api.Event{e}
}

// alertTransition rebuilds the transition that last changed an open incident's alert.
func alertTransition(in api.Incident) incident.Transition {
	n := incident.Transition{
		Kind:     incident.TransitionOpened,
		Early:    in.Alerts == 0,
		Subject:  in.Subject,
		Alert:    in.Alert,
		Epoch:    in.Epoch,
		Class:    in.Level,
		Services: in.Services,
		Impacts:  in.Impacts,
		Onset:    in.Onset,
		Stopped:  in.Stopped,
		Votes:    in.Votes,
		Message:  wording.StillOpen(in),
	}
	for _, e := range in.Timeline {
		if e.Revision != "" {
			n.Early = false
			n.At = e.At
			n.Revision = e.Revision
		}
	}

	if in.IsDelivery() && in.Alerts == 0 { // an outage is too short so far
		n.Class = api.LevelDegraded
	}
	return n
}

// transitionAction returns the effect of a transition on its alert, or "" if it only extends the timeline.
func transitionAction(n incident.Transition) store.Action {
	switch n.Kind {
	case incident.TransitionClosed:
		return store.Resolve
	case incident.TransitionImpact, incident.TransitionRecovering, incident.TransitionReopened:
		if !n.IsCorrection {
			return ""
		}
	}
	if n.Early {
		return ""
	}
	return store.Trigger
}
