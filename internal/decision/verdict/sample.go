package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// kind is what an observation says about the mail.
type kind uint8

const (
	pending   kind = iota // nothing yet: it is under way, or was told to try again
	arrived               // it is in the mailbox, though perhaps late or in the junk folder
	unproven              // it is absent or was refused, but was sent while its direction had never worked
	absent                // it was accepted, and is not in the mailbox when it should be
	refused               // it was refused or has bounced, or the mailbox cannot be read
	login                 // our password was refused; that is an outage only if several logins are
	ours                  // our account is throttled or refused
	outsiders             // an outside provider's own servers fail, so the mail says nothing about the domain
	closed                // our own port may have been closed to it
	unknown               // the region could not find out, or doubts itself
)

// isFailure reports whether the kind can count against the service.
func (k kind) isFailure() bool { return k == absent || k == refused || k == login }

// isInconclusive reports whether the kind is neither an arrival nor clearly a failure of the service. A region whose newest
// result on a route is of such a kind cannot tell whether mail works there.
func (k kind) isInconclusive() bool { return k >= login }

// isOwnEnd reports whether the kind shows trouble at the monitor's end of a route. The other routes then decide.
func (k kind) isOwnEnd() bool { return k == ours || k == outsiders || k == closed }

// sample is a canary, or one moment at which a mailbox could not be read.
type sample struct {
	*observation.Observation
	at   time.Time
	kind kind

	// noticed is when it showed that mail does not get through, or zero if it did not. An overdue canary
	// shows that even if it arrives later. findRuns sets it.
	noticed time.Time

	isUnseen bool // it has arrived, but the region could not see for how long it was absent

	// allowance is for how long it may be absent, if all mail of its service takes minutes: see allowForSlowMail. It is
	// 0 otherwise. overstay is then for how long a canary that has missed its deadline has been absent by now.
	allowance, overstay time.Duration

	// isExplained is set if a finding accounts for it. Further findings leave it out.
	isExplained bool
}

// absence returns for how long an accepted canary is known not to have been in its mailbox.
func (c *sample) absence() time.Duration {
	if c.isUnseen {
		return 0
	}
	if c.kind == arrived {
		return c.Latency
	}
	return max(c.Known.Sub(c.Sent), c.overstay)
}

// hasFailed reports whether the sample was refused, or has been overdue.
func (c *sample) hasFailed() bool { return c.kind == refused || !c.noticed.IsZero() }

// isLost reports whether the sample's mail was refused, or is missing after its deadline.
func (c *sample) isLost() bool {
	return c.kind == refused || c.Outcome == probes.Lost && c.kind != unproven && c.overstay >= c.allowance
}

// isHeldBack reports whether a canary was not sent at all, because its account's password had just been refused.
func (c *sample) isHeldBack() bool {
	return c.Outcome == probes.AuthFailed && !c.IsScan && c.Reply.Code == 0
}

// maxScanSamples is how many moments stand for one run of failed looks.
const maxScanSamples = 24

// readSamples returns a service's observations as samples, in the order of their times.
func (j *Judge) readSamples(now time.Time, service int, all []*observation.Observation) []*sample {
	s := &j.roster.Services[service]
	isMXBroken := j.stateOfMX(service) == blame.Broken
	samples := make([]sample, 0, len(all))
	var blindSpots []*observation.Observation

	for _, o := range all {
		c := sample{Observation: o, at: o.Sent, kind: classify(s, o, isMXBroken)}
		deadline := j.timing.Deadline
		if o.IsContent {
			deadline = j.contentTiming.Deadline
		}
		if c.kind == pending && o.Excuse == "" && now.Sub(o.Sent) > deadline+j.timing.Overdue { // no look was complete
			c.kind = unknown
		}

		if o.IsScan && c.kind.isInconclusive() {
			blindSpots = append(blindSpots, o)
		}
		if o.IsScan {
			samples = j.appendScans(samples, c)
		} else {
			samples = append(samples, c)
		}
	}

	sorted := make([]*sample, len(samples))
	for i := range samples {
		c := &samples[i]
		c.isUnseen = c.kind == arrived && (c.Excuse != "" || slices.ContainsFunc(blindSpots, c.isHiddenBy))
		j.discountSetup(c)
		sorted[i] = c
	}
	sortSamples(sorted)
	j.allowForSlowMail(now, s, sorted)
	return sorted
}

// isHiddenBy reports whether a canary was under way while its mailbox could not be read.
func (c *sample) isHiddenBy(scan *observation.Observation) bool {
	return scan.Region == c.Region && scan.Route == c.Route && scan.Variant == c.Variant && scan.Sent.Before(c.Known) && scan.Known.After(c.Sent)
}

