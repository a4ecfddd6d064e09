package incident

import (
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// episodeKind describes one kind of incident that is not about delivery as a whole: when it opens and closes, and what
// it says. None of its functions changes the machine.
type episodeKind struct {
	// These five are required.
	name      api.SubjectKind
	condition func(*Machine, *verdict.Verdict) condition                         // whether one service has the trouble
	holdDown  func(roster.Timing) time.Duration                                  // how long all must be well before it closes
	regions   func(*verdict.Verdict) []string                                    // the regions that see a service's trouble
	text      func(*situation, wording.TicketFacts, survey) wording.Notification // its ticket or alert

	summary  func(*situation, survey) string                      // the headline while it is open; default: its title
	suspects func(*situation, *verdict.Verdict) []roster.Provider // default: none
	votes    func(*verdict.Verdict, time.Time) vote.Table         // default: the regions' votes on the mail

	notesLine      func(notes []string) string // the timeline's line for new details; default: the ticket's text
	opensWithNotes bool                        // notesLine also gives the timeline's first line

	canSpread      bool // it can grow into a delivery incident, to which its closing text then refers
	isCountedAlone bool // its alerts have no number, so coordinators do not exchange its count

	Traits
}

// Traits tell the rest of the coordinator how to treat a kind of incident. The zero value claims nothing about a
// provider.
type Traits struct {
	// NamesProvider makes the provider the source of the notifications, which pagers show beside the summary.
	// Otherwise the source is the monitor, because the provider may have no part in the trouble.
	NamesProvider bool

	// IsMailTrouble means that mail fails, so that a notice on the provider's status page may be about it.
	IsMailTrouble bool

	// HasTally adds to the notifications how many of the service's canaries have arrived, were late or were lost. It does
	// not suit trouble that ends before that is known, or that is about only some of the canaries.
	HasTally bool
}

// episodeKinds has every kind of incident but delivery, in the order in which a step updates them. Their sentences are
// in internal/wording/ticket_kinds.go. CONTRIBUTING.md says how to add one.
var episodeKinds = []*episodeKind{
	{
		name:      api.SubjectRegional,
		condition: (*Machine).regionalCondition,
		holdDown:  longHoldDown,
		regions:   regionalRegions,
		text:      regionalText,
		canSpread: true,
		Traits:    Traits{NamesProvider: true, IsMailTrouble: true, HasTally: true},
	},
	{
		name:      api.SubjectBlind,
		condition: (*Machine).blindCondition,
		holdDown:  shortHoldDown,
		regions:   (*verdict.Verdict).DownRegions,
		text:      blindText,
		Traits:    Traits{HasTally: true},
	},
	{
		name:           api.SubjectUnconfirmed,
		condition:      (*Machine).unconfirmedCondition,
		holdDown:       shortHoldDown,
		regions:        unconfirmedRegions,
		text:           unconfirmedText,
		isCountedAlone: true,
		Traits:         Traits{HasTally: true},
	},
	{
		name:      api.SubjectAccount,
		condition: (*Machine).accountCondition,
		holdDown:  shortHoldDown,
		regions:   accountRegions,
		text:      accountText,
		summary:   accountSummary,
		suspects:  (*situation).accountSuspects,
		votes:     (*verdict.Verdict).AccountTable,
		Traits:    Traits{HasTally: true},
	},
	{
		name:      api.SubjectRoute,
		condition: (*Machine).routeCondition,
		holdDown:  longHoldDown,
		regions:   routeRegions,
		text:      routeText,
		summary:   routeSummary,
		suspects:  routeSuspects,
		Traits:    Traits{IsMailTrouble: true},
	},
	{
		name:           api.SubjectChange,
		condition:      (*Machine).changeCondition,
		holdDown:       shortHoldDown,
		regions:        (*verdict.Verdict).DownRegions,
		text:           changeText,
		summary:        changeSummary,
		notesLine:      wording.ChangesFound,
		opensWithNotes: true,
		Traits:         Traits{NamesProvider: true},
	},
	{
		name:      api.SubjectContent,
		condition: (*Machine).contentCondition,
		holdDown:  longHoldDown,
		regions:   contentRegions,
		text:      contentText,
		summary:   contentSummary,
		Traits:    Traits{NamesProvider: true, IsMailTrouble: true},
	},
	{
		name:      api.SubjectMailbox,
		condition: (*Machine).mailboxCondition,
		holdDown:  longHoldDown,
		regions:   mailboxRegions,
		text:      mailboxText,
		notesLine: wording.MailboxesJoined,
		Traits:    Traits{NamesProvider: true, IsMailTrouble: true},
	},
	{
		name:      api.SubjectSetup,
		condition: (*Machine).setupCondition,
		holdDown:  shortHoldDown,
		regions:   setupRegions,
		text:      setupText,
		Traits:    Traits{NamesProvider: true, IsMailTrouble: true},
	},
}

// findKind returns a row of episodeKinds, or nil.
func findKind(name api.SubjectKind) *episodeKind {
	for _, kind := range episodeKinds {
		if kind.name == name {
			return kind
		}
	}
	return nil
}

// Kinds returns all kinds of incident, beginning with api.SubjectDelivery.
func Kinds() []api.SubjectKind {
	names := []api.SubjectKind{api.SubjectDelivery}
	for _, kind := range episodeKinds {
		names = append(names, kind.name)
	}
	return names
}

// IsKind reports whether the alerts of that kind belong to incidents.
func IsKind(name api.SubjectKind) bool { return slices.Contains(Kinds(), name) }

// TraitsOf returns the traits of a kind of incident, or the zero value for an unknown kind.
func TraitsOf(name api.SubjectKind) Traits {
	if name == api.SubjectDelivery {
		return Traits{NamesProvider: true, IsMailTrouble: true, HasTally: true}
	}
	if kind := findKind(name); kind != nil {
		return kind.Traits
	}
	return Traits{}
}

// shortHoldDown is the hold-down for trouble whose end is clear.
func shortHoldDown(t roster.Timing) time.Duration { return t.Scale(firstHoldDown) }

// longHoldDown is the hold-down for trouble that comes and goes.
func longHoldDown(t roster.Timing) time.Duration { return t.Scale(ticketHoldDown) }

func regionalRegions(v *verdict.Verdict) []string { return regionsOfShares(v.Regional) }

func routeRegions(v *verdict.Verdict) []string { return regionsOfShares(v.ByRoute) }

func regionsOfShares(shares []verdict.Share) (regions []string) {
	for _, sh := range shares {
		regions = append(regions, sh.Regions...)
	}
	return regions
}

func unconfirmedRegions(v *verdict.Verdict) []string {
	if v.IsLosingUnconfirmed() {
		return v.Unconfirmed.Regions
	}
	return v.DownRegions()
}

func accountRegions(v *verdict.Verdict) (regions []string) {
	for _, b := range v.Ballots {
		if b.HasRefusedAccount() {
			regions = append(regions, b.Region.Name)
		}
	}
	return regions
}

func contentRegions(v *verdict.Verdict) []string {
	if r := v.Content.Refusal; r != nil {
		return []string{r.Region}
	}
	return v.Content.Trouble.Regions
}

func mailboxRegions(v *verdict.Verdict) (regions []string) {
	for _, box := range v.Mailboxes {
		regions = append(regions, box.Regions...)
	}
	return regions
}

func setupRegions(v *verdict.Verdict) []string { return v.SetupTrouble.Regions }
