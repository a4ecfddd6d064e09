// Package verdict counts votes. It turns the newest reports into one ballot per
// region, the ballots into a verdict, and a verdict into a certificate that any
// node can check. It is pure, so all coordinators reach the same verdict. Agents use
// it to check the record of an incident (record.go), which tells them the epoch.
//
//	N configured regions = D down + U up + A abstaining + S silent or unsettled
//	q = N/2 + 1
//	major   D >= q, from two failure domains, all bound to the current epoch
//	full    major, and U = 0
//	blind   D + U < q
//	up      U >= q, and D = 0
//
// N comes from the roster, never from the nodes that are alive. A tie declares
// nothing. level.go decides whether a quorum sees an outage or only a delay.
package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// Ballot is one region's vote on one service.
type Ballot struct {
	Region      roster.Region
	Vote        vote.Vote     // without Fresh, only Since is set: when the region was last heard
	Epoch       uint64        // the epoch that the vote is bound to
	Fresh       bool          // the report is younger than Timing.Fresh
	Age         time.Duration // upper bound on the report's age
	Count       wire.Count    // the region's canaries in the open incident
	Credentials string        // the agent's credential domain; all unnamed ones are the same
	Probation   bool          // the region voted down alone too often
	Faults      []wire.Fault  // failing controls, and refused accounts and failed scans of this service

	Changes []vote.Change // of the service's path

	signed signedReport // zero if the report has no vote on the question
	maxGap uint64       // see maxReportGap
}

// Source returns the ballots on a question about a service, as Collect does.
type Source func(q wire.Question, service string) []Ballot

// FromBoard returns the Source that collects from a board at now.
func FromBoard(b *wire.Board, now time.Time) Source {
	return func(q wire.Question, service string) []Ballot { return Collect(b, b.Roster(), q, service, now) }
}

// Collect returns one ballot for each region that votes on the service, in roster
// order. A report counts if it is of roster r and younger than Timing.Fresh.
func Collect(b *wire.Board, r *roster.Roster, q wire.Question, service string, now time.Time) []Ballot {
	index := r.ServiceIndex(service)
	if index < 0 {
		return nil
	}

	sameRoster := b.Roster() == r || b.Roster().Hash() == r.Hash()
	fresh := r.Timing.WithDefaults().Fresh
	gap := maxReportGap(r)
	voters := r.VotingRegions(service)

	ballots := make([]Ballot, len(voters))
	for i, region := range voters {
		ballot := &ballots[i]
		*ballot = Ballot{Region: region, Vote: vote.Vote{Reason: vote.NoData}, maxGap: gap}
		agent := r.AgentIndex(region.Name)
		if agent < 0 || !sameRoster || b.At(agent) == nil {
			continue
		}

		e := b.At(agent)
		age, known := b.ReportAge(now, e)
		ballot.Age = age
		if known && age <= fresh {
			ballot.readReport(r, signedReport{agent, &e.Report, e.Raw}, q, index)
		} else {
			ballot.Vote.Since = e.Received
		}
	}
	return ballots
}

// readReport fills in the ballot from a fresh report.
func (b *Ballot) readReport(r *roster.Roster, s signedReport, q wire.Question, service int) {
	b.Fresh = true
	b.Changes = s.report.ChangesOf(service)
	b.Credentials = r.Services[service].Credentials[b.Region.Name]
	for _, t := range s.report.Faults {
		if t.CanAffect(service) {
			b.Faults = append(b.Faults, t)
		}
	}

	if v, ok := s.report.FindVote(q, service); ok {
		b.Epoch = v.Epoch
		b.Count = v.Count
		b.signed = s
		if v.Opinion <= vote.Abstain { // a later version may know others
			b.Vote = v.ToVote()
		}
	}

	own, ok := s.report.FindVote(wire.Account, service)
	if ok && own.Opinion == vote.Down && b.Vote.Opinion == vote.Unsettled {
		b.Vote.Reason = vote.OwnAccount
		b.Vote.Since = own.ToVote().Since
	}
}

// IsDown reports whether the region votes down now, on whichever epoch.
func (b Ballot) IsDown() bool { return b.Fresh && b.Vote.Opinion == vote.Down }

