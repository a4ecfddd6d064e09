package wording

import (
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
)

// News is what an update adds to an alert.
type News struct {
	Joined MailFlows // the alert did not tell of their trouble before
	Worse  MailFlows // it did, but that has got worse
	Eased  MailFlows // it did, and that is over

	Stopped    MailFlows // has stopped for so long that somebody is woken again
	StoppedFor time.Duration

	LastLine string // the timeline's line before this event, or "" if it is not known
}

// TimelineLine says what has changed in the incident with an event. before holds the faults as they were at the last
// event: only their MailFlow, Level, Suspects, Regions and Routes.
// The line is empty if the trouble has merely lasted long enough: that of the alert or ticket follows.
func (t AlertFacts) TimelineLine(event api.EventKind, before []MailFault, news News) string {
	faults := t.worstFirst()
	headline := onlyIf(len(faults) > 0, faults.headline()+".")
	waiting := onlyIf(t.AlertAfter > 0,
		"No alert is sent unless it lasts "+duration.Format(t.AlertAfter, duration.Words)+".")
	suppressed := onlyIf(t.IsSuppressed && t.Level == api.LevelDegraded, NeedsNoTicket)

	switch event {
	case api.EventOpened:
		if len(faults) == 0 {
			return Capitalize(t.All.String()) + " was interrupted."
		}
		return paragraphOf(faults.whereItStops(), paragraphOf(faults.evidence()...), waiting, suppressed)
	case api.EventLasting:
		return paragraphOf(t.addedUp(), t.changesSince(before))
	case api.EventRaised:
		return paragraphOf("This is now an outage.", headline, waiting)
	case api.EventLowered:
		return paragraphOf("This is no longer an outage.", headline, suppressed)
	case api.EventEased:
		if len(faults) == 0 && t.LacksProof {
			return "Mail seems to work again. The alert stays open until more test messages have arrived."
		}
		return paragraphOf(onlyIf(news.Eased != nil, "The alert is no longer about "+news.Eased.String()+"."), headline)
	case api.EventNamed:
		if !t.hasOtherSuspects(before) && t.Changes == nil {
			return faults.reassessment()
		}
		return paragraphOf(headline, paragraphOf(t.Changes...))
	case api.EventReopened:
		return paragraphOf(headline, t.longHold())
	case api.EventRecovering:
		if t.Untried != nil {
			return paragraphOf("Mail is arriving again.", mayFlowAgain(t.Untried), t.departures())
		}
		return paragraphOf(Capitalize(t.remaining().allMail())+" is working again.", t.departures())
	case api.EventClosed:
		return paragraphOf(t.closing(), mayFlowAgain(t.Untried), onlyIf(t.IsSuppressed && t.WasSlight, NeedsNoTicket))
	}

	if news.Stopped != nil {
		return Capitalize(news.Stopped.String()) + " has stopped for at least " +
			duration.Format(news.StoppedFor, duration.Words) + ", which raises a further alert."
	}
	if changes := t.changesSince(before); changes != "" {
		return changes
	}
	if news.Worse != nil {
		worse := slices.DeleteFunc(faults, func(f MailFault) bool { return !slices.Contains(news.Worse, f.MailFlow) })
		return paragraphOf("The trouble has got worse.", paragraphOf(worse.evidence()...))
	}
	if news.Joined == nil && strings.HasPrefix(news.LastLine, headline) {
		return faults.reassessment()
	}
	if news.Joined == nil {
		return headline
	}
	return paragraphOf(Capitalize(news.Joined.String())+" has now been affected for long enough to be reported.",
		t.addedUp())
}

// reassessment is the timeline's line for an update whose headline alone would only repeat an earlier line.
func (faults mailFaults) reassessment() string {
	headline := onlyIf(len(faults) > 0, faults.headline()+".")
	return paragraphOf("The assessment has been updated.", headline, paragraphOf(faults.evidence()...))
}

// hasOtherSuspects reports whether a fault is new, or has other suspects than earlier.
func (t AlertFacts) hasOtherSuspects(before mailFaults) bool {
	return slices.ContainsFunc(t.Faults, func(f MailFault) bool {
		return !slices.ContainsFunc(before, func(old MailFault) bool {
			return old.MailFlow == f.MailFlow && slices.Equal(old.Suspects, f.Suspects)
		})
	})
}

// nowIs says what has become of the mail of some faults, or returns "" if there are none.
func (faults mailFaults) nowIs() string {
	if faults == nil {
		return ""
	}
	return "Now " + faults.flows().String() + " " + faults.predicate() + "."
}

// changesSince words how the faults differ from earlier ones. It returns "" if they do not.
func (t AlertFacts) changesSince(before mailFaults) string {
	var joined, renamed, moved, worse, better mailFaults
	for _, f := range t.Faults {
		i := slices.IndexFunc(before, func(old MailFault) bool { return old.MailFlow == f.MailFlow })
		switch {
		case i < 0:
			joined = append(joined, f)
		case f.Level != before[i].Level && f.Level == api.LevelOutage:
			worse = append(worse, f)
		case f.Level != before[i].Level:
			better = append(better, f)
		case !slices.Equal(f.Suspects, before[i].Suspects):
			renamed = append(renamed, f)
		case !slices.Equal(f.Regions, before[i].Regions) || !slices.Equal(f.Routes, before[i].Routes):
			moved = append(moved, f)
		}
	}

	var left, unproven, removed, elsewhere MailFlows
	for _, old := range before {
		switch {
		case slices.Contains(t.Removed, old.MailFlow):
			removed = append(removed, old.MailFlow)
		case slices.Contains(t.Moved, old.MailFlow):
			elsewhere = append(elsewhere, old.MailFlow)
		case slices.Contains(mailFaults(t.Faults).flows(), old.MailFlow):
		case slices.Contains(t.Unproven, old.MailFlow):
			unproven = append(unproven, old.MailFlow)
		default:
			left = append(left, old.MailFlow)
		}
	}

	return paragraphOf(
		onlyIf(joined != nil, Capitalize(joined.flows().String())+" is now affected too."),
		worse.nowIs(),
		better.nowIs(),
		onlyIf(renamed != nil, renamed.headline()+"."),
		strings.Replace(moved.confirmation(), "Confirmed", "Now confirmed for "+moved.flows().String(), 1),
		onlyIf(left != nil, Capitalize(left.String())+" is no longer failing."),
		mayFlowAgain(unproven),
		noLongerMonitored(removed),
		movedAway(elsewhere))
}
