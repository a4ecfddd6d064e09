// Package notify sends the coordinators' decisions to people. There is no leader: every
// coordinator puts the same notification into its outbox and takes it through four stages.
//
//	settle      after a start, listen to the other coordinators first
//	wait slot   the coordinators have time slots, ranked by a hash of the alert's key
//	needed?     skip it if it is no longer true, or if two others have sent it
//	send        gossip an intent, send, then save and gossip the receipt
//
// A failed attempt returns to the second stage, which is in slot.go. The outbox is on disk, so a restart resumes.
//
// # Opening and resolving an alert
//
// Pass an [Event] to [Pipeline.Jobs], commit the jobs together with the decision, and call
// [Pipeline.Wake]. A trigger goes to the matching routes. A resolve goes to every destination
// that may have received a trigger for its alert.
//
// # Updating an alert
//
// Give every trigger of the alert a Revision, including the first. A trigger with the same
// Alert and another Revision is an update. It may change the summary, severity, class and
// services, and it replaces an earlier revision that is still waiting.
//
// All coordinators must derive the same revision for the same state, and different revisions
// for different severities. Receipts name the revision, so a chat room gets an update once. A
// revision that returns becomes current again, but is not sure to be sent again; include a
// counter if it must be.
//
// An update goes to the routes that match it or a revision sent before. Chat rooms, webhooks
// and commands see the current severity. PagerDuty and Alertmanager follow [Event.Peak]: a
// raise replaces their alert with a new one, which wakes somebody even if the old one was
// acknowledged. Any other update, including a lower severity, changes only the text. An update that would tell a
// destination nothing new is not sent there.
//
// # Audiences
//
// A route with an [Audience] hears only of some domains. Its events are built anew (audience.go), and its alert ends
// when those domains work (standing.go). A mail is cut down to what the owner of its sender may read (carrier.go).
package notify

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/wording"
)

// Severity is one of the four severities of PagerDuty's Events API v2.
type Severity string

// The severities, worst first.
const (
	Critical Severity = "critical"
	Failure  Severity = "error"
	Warning  Severity = "warning"
	Info     Severity = "info"
)

// IsAbove reports whether s is more severe than o. An unknown severity is above all others.
func (s Severity) IsAbove(o Severity) bool {
	order := []Severity{Critical, Failure, Warning, Info}
	return slices.Index(order, s) < slices.Index(order, o)
}

// Link is shown with a notification.
type Link struct {
	Href string `json:"href"`
	Text string `json:"text"`
	Kind string `json:"kind,omitempty"` // status, runbook, dashboard, trace or notice
}

// StatusLinks returns the link to the status page at a URL, or to an incident there. It returns none for
// an empty URL.
func StatusLinks(url, incident string) []Link {
	switch {
	case url == "":
		return nil
	case incident != "":
		return []Link{{Kind: "status", Text: "Status page", Href: url + "/incidents/" + incident}}
	}
	return []Link{{Kind: "status", Text: "Status page", Href: url + "/"}}
}

// MaxRevision is the length limit of Event.Revision, in bytes.
const MaxRevision = 64

// Silence is the class of events that announce a silence or maintenance. They are tickets.
const Silence = "silence"

// Test is the class of events that only try out a destination.
const Test = "test"

// KeepAlive is the class of events that only keep a Dormant destination in use. They have no resolve.
const KeepAlive = "keep-alive"