// refusedAccount returns the first account of the region that is refused, or nil.
func (b *Ballot) refusedAccount() *wire.Fault {
	if i := slices.IndexFunc(b.Faults, wire.Fault.IsAccount); i >= 0 {
		return &b.Faults[i]
	}
	return nil
}

// State is a verdict in one word.
type State string

// The states of a verdict.
const (
	Up        State = "up"        // a quorum votes up, and no region down
	Unsettled State = "unsettled" // enough regions report, but too few have an opinion
	Regional  State = "regional"  // too few regions vote down, or all are in one failure domain
	Major     State = "major"     // a quorum votes down
	Full      State = "full"      // a quorum votes down, and no region up
	Blind     State = "blind"     // too many regions are silent or abstain
)

// Verdict is the tally of one question about one service.
type Verdict struct {
	Question wire.Question
	Service  string
	At       time.Time
	Epoch    uint64 // the epoch that votes must be bound to
	N, Q     int    // configured regions, and the quorum
	State    State
	Ballots  []Ballot // one per configured region, in roster order

	Down, Up, Abstain, Silent int // they add up to N; Silent includes unsettled votes and those on another epoch

	Counted     int         // down votes that count towards opening
	Credentials int         // credential domains of the down votes
	Failing     int         // regions whose canaries fail, even if they abstain
	Count       wire.Count  // summed over the fresh ballots
	Recent      vote.Recent // the same
}

// CanTell returns the number of regions with an opinion.
func (v Verdict) CanTell() int { return v.Down + v.Up }

// IsBlind reports whether too few regions have an opinion to open or close an incident.
func (v Verdict) IsBlind() bool { return v.CanTell() < v.Q }

// CanOpenIncident reports whether the down votes suffice to open an incident.
func (v Verdict) CanOpenIncident() bool { return v.State == Major || v.State == Full }

// DownRegions returns the names of the regions that vote down.
func (v Verdict) DownRegions() (names []string) {
	for _, b := range v.Ballots {
		if b.IsDown() {
			names = append(names, b.Region.Name)
		}
	}
	return names
}

// failingWeight is more evidence, in nats, than one failed canary gives.
const failingWeight = 4.6

// minDomains is how many failure domains must agree, if the voters span that many.
// It is also how many credential domains must agree on refused logins.
const minDomains = 2

// CountBallots tallies the ballots of all regions of a service. epoch is the one
// that is open, or the next to open; votes on the account are bound to none.
func CountBallots(q wire.Question, service string, epoch uint64, ballots []Ballot, now time.Time) Verdict {
	v := Verdict{
		Question: q,
		Service:  service,
		At:       now,
		Epoch:    epoch,
		N:        len(ballots),
		Q:        roster.QuorumSize(len(ballots)),
		Ballots:  ballots,
	}
	if q == wire.Delivery {
		v.discountLogins()
	}

	unsettled := 0
	for i := range v.Ballots {
		b := &v.Ballots[i]
		switch v.effectiveOpinion(b) {
		case vote.Up:
			v.Up++
		case vote.Down:
			v.Down++
		case vote.Abstain:
			v.Abstain++
		default:
			v.Silent++
			if b.Fresh {
				unsettled++
			}
		}
		if !b.Fresh {
			continue
		}

		v.Count = v.Count.Add(b.Count)
		v.Recent = v.Recent.Add(b.Vote.Recent)
		abstainsFailing := b.Vote.Opinion == vote.Abstain && b.Vote.Weight >= failingWeight
		if b.IsDown() || abstainsFailing {
			v.Failing++
		}
	}

	down := v.downBallots()
	v.Counted, _, v.Credentials = countDomains(down)
	switch quorum := v.isQuorum(down); {
	case quorum && v.Up == 0:
		v.State = Full
	case quorum:
		v.State = Major
	case v.IsBlind() && v.CanTell()+unsettled >= v.Q:
		v.State = Unsettled
	case v.IsBlind():
		v.State = Blind
	case v.Down > 0:
		v.State = Regional
	default:
		v.State = Up
	}
	return v
}

