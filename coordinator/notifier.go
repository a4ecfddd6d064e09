package coordinator

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/wait"
	"mailquorum/internal/wording"
)

// notifier turns transitions and silences into events for the notification pipeline.
type notifier struct {
	*Config
	pipeline      *notify.Pipeline
	decider       *decider                             // knows what is true now
	findIncident  func(id string) (api.Incident, bool) // as people see it
	findTrace     func(service string, onset time.Time) string
	findNotices   func(api.Incident) []api.ProviderNotice // that are open
	countPart     func(context.Context, api.Incident, []string) (api.Incident, error)
	listCustomers func() (_ view.Names, areApart bool)
	drillAdded    chan struct{} // wakes runDrills

	serviceOfDomain map[string]string // any one, by the domain in lower case
	roles           map[string]string // see listRoles
}

// newNotifier needs the coordinator's decider and records.
func newNotifier(c *Coordinator) (nf *notifier, err error) {
	cfg := &c.cfg
	nf = &notifier{
		Config:        cfg,
		decider:       c.decider,
		findIncident:  c.records.Incident,
		findTrace:     c.records.FindTrace,
		findNotices:   c.listOpenNotices,
		countPart:     c.records.CountPart,
		listCustomers: c.listCustomers,
		drillAdded:    make(chan struct{}, 1),

		serviceOfDomain: map[string]string{},
		roles:           listRoles(cfg.Node.Roster),
	}
	for _, s := range cfg.Node.Roster.Services {
		if s.Path != nil {
			nf.serviceOfDomain[strings.ToLower(s.Path.Domain)] = s.Name
		}
	}

	nf.pipeline, err = notify.New(notify.Config{
		Self:     cfg.Node.Name,
		Roster:   cfg.Node.Roster,
		Store:    cfg.Store,
		Routes:   cfg.Routes,
		Former:   cfg.FormerPagers,
		Log:      cfg.Node.Log,
		Needed:   nf.checkNeeded,
		Causes:   nf.listBlindCauses,
		Amend:    nf.amend,
		Describe: nf.describe,
		Judge:    nf.judge,
		Seal:     func(body []byte) []byte { return cfg.Node.Seal(wire.KindReceipt, body) },
		Gossip:   func(raw []byte) { gossipSigned(cfg.Node, raw) },
		Observe: func(destination, action, result string) {
			cfg.Node.Metrics.Counter("mailquorum_notifications_total", destination, action, result).Inc()
		},
	})
	return nf, err
}

// wake has the pipeline look at the outbox now.
func (nf *notifier) wake() { nf.pipeline.Wake() }

// announceRemarks acts on the silences and drills that have just begun or ended.
func (nf *notifier) announceRemarks(now time.Time) {
	nf.announceSilences(now)
	wait.Signal(nf.drillAdded)
}

// transitionJobs returns the outbox rows for a transition, if any.
func (nf *notifier) transitionJobs(n incident.Transition) []store.Job {
	if transitionAction(n) == "" {
		return nil
	}

	e := nf.transitionEvent(n)
	alerts := alertIDs(n.Alert, n.Alerts)
	switch {
	case e.Action == store.Resolve:
		// Another coordinator may have alerted more often, and be gone by now.
		for i := len(alerts); len(nf.Store.ListDestinations(n.Alert.WithSequence(i))) > 0; i++ {
			alerts = append(alerts, n.Alert.WithSequence(i))
		}
	case n.IsAlert:
		alerts = alerts[len(alerts)-1:]
	default:
		alerts = alerts[:1]
	}

	var jobs []store.Job
	for _, alert := range alerts {
		e.Alert = alert
		if alert.Sequence > 0 && e.Action == store.Trigger {
			// Also without a route: a destination that is added later gets it from the outbox.
			jobs = append(jobs, notify.TriggerJob(e.At, e))
			continue
		}
		jobs = append(jobs, nf.pipeline.Jobs(e)...)
	}
	return jobs
}

// alertIDs returns the IDs of an epoch's first count alerts. An epoch that has woken nobody still has one, for its
// ticket.
func alertIDs(first api.AlertID, count int) (out []api.AlertID) {
	for i := range max(1, count) {
		out = append(out, first.WithSequence(i))
	}
	return out
}

