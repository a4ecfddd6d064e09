package notify

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// ListWaitingAlerts returns the alerts that are due now, once for each destination that has failed to accept them. It
// leaves out tickets, test alerts, updates of an alert that the destination has, and what Config.Needed holds back.
//
// It goes by the receipts of all coordinators, so neither a restart nor an update makes an alert look newer.
func (p *Pipeline) ListWaitingAlerts(now time.Time) (waiting []api.WaitingAlert) {
	for _, row := range p.cfg.Store.ListJobs(false) {
		if row.Action != store.Trigger || row.Alert.Subject.Kind() == api.SubjectTest {
			continue
		}
		j, err := p.newJob(now, row)
		if err != nil || !j.event.isAlert() {
			continue
		}

		receipts := p.listAlertReceipts(j)
		knowsCause := func(d *delivery) bool { return !d.isTicket && p.holdOf(d.alert()) == heard }
		for _, d := range j.deliveries {
			since, answer := findFailures(receipts, d.to)
			if since.IsZero() || !firstAccepted(receipts, d.to).IsZero() || !p.ledger.isMissing(d) || p.checkNeeded(d) != Send {
				continue
			}
			alert := api.WaitingAlert{
				Incident:    j.event.Incident,
				Destination: d.to.Name(),
				Answer:      answer,
				Since:       since.UTC(),
				IsUnheard:   firstAccepted(receipts, nil).IsZero() && !slices.ContainsFunc(j.deliveries, knowsCause),
			}
			if !slices.Contains(waiting, alert) { // a stand-in has several deliveries
				waiting = append(waiting, alert)
			}
		}
	}
	return waiting
}

// listAlertReceipts returns the receipts of the attempts to wake somebody with any revision of a job's alert.
func (p *Pipeline) listAlertReceipts(j *job) []store.Receipt {
	return slices.DeleteFunc(p.cfg.Store.ListReceipts(j.Alert), func(r store.Receipt) bool {
		getsTicket := func(d *delivery) bool { return d.isTicket && d.to.Name() == r.Destination }
		return !isOfAlert(r) || slices.ContainsFunc(j.deliveries, getsTicket)
	})
}

// findFailures returns when the first failed attempt at a destination began, by this host's clock, and
// the newest answer. The time is zero if none has failed.
func findFailures(receipts []store.Receipt, to Destination) (since time.Time, answer string) {
	for _, r := range receipts {
		if r.Destination == to.Name() && r.HasFailed() {
			first := r.Seen.Add(-r.Retrying)
			since = instant.Min(cmp.Or(since, first), first)
		}
	}
	return since, store.NewestAnswer(receipts, to.Name())
}
