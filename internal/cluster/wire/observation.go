package wire

import (
	"math"
	"slices"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Observation is the wire form of an observation.Observation. Its region is that of the report's sender.
// Times are in milliseconds.
type Observation struct {
	ID        uint64             `cbor:"1,keyasint"`
	Service   uint16             `cbor:"2,keyasint,omitempty"`
	Route     uint8              `cbor:"3,keyasint,omitempty"`
	Sent      int64              `cbor:"4,keyasint"`           // since 1970, by the sender's clock
	Known     uint32             `cbor:"5,keyasint,omitempty"` // after Sent
	Latency   uint32             `cbor:"6,keyasint,omitempty"`
	Overdue   uint32             `cbor:"7,keyasint,omitempty"`
	Outcome   probes.Outcome     `cbor:"8,keyasint,omitempty"`
	Stage     probes.Stage       `cbor:"9,keyasint,omitempty"`
	IsScan    bool               `cbor:"10,keyasint,omitempty"`
	Code      uint16             `cbor:"12,keyasint,omitempty"`
	Enhanced  string             `cbor:"13,keyasint,omitempty"` // at most maxEnhanced bytes
	Text      string             `cbor:"14,keyasint,omitempty"` // at most maxReply bytes
	Remote    string             `cbor:"15,keyasint,omitempty"` // at most maxHost bytes
	Refusers  roster.ProviderSet `cbor:"16,keyasint,omitempty"`
	Mailbox   uint8              `cbor:"17,keyasint,omitempty"`
	IsContent bool               `cbor:"18,keyasint,omitempty"`
	HasWaited bool               `cbor:"19,keyasint,omitempty"`
	IsSetup   bool               `cbor:"20,keyasint,omitempty"`

	RefusesLogin bool `cbor:"21,keyasint,omitempty"`
	IsUnchecked  bool `cbor:"22,keyasint,omitempty"`

	Excuse            probes.Excuse `cbor:"23,keyasint,omitempty"` // at most maxExcuse bytes
	HasBadCertificate bool          `cbor:"24,keyasint,omitempty"`
	Error             string        `cbor:"25,keyasint,omitempty"` // at most maxReply bytes
	IsSenderReplaced  bool          `cbor:"26,keyasint,omitempty"`
}

// Limits of an observation's texts, in bytes.
const (
	maxEnhanced = 11
	maxReply    = probes.MaxServerText
	maxHost     = 100
	maxExcuse   = 16
)

// Batch holds all changes of the sender's observation.Feed after one revision, up to and including another.
type Batch struct {
	After        uint64        `cbor:"1,keyasint,omitempty"`
	Upto         uint64        `cbor:"2,keyasint,omitempty"`
	Observations []Observation `cbor:"3,keyasint,omitempty"`
}

// Cursor says that the sender has all observations of an agent's present start, up to a revision.
type Cursor struct {
	_        struct{} `cbor:",toarray"`
	Node     uint16   // index into Roster.Nodes
	Boot     uint64
	Revision uint64
}

// maxBatchSize keeps two batches well within MaxMessage, in bytes.
const maxBatchSize = 100 << 10

// MakeBatch returns the oldest changes of a feed after a revision, as many as fit. wall converts a time
// to the sender's wall clock.
func MakeBatch(feed *observation.Feed, after uint64, wall func(time.Time) time.Time) Batch {
	const plainSize = 64 // of an observation without texts, at most

	b := Batch{After: after, Upto: feed.Revision()}
	size := 0
	for _, e := range feed.After(after) {
		w := encodeObservation(e.Observation, wall(e.Sent))
		size += plainSize + len(w.Enhanced) + len(w.Text) + len(w.Remote) + len(w.Excuse) + len(w.Error)
		if size > maxBatchSize {
			b.Upto = e.Revision - 1
			break
		}
		b.Observations = append(b.Observations, w)
	}
	return b
}

// isOnTime reports whether a canary has arrived in time or still can, and nothing else is said about it.
func (w Observation) isOnTime() bool {
	plain := Observation{
		ID: w.ID, Service: w.Service, Route: w.Route, Mailbox: w.Mailbox, IsContent: w.IsContent,
		Sent: w.Sent, Known: w.Known, Latency: w.Latency, Overdue: w.Overdue, Outcome: w.Outcome,
		IsSenderReplaced: w.IsSenderReplaced,
	}
	isWell := w.Outcome == probes.Delivered || w.Outcome == probes.InFlight
	return w == plain && isWell && max(w.Known, w.Latency) <= w.Overdue
}

func encodeObservation(o *observation.Observation, sent time.Time) Observation {
	millis := func(d time.Duration) uint32 { return uint32(min(max(0, d.Milliseconds()), math.MaxUint32)) }
	return Observation{
		ID:        o.ID,
		Service:   uint16(o.Service),
		Route:     uint8(o.Route),
		Sent:      sent.UnixMilli(),
		Known:     millis(o.Known.Sub(o.Sent)),
		Latency:   millis(o.Latency),
		Overdue:   millis(o.Overdue),
		Outcome:   o.Outcome,
		Stage:     o.Stage,
		IsScan:    o.IsScan,
		Excuse:    o.Excuse,
		IsSetup:   o.IsSetup,
		HasWaited: o.HasWaited,
		Code:      uint16(o.Reply.Code),
		Enhanced:  clip(o.Reply.Enhanced, maxEnhanced),
		Text:      clip(o.Reply.Text, maxReply),
		Error:     clip(o.Error, maxReply),
		Remote:    clip(o.Remote, maxHost),
		Refusers:  o.Refusers,
		Mailbox:   uint8(o.Mailbox),
		IsContent: o.IsContent,

		IsUnchecked:       o.IsUnchecked,
		RefusesLogin:      o.RefusesLogin,
		HasBadCertificate: o.HasBadCertificate,
		IsSenderReplaced:  o.IsSenderReplaced,
	}
}

// decode returns the observation of a region, with its times moved by skew and no later than now. It cleans
// the fields that a hostile sender could abuse, and returns false if the roster has no such route for it.
func (w Observation) decode(
	r *roster.Roster, region int, skew time.Duration, now time.Time,
) (observation.Observation, bool) {
	if int(w.Service) >= len(r.Services) {
		return observation.Observation{}, false
	}
	s := &r.Services[w.Service]
	isSender := len(s.Regions) == 0 || slices.Contains(s.Regions, r.Regions[region].Name)
	sent := fromMillis(w.Sent).Add(skew)
	variant := roster.Variant{Mailbox: int(w.Mailbox), IsContent: w.IsContent}
	hasRoute := int(w.Route) < len(s.Routes) && slices.Contains(s.ListVariants(int(w.Route)), variant)
	if !isSender || !hasRoute || sent.After(now) {
		return observation.Observation{}, false
	}

	since := func(ms uint32) time.Duration { return min(time.Duration(ms)*time.Millisecond, now.Sub(sent)) }
	return observation.Observation{
		ID:        w.ID,
		Region:    region,
		Service:   int(w.Service),
		Route:     int(w.Route),
		Variant:   variant,
		IsScan:    w.IsScan,
		Excuse:    probes.Excuse(clip(string(w.Excuse), maxExcuse)),
		IsSetup:   w.IsSetup,
		HasWaited: w.HasWaited,
		Sent:      sent,
		Known:     sent.Add(since(w.Known)),
		Latency:   since(w.Latency),
		Overdue:   time.Duration(w.Overdue) * time.Millisecond,
		Outcome:   w.Outcome,
		Stage:     w.Stage,
		Reply:     probes.Reply{Code: int(w.Code), Enhanced: clip(w.Enhanced, maxEnhanced), Text: clip(w.Text, maxReply)},
		Error:     clip(w.Error, maxReply),
		Remote:    clip(w.Remote, maxHost),
		Refusers:  w.Refusers,

		RefusesLogin:      w.RefusesLogin && w.IsScan,
		IsUnchecked:       w.IsUnchecked,
		HasBadCertificate: w.HasBadCertificate && w.IsScan,
		IsSenderReplaced:  w.IsSenderReplaced,
	}, true
}
