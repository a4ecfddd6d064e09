package api

import (
	"slices"
	"time"

	"mailquorum/internal/decision/verdict"
)

// Flow is how mail has arrived lately, through a service or from one of its regions. It comes
// from the history, and so lags by up to a third of the probe interval. For services that are not
// Status.Detailed it comes from the votes: it then lacks Latency, and LastArrival is when that mail was sent.
type Flow struct {
	LastArrival time.Time `json:"last_arrival,omitzero"` // zero if no mail of the last day has arrived

	// Latency is that of the most recently sent mail that has arrived, and LastSent is when that was sent. Old mail from
	// a backlog says nothing about new mail.
	Latency  time.Duration `json:"latency_ns,omitempty"`
	LastSent time.Time     `json:"-"`

	// Usual is the median of the last day, apart from incidents, or 0 until ten mails have arrived.
	// For a service in an incident, it is Mail.Usual.
	Usual time.Duration `json:"usual_ns,omitempty"`

	Samples []Sample `json:"-"` // the last day, oldest first; not for a region
}

// Sample is the median delivery time of some mail, and when the message that took this long was sent. A Latency of 0
// marks a time from which no mail has arrived.
type Sample struct {
	At      time.Time
	Latency time.Duration
}

// RecentIntervals is how many probe intervals Region.Recent covers.
const RecentIntervals = 10

// Day is one service's day, from midnight in the monitor's time zone.
type Day struct {
	Start    time.Time
	State    State         // at its worst: Down, Degraded, Up, or Unknown if it was not watched
	Watched  time.Duration // the time whose state is known
	Unknown  time.Duration // the rest, up to now
	Down     time.Duration // its downtime
	Incident string        // the ID of its worst incident
}

// WithRecovery returns an incident as recovering once all its services are. A view of one domain
// lacks the other domains' services, which may keep the incident open.
func (s Status) WithRecovery(in Incident) Incident {
	states := map[State]bool{}
	for _, v := range s.Services {
		if v.Incident == in.ID && v.State != Up {
			states[v.State] = true
		}
		if v.Incident == in.ID && v.State == Down && v.Condition == verdict.Refused { // the counts come later
			in.Refused = append(slices.Clip(in.Refused), v.Name)
		}
	}

	if in.State == IncidentOpen && len(states) == 1 && states[Recovering] {
		in.State = IncidentRecovering
	}
	if in.State == IncidentRecovering && slices.ContainsFunc(s.Services, func(v Service) bool { return v.mayStillFail(in) }) {
		in.IsOpenElsewhere = true
	}
	return in
}

// mayStillFail reports whether a delivery incident has affected the service, whose mail is not known to work again.
func (s Service) mayStillFail(in Incident) bool {
	isOfOther := s.Incident != "" && s.Incident != in.ID
	works := s.State == Up || s.State == Recovering || s.State == Regional
	return in.IsDelivery() && in.Closed.IsZero() && s.IsAffectedBy(in) && !works && !isOfOther
}

// IsClosing reports whether the incident only waits to be sure, because all mail that it has affected works again. It
// must have passed through Status.WithRecovery.
func (in Incident) IsClosing() bool { return in.State == IncidentRecovering && !in.IsOpenElsewhere }

// Limits of Status.Detailed.
const (
	fewServices     = 15
	detailedDomains = 2
)

// maxPlannedShown is how many windows that have not begun an overview lists.
const maxPlannedShown = 10

// NextSilences returns the silences and maintenance windows that an overview lists, the earliest first: all that have
// begun, and the next few. later is the number of the others.
func (s Status) NextSilences() (next []Remark, later int) {
	byStart := slices.SortedStableFunc(slices.Values(s.Silences), func(a, b Remark) int { return a.From.Compare(b.From) })

	begun := 0
	for begun < len(byStart) && !byStart[begun].From.After(s.Now) {
		begun++
	}
	shown := min(begun+maxPlannedShown, len(byStart))
	return byStart[:shown], len(byStart) - shown
}

// Detailed returns the services whose mail is read from the history and drawn. Of a few, these are all.
// Of more, they are those of the domains in the worst trouble, so that the cost does not grow with their number.
func (s Status) Detailed() (names []string) {
	worstFirst := slices.SortedStableFunc(slices.Values(s.Services), func(a, b Service) int {
		return slices.Index(States, b.State) - slices.Index(States, a.State)
	})

	var domains []string
	for _, v := range worstFirst {
		if v.State != Up && len(domains) < detailedDomains && !slices.Contains(domains, v.Domain()) {
			domains = append(domains, v.Domain())
		}
	}

	for _, v := range s.Services {
		if len(s.Services) <= fewServices || slices.Contains(domains, v.Domain()) {
			names = append(names, v.Name)
		}
	}
	return names
}
