package terms

import (
	"slices"

	"mailquorum/coordinator/records/attribution"
	"mailquorum/internal/api"
)

// The store keeps an incident as the regions saw it, beside a person's decision.
// Whatever shows an incident to people, or computes a figure from it, must first pass it through Log.Attribute.

// Attribute narrows an incident's suspects by a person's decision, and gives it its departures and its measured start
// and recovery. The downtime of a false alarm becomes unknown time, as in the SLA.
func (l Log) Attribute(in api.Incident) api.Incident {
	in = in.WithDepartures(l.findDepartures(in)).WithMeasuredTimes()
	if in.IsFalseAlarm() {
		in.Spans = slices.Clone(in.Spans)
		for i, s := range in.Spans {
			in.Spans[i] = api.Span{Service: s.Service, From: s.From, To: s.To, State: api.Unknown, Minutes: s.Minutes}
		}
	}
	if in.Decision == nil {
		return in
	}
	return attribution.Apply(in, l.RosterOf(in))
}

// AttributeAll replaces each incident by the result of Attribute, and returns the slice.
func (l Log) AttributeAll(all []api.Incident) []api.Incident {
	for i, in := range all {
		all[i] = l.Attribute(in)
	}
	return all
}