// transitionEvent builds the notification for a transition.
func (nf *notifier) transitionEvent(n incident.Transition) notify.Event {
	e := notify.NewEvent(n.At, n.Alert, string(n.Class), nf.sourceOf(n.Subject), n.Message)
	e.Action = transitionAction(n)
	e.Revision = n.Revision
	e.SeemsOver = e.Action == store.Trigger && n.State == api.IncidentRecovering && n.Kind == incident.TransitionEased
	e.Incident = api.IncidentID(n.Subject, n.Epoch)
	e.Votes = n.Votes
	e.Services = withInferred(routedServices(n), n)
	e.Degraded = degradedServices(n)
	if all := nf.Node.Roster.ServicesOf(n.Subject.Provider()); len(all) == 1 {
		e.Component = all[0]
	}

	e.Details = map[string]any{
		"incident":   e.Incident,
		"provider":   e.Source,
		"services":   n.Services,
		"decided_by": nf.Node.Name,
		"runbook":    nf.runbookHint(e.Class),
	}
	onset := cmp.Or(n.Stopped, n.Onset)
	if !onset.IsZero() {
		e.Details["onset"] = onset.In(nf.Zone).Format(time.RFC3339)
	}

	trace := nf.findTrace(cmp.Or(e.Services...), onset)
	if trace != "" {
		e.Details["trace"] = trace
	}
	e.Links = nf.buildLinks(linkTarget{
		incident: e.Incident,
		class:    e.Class,
		services: e.Services,
		onset:    cmp.Or(onset, n.At),
		trace:    trace,
	})
	return e
}

// sourceOf returns the provider of an incident's subject, or the monitor's name for trouble that this provider may have
// no part in: pagers show the source beside the summary.
func (c *Config) sourceOf(s api.Subject) string {
	if !incident.TraitsOf(s.Kind()).NamesProvider {
		return c.Node.Roster.Cluster
	}
	return s.Provider()
}

// routedServices returns the services by which routes and silences select a transition's alert: those
// that have given the incident its level for long enough. A further alert has a key of its own. Its
// services stay out of the updates of the first, or their team would be alerted twice.
func routedServices(n incident.Transition) (services []string) {
	if isFurtherAlert(n) {
		return n.Waking
	}

	services = servicesAt(n, n.Class)

	switch {
	case services != nil:
		return services
	case n.OnFirstAlert != nil:
		return n.OnFirstAlert
	}
	return n.Services
}

func isFurtherAlert(n incident.Transition) bool { return n.Alerts > 1 && n.Waking != nil }

// servicesAt returns the services of the first alert that have had a level for long enough.
func servicesAt(n incident.Transition, level api.Level) (services []string) {
	for _, s := range n.Impacts {
		if s.Level == level && !slices.Contains(n.OnFurtherAlerts, s.Service) && !slices.Contains(n.Pending, s.Service) {
			services = append(services, s.Service)
		}
	}
	return services
}

// withInferred adds the services that were not tried, and for which these stand. Their teams are alerted
// too, and a silence of the domains that were tried does not hide them.
func withInferred(services []string, n incident.Transition) []string {
	all := slices.Clone(services)
	for _, tried := range services {
		for _, service := range n.Inferred[tried] {
			if !slices.Contains(all, service) {
				all = append(all, service)
			}
		}
	}
	return all
}

// degradedServices returns the services that are only degraded during another's outage. A further
// alert has none: the first alert tells their teams.
func degradedServices(n incident.Transition) []string {
	if n.Class != api.LevelOutage || isFurtherAlert(n) {
		return nil
	}
	return servicesAt(n, api.LevelDegraded)
}

