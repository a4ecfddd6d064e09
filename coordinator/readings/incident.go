package readings

import (
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
)

// ListMail returns the canaries behind an incident's tally, or false if the history does not answer
// within a second. Unlike a report it does not count, so it never holds up the count that a resolve
// awaits. All viewers share one reading.
func (rd *Readings) ListMail(in api.Incident) (api.Report, bool) {
	voters := records.VotingRegions(rd.records.Terms().RosterOf(in), in)
	r := report.NewFindings(in, report.Watch{}).BuildReport(voters)
	if rd.records.History == nil {
		return r, false
	}

	load := func() (api.Report, error) { return rd.records.ReadReport(in) }
	read, ok := rd.mail.find(in.ID, cachedIncidents).get(rd.maxAgeOfMail(in), load)

	r.Canaries = read.Canaries
	r.Missing = read.Missing
	r.Slowest = read.Slowest
	return r, ok
}

// maxAgeOfMail returns for how long viewers share a reading of an incident's canaries: the more it has, the longer.
func (rd *Readings) maxAgeOfMail(in api.Incident) time.Duration {
	return rd.node.Timing.Upkeep/12 + time.Duration(min(in.Mail.Sent, records.MaxDetailed))*2*time.Millisecond
}
