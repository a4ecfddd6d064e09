// Package records keeps a coordinator's past, and answers questions about it. It has two parts:
//
//	replicator   journals.go  copies the agents' canaries into the history
//	             tally.go     counts each incident's mail from the history
//	syncer       sync.go      copies the past from the other coordinators
//	             repair.go    finds damage in the history, and fills a new one
//
// measure.go measures the past days in the background, so that reports find their spans.
//
// Nothing here decides or alerts, so a history that is slow or gone delays no alert.
package records

import (
	"context"
	"sync"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/sla"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/wait"
)

// Config configures Records. Only History, Spare and Former may be nil.
type Config struct {
	Node        *node.Node
	Store       *store.Store
	History     *history.History    // without it there are no reports
	Spare       *history.Spare      // a second copy of History on this host
	Former      *history.History    // the file that History replaces, and is filled from
	Keep        time.Duration       // how long the history keeps canaries
	Rules       map[string]sla.Rule // by provider
	Maintenance []terms.Window      // the windows of the configuration file
	Started     time.Time           // since when this configuration runs
	Zone        *time.Location      // in which people read times

	ListMaintenance func(from, until time.Time) []api.Remark // returns the windows that overlap that time
	ReceiveWindow   func(store.Remark)                       // checks and takes a silence or maintenance of the history that has not ended
	Changed         func()                                   // is called when past figures may have changed; it must not block
}

// Records answers questions about the past from the store and the history. It is safe for concurrent use.
type Records struct {
	*Config
	*replicator
	*syncer

	partMeter chan *Meter // holds the one of CountPart while that is not in use
}

// New returns records that answer from the store and the history as they are. Run keeps them up to date.
func New(cfg Config) *Records {
	rs := &Records{Config: &cfg, partMeter: make(chan *Meter, 1)}
	rs.partMeter <- nil
	rs.syncer = &syncer{Config: &cfg, compared: map[string]time.Time{}, terms: map[string]terms.Terms{}}
	rs.unreadable = map[string]bool{}
	rs.running = sync.OnceValue(func() terms.Terms { return new(terms.Pool).Add(rs.runningConfiguration()) })
	rs.replicator = newReplicator(&cfg, rs.Terms)
	rs.changed = func(since time.Time) {
		rs.noteChange(since)
		wait.Signal(rs.caughtUp) // a copied incident has no figures until it is counted
		cfg.Changed()
	}
	return rs
}

// Run copies from the agents and the other coordinators until ctx ends. Without a history it returns at once.
func (rs *Records) Run(ctx context.Context) {
	if rs.History == nil {
		return
	}

	var wg sync.WaitGroup
	wg.Go(func() { rs.replicator.run(ctx) })
	wg.Go(func() { rs.runRecounts(ctx, rs.isLoading.Load) })
	wg.Go(func() { rs.syncer.run(ctx) })
	wg.Go(func() { rs.runChecks(ctx) })
	wg.Go(func() { rs.runMeasuring(ctx) })
	wg.Wait()
}

// FindTrace returns the W3C trace ID of the service's first canary since an onset that has not arrived in time, or "".
func (rs *Records) FindTrace(service string, onset time.Time) string {
	return rs.traces.firstSince(service, onset)
}

// recentIncidents is how many closed incidents the store has in memory.
const recentIncidents = 1000

// Incidents returns the open incidents and then the recent closed ones, newest first.
func (rs *Records) Incidents() []api.Incident {
	return rs.Terms().AttributeAll(rs.Store.Incidents(recentIncidents))
}

// AllIncidents returns all incidents, in the order of Incidents. It may read the disk.
func (rs *Records) AllIncidents() ([]api.Incident, error) {
	return rs.IncidentsBetween(time.Time{}, time.Now())
}

// IncidentsBetween returns the incidents that overlap a period. It may read the disk.
func (rs *Records) IncidentsBetween(from, to time.Time) ([]api.Incident, error) {
	all, err := rs.Store.IncidentsBetween(from, to)
	return rs.Terms().AttributeAll(all), err
}

// Incident returns an incident of any age by its ID, or by one of its later epochs.
func (rs *Records) Incident(id string) (api.Incident, bool) {
	in, ok := rs.Store.Incident(id)
	return rs.Terms().Attribute(in), ok
}
