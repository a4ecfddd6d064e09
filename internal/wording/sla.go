package wording

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
)

// This file has the words of an SLA report, which a manager reads.

// The small print of an SLA report.
const (
	UptimeNote = "Uptime is the share of the monitored time in which email was not down. " +
		"Announced maintenance is left out. A domain's uptime is that of its worst direction."
	CreditNote  = "Credits are estimates, and your contract prevails."
	UnclearNote = `"Unclear" means that the result depends on time that was not monitored, or on downtime for which no provider has been named.`

	WindowsNote = "The minutes are those of the direction that has lost the most. " +
		"Windows that overlap each count their common minutes."
	HowToWithdraw = "To count such downtime again, run: mailquorum maintenance --withdraw ID"

	RunningMonthNote = "The month is not complete. The result and the credit are for the whole month, " +
		"if there is no more downtime, so they may still change."
)

// SamplingNotes say what test messages can and cannot show.
var SamplingNotes = []string{
	"These are the scheduled test messages, without follow-ups and without those that may still be on their way. " +
		"One is late if it takes much longer than usual, and at least 30 seconds. " +
		"One is not counted if the monitor's own trouble may have stopped it.",
	"Trouble that is shorter than the time between two test messages may go unnoticed, " +
		"and an outage may have begun up to that much earlier.",
}

// PeriodName returns "November 2026", "October to December 2026" or "2026".
func PeriodName(p api.Period) string {
	switch p.Months {
	case 1:
		return p.Begin.Format("January 2006")
	case 12:
		return p.Begin.Format("2006")
	}
	return p.Begin.Format("January to ") + p.Begin.AddDate(0, p.Months-1, 0).Format("January 2006")
}

// SLABasis is the line below the title of an SLA report. until is zero if its months were monitored to their end.
func SLABasis(until time.Time, isIncomplete bool) string {
	return "Measured with test messages" +
		onlyIf(!until.IsZero(), ", up to "+until.Format("2 January 2006, 15:04 MST")) + "." +
		onlyIf(isIncomplete, " Some of the history has not been copied yet, so the figures may change.")
}

// Percentage has two decimals, and three from 99.9 on. It rounds down, so that a missed SLA target never looks met.
func Percentage(percent float64) string {
	scale := 100.0
	if percent >= 99.9 {
		scale = 1000
	}
	return strconv.FormatFloat(math.Floor(percent*scale+1e-6)/scale, 'f', -1, 64) + " %"
}

// DeliveredShare returns the share of the scheduled test messages that arrived, and the count behind it. Those that may
// still be on their way are left out.
func DeliveredShare(m api.Mail) (share, count string) {
	delivered := m.OnTime + m.Delayed
	settled := m.Counted() - m.Awaited
	if settled == 0 {
		return "none counted", ""
	}

	count = fmt.Sprintf("%d of %d without follow-ups", delivered, settled) +
		onlyIf(m.Delayed > 0, fmt.Sprintf(", %d of them late", m.Delayed))
	return Percentage(100 * float64(delivered) / float64(settled)), count
}

// UnknownTime returns what must stand beside an uptime if more than 1 % of the time is unknown: "2 h 5 min not
// monitored". Otherwise it returns "".
func UnknownTime(unknown, whole time.Duration) string {
	return onlyIf(100*unknown > whole, duration.Format(unknown, duration.Short)+" not monitored")
}

// Unmeasured returns what must follow a domain's uptime if that leaves out these services, or "" if there are none.
func Unmeasured(accounts []api.SLA) string {
	if len(accounts) == 0 {
		return ""
	}
	return "; " + strings.ToLower(EmailOfAccounts(accounts)) + " was not measured at all"
}

// EmailOfAccounts names the services of one domain, to begin a line: "Inbound and outbound mail".
func EmailOfAccounts(accounts []api.SLA) string {
	var flows MailFlows
	var services []string
	for _, a := range accounts {
		services = append(services, a.Service)
		flows = append(flows, MailFlow{Direction: a.Direction})
	}
	if flows.directions() == nil {
		return And(services)
	}
	return Capitalize(flows.kind())
}

