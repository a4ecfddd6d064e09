package verdict

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"mailquorum/internal/instant"
)

// Many domains share an outside account, and each has a turn only every few hours. So once that account works again,
// the mail that it has kept from being tested is tested first. One canary is enough for each direction, and until then
// the retries leave some of the reserve for it.

// untested is a direction of one domain whose newest canaries have failed at the monitor's own end, at a time when no
// mail got through one of its accounts.
type untested struct {
	*scope
	account     string    // the name of that account's reserve
	routes      Set       // on which the canaries have failed
	first, last time.Time // when they were sent
	repaired    time.Time // when other mail first got through the account after that, or zero
}

// arrivalsByAccount has the canaries that have arrived, in that order, by the name of each reserve of their route.
type arrivalsByAccount map[string][]*sample

// since returns those that have arrived after a time.
func (a arrivalsByAccount) since(account string, t time.Time) []*sample {
	all := a[account]
	return all[sort.Search(len(all), func(i int) bool { return all[i].Known.After(t) }):]
}

// listDomains returns the scope of each direction of each domain.
func (j *Judge) listDomains() (scopes []*scope) {
	for _, f := range j.families {
		for _, d := range f.directions {
			scopes = append(scopes, d.domains...)
		}
	}
	return scopes
}

func (j *Judge) listArrivalsByAccount() arrivalsByAccount {
	all := arrivalsByAccount{}
	for _, s := range j.listDomains() {
		for _, region := range s.voters.Members() {
			for _, c := range s.regions[region].arrivals {
				for _, reserve := range s.service().Routes[c.Route].Reserves {
					all[reserve.Name] = append(all[reserve.Name], c)
				}
			}
		}
	}
	for _, arrivals := range all {
		slices.SortStableFunc(arrivals, func(a, b *sample) int { return a.Known.Compare(b.Known) })
	}
	return all
}

// findUntested returns a domain's direction once for each account that may have kept it from being tested. An account
// that worked just before the newest failure has not. So a direction that fails again after the repair is left alone.
func (s *scope) findUntested(arrivals arrivalsByAccount) (found []untested) {
	u := untested{scope: s}
	var accounts []string
	for _, route := range s.routes.Members() {
		for _, region := range s.voters.Members() {
			if l := s.regions[region].lanes[route]; l.canary != nil && (l.canary.kind.isOwnEnd() || l.canary.kind == login) {
				u.routes |= 1 << route
				u.first, u.last = instant.Min(cmp.Or(u.first, l.since), l.since), instant.Max(u.last, l.canary.at)
			}
		}
		for _, reserve := range s.service().Routes[route].Reserves {
			if u.routes.Has(route) && !slices.Contains(accounts, reserve.Name) {
				accounts = append(accounts, reserve.Name)
			}
		}
	}

	// Mail that was under way may still have arrived just after the first failure.
	quietFrom := instant.Max(instant.Min(u.first.Add(s.timing.Overdue), u.last), u.last.Add(-s.timing.Blind))
	for _, u.account = range accounts {
		switch later := arrivals.since(u.account, quietFrom); {
		case len(later) == 0:
			u.repaired = time.Time{}
			found = append(found, u)
		case later[0].Known.After(u.last):
			u.repaired = later[0].Known
			found = append(found, u)
		}
	}
	return found
}

// followRepairs adds the follow-ups that the repair of a shared account calls for, and sets Ballot.IsSenderRepaired
// where those have arrived. Those that have waited longest come first, since the alert names them.
func (j *Judge) followRepairs(r *Result) {
	isHindered := func(v *Verdict) bool { return v.IsBlind() && v.Count((*Ballot).isHindered) > 0 }
	if !slices.ContainsFunc(r.Verdicts, isHindered) {
		return
	}

	arrivals := j.listArrivalsByAccount()
	var all []untested
	waiting := map[string]int{} // by account
	for _, s := range j.listDomains() {
		if isHindered(r.Verdicts[s.services[0]]) && !s.isSettingUp {
			for _, u := range s.findUntested(arrivals) {
				all = append(all, u)
				waiting[u.account]++
			}
		}
	}
	slices.SortStableFunc(all, func(a, b untested) int { return a.first.Compare(b.first) })

	isSpared := map[int]bool{} // by service
	for _, u := range all {
		isSpared[u.services[0]] = isSpared[u.services[0]] || waiting[u.account] >= MaxTried
	}
	for i, d := range r.Doubts {
		if d.Urgency == Recovering && len(d.Services) == 1 && isSpared[d.Services[0]] {
			r.Doubts[i].Urgency = Sampling
		}
	}

	places := map[string]int{} // by account
	for _, u := range all {
		if !u.repaired.IsZero() {
			u.retest(places[u.account], &r.Doubts)
			u.markRepaired(arrivals, r.Verdicts)
			places[u.account]++
		}
	}
}

// retest asks for one canary after the repair. place is the number of directions that go before. They follow each other
// and begin in different regions, so that the account is not throttled. Only the first few may use the reserve that a
// new failure would need.
func (u untested) retest(place int, doubts *[]Doubt) {
	regions := (u.voters & u.heard()).Members()
	if len(regions) == 0 || !u.tested.Before(u.repaired) {
		return
	}

	d := Doubt{
		Routes:  u.routes,
		Regions: u.voters,
		Since:   u.repaired.Add(time.Duration(place) * u.timing.FollowUp),
		MinGap:  u.timing.Scale(tryGap),
		Urgency: Recovering,
		Asker:   regions[place%len(regions)],
	}
	if place < MaxTried {
		d.Urgency = Suspecting
	}
	u.followUp(doubts).addDoubt(d)
}

// markRepaired lets one region's arrival stand for each other region in which the account works again.
func (u untested) markRepaired(arrivals arrivalsByAccount, verdicts []*Verdict) {
	if !u.latest.Delivered.After(u.last) {
		return
	}

	later := arrivals.since(u.account, u.last)
	for i, region := range u.voters.Members() {
		works := slices.ContainsFunc(later, func(c *sample) bool { return c.Region == region })
		if works && verdicts[u.services[0]].Ballots[i].isHindered() {
			setSenderRepaired(verdicts, u.services[0], i, true)
		}
	}
}
