package records

import (
	"context"
	"time"

	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/panics"
)

// partMeterLasts is for how long the calls of CountPart share a meter. Hundreds of customers may be told at once, and
// measuring one domain measures its whole group.
const partMeterLasts = 10 * time.Second

// CountPart returns some domains' part of an incident as their report has it, given the incident's last count. It reads
// the history, and returns when ctx ends. It has the errors of Report.
func (rs *Records) CountPart(ctx context.Context, whole api.Incident, domains []string) (api.Incident, error) {
	if rs.History == nil {
		return api.Incident{}, ErrNoHistory
	}

	var meter *Meter
	select {
	case meter = <-rs.partMeter:
	case <-ctx.Done():
		return api.Incident{}, ctx.Err()
	}

	var part api.Incident
	counted := make(chan error, 1)
	go func() {
		defer func() { rs.partMeter <- meter }()
		if now := time.Now(); meter == nil || now.Sub(meter.Now).Abs() > rs.Node.Timing.Scale(partMeterLasts) {
			meter = rs.NewMeter(now)
		}

		counted <- panics.Catch(rs.Node.Log, func() (err error) {
			counter := rs.counterFor(whole, meter)
			part, err = view.ForReport(whole, domains, counter.Roster, counter, meter.Now)
			return err
		})
	}()

	select {
	case err := <-counted:
		return part, err
	case <-ctx.Done():
		return api.Incident{}, ctx.Err()
	}
}