// SLAMonth is how a provider did in one month. If it has neither met nor missed its target, that is unclear.
type SLAMonth struct {
	Month           time.Month
	IsMet, IsMissed bool
	IsRunning       bool   // the month is not over
	Credit          string // that may be due; "": none
	NoCredits       bool   // the file sets none for this provider
	Down, Inferred  int    // the minutes of downtime, and the part of them that is inferred
	Shared          int    // the further minutes for which the provider is one of several suspects
	Budget          int    // the minutes of downtime that the target allows in the whole month
}

// SLAStanding is how one provider did for one domain.
type SLAStanding struct {
	Provider string     // "Mimecast"
	Target   float64    // in percent; that of the last month
	Months   []SLAMonth // those with a target, oldest first
}

// FormatTarget returns "99.9 %" or "not set".
func (s SLAStanding) FormatTarget() string {
	if len(s.Months) == 0 {
		return "not set"
	}
	return strconv.FormatFloat(s.Target, 'f', -1, 64) + " %"
}

func (s SLAStanding) isMissed() bool {
	return slices.ContainsFunc(s.Months, func(m SLAMonth) bool { return m.IsMissed })
}

// IsUnclear reports whether the target of some month was neither met nor missed.
func (s SLAStanding) IsUnclear() bool {
	return slices.ContainsFunc(s.Months, func(m SLAMonth) bool { return !m.IsMet && !m.IsMissed })
}

// isCreditUnclear is IsUnclear for the months in which a miss could have earned a credit.
func (s SLAStanding) isCreditUnclear() bool {
	return slices.ContainsFunc(s.Months, func(m SLAMonth) bool { return !m.IsMet && !m.IsMissed && !m.NoCredits })
}

// Met answers "SLA met?". It is empty without a target.
func (s SLAStanding) Met() string {
	missed := slices.DeleteFunc(slices.Clone(s.Months), func(m SLAMonth) bool { return !m.IsMissed })
	switch {
	case len(s.Months) == 0:
		return ""
	case len(missed) > 0 && len(s.Months) > 1:
		return fmt.Sprintf("No, missed in %d of %d months", len(missed), len(s.Months))
	case len(missed) > 0:
		return "No"
	case s.IsUnclear():
		return "Unclear"
	}
	return "Yes" + onlyIf(s.isRunning(), ", so far")
}

// ErrorBudget says how much of the downtime that the target allows has been used: "7 of the month's 43 minutes used".
// It is empty unless the last month with a target is still running.
func (s SLAStanding) ErrorBudget() string {
	if !s.isRunning() {
		return ""
	}

	m := s.Months[len(s.Months)-1]
	month, used := "the month", strconv.Itoa(m.Down)
	if len(s.Months) > 1 {
		month = m.Month.String()
	}
	if m.Shared > 0 {
		used += fmt.Sprint(" to ", m.Down+m.Shared)
	}

	switch {
	case m.Budget == 0:
		return "no downtime is allowed"
	case m.Down > m.Budget:
		return fmt.Sprintf("used up: %s minutes, where %s allows %d", used, month, m.Budget)
	}
	return fmt.Sprintf("%s of %s's %s used", used, month, Count(m.Budget, "minute"))
}

func (s SLAStanding) isRunning() bool { return s.hasTarget() && s.Months[len(s.Months)-1].IsRunning }

// creditState is what is known of a provider's credit. The later ones matter more to a reader.
type creditState int

const (
	noCredit creditState = iota
	creditNotSet
	creditUnclear
	creditInContract // the target is missed, but the file names no credit for that
	creditDue
)

var creditWords = map[creditState]string{
	noCredit: "none", creditNotSet: "not set", creditUnclear: "unclear", creditInContract: "see the contract",
}

func (s SLAStanding) creditState() creditState {
	switch {
	case s.hasCredit():
		return creditDue
	case s.isMissed():
		return creditInContract
	case s.isCreditUnclear():
		return creditUnclear
	case s.IsUnclear():
		return creditNotSet
	}
	return noCredit
}

// Credit says what may be due. It is empty without a target.
func (s SLAStanding) Credit() string {
	due := s.creditedMonths()
	switch {
	case len(s.Months) == 0:
		return ""
	case len(due) == 0:
		return creditWords[s.creditState()] + s.inferredNote()
	case len(due) > 1:
		return fmt.Sprintf("for %d months", len(due)) + s.inferredNote()
	}
	return onlyIf(len(s.Months) > 1, "for "+due[0].Month.String()+", ") + due[0].Credit + s.inferredNote()
}

