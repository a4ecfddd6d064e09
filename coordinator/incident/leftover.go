package incident

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
)

// This file keeps an alert open until the last domain of a group works. Few follow-ups may be left by then, and a
// domain may have a turn only every few hours. So once a quorum has confirmed the group's outage, and somebody has been
// woken for it, a domain's own failures are enough to show that it is hit. Until then, a quorum must have seen them.

// updateLeftBehind finds the services whose own mail has only failed since the outage of their group. Each counts as
// blocked until its mail arrives, even when the verdict has forgotten that outage.
func (o *outage) updateLeftBehind() {
	o.amended = nil
	if !o.isOpen() {
		return
	}

	alerted := map[string]*member{} // by group
	for _, x := range o.Members {
		if best := alerted[x.Group]; x.AlertNumber > 0 && (best == nil || x.hasClearerCause(best)) {
			alerted[x.Group] = x
		}
	}

	found, amended := map[string]verdict.Finding{}, map[string]*verdict.Verdict{}
	for _, service := range o.services {
		v, like := *o.verdict(service), alerted[o.groups[service]]
		f, isLeft := o.findLeftBehind(service, v.Own)
		if isLeft && like == nil && o.isOutageByItself(&v, f) {
			like = o.findMember(service)
		}
		if !isLeft || like == nil {
			continue
		}

		found[service] = f
		o.leftSeen = o.now
		if !v.IsBlocked() || v.Blockage().IsInferred(service) {
			v.Blockages = []verdict.Blockage{{Finding: f, IsCurrent: true}}
			v.Suspects = cmp.Or(v.Suspects, o.service(service).Path.SetOf(like.Suspects...))
			amended[service] = &v
		}
	}
	o.LeftBehind, o.amended = found, amended
}

// isOutageByItself reports whether a quorum has seen a domain's own failures, and they have gone on for long enough to
// alert. Spared domains can end the blockage of a group just before it alerts, and leave no follow-ups to find another.
func (o *outage) isOutageByItself(v *verdict.Verdict, failures verdict.Finding) bool {
	hasFailed := func(b *verdict.Ballot) bool { return slices.Contains(failures.Regions, b.Region.Name) }
	return v.IsQuorum(hasFailed) && failures.Length() >= o.service(v.Service).For
}

// hasClearerCause reports whether a service has suspects, and fewer than another.
func (x *member) hasClearerCause(other *member) bool {
	return x.Suspects != nil && (other.Suspects == nil || len(x.Suspects) < len(other.Suspects))
}

// findLeftBehind returns a service's failures, and whether they continue the outage of its group. The first must be as
// old as the deadline, so that a further canary has had time to show that it was chance.
func (o *outage) findLeftBehind(service string, own verdict.Own) (verdict.Finding, bool) {
	known, isKnown := o.LeftBehind[service]
	isKnown = isKnown && own.Arrival.Before(known.Until)
	if own.Failures == nil {
		return known, isKnown
	}

	f := *own.Failures
	isNew := own.IsUnproven && f.Until.After(o.Onset) && o.now.Sub(f.First) >= o.timing.Deadline
	f.First = instant.Max(o.Onset, own.Selective)
	if isKnown {
		f.First = known.First
	}
	f.From, f.Cause.Since = f.First, f.First
	return f, isKnown || isNew
}

// mayDomainStillFail reports whether a domain's own mail has only failed since the incident began, and the arrivals of
// other domains are no reason to think that it is repaired: they do not prove that for the group yet, or it has failed
// again since the group's outage. Within two deadlines, such a domain either works or is left behind.
func (o *outage) mayDomainStillFail() bool {
	ended := o.lastSuspicionEnd()
	return slices.ContainsFunc(o.listInGroups(), func(service string) bool {
		v := o.verdict(service)
		failsAgain := v.Own.Stuck.After(ended) && o.now.Sub(v.Own.Stuck) < 2*o.timing.Deadline
		return o.hasOnlyFailed(service) && (v.Proof.Lacks(o.now) || failsAgain)
	})
}

// listUntried returns the services in the incident's groups that have had no arrival since the group's trouble.
func (o *outage) listUntried() []string {
	return slices.DeleteFunc(o.listInGroups(), func(service string) bool { return !o.verdict(service).Own.IsUnproven })
}

// listWithoutArrival is listUntried, and while the incident is open, also has those whose own mail has only failed.
func (o *outage) listWithoutArrival() []string {
	return slices.DeleteFunc(o.listInGroups(), func(service string) bool {
		hasFailed := o.isOpen() && o.hasOnlyFailed(service)
		return !hasFailed && !o.verdict(service).Own.IsUnproven
	})
}

// listSpared returns the services in the incident's groups whose own mail has worked throughout.
func (o *outage) listSpared() []string {
	return slices.DeleteFunc(o.listInGroups(), func(service string) bool { return !o.isSpared(service) })
}

func (o *outage) isSpared(service string) bool {
	own := o.verdict(service).Own
	return own.IsSpared && !own.Selective.After(o.Opened)
}

// listInGroups returns all services of the groups that the incident has hit.
func (o *outage) listInGroups() []string {
	isHit := map[string]bool{}
	for _, x := range o.Members {
		isHit[x.Group] = true
	}
	return slices.DeleteFunc(slices.Clone(o.services), func(service string) bool { return !isHit[o.groups[service]] })
}

// triesEnd returns until when the incident stays open for domains that have yet to be tried, or zero.
func (o *outage) triesEnd() (end time.Time) {
	for _, service := range o.listUntried() {
		end = instant.Max(end, o.verdict(service).Own.TriedUntil)
	}
	return end
}

// countAffected returns the most domains that the incident has affected at once, or 0 if it was never inferred for any.
// inferred has the services for which it is now. Domains that have turned out to be spared do not count.
func (o *outage) countAffected(inferred map[string][]string) int {
	most := o.MostDomains
	if inferred != nil {
		most = max(most, o.countDomains(slices.Concat(append(slices.Collect(maps.Values(inferred)), o.Services)...)))
	}

	if all := o.listInGroups(); slices.ContainsFunc(all, o.isSpared) {
		most = min(most, o.countDomains(append(slices.DeleteFunc(all, o.isSpared), o.Services...)))
	}
	return most
}
