// Package verdict judges each direction of mail from the recent observations of all regions. It is pure,
// and every node runs it: coordinators open incidents from its findings, and agents send follow-up
// canaries for its doubts. So nodes that know the same agree, and nothing lingers.
//
// There are two findings:
//
//   - Mail is blocked when a quorum of regions has had only failures since its last arrival (blockage.go).
//   - A share of the mail fails when a sequential test over all regions' canaries says so (share.go).
//
// Region, outside account, domain, mailbox and content are attributes of a canary. If the failures fall on one value of an
// attribute, the finding is about that value, and the other canaries are judged without it (locate.go, scope.go).
//
// The trouble of a direction that has never worked is neither of the two (setup.go).
//
// A quorum is a majority of the regions in the roster, whether they are alive or not, and must span two
// failure domains. docs/design/verdict.md follows one outage through all of this.
package verdict

import (
	"math/bits"
	"slices"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// Set is a set of regions or routes. Bit i stands for the one with index i in the roster.
type Set uint32

// Has reports whether the set has that index.
func (s Set) Has(i int) bool { return s>>i&1 == 1 }

// Len returns the number of members.
func (s Set) Len() int { return bits.OnesCount32(uint32(s)) }

// Members returns the indexes in ascending order.
func (s Set) Members() (indexes []int) {
	for rest := uint32(s); rest != 0; rest &= rest - 1 {
		indexes = append(indexes, bits.TrailingZeros32(rest))
	}
	return indexes
}

// Finding is trouble that the observations show.
type Finding struct {
	// First is when the first canary that failed was sent. From and Until bound the time in which a quorum
	// saw failures, so a minority of regions cannot stretch it. Between two canaries nothing is known, so
	// the trouble may have begun earlier and ended later.
	First, From, Until time.Time

	Regions []string  // that see it, in roster order
	Routes  []string  // on which it shows, in roster order
	Cause   vote.Vote // the failure that most of those regions saw last

	// Tried is set if the finding is about a whole group of like domains (roster.Roster.Groups). It lists the first few
	// services whose own canaries showed the trouble. For the group's other services, the finding is only inferred.
	Tried []string
}

// IsInferred reports whether the finding is assumed for a service because other domains of its group showed it.
func (f Finding) IsInferred(service string) bool {
	return f.Tried != nil && !slices.Contains(f.Tried, service)
}

// Length returns for how long a quorum has seen the trouble.
func (f Finding) Length() time.Duration { return f.Until.Sub(f.From) }

// Blockage is a time in which no mail got through.
type Blockage struct {
	Finding
	IsCurrent bool      // a quorum of regions is heard, and still has only failures
	Ended     time.Time // when mail had arrived again in a quorum of regions; zero until then

	// Backlog is until when it is worth waiting for mail that was accepted during the blockage and is
	// still absent. It is zero if there is none, or if the blockage has not ended.
	Backlog time.Time
}

// Share is a part of the mail that keeps failing, while other mail arrives.
type Share struct {
	Finding
	Failed float64       // the part of the recent canaries that failed or was late, from 0 to 1
	Late   float64       // the part that has arrived late
	Lost   float64       // the part that was refused, or is missing after its deadline
	Delay  time.Duration // the longest delay that a quorum has seen

	// LosingSince is since when clearly more than an eighth of the mail is refused or missing. It is zero
	// if that is not so.
	LosingSince time.Time

	// IsOutsiders is set if the failures are at an outside provider's own servers: we cannot submit mail
	// there, or cannot read our mailbox.
	IsOutsiders bool

	// BlockedMailboxes is how many of the domain's mailboxes get no mail, if the share consists of those.
	BlockedMailboxes int
}

// Ballot is one region's view of one service.
type Ballot struct {
	Region roster.Region
	Fresh  bool      // it is heard, and this node has all its observations
	Vote   vote.Vote // without Fresh, only Since is set: when the region was last heard

	// Account is how one of our own accounts was last refused. Its Reason is vote.OwnAccount if one is, and
	// its Routes then has the one on which that happened.
	Account vote.Vote

	// FailingSince is since when the region's canaries or mailbox scans fail on some route, even if the region takes
	// that for its own fault. It is zero if the newest result of every route is no failure.
	FailingSince time.Time

	IsVouched bool          // it has no result for this domain yet, but its mail to the group's other domains arrives
	Faults    []vote.Fault  // failing controls, and refused accounts and failed scans of this service
	Changes   []vote.Change // of the service's path
}

// IsDown reports whether the region sees the service's mail fail.
func (b Ballot) IsDown() bool { return b.Fresh && b.Vote.Opinion == vote.Down }

// IsFailing reports whether FailingSince is set.
func (b Ballot) IsFailing() bool { return !b.FailingSince.IsZero() }

// isDoubting reports whether the region has failures since its last arrival, but too few to be sure.
func (b *Ballot) isDoubting() bool {
	isInconclusive := b.Vote.Reason == vote.OwnAccount || b.Vote.Reason == vote.OutsideFails || b.Vote.Reason == vote.CannotReceive
	return b.Vote.Opinion == vote.Unsettled && !b.Vote.Last.IsZero() && !isInconclusive
}

// State is a verdict in one word.
type State string

// The states of a verdict.
const (
	Up        State = "up"        // mail arrives in a quorum of regions, and fails in none
	Unsettled State = "unsettled" // enough regions report, but too few have an opinion
	Regional  State = "regional"  // mail fails in too few regions, or all are in one failure domain
	Major     State = "major"     // mail fails in a quorum
	Full      State = "full"      // mail fails in a quorum, and works in no region
	Blind     State = "blind"     // too many regions are silent or abstain
)

// Verdict is what the observations say about one service. Its zero value knows nothing.
type Verdict struct {
	Service string
	N, Q    int // voting regions, and the quorum
	State   State
	Ballots []Ballot // one for each voting region, in roster order
	Joining []Ballot // the same for the regions that have no vote yet

	Down, Up, Abstain, Silent int // they add up to N; Silent includes the regions without an opinion

	Blockages []Blockage // within Timing.Window, oldest first
	Share     *Share     // of the mail of all regions and routes; nil if none fails
	Regional  []Share    // that fail in a minority of regions
	ByRoute   []Share    // that fail on one route, or land in the junk folder
	Mailboxes []Mailbox  // that fail by themselves, in roster order
	Content   Content

	// IsSettingUp is set while the service has never worked. Its own failures then make no finding but SetupTrouble, which is
	// nil until two of its canaries have failed or were late.
	IsSettingUp  bool
	SetupTrouble *Finding

	IsInDoubt bool      // some canaries have failed, and follow-ups have not cleared that up yet
	Arrived   time.Time // a quorum of regions has had mail arrive that was sent at this time or later
	Latest    Latest

	// AwaitsMail is set while the service's newest canaries have not arrived, even if they are not overdue yet.
	AwaitsMail bool

	Suspects    roster.ProviderSet // of the service's path: one of them has caused its blockage or share
	MXUnchanged bool               // a quorum has found the domain's MX records as they were before that

	// These regions, routes and mailboxes fail by themselves or give no results. A scheduled canary that uses one of
	// them says nothing about the service, so the pacer sends another in its place.
	UnfitRegions, UnfitRoutes, UnfitMailboxes Set

	// Tested is when the newest canary was sent that has a result, or may still get one. Without a result,
	// ResultDue is when that should be known. A turn for which neither comes is repeated by another region.
	Tested, ResultDue time.Time
}

// Blockage returns the blockage that has not ended, or nil.
func (v *Verdict) Blockage() *Blockage {
	if n := len(v.Blockages); n > 0 && v.Blockages[n-1].Ended.IsZero() {
		return &v.Blockages[n-1]
	}
	return nil
}

// Trouble returns the blockage that has not ended, or else the failing share, or nil.
func (v *Verdict) Trouble() *Finding {
	if b := v.Blockage(); b != nil {
		return &b.Finding
	}
	if v.Share != nil {
		return &v.Share.Finding
	}
	return nil
}

// IsBlocked reports whether a quorum of regions sees now that no mail gets through.
func (v *Verdict) IsBlocked() bool { return v.Blockage() != nil && v.Blockage().IsCurrent }

// BallotOf returns the ballot of a region, even if that is joining, and whether it has one.
func (v *Verdict) BallotOf(region string) (Ballot, bool) {
	for _, ballots := range [][]Ballot{v.Ballots, v.Joining} {
		if i := slices.IndexFunc(ballots, func(b Ballot) bool { return b.Region.Name == region }); i >= 0 {
			return ballots[i], true
		}
	}
	return Ballot{}, false
}

// Count returns the number of voting regions that are heard, and for which is returns true.
func (v *Verdict) Count(is func(*Ballot) bool) (n int) {
	for i := range v.Ballots {
		if b := &v.Ballots[i]; b.Fresh && is(b) {
			n++
		}
	}
	return n
}

// CanTell returns the number of regions that would notice an outage.
func (v *Verdict) CanTell() int { return v.countSettled() + v.Count((*Ballot).isDoubting) }

func (v *Verdict) countSettled() int {
	return v.Down + v.Up + v.Count(func(b *Ballot) bool { return b.IsVouched })
}

// IsBlind reports whether too few regions can tell to open or close an incident.
func (v *Verdict) IsBlind() bool { return v.N == 0 || v.CanTell() < v.Q }

// IsAlone reports whether too few regions are heard to tell the provider's trouble from our own.
func (v *Verdict) IsAlone() bool { return v.Count(func(*Ballot) bool { return true }) < v.Q }

// DownRegions returns the names of the regions that see the mail fail.
func (v *Verdict) DownRegions() (names []string) {
	for _, b := range v.Ballots {
		if b.IsDown() {
			names = append(names, b.Region.Name)
		}
	}
	return names
}

// Changes returns the changes that a quorum of regions reports, the oldest first. Each has the time at
// which the last region of that quorum noticed it.
func (v *Verdict) Changes() (agreed []vote.Change) {
	for _, b := range v.Ballots {
		for _, c := range b.Changes {
			if reports := v.reportsOf(c); len(reports) >= v.Q && !slices.ContainsFunc(agreed, c.IsSame) {
				slices.SortStableFunc(reports, compareChanges)
				agreed = append(agreed, reports[v.Q-1])
			}
		}
	}
	slices.SortStableFunc(agreed, compareChanges)
	return agreed
}

func compareChanges(a, b vote.Change) int { return a.At.Compare(b.At) }

// reportsOf returns each region's own report of a change.
func (v *Verdict) reportsOf(c vote.Change) (reports []vote.Change) {
	for _, b := range v.Ballots {
		if i := slices.IndexFunc(b.Changes, c.IsSame); i >= 0 {
			reports = append(reports, b.Changes[i])
		}
	}
	return reports
}

// countBallots fills in the counts and the state.
func (v *Verdict) countBallots() {
	withOpinion := func(o vote.Opinion) int { return v.Count(func(b *Ballot) bool { return b.Vote.Opinion == o }) }
	v.Down = withOpinion(vote.Down)
	v.Up = withOpinion(vote.Up)
	v.Abstain = withOpinion(vote.Abstain)
	v.Silent = v.N - v.Down - v.Up - v.Abstain

	isFailing := v.IsBlocked() || v.Share != nil
	switch {
	case isFailing && v.Up == 0:
		v.State = Full
	case isFailing:
		v.State = Major
	case v.IsBlind() && v.Down+v.Up+withOpinion(vote.Unsettled) < v.Q:
		v.State = Blind
	case v.countSettled() < v.Q, v.Down+v.Up == 0:
		v.State = Unsettled
	case v.Down > 0:
		v.State = Regional
	default:
		v.State = Up
	}
}
