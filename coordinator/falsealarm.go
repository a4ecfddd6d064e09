package coordinator

import (
	"fmt"
	"strings"

	"mailquorum/internal/api"
)

// checkFalseAlarm refuses to mark an incident that cannot be a false alarm, or to withdraw a mark that it lacks.
// Other remarks pass.
func checkFalseAlarm(r api.Remark, in api.Incident) error {
	switch {
	case r.Kind != api.FalseAlarm:
		return nil
	case !in.IsDelivery():
		return fmt.Errorf("%w: %s is not an outage or a delay, so it has cost no uptime and is not public",
			api.ErrInvalid, in.ID)
	case r.Withdraws && !in.IsFalseAlarm():
		return fmt.Errorf("%w: %s is not marked as a false alarm, so there is nothing to withdraw", api.ErrInvalid, in.ID)
	case in.Closed.IsZero():
		return fmt.Errorf("%w: %s is still open, and can be marked as a false alarm only after it has closed. "+
			"To stop its alerts until then, run `mailquorum silence %s --for 1h`", api.ErrInvalid, in.ID, nameSilenced(in))
	}
	return nil
}

// nameSilenced returns the arguments of `mailquorum silence` that cover an incident.
func nameSilenced(in api.Incident) string {
	const mostDomains = 5
	domains, affected := in.AffectedDomains()
	if affected > len(domains) || len(domains) > mostDomains {
		return "all"
	}
	return strings.Join(domains, " ")
}
