package coordinator

import (
	"context"
	"io"
	"time"

	"mailquorum/internal/api"
)

// Incidents returns the open incidents and then the recent closed ones, newest first.
func (c *Coordinator) Incidents() []api.Incident { return c.records.Incidents() }

// AllIncidents returns all incidents, in the order of Incidents. It may read the disk.
func (c *Coordinator) AllIncidents() ([]api.Incident, error) { return c.records.AllIncidents() }

// Incident returns an incident of any age by its ID, or by one of its later epochs.
// Its timeline has the silences and maintenance too, and says who reads each update.
func (c *Coordinator) Incident(id string) (api.Incident, bool) {
	in, ok := c.records.Incident(id)
	return c.withReadersOfUpdates(c.cfg.withPauses(time.Now(), in)), ok
}

// Report is records.Records.Report. That of all domains has the timeline of Incident.
func (c *Coordinator) Report(id, domain string) (api.Report, error) {
	r, err := c.records.Report(id, domain)
	if domain == "" {
		r.Incident = c.withReadersOfUpdates(c.cfg.withPauses(time.Now(), r.Incident))
	}
	return r, err
}

// Canaries is records.Records.Canaries.
func (c *Coordinator) Canaries(id, domain string) (write func(io.Writer) error, err error) {
	return c.records.Canaries(id, domain)
}

// SLA is records.Records.SLA.
func (c *Coordinator) SLA(period api.Period, domain string) ([]api.SLA, error) {
	return c.records.SLA(period, domain)
}

// SLAContext is records.Records.SLAContext.
func (c *Coordinator) SLAContext(ctx context.Context, period api.Period, domain string) ([]api.SLA, error) {
	return c.records.SLAContext(ctx, period, domain)
}