// Event is the content of a notification. The outbox keeps it as JSON.
type Event struct {
	Action    store.Action   `json:"action"`
	Alert     api.AlertID    `json:"alert"`              // its key has at most 250 bytes
	Revision  string         `json:"revision,omitempty"` // empty if the alert is never updated
	Incident  string         `json:"incident,omitempty"` // ID of the incident, if there is one
	Title     string         `json:"title,omitempty"`    // as in wording.Notification
	Summary   string         `json:"summary"`            // one line
	Body      []string       `json:"body,omitempty"`     // paragraphs
	Severity  Severity       `json:"severity"`
	Source    string         `json:"source"`              // the provider, or the monitor
	Component string         `json:"component,omitempty"` // the service; keep it the same in all revisions
	Services  []string       `json:"services,omitempty"`  // by which routes match
	Degraded  []string       `json:"degraded,omitempty"`  // further services of an outage, whose teams get it as a ticket
	Except    string         `json:"except,omitempty"`    // a destination that does not get this ticket, which is about it
	Only      string         `json:"only,omitempty"`      // the only destination that gets it, whatever its route selects
	Class     string         `json:"class,omitempty"`     // outage, degraded, blind ... or Silence
	At        time.Time      `json:"at"`                  // when it was decided
	Votes     vote.Table     `json:"votes,omitzero"`      // on the service that is hit worst
	Details   map[string]any `json:"details,omitempty"`   // for people
	Links     []Link         `json:"links,omitempty"`

	// IsBadNews is set on a resolve that must not look like a recovery, such as the end of a silence while mail fails.
	IsBadNews bool `json:"bad_news,omitempty"`

	// SeemsOver is set on an update which says that mail seems to work again.
	SeemsOver bool `json:"seems_over,omitempty"`

	// IsGeneral is set if the text is about no domain, so that any audience may read it.
	IsGeneral bool `json:"general,omitempty"`

	// IsForOperator is set on a ticket about the monitor itself. See Selection.Monitor.
	IsForOperator bool `json:"for_operator,omitempty"`

	// Occasion is set if the event only accompanies an alert, or is not in the outbox for another reason.
	Occasion Occasion `json:"-"`

	// Acknowledgement is set on that occasion.
	Acknowledgement api.Event `json:"-"`

	// Audience is for whom the event is worded, or nil for the operator. The pipeline fills it in.
	Audience *Audience `json:"-"`

	// News may be set by Config.Describe. An update is sent only if it differs. The default is the text.
	News string `json:"-"`

	// MayHaveArrived is set if an earlier attempt may have left this notification at the destination. The pipeline fills
	// it in.
	MayHaveArrived bool `json:"-"`

	// Earlier holds the alert's earlier triggers that may have reached a destination, oldest
	// first. The pipeline fills it in.
	Earlier []Event `json:"-"`

	// Own has the services for which the destination gets the event. The pipeline fills it in for Config.Amend.
	// For Config.Describe, it has those of the audience that this or an earlier trigger has been about.
	Own []string `json:"-"`

	// IsOpenThere is set if the destination has accepted the alert of this outage before, so that the event wakes nobody.
	// The pipeline fills it in for Config.Needed.
	IsOpenThere bool `json:"-"`

	// IsQuietThere is like IsOpenThere, but never set for a pager. An update opens its alert again if somebody has
	// resolved that by hand.
	IsQuietThere bool `json:"-"`

	// IsCopy is set if another coordinator says that it has sent this trigger, and the destination would show both.
	// That may be a lie, so a copy is complete. The pipeline fills it in.
	IsCopy bool `json:"-"`

	// FirstSummary is the summary with which the alert was opened at the destination, by whichever coordinator.
	// The pipeline fills it in.
	FirstSummary string `json:"-"`

	// MayWait tells Config.Describe that it may block for a slot. The pipeline sets it once it has announced its attempt
	// at a resolve or a reminder.
	MayWait bool `json:"-"`

	// HidesSubject may be set by Config.Describe if the alert's subject bears a name that the audience must not learn.
	HidesSubject bool `json:"-"`

	reword func(*Audience) Event // for ForCarrier; nil unless the pipeline has addressed the event
}

// Occasion is why an event is sent that is not in the outbox.
type Occasion string

// The occasions.
const (
	Reminder        Occasion = "reminder"
	Acknowledgement Occasion = "acknowledgement"
	Precaution      Occasion = "precaution" // the resolve of an alert that may not exist
)

// withLabelsOf returns a resolve with the labels of a trigger. Receivers match the two by those, and the configuration
// may have changed in between.
func (e Event) withLabelsOf(trigger Event) Event {
	e.Severity, e.Class = trigger.Severity, trigger.Class
	e.Source, e.Component = trigger.Source, trigger.Component
	e.Services, e.Degraded = trigger.Services, trigger.Degraded
	return e
}

