package web

import (
	"cmp"
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
)

// A tone is a colour with its sign, and a class of the style sheet: up, down, slow, back or none.

// look is how a page shows a state, a fate or an event.
type look struct{ Tone, Text string }

var stateTones = map[api.State]string{
	api.Up:         "up",
	api.Unknown:    "none",
	api.Suspected:  "slow",
	api.Regional:   "slow",
	api.Degraded:   "slow",
	api.Recovering: "back",
	api.Blind:      "none",
	api.Down:       "down",

	api.NotConfirmed: "none",
}

// toneOf takes a service of api.Status.Domains. Only a healthy one is green.
func toneOf(s api.Service) string {
	if s.State == api.Up && !s.IsHealthy() {
		return "slow"
	}
	return stateTones[s.State]
}

var sightTones = map[api.Sight]string{
	api.SightDown:       "down",
	api.SightSlow:       "slow",
	api.SightChecking:   "slow",
	api.SightImpaired:   "slow",
	api.SightCannotTest: "none",
	api.SightSilent:     "none",
	api.SightRecovering: "back",
	api.SightOutdated:   "none",
	api.SightUp:         "up",
	api.SightWaiting:    "none",
}

var eventLooks = map[api.EventKind]look{
	api.Began:             {"slow", "The problem begins"},
	api.Voted:             {"slow", "A region notices it"},
	api.EventOpened:       {"down", "Incident declared"},
	api.EventReopened:     {"down", "The problem is back"},
	api.EventJoined:       {"down", "More mail is affected"},
	api.EventLasting:      {"down", "Alert or ticket due"},
	api.EventRaised:       {"down", "Now an outage"},
	api.EventLowered:      {"slow", "No longer an outage"},
	api.EventEased:        {"slow", "Some mail works again"},
	api.EventImpact:       {"slow", "Change"},
	api.Alerted:           {"dot", "Alert sent"},
	api.Ticketed:          {"dot", "Ticket sent"},
	api.Acknowledged:      {"dot", "Alert acknowledged"},
	api.ProviderConfirmed: {"dot", "Confirmed"},
	api.EventNamed:        {"dot", "Provider identified"},
	api.Responsible:       {"dot", "Decision on the responsible provider"},
	api.FalseAlarm:        {"dot", "Decision on a false alarm"},
	api.Note:              {"dot", "Note"},
	api.Update:            {"dot", "Public update"},
	api.Silence:           {"dot", "Silence"},
	api.Maintenance:       {"dot", "Maintenance"},
	api.End:               {"dot", "End of a silence or maintenance"},
	api.EventRecovering:   {"back", "Working again"},
	api.Drained:           {"back", "Backlog delivered"},
	api.EventClosed:       {"dot", "Incident closed"},
}

// eventLookIn keeps the signs of an outage out of a ticket's timeline.
func eventLookIn(in api.Incident, e api.Event) look {
	switch l := eventLook(e); {
	case in.IsDelivery(), in.Level.Wakes(), l.Tone != "down":
		return l
	case e.What == api.EventJoined:
		return look{"slow", "Ticket extended"}
	case e.What == api.EventOpened:
		return look{"slow", "Ticket opened"}
	default:
		return look{"slow", l.Text}
	}
}

func eventLook(e api.Event) look { return cmp.Or(eventLooks[e.What], look{"dot", string(e.What)}) }

// incidentTone returns the tone of an incident's present state.
func incidentTone(in api.Incident) string {
	switch {
	case in.State == api.IncidentClosed && in.HasBacklog():
		return "slow"
	case in.State == api.IncidentClosed && in.IsCutShort():
		return "none"
	case in.State == api.IncidentClosed:
		return "up"
	case in.State == api.IncidentRecovering:
		return "back"
	case in.Level == api.LevelOutage:
		return "down"
	case in.Level == api.LevelBlind:
		return "none"
	}
	return "slow"
}

func isOpen(in api.Incident) bool { return in.State == api.IncidentOpen }

// formatTime returns a time in the location of now, with its date unless that is the date of now.
func formatTime(t, now time.Time) string {
	t = t.In(now.Location())
	if t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format(time.TimeOnly)
	}
	if t.Year() != now.Year() {
		return t.Format("2 Jan 2006, 15:04:05")
	}
	return t.Format("2 Jan, 15:04:05")
}

