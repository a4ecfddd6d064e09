// Package observation defines what agents tell each other: what happened to each canary, and when a
// mailbox could not be read. Every node keeps the recent observations of all regions in a [Log], and
// package verdict judges that. The package is pure, and nothing in it is safe for concurrent use.
package observation

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Observation is what one region has seen of one canary so far. If IsScan is set, it is instead a period in which the
// region could not read a route's mailbox.
type Observation struct {
	ID      uint64 `json:"ID"`      // unique in its region; a later one with the same ID replaces it
	Region  int    `json:"Region"`  // index into roster.Roster.Regions
	Service int    `json:"Service"` // index into roster.Roster.Services
	Route   int    `json:"Route"`   // index into roster.Service.Routes
	roster.Variant

	IsScan  bool `json:"IsLook"`
	IsSetup bool `json:"IsSetup"` // its service had never worked when it began

	// HasWaited is set if the canary has arrived, but may have waited for the region's own port 25. Sent has then been
	// moved forward by that wait.
	HasWaited bool `json:"HasWaited"`

	// Excuse names the monitor's own trouble that may explain the canary's fate, or is "". The region that sent the canary
	// decides that.
	Excuse probes.Excuse `json:"Excuse"`

	// IsUnchecked is set on outbound mail if the region could not rule out its own port 25 as the cause of a failure.
	// Either no control canary could be sent, or the host restarted while such mail was overdue.
	IsUnchecked bool `json:"IsUnchecked"`

	// RefusesLogin is set if the mailbox's server refuses the login although the secret is right. Reply has its words.
	RefusesLogin bool `json:"RefusesLogin"`

	// HasBadCertificate is set if the certificate of the mailbox's server has expired, or is otherwise not accepted.
	HasBadCertificate bool `json:"HasBadCertificate"`

	// IsSenderReplaced is set if outbound mail has arrived with a From in another domain than its own.
	IsSenderReplaced bool `json:"IsSenderReplaced,omitempty"`

	// Sent is when the submission began, or when the first scan of the mailbox failed.
	Sent time.Time `json:"Sent"`

	// Known is when the outcome became known, or when the newest scan failed. While a canary has no outcome, it is the
	// start of the newest complete scan that did not find it, or Sent if there has been none.
	Known time.Time `json:"Known"`

	// Latency is how long the canary took to arrive, or how long it took until the mailbox could be read
	// again. It is 0 until then.
	Latency time.Duration `json:"Latency"`

	// Overdue is how long the region expects mail on this route to take at most.
	Overdue time.Duration `json:"Overdue"`

	Outcome probes.Outcome `json:"Outcome"`
	Stage   probes.Stage   `json:"Stage"`           // where it failed
	Reply   probes.Reply   `json:"Reply"`           // the reply of the server that refused it, if any
	Error   string         `json:"Error,omitempty"` // our own error, if the server was not reached or not read

	// Remote is the host that refused a canary that has bounced, if the bounce names it as its Remote-MTA.
	// Refusers are the providers on the path that may have refused it; none if the bounce does not tell.
	Remote   string             `json:"Remote"`
	Refusers roster.ProviderSet `json:"Refusers"`
}

// Reason returns our own error, or else the reply that has left the outcome unknown. It is "" if there is neither.
func (o *Observation) Reason() string {
	if o.Error == "" && o.Outcome == probes.Unknown {
		return o.Reply.String()
	}
	return o.Error
}

// IsAbsent reports whether an accepted canary is not where it should be by now.
func (o *Observation) IsAbsent() bool {
	return o.Outcome == probes.Lost || o.Outcome == probes.InFlight && o.Known.Sub(o.Sent) > o.Overdue
}

// IsRefused reports whether a canary was refused for a reason that may lie with its recipient. That includes a refusal
// of the envelope by our own submission server, which may have failed to find the recipient's domain.
func (o *Observation) IsRefused() bool {
	return o.Outcome == probes.Bounced || o.Outcome == probes.Failed && o.Stage == probes.StageEnvelope
}

// HasBounced reports whether a bounce has come back for a canary. Its outcome is then Bounced, unless the bounce is
// about our own account, such as its sending limit.
func (o *Observation) HasBounced() bool {
	return o.Outcome == probes.Bounced || o.Stage == probes.StageTransit && o.Outcome.Weight() == probes.WeightAccount
}

