// Package readings has what the pages and the metrics show of the history. All viewers share one reading, and wait for
// it only briefly, so a crowd costs no more than one viewer, and a database that hangs holds up no page. Nothing is
// read while nobody looks, and nothing here decides.
package readings

import (
	"time"

	"golang.org/x/sync/semaphore"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/wording"
)

// Capacities of the caches.
const (
	cachedIncidents = 16
	cachedTraffic   = 64 // each may take a third of a megabyte
	cachedViews     = 256
)

// Readings caches readings of the records. It is safe for concurrent use.
type Readings struct {
	records *records.Records
	node    *node.Node
	bugs    *bugRecorder

	// The key of these two is the list of services that a view shows, and their values are by service.
	recent  cacheSet[map[string][]history.Row]
	lastDay cacheSet[map[string]dayOfMail]

	days    cache[map[string][]downtime.Span]
	allDays cache[map[string][]api.Day]
	figures cache[map[string]api.ServiceFigures] // for the metrics
	mail    cacheSet[api.Report]                 // by incident

	traffic  cacheSet[api.Traffic] // by services and time, or by incident
	messages cacheSet[foundMessage]
	reading  *semaphore.Weighted // held while one of these two is being read
}

// New returns empty caches.
func New(rs *records.Records) *Readings {
	bugs := &bugRecorder{log: rs.Node.Log}
	rd := &Readings{records: rs, node: rs.Node, bugs: bugs, reading: semaphore.NewWeighted(1)}

	rd.recent.bugs = bugs
	rd.lastDay.bugs = bugs
	rd.days.bugs = bugs
	rd.allDays.bugs = bugs
	rd.figures.bugs = bugs
	rd.mail.bugs = bugs
	rd.traffic.bugs = bugs
	rd.messages.bugs = bugs
	return rd
}

// DescribeHistoryProblem tells the reader of a page why it may lack parts of the history, or returns "". It does not
// block.
func (rd *Readings) DescribeHistoryProblem() string {
	if rd.records.HasUnreadableRecords() {
		return wording.DescribeDamagedHistory(rd.node.Name)
	}
	if rd.bugs.hasRecentBug() {
		return "A bug in mailquorum has just stopped a reading of the history, so test messages or figures may be " +
			"missing. Alerts are not affected. This host's log has the details."
	}
	return ""
}

// ExpireFigures has the uptimes measured again for the next viewer.
func (rd *Readings) ExpireFigures() {
	rd.days.expire()
	rd.traffic.expire()
}

// readServices returns a function that calls read for each service.
func readServices[T any](
	rd *Readings, services []string, read func(service string, now time.Time) (T, error),
) func() (map[string]T, error) {
	return func() (all map[string]T, err error) {
		if rd.records.History == nil {
			return nil, records.ErrNoHistory
		}

		rd.records.Refresh()
		all = map[string]T{}
		for _, s := range services {
			all[s], err = read(s, time.Now().UTC())
			if err != nil {
				rd.node.Log.Warn("cannot read the history for the status page", "err", err)
				return nil, err
			}
		}
		return all, nil
	}
}
