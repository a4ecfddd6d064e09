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
		if row.Action != store.Trigger || row.Alert.Subject.Kind() == api.SubjectTest ||
			!slices.ContainsFunc(p.cfg.Store.ListReceipts(row.Alert), store.Receipt.HasFailed) {
			continue
		}
		j, err := p.newJob(now, row)
		if err != nil || !j.event.isAlert() {
			continue
		}

		knowsCause := func(d *delivery) bool { return !d.isTicket && p.holdOf(d.alert()) == heard }
		isAccepted := slices.ContainsFunc(p.cfg.Store.ListDestinations(j.Alert), func(name string) bool {
			return !firstAccepted(p.listAlertReceipts(j, name), nil).IsZero()
		})
		isUnheard := !isAccepted && !slices.ContainsFunc(j.deliveries, knowsCause)
		for _, d := range j.deliveries {
			receipts := p.listAlertReceipts(j, d.to.Name())
			since, answer := findFailures(receipts, d.to)
			if since.IsZero() || !firstAccepted(receipts, d.to).IsZero() || !p.ledger.isMissing(d) || p.checkNeeded(d) != Send {
				continue
			}
			alert := api.WaitingAlert{
				Incident:    j.event.Incident,
				Destination: d.to.Name(),
				Answer:      answer,
				Since:       since.UTC(),
				IsUnheard:   isUnheard,
			}
			if !slices.Contains(waiting, alert) { // a stand-in has several deliveries
				waiting = append(waiting, alert)
			}
		}
	}
	return waiting
}

// listAlertReceipts returns the receipts of the attempts to wake somebody at a destination with any revision of a job's
// alert.
func (p *Pipeline) listAlertReceipts(j *job, destination string) []store.Receipt {
	if slices.ContainsFunc(j.deliveries, func(d *delivery) bool { return d.isTicket && d.to.Name() == destination }) {
		return nil
	}
	receipts := selectPresent(p.cfg.Store.ListReceiptsAt(j.Alert, destination), store.Trigger)
	return slices.DeleteFunc(receipts, func(r store.Receipt) bool { return !isOfAlert(r) })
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