// discountLogins turns refused logins into trouble with our own account, unless
// the down votes span two credential domains. One expired password must not page.
func (v *Verdict) discountLogins() {
	refused := func(b Ballot) bool { return v.effectiveOpinion(&b) == vote.Down && b.Vote.Stage == probes.StageAuth }
	_, _, credentials := countDomains(v.downBallots())
	if credentials >= minDomains || !slices.ContainsFunc(v.Ballots, refused) {
		return
	}

	v.Ballots = slices.Clone(v.Ballots)
	for i := range v.Ballots {
		if b := &v.Ballots[i]; refused(*b) {
			b.Vote.Opinion = vote.Unsettled
			b.Vote.Reason = vote.OwnAccount
		}
	}
}

// effectiveOpinion returns what a ballot counts as. Agents report only bad accounts and routes.
func (v *Verdict) effectiveOpinion(b *Ballot) vote.Opinion {
	switch {
	case !b.Fresh || v.hasOtherEpoch(b):
		return vote.Unsettled
	case v.Question == wire.Delivery:
		return b.Vote.Opinion
	case b.Vote.Opinion == vote.Down, v.Question == wire.Account && b.refusedAccount() != nil:
		return vote.Down
	}
	return vote.Up
}

// hasOtherEpoch reports whether the region or this coordinator has missed a close.
func (v *Verdict) hasOtherEpoch(b *Ballot) bool {
	hasOpinion := b.Vote.Opinion == vote.Down || b.Vote.Opinion == vote.Up
	return v.Question == wire.Delivery && hasOpinion && b.Epoch != v.Epoch
}

// isDiscounted reports whether a region on probation votes down while another votes up.
func (v *Verdict) isDiscounted(b *Ballot) bool {
	return b.Probation && v.effectiveOpinion(b) == vote.Down &&
		slices.ContainsFunc(v.Ballots, func(o Ballot) bool { return o.Fresh && o.Vote.Opinion == vote.Up })
}

// downBallots returns the down votes that are not discounted.
func (v *Verdict) downBallots() (out []*Ballot) {
	for i := range v.Ballots {
		if b := &v.Ballots[i]; v.effectiveOpinion(b) == vote.Down && !v.isDiscounted(b) {
			out = append(out, b)
		}
	}
	return out
}

// isQuorum reports whether these down votes are enough, and from enough domains.
func (v *Verdict) isQuorum(down []*Ballot) bool {
	counted, domains, _ := countDomains(down)
	return counted >= v.Q && domains >= v.neededDomains()
}

func (v *Verdict) neededDomains() int {
	isElsewhere := func(b Ballot) bool { return b.Region.FailureDomain() != v.Ballots[0].Region.FailureDomain() }
	if slices.ContainsFunc(v.Ballots, isElsewhere) {
		return minDomains
	}
	return 1
}

// countDomains returns how many down votes count towards opening, how many failure
// domains those span, and how many credential domains all of them span.
func countDomains(down []*Ballot) (counted, domains, credentials int) {
	credential := map[string]bool{}
	for _, b := range down {
		credential[b.Credentials] = true
	}

	failure := map[string]bool{}
	for _, b := range down {
		if b.Vote.Stage != probes.StageAuth || len(credential) >= minDomains {
			counted++
			failure[b.Region.FailureDomain()] = true
		}
	}
	return counted, len(failure), len(credential)
}

// WithAccountTrouble returns the verdict without the up votes of regions whose
// newest canary met with a refused account. Such a region still votes up for a few
// minutes, but it would not see an outage.
func (v Verdict) WithAccountTrouble(account Verdict) Verdict {
	var ballots []Ballot
	for i, own := range account.Ballots {
		b := v.Ballots[i]
		junked := own.Vote.Stage == probes.StageNone // the mail still arrives
		isRefused := own.Vote.Reason == vote.OwnAccount && !junked
		showsTrouble := b.IsDown() || b.Vote.Opinion == vote.Abstain || b.Vote.IsSuspicious()
		if !isRefused || showsTrouble {
			continue
		}

		if ballots == nil {
			ballots = slices.Clone(v.Ballots)
		}
		ballots[i].Vote = own.Vote
		ballots[i].Vote.Opinion = vote.Unsettled
	}

	if ballots == nil {
		return v
	}
	return CountBallots(v.Question, v.Service, v.Epoch, ballots, v.At)
}
