package wording

import (
	"fmt"
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
)

// Attribution says whom a person has made responsible for an incident's downtime. It names no other domain. If
// withAuthor is false it names no person either, and leaves out what they wrote, so that it can be sent outside.
func Attribution(a api.Attribution, withAuthor bool) string {
	extent := onlyIf(a.IsPartial, "This is known for only a part of the downtime: ")
	doubt := onlyIf(a.Overrules != nil, " The measurements point to "+FormatProviders(a.Overrules)+" instead.")
	if !withAuthor {
		return fmt.Sprintf("%sAn administrator has named %s as responsible. "+
			"That is a person's decision, not a measurement.%s", extent, a.Provider, doubt)
	}

	reason := onlyIf(a.Reason != "", " The reason given: "+a.Reason)
	return fmt.Sprintf("%s%s has named %s as responsible. That is a person's decision, not a measurement.%s%s",
		extent, a.Author, a.Provider, doubt, reason)
}

// Suggestion says where the mail waited longest, and to whom that points.
func Suggestion(w api.Wait) string {
	holder, next := w.Providers[0], w.Providers[len(w.Providers)-1]
	switch {
	case len(w.Providers) == 1:
		return fmt.Sprintf("The mail waited between two servers of %s, which suggests that it was stuck there.", holder)
	case len(w.Providers) > 2:
		return fmt.Sprintf("The mail waited on its way from %s to %s, which points to %s.",
			holder, next, FormatProviders(w.PointsTo))
	case len(w.PointsTo) == 2:
		return fmt.Sprintf("The mail waited at %s. Either it was stuck there, or %s did not accept it.", holder, next)
	case w.PointsTo[0] == holder:
		return fmt.Sprintf("The mail waited at %s, which suggests that it was stuck there.", holder)
	}
	return fmt.Sprintf("The mail waited at %s, which suggests that %s did not accept it.", holder, next)
}

// describeWait gives the evidence behind a Suggestion.
func describeWait(w api.Wait) string {
	return "The longest wait between two Received headers was " + duration.Format(w.Length, duration.Short) + "."
}

// Responsibility returns a paragraph for what a person has decided about an incident, and one for what its Received
// headers suggest, as far as there is any. It is for the administrators. Nobody is responsible for a false alarm.
func Responsibility(in api.Incident) (paragraphs []string) {
	if in.IsFalseAlarm() {
		return []string{falseAlarm}
	}
	if in.Attribution != nil {
		paragraphs = append(paragraphs, Attribution(*in.Attribution, true))
	}
	if w, ok := in.LongestWait(); ok {
		isUndecided := in.Attribution == nil && len(in.Suspects) > 1
		charge := nobodyIsCharged
		if slices.ContainsFunc(in.Suspicions, func(s api.Suspicion) bool { return len(s.Suspects) == 1 }) {
			charge = "For the time with several suspects, no provider is charged until an administrator names one."
		}
		paragraphs = append(paragraphs, paragraphOf(describeWait(w), Suggestion(w), onlyIf(isUndecided, charge)))
	}
	return paragraphs
}

const nobodyIsCharged = "No provider is charged until an administrator names the one that was responsible."

// DecisionEvent is the line in an incident's timeline for a remark of kind api.Responsible.
func DecisionEvent(r api.Remark) string {
	text := fmt.Sprintf("%s named %s as responsible.", r.Author, r.NamedProvider())
	if r.Provider == "" {
		text = r.Author + " withdrew the decision about the responsible provider."
	}
	return text + onlyIf(r.Text != "", " The reason given: "+r.Text)
}

// FalseAlarmEvent is the line in an incident's timeline for a remark of kind api.FalseAlarm.
func FalseAlarmEvent(r api.Remark) string {
	text := r.Author + " marked this incident as a false alarm."
	if r.Withdraws {
		text = r.Author + " withdrew the mark of a false alarm."
	}
	return text + onlyIf(r.Text != "", " The reason given: "+r.Text)
}

const falseAlarm = "An administrator has marked this incident as a false alarm. " +
	"It is not public, and its minutes count as unknown."

// FalseAlarmNote introduces the false alarms in an SLA report.
const FalseAlarmNote = "An administrator has marked these incidents as false alarms. " +
	"Their minutes count as neither up nor down."