func sortSamples(samples []*sample) {
	byTime := func(a, b *sample) int { return a.at.Compare(b.at) }
	if !slices.IsSortedFunc(samples, byTime) {
		slices.SortStableFunc(samples, byTime)
	}
}

// appendScans spreads samples evenly over a run of failed looks. One that is negligible gives none, since
// servers drop connections all the time.
func (j *Judge) appendScans(samples []sample, c sample) []sample {
	length := c.Known.Sub(c.Sent)
	if length < j.timing.Negligible && c.kind.isFailure() && c.kind != login {
		return samples
	}

	steps := min(length/j.timing.FollowUp, maxScanSamples)
	for i := range steps + 1 {
		c.at = c.Sent.Add(length / max(steps, 1) * i)
		samples = append(samples, c)
	}
	return samples
}

// classify returns the kind of an observation on a service. The region has decided whether a failure is our own trouble.
// Only two things that take several regions overrule it: logins that are refused although they share no password, and
// MX records that a quorum finds broken.
func classify(s *roster.Service, o *observation.Observation, isMXBroken bool) kind {
	switch {
	case o.IsContent && o.Outcome == probes.Junked: // that is how a filter stops such mail
		return refused
	case o.Outcome.HasArrived():
		return arrived
	}

	switch excuse.EffectOf(o.Excuse) {
	case excuse.Ignored:
		return pending
	case excuse.CannotTell:
		return unknown
	case excuse.CannotReceive:
		return closed
	case excuse.Unproven:
		return unproven
	case excuse.AccountFails:
		isLogin := o.Outcome != probes.Throttled && o.Outcome != probes.Policy
		if isLogin && s.Credentials != nil && !excuse.IsAtOutsider(s, o) {
			return login
		}
		return ours
	case excuse.OutsideFails:
		if !isMXBroken {
			return outsiders
		}
	}

	switch {
	case o.Outcome.Open() && o.Known.Sub(o.Sent) <= o.Overdue:
		return pending
	case o.Outcome.Open(), o.Outcome == probes.Lost:
		return absent
	}
	return refused
}

// Describe returns the reason, stage and reply of an observation whose mail has failed or is late.
func Describe(o *observation.Observation) vote.Vote {
	v := vote.Vote{Reason: vote.Refused, Stage: o.Stage, Code: o.Reply.Code, Enhanced: o.Reply.Enhanced, Last: o.Sent}
	isUnanswered := o.Stage <= probes.StageTLS || o.Reply.Code == 0
	switch {
	case o.Outcome == probes.Junked:
		return vote.Vote{Reason: vote.Junked, Last: o.Sent}
	case o.Outcome.HasArrived():
		return vote.Vote{Reason: vote.Slow, Stage: probes.StageTransit, Last: o.Sent}
	case o.Outcome == probes.Lost:
		return vote.Vote{Reason: vote.Missing, Stage: probes.StageTransit, Last: o.Sent}
	case o.Outcome.Open() && !o.IsUnsubmitted():
		return vote.Vote{Reason: vote.Overdue, Stage: probes.StageTransit, Last: o.Sent}
	case o.Outcome.Open():
		v.Stage = probes.StageData
	case o.Outcome == probes.Bounced:
		v.Reason = vote.BouncedBack
		v.Stage = probes.StageTransit
	case o.IsScan:
		v.Reason = vote.Unreadable
		v.RefusesLogin = o.RefusesLogin
		v.HasBadCertificate = o.HasBadCertificate
		v.Last = o.Known
	case o.Outcome == probes.Failed && isUnanswered:
		v.Reason = vote.Unreachable
	}

	// The stage auth means refused credentials and nothing else. Replies about our own accounts are left
	// out, because the status page may be public.
	switch {
	case o.Outcome == probes.AuthFailed:
		v.Stage = probes.StageAuth
	case o.Outcome.Weight() == probes.WeightAccount:
	case v.Reason == vote.Refused || v.Reason == vote.BouncedBack || v.RefusesLogin:
		v.Reply = o.Reply.String()
		v.Remote = o.Remote
	}
	if o.Outcome == probes.Failed && o.Stage == probes.StageAuth {
		v.Stage = probes.StageConnect
	}
	return v
}

// commonFailure returns the newest failure with the reason that most regions have seen last.
func commonFailure(failures []*sample) (common *sample) {
	type symptom struct {
		reason   vote.Reason
		refusers roster.ProviderSet
	}
	var seen Set
	counts := map[symptom]int{}
	newest := map[symptom]*sample{}
	most := 0

	for _, c := range slices.Backward(failures) {
		if seen.Has(c.Region) {
			continue
		}
		seen |= 1 << c.Region

		key := symptom{Describe(c.Observation).Reason, c.Refusers}
		counts[key]++
		if newest[key] == nil {
			newest[key] = c
		}
		if counts[key] > most {
			most = counts[key]
			common = newest[key]
		}
	}
	return common
}
