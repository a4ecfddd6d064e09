package incident

import (
	"slices"
	"time"

	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// maxAlone is how often in a day a region may vote down alone before it is on
// probation. Each full hour counts as one time.
const maxAlone = 3

// loneVotes remembers when a region voted down alone, while a quorum voted up.
type loneVotes struct {
	Times map[string][]time.Time // by region, the newest 64

	region string    // alone now; "" if none is
	since  time.Time // less the hours that were counted
	slow   bool      // it only finds mail slow
}

// countVotes tallies a service, with the region on probation marked. That is one
// region at most, the one that was alone most often: a quorum bears one liar, and
// needs all the others where few see an outage.
func (m *Machine) countVotes(now time.Time, service string, source verdict.Source) {
	hour := m.timing.hour()
	ballots := source(wire.Delivery, service)
	alone := m.s.Alone[service]

	suspect := -1
	most := maxAlone
	for i, b := range ballots {
		times := alone.Times[b.Region.Name]
		old, _ := slices.BinarySearchFunc(times, now.Add(-24*hour), time.Time.Compare)
		if recent := len(times) - old; recent > most {
			suspect = i
			most = recent
		}
	}
	if suspect >= 0 {
		ballots[suspect].Probation = true
	}

	v := verdict.CountBallots(wire.Delivery, service, m.s.Record.VotingEpoch(), ballots, now)
	m.verdicts[service] = v
	m.accounts[service] = verdict.CountBallots(wire.Account, service, 0, source(wire.Account, service), now)
	m.routes[service] = verdict.CountBallots(wire.Routes, service, 0, source(wire.Routes, service), now)

	alone.recordVerdict(v, m.s.Record.Open(), hour)
	if m.s.Alone == nil {
		m.s.Alone = map[string]loneVotes{}
	}
	m.s.Alone[service] = alone
}

// recordVerdict counts a spell when it ends. A region that others join was only the
// first. Slow mail, and being the last to recover, count only by the hour.
func (s *loneVotes) recordVerdict(v verdict.Verdict, open bool, hour time.Duration) {
	for s.region != "" && v.At.Sub(s.since) >= hour {
		s.since = s.since.Add(hour)
		s.addTime(s.since)
	}

	isOutvoted := v.Down == 1 && v.Up >= v.Q
	alone := ""
	slow := false
	for _, b := range v.Ballots {
		if isOutvoted && b.IsDown() && b.Epoch == v.Epoch {
			alone = b.Region.Name
			slow = b.Vote.Reason == vote.Slow
		}

		hasEnded := b.Region.Name == s.region && !b.IsDown()
		if hasEnded && !open && !s.slow {
			s.addTime(v.At)
		}
	}

	s.slow = s.slow && slow
	if alone != s.region {
		s.region = alone
		s.since = v.At
		s.slow = slow
	}
}

func (s *loneVotes) addTime(at time.Time) {
	if s.Times == nil {
		s.Times = map[string][]time.Time{}
	}
	times := append(s.Times[s.region], at)
	s.Times[s.region] = times[max(0, len(times)-64):]
}