// IsUnsubmitted reports whether the sender's server did not accept a canary. One that it refused after
// DATA may still arrive, so its outcome stays open.
func (o *Observation) IsUnsubmitted() bool {
	if o.Outcome.Open() {
		return o.Reply.Code >= 400
	}
	return o.Stage != probes.StageNone && o.Stage < probes.StageTransit
}

// IsUnauthenticated reports whether a reply to mail on a path says that the watched domain fails SPF, DKIM or DMARC.
// That stops the mail of all its users, whichever server says it. path may be nil.
func IsUnauthenticated(path *roster.Path, reply probes.Reply) bool {
	return path != nil && path.Direction == roster.Outbound && probes.FailsAuthentication(reply)
}

func compare(a, b *Observation) int {
	return cmp.Or(a.Sent.Compare(b.Sent), cmp.Compare(a.Region, b.Region), cmp.Compare(a.ID, b.ID))
}

// MaxPerRegion is how many observations of one region a Log keeps for a service. It bounds the memory that a hostile
// region can take. With the default settings, a region makes a tenth of that in the six hours that a Log keeps.
const MaxPerRegion = 1000

// Log holds the recent observations of all regions.
type Log struct {
	services []serviceLog
}

type serviceLog struct {
	sorted  []*Observation
	byKey   map[key]*Observation
	counts  map[int]int // by region
	version uint64
}

type key struct {
	region int
	id     uint64
}

// NewLog returns an empty log for that many services.
func NewLog(services int) *Log { return &Log{services: make([]serviceLog, services)} }

// Put adds an observation, or replaces the earlier one with its region and ID. Its service must exist.
func (l *Log) Put(o Observation) {
	s := &l.services[o.Service]
	if s.byKey == nil {
		s.byKey = map[key]*Observation{}
		s.counts = map[int]int{}
	}

	if old := s.byKey[key{o.Region, o.ID}]; old != nil {
		if *old == o {
			return
		}
		s.remove(old)
	}
	if s.counts[o.Region] >= MaxPerRegion {
		s.remove(s.sorted[slices.IndexFunc(s.sorted, func(old *Observation) bool { return old.Region == o.Region })])
	}

	i, _ := slices.BinarySearchFunc(s.sorted, &o, compare)
	s.sorted = slices.Insert(s.sorted, i, &o)
	s.byKey[key{o.Region, o.ID}] = &o
	s.counts[o.Region]++
	s.version++
}

func (s *serviceLog) remove(o *Observation) {
	i, _ := slices.BinarySearchFunc(s.sorted, o, compare)
	s.sorted = slices.Delete(s.sorted, i, i+1)
	delete(s.byKey, key{o.Region, o.ID})
	s.counts[o.Region]--
	s.version++
}

// Prune removes the observations that are older than a time, except the newest canary of each region and service.
func (l *Log) Prune(before time.Time) {
	for i := range l.services {
		s := &l.services[i]
		for _, o := range Expired(s.sorted, before) {
			s.remove(o)
		}
	}
}

// Expired returns those of the observations that are older than before. They must be sorted by Sent. It spares each
// region's newest canary of each service and mailbox, because with many domains the next one may be many hours away.
func Expired(sorted []*Observation, before time.Time) (expired []*Observation) {
	if len(sorted) == 0 || !sorted[0].Sent.Before(before) {
		return nil
	}

	type lane struct {
		region, service int
		roster.Variant
	}
	hasNewer := map[lane]bool{}
	for _, o := range slices.Backward(sorted) {
		sender := lane{o.Region, o.Service, o.Variant}
		isOld := o.Sent.Before(before)
		if o.IsScan {
			isOld = o.Known.Before(before)
		}

		if isOld && (o.IsScan || hasNewer[sender]) {
			expired = append(expired, o)
		}
		if !o.IsScan && !hasNewer[sender] {
			hasNewer[sender] = true
		}
	}
	return expired
}

// Of returns a service's observations, sorted by Sent. The caller must not change them, and must not use
// the slice after the log has changed.
func (l *Log) Of(service int) []*Observation { return l.services[service].sorted }

// Version returns a number that grows whenever a service's observations change.
func (l *Log) Version(service int) uint64 { return l.services[service].version }
