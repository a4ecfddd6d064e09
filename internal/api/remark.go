package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/roster"
)

// Remark is a person's input for all coordinators: POST /api/v1/remarks.
type Remark struct {
	ID   string    `json:"id"`   // set by the coordinator
	Made time.Time `json:"made"` // set by the coordinator
	// Kind is one of RemarkKinds.
	Kind     string    `json:"kind"`
	Author   string    `json:"author"`
	Text     string    `json:"text,omitempty"`
	Incident string    `json:"incident,omitempty"` // for the kinds that are about one
	At       time.Time `json:"at,omitzero"`        // when it happened; default: now
	Services []string  `json:"services,omitempty"` // for maintenance, silence, drill and public texts; none: all
	From     time.Time `json:"from,omitzero"`      // start of a maintenance or silence
	Until    time.Time `json:"until,omitzero"`     // its end; incidents that are still open alert then

	// Provider is the gateway or mailbox provider that a remark of kind responsible names, as in the file: "mimecast".
	// An empty one withdraws the earlier decision.
	Provider string `json:"provider,omitempty"`

	// ProviderKind is the part that Provider plays in the incident's mail. The coordinator fills it in.
	ProviderKind roster.ProviderKind `json:"provider_kind,omitempty"`

	// The coordinator fills in these two for a maintenance that was entered with the names of providers. It excuses only
	// those, except in the services that were also named by themselves or by their domain. See Excuses.
	Providers []string `json:"providers,omitempty"`
	ForAll    []string `json:"for_all,omitempty"`

	// Withdraws is set if a remark of kind FalseAlarm or ProviderConfirmed takes the earlier one back.
	// The coordinator also sets it for the End of an announcement.
	// Sent with the End of a maintenance, it takes back the whole window. The answer then has that window's start as At.
	Withdraws bool `json:"withdraws,omitempty"`

	// Of is an ID. For end, it is that of the announcement, maintenance or silence; for update, of the one that it
	// corrects; for a silence or maintenance, of one in force that it replaces.
	Of string `json:"of,omitempty"`

	// The coordinator fills in these two for an acknowledgement that does not come from a pager. LastAlert is the number
	// of the newest alert that it covers, from 1. Pagers are those that have the alert too, and that it does not reach.
	LastAlert int      `json:"last_alert,omitempty"`
	Pagers    []string `json:"pagers,omitempty"`

	// OnlyAt is set on an acknowledgement at a pager that hears of only some of the incident's domains. It lists the
	// destinations that it covers.
	OnlyAt []string `json:"only_at,omitempty"`

	// AreNamesChecked is set on a public text whose readers may see all names in it. The coordinator sets it, or refuses
	// the text. A writer sets it to confirm a text that was refused.
	AreNamesChecked bool `json:"names_checked,omitempty"`

	// IsWithheld is set in an answer if no public view shows a text of 0.9.2 or earlier, because that might tell one
	// customer of another.
	IsWithheld bool `json:"withheld,omitempty"`

	// FormID becomes the ID of a form's remark, so that the same form has one effect, whichever hosts it is sent to.
	FormID string `json:"-"`
}

// IsPublicText reports whether the remark is an update or an announcement. Its readers are the users of the domains of
// its Services, which the coordinator fills in when it is written.
func (r Remark) IsPublicText() bool { return r.Kind == Update || r.Kind == Announcement }

// IsFromFile reports whether the remark stands for a window of the configuration file. Only an edit
// of the file ends it early.
func (r Remark) IsFromFile() bool { return strings.HasPrefix(r.ID, FileWindowPrefix) }

// FileWindowPrefix begins the ID of a window of the configuration file.
const FileWindowPrefix = "file_"

// Covers reports whether a silence or maintenance applies to a service.
func (r Remark) Covers(service string) bool {
	return len(r.Services) == 0 || slices.Contains(r.Services, service)
}

// IsRetroactive reports whether r is a maintenance window that was over already when it was entered.
func (r Remark) IsRetroactive() bool {
	return r.Kind == Maintenance && r.From.Before(r.Until) && !r.Until.After(r.Made)
}

// LastPause returns the silence or maintenance at whose end a service's alerts come back, if they are off until the end
// of first.
func (s Status) LastPause(service string, first Remark) Remark {
	for _, r := range s.Silences {
		if r.Covers(service) && r.IsActive(first.Until) {
			return s.LastPause(service, r)
		}
	}
	return first
}

// IsActive reports whether a silence or maintenance has begun, and has not ended.
func (r Remark) IsActive(now time.Time) bool { return !now.Before(r.From) && now.Before(r.Until) }

// ServiceNames names the first services of a silence or maintenance. It is empty for all services.
func (r Remark) ServiceNames() string {
	const shown = 3
	services := r.Services
	if len(services) > shown+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(services[:shown], ", "), len(services)-shown)
	}
	return strings.Join(services, ", ")
}

// EndHint says how to end a silence or maintenance early.
func (r Remark) EndHint() string {
	if r.IsFromFile() {
		return "edit the configuration file"
	}
	return "mailquorum resume " + r.ID
}

// The kinds of Remark.
const (
	ProviderConfirmed = "provider_confirmed" // At is when the provider confirmed the problem; the newest remark counts
	Acknowledged      = "alert_acknowledged" // a person has taken on an incident's alerts, which ends their reminders
	Note              = "note"
	Responsible       = "responsible"  // names the provider that is responsible for an incident; Text gives the reason
	FalseAlarm        = "false_alarm"  // marks a closed incident as one; Text gives the reason
	Update            = "update"       // public; a correction without a text withdraws it
	Announcement      = "announcement" // public, without an incident, until a remark of kind End
	Maintenance       = "maintenance"  // announced by the provider: counted apart
	Silence           = "silence"
	End               = "end"
	Drill             = "drill" // each coordinator alerts about the services until its end, as a test
)

// RemarkKinds lists the kinds of Remark.
var RemarkKinds = []string{
	ProviderConfirmed, Acknowledged, Note, Responsible, FalseAlarm, Update, Announcement, Maintenance, Silence, End, Drill,
}
