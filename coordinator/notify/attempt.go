package notify

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/wait"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// This file is the fourth stage: one attempt at one destination, and what follows from its result.

// AttemptLasts returns how long an attempt may take in all, given roster.Timing.Rank. Within that, the lookup and
// the answer of a destination have their own deadlines.
func AttemptLasts(slot time.Duration) time.Duration { return attemptSlots * slot }

// result is the outcome of an attempt.
type result struct {
	delivery *delivery
	err      *Error // nil if the destination accepted
}

// sendIfNews sends a delivery, unless it is an update that would say what the destination has been told last.
func (p *Pipeline) sendIfNews(ctx context.Context, now time.Time, d *delivery) {
	m := p.address(d.to, d.job.event)
	if d.job.Action != store.Trigger {
		p.send(ctx, d, m)
		return
	}

	same := p.ledger.listSameNews(d, m.news)
	switch {
	case p.ledger.isBelieved(d, same):
		p.ledger.markNeedless(d)
		p.isDue(now, now.Add(p.timing.Rank/4)) // its job may be done
		return
	case isDeduplicator(d.to):
	case same != nil && d.trustUntil.IsZero():
		d.trustUntil = instant.Min(now, same[0].Seen).Add(trustSlots * p.timing.Rank)
		if !p.isDue(now, d.trustUntil) {
			return
		}
		m.event = p.markAsCopy(m)
	case same != nil || p.ledger.hasOneReceipt(d):
		m.event = p.markAsCopy(m)
	}
	p.send(ctx, d, m)
}

// send runs in the background, one attempt at a time per alert and destination.
func (p *Pipeline) send(ctx context.Context, d *delivery, m message) {
	receipt := p.ledger.nextIntent(d.job.JobID, m)
	m.event.MayHaveArrived = len(p.ledger.listUnconfirmed(time.Now(), d)) > 0
	if d.isForAudience {
		p.batch.count++
	}
	p.sending[d.alert()] = true

	go func() {
		ctx, done := p.outliveShutdown(ctx)
		defer done()
		err := p.sendWithIntent(ctx, d, m, receipt)

		receipt.State = store.Sent
		if err != nil {
			receipt.State = store.Failed
			receipt.Answer = probes.Clean(cmp.Or(err.Answer, err.Error()))
		}
		if err != nil && !err.Rejected {
			receipt.Maybe = true
			receipt.Unconfirmed++
		}
		p.publishReceipt(receipt)
		p.results <- result{d, err}
	}()
}

// outliveShutdown returns the context of an attempt. It ends a moment after ctx, so that the receipt is not lost.
func (p *Pipeline) outliveShutdown(ctx context.Context) (context.Context, func()) {
	return wait.WithGracePeriod(ctx, intentLasts(p.timing.Rank))
}

// sendWithIntent announces an attempt and makes it. Unless it is urgent, it renews the intent until it has a result.
func (p *Pipeline) sendWithIntent(ctx context.Context, d *delivery, m message, intent store.Receipt) *Error {
	p.publishReceipt(intent)
	if d.isUrgent {
		return p.sendOnce(ctx, m)
	}

	ended := make(chan *Error, 1)
	go func() { ended <- p.sendOnce(ctx, m) }()
	renew := time.NewTicker(intentLasts(p.timing.Rank) / 2)
	defer renew.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-renew.C:
			p.publishReceipt(intent)
		}
	}
}

// markAsCopy makes a trigger say that it is repeated, and who has acknowledged it for this destination. That comes
// first, because a chat room cuts off the end of a long text.
func (p *Pipeline) markAsCopy(m message) Event {
	e := m.event
	var by string
	if in, _ := p.cfg.Store.Incident(m.stored.Incident); !in.Acknowledged.IsZero() { // a silence has no incident
		raised := firstAccepted(p.cfg.Store.ListReceipts(m.stored.Alert), nil)
		acknowledgement, _ := in.FindAcknowledgement(m.to.Name(), e.Alert.Sequence+1, raised)
		if e.Audience != nil {
			acknowledgement = wording.NarrowAcknowledgement(acknowledgement)
		}
		by = acknowledgement.By
	}

	e.IsCopy = true
	e.Body = append([]string{wording.SentAgain(by)}, e.Body...)
	return e
}

// withAcknowledgeHint tells the operator's chat room, which has no button for that, how to acknowledge a new alert. A
// customer cannot run the command.
func withAcknowledgeHint(m message) Event {
	e := m.event
	isNew := e.Action == store.Trigger && e.Occasion == "" && !e.isUpdate() && !e.IsCopy
	isAlert := e.Incident != "" && api.Level(e.Class).Wakes() && e.Severity.IsAbove(Warning)
	if isNew && isAlert && e.Audience == nil && isChatRoom(m.to) {
		e.Body = append(slices.Clip(e.Body), wording.HowToAcknowledge(e.Incident))
	}
	return e
}

func (p *Pipeline) sendOnce(ctx context.Context, m message) *Error {
	timeout := AttemptLasts(p.timing.Rank)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, probes.NewTimeout("no answer", timeout))
	defer cancel()

	err := m.to.Send(ctx, withAcknowledgeHint(p.complete(m)))
	if failure, ok := errors.AsType[*Error](err); ok || err == nil {
		return failure
	}
	return &Error{Err: err}
}

// recordResult logs an attempt and schedules the retry of a failed one.
func (p *Pipeline) recordResult(r result) {
	d := r.delivery
	delete(p.sending, d.alert())
	log := p.jobLog(d.job.JobID).With("destination", d.to.Name())

	outcome := describeResult(r.err)
	p.cfg.Observe(d.to.Name(), string(d.job.Action), outcome)
	if r.err == nil {
		log.Info("notification sent")
		return
	}

	pause := max(d.backoff.NextBackOff(), min(r.err.RetryAfter, maxPauseSlots*p.timing.Rank))
	if r.err.Permanent {
		// The job stays in the outbox, because somebody may correct the configuration.
		d.refused = true
		pause = max(pause, standInSlots*p.timing.Rank)
	}

	for _, other := range d.job.deliveries {
		if other.alert() == d.alert() { // a stand-in has several deliveries, and the answer holds for all
			other.retryAt = time.Now().Add(pause)
			other.refused = d.refused
		}
	}
	if !d.isUrgent {
		end, _ := p.ledger.findPause(time.Now(), d, 0)
		pause = max(pause, time.Until(end))
	}
	log.Warn("notification not sent", "result", outcome, "retry_in", pause.Round(time.Millisecond), "err", r.err)
}

// describeResult returns the result of an attempt as Config.Observe gets it.
func describeResult(err *Error) string {
	switch {
	case err == nil:
		return "sent"
	case err.Permanent:
		return "refused"
	}
	return "failed"
}

// ResolveUnknown resolves an alert that may not exist, without slots or receipts. It goes only to the
// event's destinations at which that does no harm, and where an alert would stay open for ever. It
// blocks for up to AttemptLasts, and returns the errors of all destinations.
func (p *Pipeline) ResolveUnknown(ctx context.Context, e Event) error {
	e.Occasion = Precaution
	destinations := ListDestinations(MatchingRoutes(p.cfg.Routes, e))
	errs := make([]error, len(destinations))
	var all sync.WaitGroup
	for i, d := range destinations {
		if !isDeduplicator(d) || isForgetful(d) {
			continue
		}
		all.Go(func() {
			if err := p.sendOnce(ctx, p.address(d, e)); err != nil {
				errs[i] = err
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
