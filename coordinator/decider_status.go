package coordinator

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file describes a service for the status, from its verdict and its incident.

// describeService is serviceStatus for a caller that holds the lock.
func (d *decider) describeService(s roster.Service, incidents []api.Incident) api.Service {
	m := d.providers[s.Provider].machine
	v := m.Verdict(s.Name)
	regions := quorum.For(d.Node.Roster, s.Name).Names()
	state := d.states.current[s.Name]
	out := api.Service{
		Name:         s.Name,
		Provider:     s.Provider,
		State:        cmp.Or(state.State, api.Unknown),
		Since:        state.Since.UTC(),
		N:            len(regions),
		Quorum:       quorum.Size(len(regions)),
		Path:         s.Path,
		Suspects:     m.Suspects(s.Name),
		DueLevel:     m.DueLevel(s.Name),
		WorksAsUsual: m.WorksAsUsual(s.Name) && v.Sender != verdict.SenderReplaced,

		IsSenderReplaced: v.Sender == verdict.SenderReplaced,
	}
	out.HasWorked = s.Path != nil && !d.Node.IsSettingUp(d.Node.Roster.ServiceIndex(s.Name))

	if v.N == 0 { // nothing was judged yet
		for _, name := range regions {
			out.Regions = append(out.Regions, api.Region{Name: name})
		}
		return out
	}

	now := time.Now()
	board := d.Node.Board()
	out.VoteTable = v.Table(now).String()
	out.Account = v.TroubleSummary()
	out.RouteTrouble = m.DescribeRoutes(s.Name)
	for _, b := range v.Ballots {
		var age time.Duration
		if agent := d.Node.Roster.AgentIndex(b.Region.Name); agent >= 0 {
			age, _ = board.ReportAge(now, board.At(agent))
		}

		// A failing domain may have the vote of its group, whose last arrival can be that of a spared domain.
		if out.IsFailing() && !v.Own.Arrival.IsZero() {
			b.Vote.Arrived = instant.Min(b.Vote.Arrived, v.Own.Arrival)
		}

		out.Regions = append(out.Regions, api.Region{
			Name:  b.Region.Name,
			Fresh: b.Fresh,
			Age:   age.Seconds(),
			Vote:  b.Vote,
			Reply: findError(b),

			Fault:        findHostFault(b, s.Path),
			FailingSince: b.FailingSince.UTC(),
		})
	}

	var current api.Incident
	hit, _ := m.ServiceState(s.Name)
	isHit := hit != "" // also by inference
	for _, in := range incidents {
		isOpen := in.Subject == m.Subject() && in.Closed.IsZero()
		if isOpen && (isHit || slices.Contains(in.Services, s.Name)) {
			current = in
			out.Incident = in.ID
			out.Waits = m.WaitingReason()
			if out.State == api.Recovering && in.State == api.IncidentOpen && in.IsWidespread() {
				out.Waits = "waiting for other mail to work again"
			}
			if out.State != api.Recovering && out.State != api.NotConfirmed {
				_, out.Symptom = m.ServiceState(s.Name)
			}
		}
	}

	if out.IsFailing() {
		d.addTrouble(&out, m, current)
	}
	if out.State == api.NotConfirmed {
		out.Onset, _ = m.LacksEvidence(s.Name)
	}
	return out
}

// addTrouble describes a failing service. Its own votes may show no trouble: it waits for its turn to be tested, or too
// few regions have seen it work again. It then fares like the same mail of another domain, or else like the incident's
// mail.
func (d *decider) addTrouble(s *api.Service, m *incident.Machine, in api.Incident) {
	v := m.Verdict(s.Name)
	for _, impact := range in.Impacts {
		like, _ := d.Node.Roster.Service(impact.Service)
		if like.Path == nil || like.Path.Direction != s.Direction() {
			continue
		}

		isOffPath := func(p roster.Provider) bool { return !s.Path.MaySuspect(p) }
		isInferred := !slices.Contains(in.Services, s.Name)
		if isInferred && !slices.ContainsFunc(impact.Suspects, isOffPath) {
			s.Suspects = impact.Suspects
		}
		if v.Trouble() == nil {
			v = m.Verdict(impact.Service)
		}
		break
	}

	if v.Trouble() != nil {
		s.Condition = v.Condition()
		describeTrouble(s, v)
	} else {
		s.Condition = in.ConditionOf(s.Name)
		s.Effect = in.EffectOn(in.Mail)
		s.Onset = cmp.Or(in.TroubleStart(), s.Since)
	}

	// A relay's bounces may go unread, so its mail is known to be only delayed once it arrives late.
	service, _ := d.Node.Roster.Service(s.Name)
	wouldSeeBounce := slices.ContainsFunc(service.Routes, func(r roster.Route) bool {
		return !r.MaySuppress && !r.IsWitness()
	})
	arrivesLate := v.Blockage() == nil && in.Mail.Delayed > 0
	if s.Effect == api.EffectDelayed && len(service.Routes) > 0 && !wouldSeeBounce && !arrivesLate {
		s.Effect = api.EffectFailing
	}
}

// describeTrouble says what a service's trouble does to its mail. The verdict must have a Trouble.
func describeTrouble(s *api.Service, v *verdict.Verdict) {
	f := v.Trouble()
	s.Effect = effectOf(f.Cause)
	s.Onset = f.First.UTC()
	if v.Blockage() != nil {
		return
	}

	const nearlyAll = 0.9
	switch share := v.Share; {
	case share.BlockedMailboxes > 0:
		s.Extent = api.ExtentMailboxes
		return
	case share.Late >= share.Lost:
		s.Effect = api.EffectDelayed
	case s.Effect == api.EffectDelayed: // other mail overtakes it, so it may be lost
		s.Effect = api.EffectFailing
	}
	if v.Share.Failed < nearlyAll {
		s.Extent = api.ExtentSome
	}
}

func effectOf(cause vote.Vote) api.Effect {
	switch {
	case cause.Reason.IsDelay():
		return api.EffectDelayed
	case cause.Reason == vote.BouncedBack:
		return api.EffectBounced
	case cause.Reason == vote.Unreadable, cause.Stage == probes.StageRetrieve:
		return api.EffectUnreadable
	case cause.Reason == vote.Refused && cause.Code >= 500:
		return api.EffectRejected
	}
	return api.EffectFailing
}

// findHostFault describes the fault of a region's own host that hinders the mail of a path, or returns "".
func findHostFault(b verdict.Ballot, path *roster.Path) string {
	if f := b.HostFault(path); f != nil {
		return f.Public()
	}
	return ""
}

// findError returns why a region has no result, or why it votes that its mailbox cannot be read. Otherwise it is "".
func findError(b verdict.Ballot) string {
	if b.Obstacle != nil && (b.Vote.Reason == vote.NoData || b.Vote.Reason == vote.Starting) {
		return b.Obstacle.Reason()
	}

	for _, f := range b.Faults {
		switch {
		case b.Vote.Reason != vote.Unreadable && b.Vote.Stage != probes.StageRetrieve:
		case f.Part == vote.PartScan:
			return f.PartName() + ": " + probes.Clean(f.Reason)
		case f.Part == vote.PartMailbox:
			return f.Public()
		}
	}
	return ""
}
