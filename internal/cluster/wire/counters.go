package wire

import "time"

// IncidentCounters is the body of a KindIncident message. It says how far its signer has counted a provider's
// incidents, so that a coordinator that missed some gives the next one the same key as the others. It
// opens no incident and causes no alert: each coordinator judges the observations for itself.
type IncidentCounters struct {
	Provider string `cbor:"1,keyasint"`
	Opened   uint64 `cbor:"2,keyasint,omitempty"` // the number of the newest delivery incident
	Closed   uint64 `cbor:"3,keyasint,omitempty"` // of the newest that is resolved
	ClosedAt int64  `cbor:"4,keyasint,omitempty"` // when Closed was resolved, in Unix milliseconds; 0: never

	// Episodes counts the other incidents that have ended, by their kind, such as "regional". A kind that is absent has
	// had none.
	Episodes map[string]uint64 `cbor:"5,keyasint,omitempty"`
}

// ClosedTime returns ClosedAt, or the zero time.
func (r IncidentCounters) ClosedTime() time.Time { return fromMillis(r.ClosedAt) }

// Highest returns the highest number of an incident of any kind.
func (r IncidentCounters) Highest() uint64 {
	highest := r.Opened
	for _, n := range r.Episodes {
		highest = max(highest, n)
	}
	return highest
}

// Progress returns the sum of the counters. They are worth sending when that has grown.
func (r IncidentCounters) Progress() uint64 {
	sum := r.Opened + r.Closed
	for _, n := range r.Episodes {
		sum += n
	}
	return sum
}

func (r IncidentCounters) toRetained(coordinator string, raw []byte) Retained {
	return Retained{
		Key:  "incident/" + r.Provider + "/" + coordinator,
		At:   r.ClosedAt,
		Rank: []int64{int64(r.Progress())},
		Raw:  raw,
	}
}
