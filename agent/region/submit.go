package region

import (
	"cmp"
	"fmt"
	"time"

	"mailquorum/agent/pace"
	"mailquorum/probes"
)

// PrepareCanary returns a new canary as it must be journalled before it is sent. c has its ID, its time and the names
// of its route.
func (g *Region) PrepareCanary(due pace.Due, c probes.Canary) probes.Canary {
	c.Confirm = due.IsFollowUp
	c.IsSetup = g.observer.IsSettingUp(due.Service)
	c.Plus = g.observer.ChoosePlus(due.Route, c.ID)
	if r := g.byID[due.Route]; c.IsContent && r.content != nil {
		c.AddressUnknownSince = r.content.choose(c.Sent, g.timing)
	}
	c.Outcome = probes.Ambiguous // without a stage, an intent: after a crash the mail may or may not have left
	return c
}

// Submission is a canary that is being submitted. Its mail may arrive or bounce before the submission has ended.
type Submission struct {
	flight *flight
	route  *route

	// before is what was known of greylisting when the newest attempt began. A deferral is judged by that, since
	// greylisting may end, and another canary pass, while the reply is on its way.
	before  greylist
	retries int
}

// BeginSubmission starts to track a canary from PrepareCanary. Follow it with RecordSubmission.
func (g *Region) BeginSubmission(c probes.Canary) *Submission {
	r := g.byTrack[trackOf(c)]
	g.observe(c.Sent, r, c)
	return &Submission{flight: g.tracker.add(c, r.Mailbox), route: r, before: r.greylist}
}

// Attempt is what happened in the last attempt of a submission.
type Attempt struct {
	// These become the fields of the same names in probes.Canary.
	Timings                 []probes.Timing
	Accepted                time.Time
	Reply                   probes.Reply
	TLS                     probes.TLSFacts
	QueueID, Egress, Server string

	AnnouncedID string // the Message-ID that a relay, by its reply, will give to the mail; may be empty

	Err       *probes.Error // nil if the mail was accepted
	Diagnosis Diagnosis     // of Err

	// IsBackupGreylisting is set if Err is from a preferred MX server, whose backup has greylisted every attempt.
	IsBackupGreylisting bool

	// Stalled returns for how long the process has stood still between two times. If it is nil, no time is taken to be
	// the host's own.
	Stalled func(from, to time.Time) time.Duration
}

// Diagnosis is what a check of this host has found after a server failed. The zero value is nothing.
type Diagnosis struct {
	IsOurs   bool     // this host's process, resolver or firewall has caused the failure
	Hint     string   // replaces the hint of the failure, unless it is empty
	Evidence []string // is added to its text
}

// apply returns a corrected copy of a failure.
func (d Diagnosis) apply(err *probes.Error) *probes.Error {
	out := *err
	out.Hint = cmp.Or(d.Hint, out.Hint)
	for _, text := range d.Evidence {
		out.Err = fmt.Errorf("%w; %s", out.Err, text)
	}
	if d.IsOurs {
		out.Outcome = probes.Unknown
	}
	return &out
}

// RecordSubmission ends a submission. It returns the canary, and its failure as the region judges it, or nil.
func (g *Region) RecordSubmission(now time.Time, s *Submission, a Attempt) (probes.Canary, *probes.Error) {
	r, fl := s.route, s.flight
	err := g.judgeFailure(now, s, a)
	fl.setAttempt(a, err)

	r.greylist.recordCanary(fl.Canary)
	if s.retries > 0 {
		r.greylist.waiting--
	}
	if err == nil || !probes.IsGreylisted(err) {
		r.refusal.recordRefusal(now, err)
	}
	r.certExpiry = cmp.Or(fl.TLS.NotAfter, r.certExpiry)

	switch {
	case !fl.Outcome.Open(): // the mail was faster than the reply to DATA
		if err == nil {
			fl.Transit = max(0, fl.Seen.Sub(fl.Accepted))
		}
	case err == nil:
		if a.Stalled != nil {
			g.tracker.excludeOwnTime(fl, a.Stalled)
		}
		fl.Outcome, fl.Stage = probes.InFlight, probes.StageNone
		r.stalled = cmp.Or(r.stalled, now)
		g.observe(now, r, fl.Canary)
	case err.Outcome == probes.Ambiguous:
		fl.Outcome, fl.Stage = probes.Ambiguous, probes.StageData
		g.observe(now, r, fl.Canary)
	default:
		g.tracker.setOutcome(fl, now, err.Outcome, err.Stage)
		g.finish(now, fl)
		return fl.Canary, err
	}

	g.store(fl)
	return fl.Canary, err
}

// judgeFailure decides whose fault a failed submission is. The error that comes from a server rests only on the words
// of its reply, and all corrections of that are made here. It returns nil if the mail was accepted.
func (g *Region) judgeFailure(now time.Time, s *Submission, a Attempt) *probes.Error {
	if a.Err == nil {
		return nil
	}

	err := a.Err
	if probes.IsDeferred(err) && s.flight.Outcome.Open() && !a.IsBackupGreylisting {
		err = s.before.classifyDeferral(now, err)
	}

	err = a.Diagnosis.apply(err)
	if g.isOffline && err.IsUnanswered() {
		err = Diagnosis{IsOurs: true, Hint: "most controls fail too, so check this host's network"}.apply(err)
	}

	// A route straight to the MX has no account there. If a policy refuses it after it has worked, the mail has failed.
	isRefusedByMX := s.route.IsDirect && s.before.hasAccepted() && isPolicyOnMail(err)
	if isRefusedByMX || s.route.stopsAllUsers(err.Reply) {
		err.Outcome = probes.Failed
	}
	return err
}

func (fl *flight) setAttempt(a Attempt, err *probes.Error) {
	fl.Timings = a.Timings
	fl.Reply = a.Reply
	fl.QueueID = a.QueueID
	fl.Accepted = a.Accepted
	fl.TLS = a.TLS
	fl.Egress = a.Egress
	fl.Server = a.Server
	if !fl.Outcome.HasArrived() {
		fl.ArrivedMessageID = a.AnnouncedID
	}

	if err != nil {
		fl.Error = err.Error()
		if err.Reply.Code != 0 {
			fl.Reply = err.Reply
		}
	}
}
