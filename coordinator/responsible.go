package coordinator

import (
	"fmt"
	"slices"
	"strings"

	"mailquorum/coordinator/records/attribution"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// Candidates returns the providers that a person can make responsible for an incident, whatever was decided before.
// There are none unless it is an outage or a delay of a domain's mail.
func (c *Coordinator) Candidates(incident string) []roster.Provider {
	in, ok := c.cfg.Store.Incident(incident)
	if !ok || !in.IsDelivery() {
		return nil
	}
	return attribution.ListCandidates(in, c.records.Terms().RosterOf(in))
}

// resolveProvider returns the provider that a person means to make responsible for an incident. The error is
// api.ErrNoIncident or api.ErrInvalid. An empty name, which withdraws a decision, gives the zero Provider.
func (c *Coordinator) resolveProvider(incident, name string) (roster.Provider, error) {
	in, ok := c.cfg.Store.Incident(incident)
	candidates := c.Candidates(incident)
	switch {
	case !ok:
		return roster.Provider{}, api.ErrNoIncident
	case candidates == nil:
		return roster.Provider{}, fmt.Errorf("%w: %s is not an outage or a delay of a domain's mail, "+
			"so there is no provider to choose", api.ErrInvalid, incident)
	case name == "" && (in.Decision == nil || in.Decision.Provider == ""):
		return roster.Provider{}, fmt.Errorf("%w: nobody has named a provider for %s, so there is nothing to withdraw",
			api.ErrInvalid, incident)
	case name == "":
		return roster.Provider{}, nil
	case in.IsFalseAlarm():
		return roster.Provider{}, fmt.Errorf("%w: %s is marked as a false alarm: "+
			"withdraw the mark before you name a provider", api.ErrInvalid, incident)
	}

	// One company may both host the mailboxes and have our outside account. It is then meant as the former, which comes
	// later.
	var handles []string
	for _, p := range slices.Backward(candidates) {
		if strings.EqualFold(name, p.Handle()) || strings.EqualFold(name, p.String()) {
			return p, nil
		}
		if !slices.Contains(handles, p.Handle()) {
			handles = slices.Insert(handles, 0, p.Handle())
		}
	}
	return roster.Provider{}, fmt.Errorf("%w: %q is not a suspect of this incident: name %s",
		api.ErrInvalid, name, wording.Or(handles))
}
