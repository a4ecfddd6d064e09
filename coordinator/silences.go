package coordinator

import (
	"encoding/json"
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// retroactiveNotice is how long the announcement of a maintenance stays open, if that was over when it was entered.
const retroactiveNotice = 24 * time.Hour

// announceSilences opens an alert when a silence or maintenance begins, and resolves it at the end.
// People must learn that they will not be alerted, because a stolen key can sign a silence too. So
// no silence holds an alert back before its announcement is in the outbox: see checkNeeded.
// A maintenance in the past is announced too, since it changes the SLA report. It returns the open alerts.
func (nf *notifier) announceSilences(now time.Time) (open []api.AlertID) {
	for _, r := range nf.listSilences() {
		alert := nf.silenceAlert(r)
		_, isAnnounced := nf.Store.FindJob(store.JobID{Alert: alert, Action: store.Trigger})
		isOpen, until := r.IsActive(now), r.Until
		if r.IsRetroactive() {
			until = r.Made.Add(nf.Node.Timing.Scale(retroactiveNotice))
			isOpen = now.Before(until)
		}

		switch {
		case isOpen && !isAnnounced:
			trigger := notify.TriggerJob(now, nf.silenceEvent(now, r))
			trigger.KeepUntil = until
			nf.addJobs(trigger)
		case !now.Before(until) && nf.needsResolve(alert):
			nf.resolveSilence(now, nf.silenceEvent(now, r), r)
		}

		if isOpen {
			open = append(open, alert)
		}
	}
	return open
}

func (nf *notifier) silenceAlert(r store.Remark) api.AlertID {
	return api.AlertID{Cluster: nf.Node.Roster.Cluster, Subject: api.NewSubject(api.SubjectSilence, r.ID), Epoch: 1}
}

// needsResolve reports whether the start of a silence or maintenance was announced, and its end was not.
func (nf *notifier) needsResolve(alert api.AlertID) bool {
	_, isAnnounced := nf.Store.FindJob(store.JobID{Alert: alert, Action: store.Trigger})
	_, isResolved := nf.Store.FindJob(store.JobID{Alert: alert, Action: store.Resolve})
	return isAnnounced && !isResolved
}

// resolveRemovedWindows resolves the announcements of windows that the file no longer has.
func (nf *notifier) resolveRemovedWindows(now time.Time) {
	listed := map[api.AlertID]bool{}
	for _, r := range nf.listSilences() {
		listed[nf.silenceAlert(r)] = true
	}

	for _, j := range nf.Store.ListJobs(true) {
		var e notify.Event
		if j.Alert.Subject.Kind() == api.SubjectSilence && !listed[j.Alert] && nf.needsResolve(j.Alert) &&
			json.Unmarshal(j.Event, &e) == nil {
			nf.resolveSilence(now, e, store.Remark{Remark: api.Remark{Kind: api.Maintenance, Services: e.Services}})
		}
	}
}

func (nf *notifier) silenceEvent(now time.Time, r store.Remark) notify.Event {
	e := notify.NewEvent(now, nf.silenceAlert(r), notify.Silence,
		nf.Node.Roster.Cluster, nf.silenceFacts(now, r).Started())
	e.Services = r.Services
	e.Details = map[string]any{"silence": r.ID, "author": r.Author, "reason": r.Text}

	if len(r.Services) == 1 {
		e.Component = r.Services[0]
		e.Source = r.Services[0]
	}
	if len(r.Services) > 0 {
		e.Details["services"] = r.Services
	}

	if !r.IsFromFile() {
		e.Details["coordinator"] = r.Signer
	}

	e.Links = notify.StatusLinks(nf.URL, "")
	return e
}

// silenceFacts describes a silence or maintenance. It names a domain alone if all its services are covered.
func (nf *notifier) silenceFacts(now time.Time, r store.Remark) wording.SilenceFacts {
	facts := wording.SilenceFacts{Remark: r.Remark, Host: r.Signer, Now: now.In(nf.Zone)}
	isPartly := map[string]bool{} // by domain
	for _, s := range nf.Node.Roster.Services {
		if s.Path != nil && !r.Covers(s.Name) {
			isPartly[s.Path.Domain] = true
		}
	}

	for _, service := range r.Services {
		flow := incident.FlowOf(nf.Node.Roster, service)
		if !isPartly[flow.Domain] {
			flow.Direction = ""
		}
		facts.Mail = append(facts.Mail, flow)
	}
	return facts
}

// findSilences returns the silences and maintenance windows that keep the alerts of some services off. For a service
// that has several, or one that follows another without a break, it takes the one that ends last.
func (nf *notifier) findSilences(now time.Time, services []string) (found []wording.SilenceFacts) {
	all := nf.listSilences()
	slices.SortStableFunc(all, func(a, b store.Remark) int { return a.From.Compare(b.From) })

	isLast := map[string]bool{} // by ID
	for _, service := range services {
		last, until := "", now
		for _, r := range all {
			if r.IsActive(until) && r.Covers(service) {
				last, until = r.ID, r.Until
			}
		}
		isLast[last] = true
	}

	for _, r := range all {
		if isLast[r.ID] {
			found = append(found, nf.silenceFacts(now, r))
		}
	}
	return found
}

// resolveSilence announces the end of a silence or maintenance. e has announced its start.
func (nf *notifier) resolveSilence(now time.Time, e notify.Event, r store.Remark) {
	e.At = now
	nf.resolveAnnouncement(now, nf.describeEndOfSilence(now, e, r))
}

// amendEndOfSilence words the end of a silence anew as it is being sent. That can be minutes after the end, and mail
// may have failed or recovered meanwhile.
func (nf *notifier) amendEndOfSilence(e notify.Event) notify.Event {
	for _, r := range nf.listSilences() {
		if nf.silenceAlert(r) == e.Alert {
			return nf.describeEndOfSilence(time.Now(), e, r)
		}
	}
	return e
}

// describeEndOfSilence gives e a text that says who has ended a silence, and which of its mail is in trouble now.
func (nf *notifier) describeEndOfSilence(now time.Time, e notify.Event, r store.Remark) notify.Event {
	facts := nf.silenceFacts(now, r)
	for _, end := range nf.Store.ListRemarks() {
		if end.Kind == api.End && end.Of == r.ID && end.Made.Equal(r.Until) {
			facts.EndedBy = end.Author
		}
		if original := end; original.ID == r.ID && original.IsRetroactive() && !r.IsRetroactive() {
			facts.IsWithdrawn = true
			e.SetText(facts.Ended())
			return e
		}
	}
	facts.IsOverlapped = slices.ContainsFunc(nf.listSilences(), func(other store.Remark) bool {
		return other.IsActive(now) && (len(r.Services) == 0 || slices.ContainsFunc(r.Services, other.Covers))
	})

	open := nf.Store.Incidents(0)
	for _, s := range nf.Node.Roster.Services {
		if !r.Covers(s.Name) || r.IsRetroactive() {
			continue
		}

		flow := incident.FlowOf(nf.Node.Roster, s.Name)
		switch status := nf.decider.serviceStatus(s, open); {
		case nf.decider.selectDown(s.Provider, []string{s.Name}) != nil:
			facts.Failing = append(facts.Failing, flow)
		case status.IsFailing():
			facts.Degraded = append(facts.Degraded, flow)
		case status.State == api.Blind:
			facts.Untested = append(facts.Untested, flow)
		}
	}

	e.IsBadNews = facts.Failing != nil || facts.Degraded != nil || facts.Untested != nil
	e.SetText(facts.Ended())
	return e
}
