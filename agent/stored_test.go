package agent

import (
	"testing"

	"mailquorum/agent/observer"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/testing/stored"
	"mailquorum/probes/reader"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, observer.Saved{}, observer.Facts{}, observation.Setups{}, failedDeletions{}, reader.Place{})
}