// amend brings an event up to date as it is being sent: a trigger gets the present state, and a resolve what has become
// of the test messages. A trigger does not wait for a tally.
func (nf *notifier) amend(e notify.Event) notify.Event {
	if e.Action == store.Resolve && e.Alert.Subject.Kind() == api.SubjectSilence {
		return nf.amendEndOfSilence(e)
	}

	in, ok := nf.findIncident(e.Incident)
	if !ok {
		return e
	}

	if !incident.TraitsOf(in.Subject.Kind()).HasTally {
		in.Tally = api.Tally{}
	}
	details := map[string]any{}
	maps.Copy(details, e.Details)
	details["onset"] = in.TroubleStart().In(nf.Zone).Format(time.RFC3339)
	if in.Mail.Sent > 0 {
		details["test_mails"] = wording.MailSummary(in.Tally)
	}
	e.Details = details

	about := e.Services
	if !in.IsDelivery() {
		about = e.Own
	}

	if e.Action == store.Resolve {
		now := time.Now().In(nf.Zone)
		text := wording.Notification{Title: e.Title, Summary: e.Summary, Details: e.Body}
		e.SetText(text.WithBacklog(in).WithSilences(nf.findSilences(now, slices.Concat(in.Services, e.Services))))
		e.Body = slices.Concat(e.Body, wording.ResolvedDetails(in, now))
		if next, ok := nf.Store.Incident(api.IncidentID(in.Subject, in.Epoch+1)); ok && next.Closed.IsZero() {
			e.Body = append(e.Body, wording.FailedAgain(next))
		}
	} else if text, votes, ok := nf.decider.describeAlert(e.Alert, about, in.Onset); ok {
		if in.Level == api.LevelBlind {
			text = text.WithNotices(nf.findNotices(in))
		}
		e.SetText(text)
		e.Votes = votes
	}
	return e
}

func (nf *notifier) receiveReceipt(e wire.Envelope, raw []byte) (forward bool) {
	isNew, err := nf.pipeline.ReceiveReceipt(time.Now(), e, raw)
	if err != nil {
		nf.Node.CountMessage(err)
	}
	return isNew
}

// repeatTriggers repeats the open alerts to destinations that forget them. It does so during a
// silence too, because an alert that is already out would otherwise expire.
func (nf *notifier) repeatTriggers(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	repeat := func(alert api.AlertID) { all.Go(func() { nf.pipeline.RepeatTrigger(ctx, alert) }) }

	for _, alert := range nf.announceSilences(time.Now()) {
		repeat(alert)
	}
	for _, j := range nf.openTickets() {
		repeat(j.Alert)
	}

	for _, in := range nf.Store.Incidents(0) {
		for _, alert := range alertIDs(in.Alert, in.Alerts) {
			if nf.decider.checkAlert(in, store.Trigger) == notify.Send {
				repeat(alert)
			}
		}
	}
}

// resolveAnnouncement does nothing for a silence or drill that was never announced.
func (nf *notifier) resolveAnnouncement(now time.Time, e notify.Event) {
	if _, announced := nf.Store.FindJob(store.JobID{Alert: e.Alert, Action: store.Trigger}); announced {
		nf.addJobs(notify.ResolveJobs(now, nf.Node.Timing.Rank, e)...)
	}
}

// addJobs adds jobs to the outbox unless it has the first. It wakes the pipeline only then, because
// the pipeline itself may be the caller.
func (nf *notifier) addJobs(jobs ...store.Job) {
	if _, known := nf.Store.FindJob(jobs[0].JobID); !known {
		nf.Store.Note(store.Change{Jobs: jobs})
		nf.pipeline.Wake()
	}
}

// notifyNewDestinations sends the open incidents to destinations that were added since they
// opened. It warns of alerts at destinations that were removed.
func (nf *notifier) notifyNewDestinations() {
	for _, in := range nf.Store.Incidents(0) {
		for _, j := range nf.transitionJobs(alertTransition(in)) {
			nf.pipeline.RequeueUndelivered(j)
		}
		for _, alert := range alertIDs(in.Alert, in.Alerts)[1:] {
			for _, j := range nf.Store.ListTriggers(alert) {
				nf.pipeline.RequeueUndelivered(j)
			}
		}
	}

	for _, j := range nf.openTickets() {
		nf.pipeline.RequeueUndelivered(j)
	}

	for _, a := range nf.orphanedAlerts() {
		nf.Node.Log.Warn("an alert may stay open at a destination that is no longer configured",
			"destination", a.Destination, "incident", a.Incident,
			"hint", "if you only renamed the destination, do nothing; otherwise close the alert there by hand")
	}
}

func (nf *notifier) orphanedAlerts() (out []api.OrphanedAlert) {
	for _, a := range nf.pipeline.OrphanedAlerts() {
		orphan := api.OrphanedAlert{Destination: a.Destination, Incident: api.IncidentID(a.Alert.Subject, a.Alert.Epoch)}
		if !slices.Contains(out, orphan) { // an incident may have alerted twice
			out = append(out, orphan)
		}
	}
	return out
}
