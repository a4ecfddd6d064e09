package observer

import (
	"cmp"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
)

// migrateScan gives a saved scan its excuse, which 0.4.0 did not save.
func (o *Observer) migrateScan(scan *observation.Observation) {
	scan.Excuse = cmp.Or(scan.Excuse, excuse.Find(o.caseOf(scan)))
}
