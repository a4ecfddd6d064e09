package wording

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
)

// Pause says what a silence or maintenance does. format words a time.
func Pause(domains []api.Domain, r api.Remark, format func(time.Time) string) string {
	return fmt.Sprintf("No alerts are sent for %s from %s until %s (%s by %s).",
		NameCoverage(domains, r), format(r.From), format(r.Until), r.Kind, r.Author)
}

// LongerPause says until when other windows keep all of the alerts off that r covers, after a space. It returns "" if
// some come back at the end of r.
func LongerPause(st api.Status, r api.Remark, format func(time.Time) string) string {
	var soonest api.Remark
	for _, s := range st.Services {
		if !r.Covers(s.Name) {
			continue
		}
		if last := st.LastPause(s.Name, r); soonest.ID == "" || last.Until.Before(soonest.Until) {
			soonest = last
		}
	}

	if !soonest.Until.After(r.Until) {
		return ""
	}
	return fmt.Sprintf(" The alerts stay off until %s, because of the %s by %s.",
		format(soonest.Until), soonest.Kind, soonest.Author)
}

// PauseEvent words a silence or maintenance for the timeline of an incident.
func PauseEvent(r api.Remark, until string) string {
	return fmt.Sprintf("No alerts until %s (%s by %s)", until, r.Kind, r.Author) + cmp.Or(onlyIf(r.Text != "", ": "+r.Text), ".")
}

// Outcomes of forms that the kind of their remark does not tell.
const (
	updateCorrected   = "corrected"
	updateWithdrawn   = "withdrawn"
	decisionWithdrawn = "undecided"
	announcementEnded = "announcement-ended"
	markWithdrawn     = "unmarked"
	timeWithdrawn     = "unconfirmed"
	notAtPager        = "acknowledged-here"
)

// NotSaved is the key in Confirmations for any remark that is in effect, but not on the disk yet.
const NotSaved = "not_saved"

// AlreadyEnded is the key in Confirmations for the end of something that was over already.
const AlreadyEnded = "over"

// FormOutcome returns the key in Confirmations for a remark that was saved.
func FormOutcome(r api.Remark) string {
	switch {
	case r.Kind == api.Update && r.Text == "":
		return updateWithdrawn
	case r.Kind == api.Update && r.Of != "":
		return updateCorrected
	case r.Kind == api.Responsible && r.Provider == "":
		return decisionWithdrawn
	case r.Kind == api.FalseAlarm && r.Withdraws:
		return markWithdrawn
	case r.Kind == api.ProviderConfirmed && r.Withdraws:
		return timeWithdrawn
	case r.Kind == api.End && r.Withdraws:
		return announcementEnded
	case r.Kind == api.Acknowledged && len(r.Pagers) > 0:
		return notAtPager
	}
	return r.Kind
}

// Confirmations say what a form has done. Each stays true however long the page is left open.
var Confirmations = map[string]string{
	api.ProviderConfirmed: "The time of the provider's confirmation was recorded.",
	timeWithdrawn:         "The time of the provider's confirmation was withdrawn.",
	api.Note:              "Your note was added to the timeline.",
	api.Update:            "Your update was published on the public status page and in its feed.",
	updateCorrected:       "The public update was corrected.",
	updateWithdrawn:       "The public update was withdrawn.",
	api.Responsible:       "Your decision was recorded. Reports mark it as a person's decision.",
	decisionWithdrawn:     "The decision about the responsible provider was withdrawn.",
	api.FalseAlarm:        "The incident was marked as a false alarm.",
	markWithdrawn:         "The mark of a false alarm was withdrawn.",
	api.Announcement:      "Your announcement was published on the public status page and in its feed.",
	announcementEnded:     "The announcement was ended.",
	NotSaved: "This has taken effect, but the host could not write it to its disk. " +
		"It will try again. Check the disk before you restart the host.",
	api.Silence:     "The silence was saved.",
	api.Maintenance: "The maintenance was saved.",
	api.End:         "The silence or maintenance was ended.",
	AlreadyEnded:    "That had already ended, or been replaced. This page shows what is still in force.",

	api.Acknowledged: "The alert was acknowledged. " + RemindersEnd,
	notAtPager: "The alert was acknowledged here, but not in your pager, so acknowledge it there too. " +
		RemindersEnd,
}

// Announcement reminds administrators of an announcement that is still public. since is its time, as they read it.
func Announcement(domains []api.Domain, r api.Remark, since string) string {
	if r.IsWithheld {
		return "No public view shows the announcement of " + since + " by " + r.Author +
			", because it may tell one customer of another. End it, and make a new one: " + r.Text
	}
	return "Public announcement for " + NameReaders(domains, r) + " since " + since + ", by " + r.Author + ": " + r.Text
}

// ListReaders returns, sorted, the domains whose users can read an update or an announcement.
func ListReaders(domains []api.Domain, r api.Remark) (names []string) {
	isListed := map[string]bool{}
	for _, service := range r.Services {
		isListed[service] = true
	}

	isMeant := func(s api.Service) bool { return len(r.Services) == 0 || isListed[s.Name] }
	for _, d := range domains {
		if !r.IsWithheld && slices.ContainsFunc(d.Services, isMeant) {
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	return names
}

// NameReaders is ListReaders for a sentence: "a.test and b.test", or "all 12 domains".
func NameReaders(domains []api.Domain, r api.Remark) string {
	switch names := ListReaders(domains, r); {
	case len(names) == 0:
		return "no domain"
	case len(names) == len(domains) && len(names) > api.MaxListed:
		return "all " + Count(len(names), "domain")
	default:
		return api.Names(names)
	}
}