// inferredNote follows a claim, and says how much of its downtime is inferred. It is empty if none is. The claim is for
// the months with a credit, or else for those that missed the target.
func (s SLAStanding) inferredNote() string {
	var down, inferred int
	for _, m := range s.Months {
		if m.Credit != "" || m.IsMissed && !s.hasCredit() {
			down += m.Down
			inferred += m.Inferred
		}
	}
	return onlyIf(inferred > 0, fmt.Sprintf(" (%d of %s inferred from other domains)", inferred, Count(down, "minute")))
}

func (s SLAStanding) creditedMonths() []SLAMonth {
	return slices.DeleteFunc(slices.Clone(s.Months), func(m SLAMonth) bool { return m.Credit == "" })
}

// SLAStandings are those of all providers of one domain.
type SLAStandings []SLAStanding

// describeEach returns a text for each provider that isMeant accepts.
func (all SLAStandings) describeEach(
	isMeant func(SLAStanding) bool, describe func(SLAStanding) string,
) (texts []string) {
	for _, s := range all {
		if isMeant(s) {
			texts = append(texts, describe(s))
		}
	}
	return texts
}

func (s SLAStanding) name() string    { return s.Provider }
func (s SLAStanding) hasTarget() bool { return len(s.Months) > 0 }
func (s SLAStanding) hasCredit() bool { return len(s.creditedMonths()) > 0 }

// HasUnclear reports whether the standing of some provider is unclear.
func (all SLAStandings) HasUnclear() bool { return slices.ContainsFunc(all, SLAStanding.IsUnclear) }

// Targets returns "Mimecast 100 %, Microsoft 99.9 %" or "not set".
func (all SLAStandings) Targets() string {
	targets := all.describeEach(SLAStanding.hasTarget, func(s SLAStanding) string {
		return s.Provider + " " + s.FormatTarget()
	})
	return cmp.Or(strings.Join(targets, ", "), "not set")
}

// ErrorBudgets gives the SLAStanding.ErrorBudget of each provider that has one. It may be empty.
func (all SLAStandings) ErrorBudgets() string {
	describe := func(s SLAStanding) string { return s.Provider + ": " + s.ErrorBudget() }
	return strings.Join(all.describeEach(SLAStanding.isRunning, describe), "; ")
}

// MetFigure answers "SLA met?" for the domain in a word, and says for which providers. Both are empty without a
// target.
func (all SLAStandings) MetFigure() (answer, providers string) {
	soFar := onlyIf(slices.ContainsFunc(all, SLAStanding.isRunning), " so far")

	if missed := all.describeEach(SLAStanding.isMissed, SLAStanding.name); missed != nil {
		return "No", "missed by " + And(missed)
	}
	if unclear := all.describeEach(SLAStanding.IsUnclear, SLAStanding.name); unclear != nil {
		return "Unclear", "for " + And(unclear)
	}
	if met := all.describeEach(SLAStanding.hasTarget, SLAStanding.name); met != nil {
		others := all.describeEach(func(s SLAStanding) bool { return !s.hasTarget() }, SLAStanding.name)
		return "Yes", "met by " + And(met) + soFar + onlyIf(others != nil, "; no target is set for "+And(others))
	}
	return "", ""
}

// Met is MetFigure for a table. It is empty without a target.
func (all SLAStandings) Met() string {
	answer, providers := all.MetFigure()
	if answer == "No" {
		return "No, " + providers
	}
	return answer + onlyIf(strings.Contains(providers, " so far"), ", so far")
}

// Credits says what may be due from whom. It is empty without a target.
func (all SLAStandings) Credits() string {
	isOpen := func(s SLAStanding) bool { return s.creditState() != noCredit }
	if open := all.describeEach(isOpen, func(s SLAStanding) string { return s.Provider + ": " + s.Credit() }); open != nil {
		return strings.Join(open, "; ")
	}
	return onlyIf(slices.ContainsFunc(all, SLAStanding.hasTarget), "none")
}

