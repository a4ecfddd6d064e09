package coordinator

import (
	"context"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

// keepOpen is the Job.KeepUntil of an open ticket. It has no incident that would keep it in the outbox.
var keepOpen = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// watchHealth opens and resolves the tickets about the monitor itself, backlogs and declared incidents, until ctx ends.
func (c *Coordinator) watchHealth(ctx context.Context) {
	nf := c.notifier
	var tracker health.Tracker
	runEvery(ctx, 2*nf.Node.Timing.Report, func(context.Context) {
		now := time.Now()
		mayHaveTicket := func(in api.Incident) bool {
			return in.IsDelivery() && now.Sub(in.Closed) < 2*api.BacklogFollowedFor
		}
		view := health.View{
			Self:      nf.Node.Name,
			Roster:    nf.Node.Roster,
			Receipts:  nf.pipeline.ListReceiptsForTickets(),
			Zone:      nf.Zone,
			Contacts:  nf.Contacts,
			Ping:      *c.ping.Load(),
			Incidents: nf.Store.IncidentsWith(incidentsShown, mayHaveTicket),

			WaitingAlerts: nf.pipeline.ListWaitingAlerts(now),
			HasReadFeeds:  c.feeds.HasRead,
		}
		view.Declared = c.followNotices(now, view.Incidents)
		view.Incidents = c.records.Terms().AttributeAll(view.Incidents)
		result := nf.Node.Judge()
		view.Verdicts = result.Verdicts
		obstacles := listObstacles(result)
		for _, p := range nf.Node.Peers(now) {
			view.Nodes = append(view.Nodes, health.Node{
				Node:      p.Node,
				Report:    p.Report,
				Fresh:     p.Fresh,
				LinkError: p.LinkError,
				Obstacles: obstacles[p.Region],
			})
		}

		for _, change := range tracker.Step(now, view, health.ListTickets(nf.Store.ListJobs(true), view.Receipts)) {
			nf.commitTicket(change)
		}
	})
}

// listObstacles returns health.Node.Obstacles for each region.
func listObstacles(result *verdict.Result) map[string]map[string]string {
	byRegion := map[string]map[string]string{}
	for _, v := range result.Verdicts {
		for _, b := range v.Ballots {
			if b.Obstacle == nil {
				continue
			}
			if byRegion[b.Region.Name] == nil {
				byRegion[b.Region.Name] = map[string]string{}
			}
			byRegion[b.Region.Name][v.Service] = b.Obstacle.Reason()
		}
	}
	return byRegion
}

// commitTicket puts a change into the outbox. It does so without a destination too, which may be added later.
func (nf *notifier) commitTicket(c health.Change) {
	e := nf.ticketEvent(c)
	nf.Node.Log.Warn("ticket", "action", string(c.Action), "key", c.Alert.Key(), "text", c.Text.Summary)

	trigger := notify.TriggerJob(c.At, e)
	if c.Action == store.Trigger {
		trigger.KeepUntil = keepOpen
		nf.addJobs(trigger)
		return
	}

	nf.addJobs(nf.pipeline.Jobs(e)...)
	var keepUntil time.Time
	if c.Alert.Subject.Kind() == health.Declared {
		keepUntil = c.At.Add(health.RememberFor)
	}
	nf.Store.UpdateJob(trigger.JobID, func(j *store.Job) { j.KeepUntil = keepUntil })
}

// ticketEvent builds the notification. It concerns all services, unless the change names some.
func (nf *notifier) ticketEvent(c health.Change) notify.Event {
	kind := c.Alert.Subject.Kind()
	e := notify.NewEvent(c.At, c.Alert, string(kind), nf.Node.Roster.Cluster, c.Text)
	e.Action = c.Action
	e.Services = c.Services
	e.Details = map[string]any{"decided_by": nf.Node.Name, "runbook": nf.runbookHint(e.Class)}
	e.IsGeneral = kind == health.Declared
	e.IsForOperator = c.Action == store.Trigger && (c.Services == nil || kind == health.MissedOutage)

	if e.Services == nil {
		for _, s := range nf.Node.Roster.Services {
			e.Services = append(e.Services, s.Name)
		}
	}
	if kind == health.Refusal {
		e.Except = c.Alert.Subject.Provider()
	}

	e.Links = notify.StatusLinks(nf.URL, c.Incident.ID)
	if c.Link != "" {
		e.Links = append(e.Links, notify.Link{Kind: "notice", Text: "The provider's notice", Href: c.Link})
	}
	if href := nf.runbookURL(e.Class); href != "" {
		e.Links = append(e.Links, notify.Link{Kind: "runbook", Text: "Runbook", Href: href})
	}
	return e
}

// openTickets returns the triggers of the open tickets about the monitor.
func (nf *notifier) openTickets() (triggers []store.Job) {
	for _, j := range nf.Store.ListJobs(true) {
		if j.KeepUntil.Equal(keepOpen) {
			triggers = append(triggers, j)
		}
	}
	return triggers
}
