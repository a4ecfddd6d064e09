package coordinator

import (
	"encoding/json"
	"slices"
	"time"

	"mailquorum/coordinator/bugreport"
	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/instant"
)

// BugReport returns a ZIP archive about the last period of that length. file is the configuration that runs. It blocks
// while it fetches the regions' newest results and reads the history. The error is api.ErrInvalid or a disk error.
func (c *Coordinator) BugReport(file *config.File, since time.Duration) ([]byte, error) {
	c.records.Refresh()
	now := time.Now()
	f := bugreport.Facts{From: now.Add(-since), Status: c.Status(), File: file}

	var err error
	f.Incidents, err = c.records.IncidentsBetween(f.From, now)
	if err != nil {
		return nil, err
	}
	f.Notifications = c.listNotifications(f.From)
	c.addConfigurations(&f)

	for _, r := range c.cfg.listSilences() {
		if r.From.Before(instant.Min(now, r.Until)) && r.Until.After(f.From) {
			f.Silences = append(f.Silences, r.Remark)
		}
	}
	for _, r := range c.cfg.Store.ListRemarks() {
		f.People = append(f.People, r.Author)
	}

	f.ReadMessages = func(add func(history.Row)) (int, error) {
		if c.cfg.History == nil {
			return 0, records.ErrNoHistory
		}

		damaged, err := c.cfg.History.ReadAll(f.From, now, add)
		if err != nil {
			c.node.Log.Warn("cannot read the test messages for a bug report", "err", err)
		}
		return damaged, err
	}
	return bugreport.Build(f)
}

// listNotifications returns those that were decided since a time, that still wait, or that are open tickets about the
// monitor.
func (c *Coordinator) listNotifications(since time.Time) (list []bugreport.Notification) {
	for _, j := range c.cfg.Store.ListJobs(true) {
		isOver := j.Created.Before(since) && j.State != store.Waiting && !j.KeepUntil.Equal(keepOpen)
		if isRepetition := j.Round > 0; isOver || isRepetition {
			continue
		}

		n := bugreport.Notification{Job: j}
		n.Receipts = slices.DeleteFunc(c.cfg.Store.ListReceipts(j.Alert), func(r store.Receipt) bool {
			return r.JobID != j.JobID
		})
		_ = json.Unmarshal(j.Event, &n.Event) // the job says so if its event is damaged
		list = append(list, n)
	}
	return list
}

// addConfigurations adds the services and regions that a report may mention. An incident can be older than the report.
func (c *Coordinator) addConfigurations(f *bugreport.Facts) {
	oldest := f.From
	for _, in := range f.Incidents {
		oldest = instant.Min(oldest, in.Onset)
	}

	log := c.records.Terms()
	isListed := map[string]bool{}
	for _, t := range slices.Backward(log.Between(oldest, f.Status.Now)) {
		if t.From.After(f.From) {
			// Each coordinator notes its own time.
			f.Changes = slices.Compact(append(f.Changes, t.From.UTC().Truncate(time.Minute)))
		}

		ro := log.RosterOf(api.Incident{Opened: t.From})
		f.Services = append(f.Services, ro.Services...)
		for _, n := range ro.Nodes {
			if !isListed[n.Region] {
				isListed[n.Region] = true
				copied := c.records.LastSync(n.Region)
				isMissing := n.IsAgent() && f.Status.Now.Sub(copied) > c.node.Timing.Upkeep/2
				f.Regions = append(f.Regions, bugreport.Region{Name: n.Region, IsMissing: isMissing, Copied: copied})
			}
		}
	}
}
