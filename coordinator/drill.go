package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// A drill is a remark that makes each coordinator alert about some services, and resolve it at the
// remark's end. The alerts take the routes and the pipeline of an outage. Each coordinator has an alert of
// its own, so that none can cover for another. There is no incident, so no view and no report shows a drill.

// maxDrillLength limits how long a drill's alerts stay open.
const maxDrillLength = time.Hour

// runDrills opens and resolves this coordinator's alerts of drills, until ctx ends.
func (nf *notifier) runDrills(ctx context.Context) {
	for ctx.Err() == nil {
		now := time.Now()
		var ends <-chan time.Time
		if next := nf.advanceDrills(now); !next.IsZero() {
			ends = time.After(next.Sub(now))
		}

		select {
		case <-ctx.Done():
		case <-nf.drillAdded:
		case <-ends:
		}
	}
}

// advanceDrills returns when the next drill ends, or zero. It ignores the start, which another host's
// clock has set.
func (nf *notifier) advanceDrills(now time.Time) (next time.Time) {
	for _, r := range nf.Store.ListRemarks() {
		if r.Kind != api.Drill {
			continue
		}

		e := nf.drillEvent(now, r.Remark, nf.Node.Name)
		if !now.Before(r.Until) {
			nf.resolveAnnouncement(now, e)
			continue
		}

		nf.addJobs(notify.TriggerJob(now, e))
		if next.IsZero() || r.Until.Before(next) {
			next = r.Until
		}
	}
	return next
}

func (nf *notifier) drillAlert(r api.Remark, coordinator string) api.AlertID {
	subject := api.NewSubject(api.SubjectTest, r.ID+"."+coordinator)
	return api.AlertID{Cluster: nf.Node.Roster.Cluster, Subject: subject, Epoch: 1}
}

// drillEvent builds a coordinator's alert, or its resolve once the drill is over. All that a pager may route by is as
// in an outage.
func (nf *notifier) drillEvent(now time.Time, r api.Remark, coordinator string) notify.Event {
	first, _ := nf.Node.Roster.Service(cmp.Or(r.Services...))
	text, ending := wording.TestAlert(nf.flowsOf(r.Services), coordinator, r.Author, r.Until.In(nf.Zone))
	if !now.Before(r.Until) {
		text = ending
	}

	e := notify.NewEvent(now, nf.drillAlert(r, coordinator), string(api.LevelOutage), first.Provider, text)
	e.Services = r.Services
	if all := nf.Node.Roster.ServicesOf(e.Source); len(all) == 1 {
		e.Component = all[0]
	}

	e.Details = map[string]any{
		"test":       true,
		"provider":   e.Source,
		"services":   e.Services,
		"decided_by": coordinator,
		"runbook":    nf.runbookHint(e.Class),
	}
	if r.Text != "" {
		e.Details["reason"] = r.Text
	}
	e.Links = nf.buildLinks(linkTarget{class: e.Class, services: e.Services, onset: now})
	return e
}

// DrillResults returns how far each coordinator has got with each destination, by its receipts. The list
// is empty if nobody is alerted for the drill's services. The error is api.ErrNotFound.
func (c *Coordinator) DrillResults(id string) ([]api.DrillResult, error) {
	remarks := c.cfg.Store.ListRemarks()
	i := slices.IndexFunc(remarks, func(r store.Remark) bool { return r.ID == id && r.Kind == api.Drill })
	if i < 0 {
		return nil, fmt.Errorf("%w: no such test alert", api.ErrNotFound)
	}

	results := []api.DrillResult{}
	for _, n := range c.node.Roster.Coordinators() {
		e := c.notifier.drillEvent(time.Now(), remarks[i].Remark, n.Name)
		receipts := c.cfg.Store.ListReceipts(e.Alert)
		for _, route := range notify.MatchingRoutes(c.cfg.Routes, e) {
			results = append(results, api.DrillResult{
				Coordinator: n.Name, Destination: route.To.Name(),
				Trigger: describeAttempts(receipts, route.To.Name(), store.Trigger),
				Resolve: describeAttempts(receipts, route.To.Name(), store.Resolve),
			})
		}
	}
	return results, nil
}

func describeAttempts(receipts []store.Receipt, destination string, action store.Action) api.Attempt {
	result := api.NotTried
	for _, r := range receipts {
		switch {
		case r.Destination != destination || r.Action != action:
		case r.State == store.Sent:
			return api.Accepted
		case r.HasFailed():
			result = api.NotAccepted
		case result == api.NotTried:
			result = api.BeingSent
		}
	}
	return result
}
