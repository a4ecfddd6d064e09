package wire

import (
	"slices"

	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

// Limits on the faults in a report. Each report repeats them, so they must stay small.
const (
	maxFaults        = 4
	maxFaultServices = 4
)

// AddFaults adds faults to the report, truncated to the limits.
func (r *NodeState) AddFaults(all []vote.Fault) {
	for _, f := range all[:min(len(all), maxFaults)] {
		f.Reason = probes.Clean(f.Reason)
		f.Hint = probes.Clean(f.Hint)
		f.Services = f.Services[:min(len(f.Services), maxFaultServices)]
		r.Faults = append(r.Faults, f)
	}
}

// MayOmitFaults reports whether the sender may have more faults than the report has room for.
func (r *NodeState) MayOmitFaults() bool {
	return len(r.Faults) >= maxFaults && r.Faults[len(r.Faults)-1].Part != vote.PartClue // clues come last
}

// FindFault returns the report's first fault of a part, and whether it has one.
func (r *NodeState) FindFault(p vote.Part) (vote.Fault, bool) {
	if i := slices.IndexFunc(r.Faults, func(f vote.Fault) bool { return f.Part == p }); i >= 0 {
		return r.Faults[i], true
	}
	return vote.Fault{}, false
}
