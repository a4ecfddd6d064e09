package coordinator

import (
	"io"
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
)

// Incidents returns the open incidents and then the recent closed ones, newest first.
func (c *Coordinator) Incidents() []api.Incident { return c.records.Incidents() }

// AllIncidents returns all incidents, in the order of Incidents. It may read the disk.
func (c *Coordinator) AllIncidents() ([]api.Incident, error) { return c.records.AllIncidents() }

// Incident returns an incident of any age by its ID, or by one of its later epochs.
// Its timeline has the silences and maintenance too.
func (c *Coordinator) Incident(id string) (api.Incident, bool) {
	in, ok := c.records.Incident(id)
	return c.cfg.withPauses(time.Now(), in), ok
}

// Report is records.Records.Report. That of all domains has the timeline of Incident.
func (c *Coordinator) Report(id, domain string) (api.Report, error) {
	r, err := c.records.Report(id, domain)
	if domain == "" {
		r.Incident = c.cfg.withPauses(time.Now(), r.Incident)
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

// ListMail returns the canaries behind an incident's tally, or false if the history does not answer
// within a second. Unlike Report it does not count, so it never holds up the count that a resolve
// awaits. All viewers share one reading.
func (c *Coordinator) ListMail(in api.Incident) (api.Report, bool) {
	voters := records.VotingRegions(c.records.Terms().RosterOf(in), in)
	r := report.NewFindings(in, report.Watch{}).BuildReport(voters)
	if c.cfg.History == nil {
		return r, false
	}

	load := func() (api.Report, error) { return c.records.ReadReport(in) }
	read, ok := c.overview.mail.find(in.ID, cachedIncidents).get(c.maxAgeOfMail(in), load)

	r.Canaries = read.Canaries
	r.Missing = read.Missing
	r.Slowest = read.Slowest
	return r, ok
}

// maxAgeOfMail returns for how long viewers share a reading of an incident's canaries: the more it has, the longer.
func (c *Coordinator) maxAgeOfMail(in api.Incident) time.Duration {
	return c.node.Timing.Upkeep/12 + time.Duration(min(in.Mail.Sent, records.MaxDetailed))*2*time.Millisecond
}
