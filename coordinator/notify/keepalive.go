package notify

import (
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// KeepAlive schedules a quiet message to each Dormant destination for noon on the first of the next month, in the zone
// of now. Call it at least once a month.
//
// The message waits in the outbox, so a restart neither repeats nor loses it. All coordinators derive the same ID, and
// send it once, like a ticket. A destination that refuses it therefore gets the usual ticket, and no further message is
// scheduled until it has accepted this one.
func (p *Pipeline) KeepAlive(now time.Time) {
	due := time.Date(now.Year(), now.Month()+1, 1, 12, 0, 0, 0, now.Location())
	cluster := p.cfg.Roster.Cluster
	waiting := p.cfg.Store.ListJobs(false)
	for _, d := range p.destinations {
		subject := api.NewSubject(api.SubjectKeepAlive, d.Name())
		isWaiting := func(j store.Job) bool { return j.Alert.Subject == subject }
		if !isDormant(d) || slices.ContainsFunc(waiting, isWaiting) {
			continue
		}

		alert := api.AlertID{Cluster: cluster, Subject: subject, Epoch: uint64(due.Year()*100 + int(due.Month()))}
		e := NewEvent(due, alert, KeepAlive, cluster, wording.KeepAlive(cluster))
		e.Only, e.IsGeneral = d.Name(), true

		j := TriggerJob(now, e)
		j.Delay = due.Sub(now)
		j.KeepUntil = due.AddDate(0, 1, 0) // its receipt tells a coordinator that was off
		p.RequeueUndelivered(j)
		p.Wake()
	}
}