// CreditFigure says in a word or two whether a credit may be due, and from whom. Both are in the words of
// SLAStanding.Credit, which the table below it has.
func (all SLAStandings) CreditFigure() (answer, providers string) {
	open := slices.DeleteFunc(slices.Clone(all), func(s SLAStanding) bool { return s.creditState() == noCredit })
	if len(open) == 0 {
		return "None", ""
	}

	first := slices.MaxFunc(open, func(a, b SLAStanding) int { return cmp.Compare(a.creditState(), b.creditState()) })
	if first.hasCredit() {
		return "May be due", all.Credits()
	}
	if len(open) == 1 {
		return Capitalize(creditWords[first.creditState()]), "for " + first.Provider + first.inferredNote()
	}
	return Capitalize(creditWords[first.creditState()]), all.Credits()
}

// ProviderCaveats are what a reader must know about a table of providers.
type ProviderCaveats struct {
	Unclear     time.Duration // downtime for which no provider was named alone
	Unmonitored time.Duration // of a provider whose standing is unclear
	HasDecision bool          // a person has named a provider
	HasTarget   bool
	IsRunning   bool
	WasRemoved  bool // some of the mail was removed from the monitor before the end of a month
}

// ProviderNote is the paragraph below a table of providers.
func ProviderNote(c ProviderCaveats) string {
	return paragraphOf(
		"Each provider is charged only with the downtime for which it was responsible.",
		onlyIf(c.HasDecision, "Some of that was assigned by a person's decision, not by measurement."),
		onlyIf(c.Unclear > 0, "For "+duration.Format(c.Unclear, duration.Short)+
			" of downtime it is not decided who was responsible, so each suspect's uptime is a range."),
		onlyIf(c.Unmonitored > 0, "The SLA target is for the whole month, and "+
			duration.Format(c.Unmonitored, duration.Short)+" could not be monitored."),
		onlyIf(c.HasTarget && c.WasRemoved, "The time after mail was removed from the monitor counts as not monitored."),
		onlyIf(c.HasTarget && c.IsRunning, RunningMonthNote),
		onlyIf(c.HasTarget, CreditNote),
	)
}

// HowToDecide returns a paragraph with the commands that name the responsible providers, or none if there are no
// commands.
func HowToDecide(commands []string) []string {
	if len(commands) == 0 {
		return nil
	}
	return []string{"To name the provider that was responsible, run: " + strings.Join(commands, "; ")}
}

// IsPersonsDecision reports whether a person has named the provider of a run.
func IsPersonsDecision(r api.Run) bool { return r.Decided != roster.Provider{} }

// RunsCause says who was responsible for the runs of one incident. provider is the one that answers for their
// service if they name nobody, or "".
func RunsCause(runs []api.Run, provider string) string {
	var sentences []string
	var explained, named, possible []roster.Provider
	for _, r := range runs {
		if IsPersonsDecision(r) && !slices.Contains(explained, r.Decided) {
			explained = append(explained, r.Decided)
			sentences = append(sentences, Attribution(api.Attribution{Provider: r.Decided}, false))
		}
		if len(r.Suspects) > 1 {
			possible = append(possible, r.Suspects...)
		} else {
			named = append(named, r.Suspects...)
		}
	}

	named = slices.DeleteFunc(named, func(p roster.Provider) bool { return slices.Contains(explained, p) })
	if len(named) > 0 {
		sentences = append(sentences, "The test messages point to "+And(nameProviders(named))+".")
	}

	switch {
	case possible != nil && sentences != nil:
		sentences = append(sentences, "A part may have been due to "+Or(nameProviders(possible))+".")
	case possible != nil:
		return Capitalize(Or(nameProviders(possible))) + ". It is unclear which."
	case sentences == nil && provider != "":
		return roster.Provider{Name: provider}.String()
	case sentences == nil:
		return "No provider was named."
	}
	return strings.Join(sentences, " ")
}

// RunState says what a run counts as. isCharge means that it is of the account of one provider among several.
func RunState(r api.Run, isCharge bool) string {
	state := cmp.Or(map[string]string{"shared": "down, undecided", "unknown": "not monitored"}[r.State], r.State)
	state += onlyIf(r.Down > 0, "; "+Count(r.Down, "minute")+" down, for the share that failed") +
		onlyIf(r.Unreadable, ", mailbox not readable")
	return state + onlyIf(r.Inferred, ", inferred") + onlyIf(isCharge && IsPersonsDecision(r), ", by a person's decision")
}