// formatZonedTime adds the abbreviation of the zone.
func formatZonedTime(t, now time.Time) string {
	return formatTime(t, now) + t.In(now.Location()).Format(" MST")
}

// formatMinute is formatClock with the zone.
func formatMinute(t, now time.Time) string {
	return formatClock(t, now) + t.In(now.Location()).Format(" MST")
}

// formatClock is formatTime without the seconds.
func formatClock(t, now time.Time) string {
	return strings.TrimSuffix(formatTime(t, now), t.Format(":05"))
}

// formatTimes returns "09:02 to 09:14", or one time if both lie in the same minute. Dates are as in formatTime.
func formatTimes(r api.Range, now time.Time) string {
	from, to := formatClock(r.From, now), formatClock(r.To, r.From.In(now.Location()))
	if r.To.Truncate(time.Minute).Equal(r.From.Truncate(time.Minute)) {
		return from
	}
	return from + " to " + to
}

// formatAge returns the time since t, in whole minutes once that is more than one.
func formatAge(t, now time.Time) string {
	age := max(0, api.DurationBetween(t, now))
	if age > time.Minute {
		age = age.Truncate(time.Minute)
	}
	return duration.Format(age, duration.Short)
}

func formatSpan(from, to time.Time) string {
	return duration.Format(max(0, api.DurationBetween(from, to)), duration.Short)
}

// shortNames returns "a, b and c". Of many names it returns the first, and counts the others.
func shortNames(names []string) string {
	const shown = 3
	if len(names) > shown+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return api.Names(names)
}

// formatLatency returns a dash for 0, which means unknown.
func formatLatency(d time.Duration) string {
	if d == 0 {
		return "–"
	}
	return duration.Format(d, duration.Precise)
}

var unbreakable = regexp.MustCompile(`\S+-\S+|\(?[\d.]+ (ms|s|min|h)\b\S*`)

// keepWords escapes a text. It keeps browsers from breaking a name at its hyphen, or a figure
// from its unit.
func keepWords(text string) template.HTML {
	return template.HTML(unbreakable.ReplaceAllString(template.HTMLEscapeString(text), `<span class="word">$0</span>`))
}

// describeAlerts says when an incident's first alert and its last one were sent.
func describeAlerts(in api.Incident, now time.Time) string {
	times := in.AlertTimes()
	if len(times) == 0 {
		return "no alert was sent"
	}

	first := formatTime(times[0], now)
	last := formatTime(times[len(times)-1], now)
	switch len(times) {
	case 1:
		return "alert sent at " + first
	case 2:
		return "alert sent at " + first + ", and again at " + last
	}
	return fmt.Sprintf("%d alerts sent, the first at %s and the last at %s", len(times), first, last)
}

var templateFuncs = template.FuncMap{
	"at":             formatTime,
	"zoned":          formatZonedTime,
	"span":           formatSpan,
	"alerts":         describeAlerts,
	"latency":        formatLatency,
	"duration":       func(d time.Duration) string { return duration.Format(d, duration.Short) },
	"words":          keepWords,
	"join":           func(names []string) string { return strings.Join(names, ", ") },
	"figures":        wording.IncidentFigures,
	"mailSummary":    wording.MailSummary,
	"waitingAlerts":  wording.WaitingAlerts,
	"backlog":        wording.DescribeBacklog,
	"loss":           wording.JudgeLoss,
	"responsibility": wording.Responsibility,
	"eventLook":      eventLookIn,
	"incidentTone":   incidentTone,
	"headline":       wording.Headline,
	"title":          wording.Title,
	"isOpen":         isOpen,
	"minute":         formatMinute,
	"sentence":       func(text string) string { return wording.Capitalize(strings.TrimSuffix(text, ".")) + "." },
	"capitalize":     wording.Capitalize,
	"fate":           wording.FateWord,
	"shape":          func(f api.Fate) string { return fateShapes[f] },
	"messageLink":    messageLink,
	"age":            formatAge,
	"timeRange":      formatRange,
}