// NewEvent returns an event with all that every notification needs but its action. The severity follows from the class.
func NewEvent(at time.Time, alert api.AlertID, class, source string, text wording.Notification) Event {
	e := Event{At: at, Alert: alert, Class: class, Severity: severityOf(class), Source: source}
	e.SetText(text)
	return e
}

func severityOf(class string) Severity {
	switch class {
	case string(api.LevelOutage):
		return Critical
	case string(api.LevelBlind):
		return Failure
	case Silence, Test, KeepAlive:
		return Info
	}
	return Warning // a ticket
}

// SetText replaces the event's title, summary and body.
func (e *Event) SetText(text wording.Notification) {
	e.Title = text.Title
	e.Summary = text.Summary
	e.Body = text.Details
}

func (e Event) isUpdate() bool { return e.Action == store.Trigger && len(e.Earlier) > 0 }

// Heading returns the title for a chat room, which shows each update as a message of its own.
func (e Event) Heading() string {
	switch {
	case e.Title == "":
		return e.Source + ": " + e.Status()
	case e.IsCopy && e.isUpdate():
		return e.Title + " (update, repeated by a second host)"
	case e.IsCopy:
		return e.Title + " (repeated by a second host)"
	case e.isUpdate():
		return e.Title + " (update)"
	}
	return e.Title
}

// StatusURL returns the page to which a destination should link, given the operator's status page.
func (e Event) StatusURL(operators string) string {
	if e.Audience == nil {
		return operators
	}
	if i := slices.IndexFunc(e.Links, func(l Link) bool { return l.Kind == "status" }); i >= 0 {
		return e.Links[i].Href
	}
	return ""
}

// IsGoodNews reports whether a chat room should show the event in green.
func (e Event) IsGoodNews() bool { return e.Action == store.Resolve && !e.IsBadNews }

// Status returns "resolved", or the severity: "critical", "update, critical".
func (e Event) Status() string {
	switch {
	case e.Action == store.Resolve:
		return "resolved"
	case e.isUpdate():
		return "update, " + string(e.Severity)
	}
	return string(e.Severity)
}

// isAlert reports whether the event is worth waking for. All others are tickets.
func (e Event) isAlert() bool { return api.Level(e.Class).Wakes() }

// Versions returns the alert's earlier triggers followed by the event itself.
func (e Event) Versions() []Event { return append(slices.Clip(e.Earlier), e) }

// Peak returns the first version of the alert that had its highest severity so far.
func (e Event) Peak() Event {
	versions := e.Versions()
	peak := versions[0]
	for _, v := range versions {
		if v.Severity.IsAbove(peak.Severity) {
			peak = v
		}
	}
	return peak
}

// Labels returns the labels of the event as a Prometheus alert.
func (e Event) Labels() map[string]string {
	labels := map[string]string{
		"alertname": e.Class,
		"severity":  string(e.Severity),
		"provider":  e.Source,
		"key":       e.Alert.Key(),
	}
	if e.Component != "" {
		labels["service"] = e.Component
	}
	return labels
}

// DetailsWithVotes returns the details. It adds the body under "details", and the lines of the vote table under "vote".
func (e Event) DetailsWithVotes() map[string]any {
	details := map[string]any{}
	maps.Copy(details, e.Details)
	if len(e.Body) > 0 {
		details["details"] = strings.Join(e.Body, "\n\n")
	}
	if lines := e.Votes.Lines(); lines != nil {
		details["vote"] = lines
	}
	return details
}

// Annotations returns the title, the summary, the details and the links, such as runbook_url. Values other
// than strings become JSON. Many tools show only the description, so it repeats body and links.
func (e Event) Annotations() map[string]string {
	out := map[string]string{"summary": e.Summary, "title": e.Heading()}

	description := slices.Clone(e.Body)
	for _, l := range e.Links {
		out[l.Kind+"_url"] = l.Href
		description = append(description, l.Text+": "+l.Href)
	}
	out["description"] = strings.Join(description, "\n")

	for name, value := range e.DetailsWithVotes() {
		if s, ok := value.(string); ok {
			out[name] = s
		} else if b, err := json.Marshal(value); err == nil {
			out[name] = string(b)
		}
	}
	return out
}
